#pragma once
/// The shared settings and users of one running node. Every node follows the cluster in this way,
/// whether it has founded the cluster or has joined.
///
/// A node starts with one version of the settings. Of a later version, the rates, the access rules
/// and the users take effect at once. The other keys wait for a restart, which the status requests.
///
/// The exception is a node that had to start from its own file, because it had no stored view and
/// reached no other node. If the cluster then turns out to have other settings, the node must not
/// continue: with `partitions = 1` beside nodes with 12, it would never find its groups.
///
/// A node that runs a file which the cluster has not stored allows only what both allow. Suppose
/// that a new file adds users, and moves `admin` off loopback. Under the stored rules, anybody who
/// reached the new address before the commit could make themselves the only operator. The file's
/// rules therefore hold beside the cluster's, until those have once been at least as strict.
///
/// Whichever settings it runs, a node refuses what an edit of its files withdraws (file_edits.hpp).

#include <understudy/config.hpp>

#include "runtime/config_file/live_rate.hpp"
#include "runtime/node/settings/repair.hpp"
#include "runtime/node/settings/start_plan.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

namespace understudy {

/// What a running node does with its file. next_file_action() has the rules.
enum class file_action {
  await_start,      ///< Waits until the node has started with the file.
  commit,           ///< Replaces the stored settings by the file, and records the hash.
  record,           ///< Only records the hash.
  restart,          ///< Starts the node again.
  report_refusal,   ///< Serves with the stored settings, and says why not with the file.
  report_fallback,  ///< Serves with other settings, and says why not with the stored ones.
  none
};

/// Other threads than the event loop may use only current(), started(), plan(),
/// runs_unstored_file() and the atomic members.
class node_settings {
 public:
  /// The settings and users that are in effect, including a pending repair.
  struct snapshot {
    versioned_text settings;
    versioned_text users;
    shared_settings values;  ///< The text of `settings`, parsed.
    /// The newest settings that this version of the program can parse, with the hosts and origins
    /// that the node accepts.
    cluster_config parsed;
    /// The keys that differ from the node's start, and take effect only at a start.
    std::vector<std::string> restart_keys = {};
    /// True if the node has started from its own file, and must not continue with those settings.
    bool needs_new_start = false;
    /// The rights that remain after the edit of the node's files. Unset before the first view.
    std::optional<edited_access> access = {};
    /// The version of the last settings in which this process has seen the access_rules change.
    std::uint64_t access_version = 0;
  };

  /// `started` is the configuration with which the node starts. `users` receives the users.
  node_settings(cluster_config started, start_plan plan, understudy::repair repair,
                std::shared_ptr<user_directory> users, std::shared_ptr<log_sink> log);

  /// Never returns null.
  std::shared_ptr<const snapshot> current() const;
  /// Adopts the settings and users of the committed `view`. Ignores an older view than before.
  void follow(const cluster_view& view);
  /// Returns upgrade_stored() of `text`, but parses no text that the node has parsed already.
  shared_settings parse(const std::string& text) const;
  /// Returns the stored settings `text` as this node reads them: with_references().
  shared_settings interpret(const std::string& text) const;

  /// Returns the configuration that holds for the keys that take effect only at a start.
  const cluster_config& started() const { return started_; }
  const start_plan& plan() const { return plan_; }
  /// Returns true while the rules of the node's file refuse what those of the cluster would allow.
  bool is_restricted_by_file() const { return file_access_.has_value(); }
  /// Returns true while the node's file and the cluster disagree on `insecure`, and a port beyond
  /// loopback depends on that key.
  bool refuses_clients() const { return awaits_insecure_ || has_withdrawn_insecure_; }
  /// Returns true while the node runs settings that the cluster has not stored, and may never
  /// store.
  bool runs_unstored_file() const;
  const understudy::repair& repair() const { return repair_; }
  const live_rate& snapshot_rate() const { return snapshot_rate_; }
  const live_rate& move_rate() const { return move_rate_; }

  /// Makes the process start again. Set before any actor starts. May be null.
  std::function<void()> start_again;
  /// Checks a change against the view and the program. Set before any actor starts.
  std::function<status(const cluster_view&, const versioned_text&, bool allows_new_tables)> check;
  /// What the settings agent does with the node's file.
  std::atomic<file_action> step;
  /// True until the success of the start is on the disk. The node is not ready before, or the next
  /// restart could take this start for a failed one, and choose the other source.
  std::atomic<bool> is_recording_start;

 private:
  void adopt_settings(snapshot& next);
  void adopt_access(snapshot& next);

  const cluster_config started_;
  const start_plan plan_;
  const understudy::repair repair_;
  std::shared_ptr<user_directory> users_;
  std::shared_ptr<log_sink> log_;
  live_rate snapshot_rate_;
  live_rate move_rate_;
  std::optional<access_rules> file_access_;
  /// True while the node's file allows plain text beyond loopback, and the cluster never has.
  bool awaits_insecure_;
  /// True while the cluster allows what the node's file no longer does, and a port depends on that.
  bool has_withdrawn_insecure_ = false;
  file_edit edit_;
  bool has_followed_ = false;
  std::uint64_t followed_version_ = 0;
  mutable std::mutex mutex_;  ///< Guards `current_`.
  std::shared_ptr<const snapshot> current_;
};

/// Returns the rate of moves in `settings`, or the rate in `config` for a node without them.
inline live_rate move_rate_of(const node_settings* settings, const cluster_config& config) {
  return settings != nullptr ? settings->move_rate() : live_rate{config.moves.bytes_per_second};
}

/// Returns true if the files that a replica has created under `started` are useless under `next`.
bool needs_new_files(const service_config& started, const cluster_config& next);

}  // namespace understudy
