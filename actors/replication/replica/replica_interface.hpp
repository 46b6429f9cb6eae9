#pragma once
/// The interface that the replicas of all replication patterns offer. The partition manager starts
/// a replica (replica_factory.hpp), and the replica registers under replica_key().
///
/// - Submit: the replica answers message::SubmitBatch with message::ReplyBatch.
/// - Status: the replica answers message::StatusRequest with message::ServiceStatus.
/// - View changed: the replica handles the local message `view_changed`.
/// - Export snapshot: the replica handles the local message `export_snapshot`.
/// - Import records: the replica executes message::ImportRecords like any other write.
/// - Drain: on the exit reason `user_shutdown`, the replica hands over its work and exits.
///
/// A replica reports its committed changes to the commit hook (change_feed.hpp).

#include <understudy/commit_hook.hpp>
#include <understudy/error.hpp>

#include "runtime/node/cluster/cluster_view.hpp"

#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace understudy {

/// Tells a replica that its node has a newer cluster view. A replica that cannot adopt the view
/// while running drains and exits, and the partition manager then starts the replica again.
struct view_changed {
  view_ptr view;
};

class change_feed;
struct replica_position;

/// One step of an export, such as pinning a snapshot or reading a chunk. Runs in the replica's
/// actor, and receives the replica's feed and position.
using export_operation = std::function<result<std::string>(change_feed&, const replica_position&)>;

/// Receives the result of an export_operation. Runs once, on any thread of the node.
using snapshot_callback = std::function<void(result<std::string>)>;

/// Calls a snapshot_callback exactly once. If the last message or actor that holds the completion
/// is destroyed first, the callback receives the error `unreachable`.
class snapshot_completion {
 public:
  explicit snapshot_completion(snapshot_callback callback) : callback_(std::move(callback)) {}
  snapshot_completion(const snapshot_completion&) = delete;
  snapshot_completion& operator=(const snapshot_completion&) = delete;
  ~snapshot_completion() {
    finish(failure{errc::unreachable, "the replica is not running on this node"});
  }

  /// Passes `outcome` to the callback, unless the callback has already run.
  void finish(result<std::string> outcome) {
    const auto callback = std::exchange(callback_, nullptr);
    if (callback) callback(std::move(outcome));
  }

 private:
  snapshot_callback callback_;
};

/// Makes a replica run one step of an export (snapshot_export.hpp). A replica that has no complete
/// copy of the records reports the error `unreachable` instead.
struct export_snapshot {
  export_operation step;
  std::shared_ptr<snapshot_completion> completion;
};

}  // namespace understudy
