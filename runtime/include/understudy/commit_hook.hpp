#pragma once
/// The commit hook: a function that observes the committed changes of every replica on a node, for
/// example to maintain an index or to notify subscribers (change data capture). The hook works the
/// same way with every replication pattern. Set the hook with `app::on_commit`.
///
/// A replica reports a reset when it starts, and then each change once, in the order in which the
/// replica applies the changes. A replica reports another reset instead of individual changes when
/// it installs a snapshot, when a request erases all records, and after the hook has been parked
/// because it crashed a node (docs/reference/crashes.md). The last event of
/// a replica that moves to another node is a reset with `is_deleted`.
///
/// With leader-follower replication, a replica applies a change after a majority has stored the
/// change. With leader-leader and leaderless replication, a replica applies a change before the
/// change is durable. If a crash then loses the change, the restarted replica reports a reset.

#include <understudy/node_info.hpp>  // IWYU pragma: export

#include "runtime/core/records/partition.hpp"
#include "runtime/core/records/record_bytes.hpp"
#include "runtime/core/records/scan_budget.hpp"
#include "runtime/core/shared_function.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace understudy {

/// Read access to the committed records of one replica. Concurrent versions of a record appear as
/// the single value that a request handler would read.
class committed_records {
 public:
  virtual ~committed_records() = default;

  /// Returns the value of the record with the stored key `key`, or no value if there is no such
  /// record.
  virtual record_bytes get(std::string_view key) const = 0;
  /// Calls `visit` for records until `budget` is spent. Pass 0 as the first `cursor`.
  /// @returns the cursor for the next call, or 0 after the last record.
  [[nodiscard]] virtual std::uint32_t scan(std::uint32_t cursor, scan_budget& budget,
                                           const record_callback& visit) const = 0;
};

/// The new state of one record.
struct record_change {
  /// The stored key of the record.
  std::string_view key;
  /// The record's new value, or nullopt if the record was erased.
  std::optional<std::string_view> value;
};

/// The argument of the commit hook. All members are valid only during the call.
struct commit_event {
  /// The node that runs the replica.
  const node_info& node;
  /// The name of the service.
  std::string_view service;
  /// The partition that the replica stores.
  partition_id partition;
  /// True if any record may have changed. The hook must then discard the state that it has derived
  /// from earlier events, and `changes` is empty.
  bool is_reset;
  /// The changes of one log entry, in order.
  std::span<const record_change> changes;
  /// The replica's records, which include `changes`.
  const committed_records& records;
  /// True if the node no longer stores the partition, because the replica has moved to another
  /// node. The event is then a reset, and `records` is empty although the partition still has data.
  bool is_deleted = false;
};

/// Observes committed changes. Runs on the node's event loop, and therefore must not block. An
/// exception terminates the replica, which its supervisor then restarts.
using commit_hook = shared_function<void(const commit_event&)>;

}  // namespace understudy
