#pragma once
/// Passes the committed changes of one replica to their consumers: the application's commit hook
/// and a running snapshot export. The store of every replication pattern reports to one feed.
///
/// The feed is suspended while the records are inconsistent, as during the start of the replica or
/// the installation of a snapshot. A suspended feed ignores changes, and reports one reset when the
/// feed resumes. A new feed is suspended.

#include <understudy/actor.hpp>

#include "actors/replica/replica_interface.hpp"

#include <memory>
#include <span>
#include <string>

namespace understudy {

class snapshot_export;

class change_feed {
 public:
  /// `hook` may be null. `records` must stay usable as long as the feed is not suspended.
  change_feed(node_ptr node, std::string service, partition_id partition, commit_hook hook,
              std::unique_ptr<committed_records> records);

  const committed_records& records() const { return *records_; }
  /// Returns true if publish() has a consumer. Otherwise the caller need not collect the changes.
  bool is_observed() const { return !suspended_ && (hook_ || !export_.expired()); }

  /// Reports the changes of one applied log entry.
  void publish(std::span<const record_change> changes);
  /// Announces that the records are being replaced. Cancels a running export.
  void suspend();
  /// Reports a reset if the feed is suspended.
  void resume();

  /// Starts an export whose steps run in the actor `owner`. Rejects the request if the feed is
  /// suspended or another export is running.
  void start_export(node_actor& owner, const export_snapshot& request);
  /// Fails a running export with `reason`. Call before the owner of the export gives up the store.
  void cancel_export(const std::string& reason);

 private:
  void call_hook(bool is_reset, std::span<const record_change> changes) const;

  node_ptr node_;
  std::string service_;
  partition_id partition_;
  commit_hook hook_;
  std::unique_ptr<committed_records> records_;
  std::weak_ptr<snapshot_export> export_;  ///< The export's pending step keeps the export alive.
  bool suspended_ = true;
};

}  // namespace understudy
