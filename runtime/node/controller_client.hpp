#pragma once
/// The interface through which a node's actors and threads reach the controller, which edits the
/// cluster view. The node's view agent (actors/cluster/metadata/view_agent.hpp) carries the
/// messages.

#include <understudy/error.hpp>

#include "runtime/node/context.hpp"

#include <capnp/message.h>

#include <functional>
#include <memory>
#include <string>

#include "messages/cluster.capnp.h"

namespace understudy {

/// The progress of one node in one step of a move.
struct move_report {
  std::string group;  ///< The name of the service, singleton or address group.
  std::uint32_t partition = 0;
  /// The assignment that the report is about. The report counts for no other version.
  std::uint64_t assignment_version = 0;
  node_id node = {};  ///< The reporting node. Set by report_move().
  /// True if the node has completed its part. A Raft leader has committed the new members. A
  /// joining node has copied or merged the data. A retiring node has handed over its entries.
  bool is_done = false;
  std::uint64_t disk_id = 0;  ///< The id of the directory of a joining or a frozen replica.
  std::uint8_t percent = 0;   ///< The share of the data that has been copied.
  std::string detail = {};    ///< What the move is waiting for, for the operator. May be empty.
  /// Any number that grows while the copy advances. A frozen replica reports its last log index.
  std::uint64_t progress = 0;
  epoch last_epoch = {};  ///< The epoch of a frozen replica's last log entry.
};

/// Passes `report` to the controller, without a delivery guarantee. Repeat the report, about once
/// per heartbeat, until the assignment changes. Thread-safe.
void report_move(const node_context& node, move_report report);

/// Returns true if `error` means that the controller has rejected a command: `not_found` for an
/// unknown node, `conflict` after a concurrent change, and otherwise `invalid_config`.
bool is_command_rejection(const failure& error);
/// Converts between such an error and the controller's reply.
void write_rejection(const failure& error, message::ClusterCommandReply::Builder out);
failure read_rejection(message::ClusterCommandReply::Reader reply);

/// Receives the controller's reply, which is valid only during the call, or an error. The error is
/// a rejection, or `unreachable` if no controller replied within timing::command_timeout(). The
/// command may then still take effect.
using command_callback = std::function<void(result<message::ClusterCommandReply::Reader>)>;

/// Sends the command that `fill` writes to the controller. `on_reply` runs exactly once, usually on
/// the node's event loop. Thread-safe.
void send_cluster_command(const node_context& node,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          command_callback on_reply);

/// Asks the view agent to wait until all nodes have the view `version`, for at most 2 s.
struct await_view {
  std::uint64_t version;
  /// Receives the names of the nodes that have not confirmed the view. Runs on the event loop.
  std::function<void(const std::vector<std::string>&)> on_done;
};

/// The rejection of a change of the settings or users that is based on an older version.
inline constexpr std::string_view concurrent_change_text =
    "another command has changed the settings or users in the meantime; repeat this command";

/// Subscribes `watcher` to the node's cluster view. The partition manager sends `view_changed`
/// (actors/replication/replica/replica_interface.hpp) to the watcher now and after each change.
struct watch_view {
  caf::actor watcher;
};

/// Tells the partition manager that a link was cut or repaired, or that the disk is down to its
/// reserve. Idle replicas would not notice.
/// @internal
struct conditions_changed {};

/// Tells the view agent that a heartbeat of `node` has announced a newer view.
/// @internal
struct newer_view_seen {
  node_id node;
};

/// A command on its way to the view agent. Reports `unreachable` if destroyed without a reply.
/// @internal
class pending_command {
 public:
  explicit pending_command(command_callback on_reply) : on_reply_(std::move(on_reply)) {}
  ~pending_command();

  capnp::MallocMessageBuilder& message() { return message_; }
  /// Passes `reply` to the callback, unless the callback has already run.
  void finish(result<message::ClusterCommandReply::Reader> reply);

 private:
  capnp::MallocMessageBuilder message_;
  command_callback on_reply_;
};

inline actor_key view_agent_key() {
  return actor_key_of("view agent");
}

inline actor_key partition_manager_key() {
  return actor_key_of("partition manager");
}

}  // namespace understudy
