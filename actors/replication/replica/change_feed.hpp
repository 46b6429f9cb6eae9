#pragma once
/// Passes the committed changes of one replica to their consumers: the runtime of entities, the
/// application's commit hook, and a running snapshot export. The store of every replication pattern
/// reports to one feed.
///
/// The feed is suspended while the records are inconsistent, as during the start of the replica or
/// the installation of a snapshot. A suspended feed ignores changes, and reports one reset when the
/// feed resumes. A new feed is suspended.
///
/// While the application's hook is parked after a crash (parking.hpp), the feed skips it, and owes
/// it a reset. The replica serves on, so that a write can still repair the value that the hook
/// cannot handle.

#include "actors/replication/replica/replica_interface.hpp"
#include "actors/replication/replica/snapshots/key_export.hpp"
#include "runtime/node/node_actor.hpp"

#include <memory>
#include <optional>
#include <span>
#include <string>

namespace understudy {

class snapshot_export;

class change_feed {
 public:
  /// `hook` may be null. The later arguments must stay usable while the feed is not suspended. See
  /// snapshot_export for `has_siblings`.
  change_feed(node_ptr node, std::string service, partition_id partition, commit_hook hook,
              std::unique_ptr<committed_records> records, exported_keys keys,
              std::function<bool(std::string_view key)> has_siblings = nullptr);
  change_feed(change_feed&&) = delete;

  const committed_records& records() const { return *records_; }
  bool is_suspended() const { return suspended_; }
  /// Returns true if publish() has a consumer. Otherwise the caller need not collect the changes.
  bool is_observed() const { return !suspended_ && (observer_ || hook_); }
  /// Returns true if a consumer needs the merged values of the application's records. The runtime
  /// of entities asks only whether such a record exists.
  bool needs_merged_values() const { return static_cast<bool>(hook_); }
  /// Returns true if the caller must announce each change with before_change() or before_clear().
  bool is_exporting() const { return !export_.expired(); }

  /// Announces that the record `key` is about to be written or erased.
  void before_change(std::string_view key);
  /// Announces that all records are about to be erased. Cancels a running export.
  void before_clear();
  /// Reports the changes of one applied log entry.
  void publish(std::span<const record_change> changes);
  /// Announces that the records are being replaced. Cancels a running export.
  void suspend();
  /// Reports a reset if the feed is suspended.
  void resume();

  /// Applies the node's key_checks to the records of a replica that has caught up. Ends the node if
  /// its partition_by() would hide one of them.
  ///
  /// Reading all records would delay a failover. The call thus reads one chunk, which is a random
  /// sample because the order is that of the hashes, and the others follow in the background.
  /// @returns false if the sample has failed.
  bool check_received_keys();
  /// Returns true while another node should execute the requests. See key_standing.
  bool awaits_key_samples() const;

  /// Pins the current records as the content of `snapshot`, and cancels an earlier export. The
  /// export ends when its last owner releases it. Requires that the feed is not suspended.
  void start_export(const std::shared_ptr<snapshot_export>& snapshot);
  /// Returns the next chunk of `snapshot`. Fails if this feed has not started the export, as after
  /// a restart of the replica. See snapshot_export::read_chunk() for the other errors.
  result<std::string> read_export(snapshot_export& snapshot);
  /// Returns the next result of export_keys() for `snapshot`, or fails like read_export().
  result<std::string> read_exported_keys(snapshot_export& snapshot);

 private:
  void report(bool is_reset, std::span<const record_change> changes);
  void call_hook(const commit_event& event);
  void await_end_of_pause();
  void retry_hook();
  std::optional<std::uint32_t> check_chunk(std::uint32_t cursor);
  void check_keys_from(std::uint32_t cursor);
  void cancel_export(const std::string& reason);

  node_ptr node_;
  std::string service_;
  partition_id partition_;
  commit_hook observer_;  ///< See entity_host::commit_observer().
  commit_hook hook_;
  /// The parked code because of which the hook has missed events: the hook itself, or a merge
  /// function that it needs. nullopt while the hook is up to date.
  std::optional<running_work> obstacle_;
  /// Lets the timer of await_end_of_pause() find this feed. Null while there is no such timer.
  std::shared_ptr<change_feed*> timer_anchor_;
  /// The same for check_keys_from(). Null until a sample of the keys has passed.
  std::shared_ptr<change_feed*> key_check_anchor_;
  std::unique_ptr<committed_records> records_;
  exported_keys keys_;
  std::function<bool(std::string_view key)> has_siblings_;
  std::weak_ptr<snapshot_export> export_;
  bool suspended_ = true;
};

/// Tells the runtime and `hook`, which may be null, that `node` no longer stores `partition`. Logs
/// an exception of the hook, because no replica is left to restart.
/// @returns false if the hook is parked, and the report must be repeated.
[[nodiscard]] bool report_deletion(const node_context& node, std::string_view service,
                                   partition_id partition, const commit_hook& hook);

}  // namespace understudy
