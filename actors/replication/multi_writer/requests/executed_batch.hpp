#pragma once
/// The result of executing one SubmitBatch: the encoded replies, and the durability that must be
/// reached before the replies are sent.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "messages/frame.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/ports/clock.hpp"

#include <vector>

namespace understudy::multi_writer {

/// The condition under which a reply may be sent.
struct durability {
  /// Determines W, which follows the number of replicas while the batch waits. With `async`, the
  /// local replica must store the write.
  acknowledgement level = acknowledgement::async;
  /// If true, the local replica and every reachable peer must also store the write.
  bool all_reachable = false;
  /// If true, the versions that the handlers read must be durable on a majority, so that a later
  /// quorum read cannot return older versions. Otherwise the local disk suffices.
  bool reads_on_majority = false;
  /// If true, the client counts the copies, and the reply does not wait for the write.
  bool counted_by_client = false;
  /// The time at which to stop waiting and to report the outcome as unknown.
  time_point deadline{};
};

struct executed_batch {
  node_id client;
  std::vector<frame> replies = {};
  std::size_t bytes = 0;  ///< The total size of `replies`.
  durability required = {};
  /// The batch's last entry, or none. A replica that has this entry has all entries of the batch.
  crdt::dot written = {};
  log_index write_index = {};  ///< The log contains `written` at or before this index.
  log_index read_index = {};   ///< The handlers read changes up to this log index.
  time_point written_at = {};  ///< When the replica executed the batch, if the batch has an entry.
};

}  // namespace understudy::multi_writer
