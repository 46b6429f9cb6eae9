#pragma once
/// The replicas of one partition of one service, as each of them sees it. Immutable.

#include <understudy/service.hpp>

#include "actors/leader_follower/election/leader_balancer.hpp"
#include "actors/replica/reporting.hpp"
#include "runtime/node/context.hpp"
#include "runtime/service/acknowledgement.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/state/state_engine.hpp"

#include <caf/actor.hpp>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace understudy {

struct group_limits {
  std::size_t window_bytes = 4u << 20;        ///< to one follower without its acknowledgement
  std::size_t append_bytes = 1u << 20;        ///< entries in one append request
  std::size_t uncommitted_bytes = 64u << 20;  ///< beyond it requests are refused as overloaded
  /// A snapshot is taken after this many bytes of entries, and after no fewer than the last one
  /// has.
  std::uint64_t snapshot_bytes = 128u << 20;
  std::uint64_t snapshot_rate = 64u << 20;  ///< bytes a second, written or sent to one follower
  std::size_t snapshot_chunk_bytes = 256u << 10;  ///< written, or sent, at a time
  std::size_t snapshot_transfers_max = 1;         ///< snapshots that a leader sends at once
  log_retention retention{};                      ///< entries kept although a snapshot covers them
  log_options log{};
  std::uint64_t loss_journal_bytes = 64u << 20;  ///< of the loss journal
  std::size_t frame_bytes = 64u << 20;           ///< the longest frame that links carry
  /// An entry, or a message of answers, that has so much is ended, and the next one begun.
  std::size_t entry_bytes = 16u << 20;

  /// What one request may change and answer: behind all else of an entry it still fits a frame.
  std::size_t request_changes_bytes() const { return frame_bytes / 8 * 5; }
};

/// A partition's share of the limits of a whole service, and no less than it needs.
inline group_limits partition_limits(group_limits limits, std::uint32_t partitions) {
  if (partitions <= 1) return limits;
  const auto share = [partitions](auto total, std::uint64_t minimum) {
    return static_cast<decltype(total)>(
        std::max<std::uint64_t>(total / partitions, std::min<std::uint64_t>(total, minimum)));
  };
  limits.log.segment_bytes = share(limits.log.segment_bytes, 64u << 10);
  limits.log.cache_bytes = share(limits.log.cache_bytes, 256u << 10);
  limits.snapshot_bytes = share(limits.snapshot_bytes, 64u << 10);
  limits.retention.bytes = share(limits.retention.bytes, 0);
  limits.loss_journal_bytes = share(limits.loss_journal_bytes, 64u << 10);
  limits.uncommitted_bytes = share(limits.uncommitted_bytes, 8u << 20);
  return limits;
}

/// When clients are answered, unless their request says otherwise.
struct acknowledge_policy {
  acknowledgement mode = acknowledgement::quorum;
  /// A follower that lacks an entry for longer is not waited for with `all`.
  duration in_sync_lag = std::chrono::seconds{1};
  /// Reads are answered by the leader's lease, without asking anybody, if clocks run faster or
  /// slower than time by no more than that; see lease.hpp.
  bool read_lease = false;
  std::uint32_t clock_drift_ppm = 10'000;
};

struct group {
  understudy::service service;
  partition_id partition = {};  ///< of the service
  std::string name = {};        ///< "kv", or "kv/5": see group_name()
  std::string directory = {};   ///< of the change log, on the node's disk
  actor_key replica = {};
  caf::actor monitor = {};  ///< heartbeat monitor of this node; may be null in tests
  group_limits limits = {};
  acknowledge_policy acknowledge{};
  engine_ptr engine = memory_engine();            ///< of the state
  std::vector<node_id> witnesses = {};            ///< of the founders
  rules::priority_map priorities = {};            ///< to lead, by this node's configuration file
  std::map<node_id, std::string> addresses = {};  ///< of nodes, by the same
  bool existing = false;                          ///< it is never founded: it has data
  bool is_only_service = true;                    ///< the program has no other service

  /// Of its metrics, with more.
  metrics::labels labels(metrics::labels extra = {}) const {
    return group_labels(service.name(), partition, std::move(extra));
  }
  unsigned priority(node_id node) const { return rules::priority_of(node, priorities); }
  /// Of what each partition goes through by itself, such as a new leader. With many partitions such
  /// events would flood what people read.
  severity partition_event_severity() const {
    return partition.is_sole() ? severity::event : severity::info;
  }
  /// Of what all partitions of a node find at the same time: the first one tells people.
  severity node_event_severity() const {
    return partition.index == 0 ? severity::event : severity::info;
  }
};

using group_ptr = std::shared_ptr<const group>;

}  // namespace understudy
