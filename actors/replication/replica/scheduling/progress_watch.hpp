#pragma once
/// Detects a stalled replica: one that holds work that it could do, and finishes none for
/// `stall_timeout` while the event loop and the disk respond. Such a replica still sends
/// heartbeats, so no peer would take over. The cause is a bug, such as a lost wakeup.
///
/// Each stage of a replica has its own watch, because a stage that works would hide one that does
/// not. A watch samples the stage on a timer, and so adds nothing to the path of a request.
///
/// Sends `replica_stalled` to the partition manager, which replaces the replica. If the stage waits
/// for a disk that does not respond, the watch names that disk in a notice instead.

#include "messages/ids.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace understudy {

class change_log;
class node_actor;

/// A number that changes whenever a stage finishes some work, or nullopt if the stage has no work
/// that it could do. Work that waits for a quorum, room, a transfer or a restore does not count.
using progress_mark = std::optional<std::uint64_t>;

struct replica_stalled {
  actor_key replica;
  std::string work;  ///< What the stalled stage holds, such as "requests".
};

/// Calls `sample` periodically in `self`, until that actor terminates. `replica` is the
/// replica_key() of the actor's partition, and `work` is a string literal for the log.
void watch_progress(node_actor& self, actor_key replica, const char* work,
                    std::function<progress_mark()> sample);

/// Returns the mark of the entries that `log` has yet to write.
progress_mark write_progress_of(const change_log& log);

}  // namespace understudy
