#pragma once
/// The rules for the shared settings in a node's own file: whether the node may run them, and when
/// the cluster stores them. All functions are pure.
///
/// A node runs a file before the cluster stores it, so that a bad file harms only that node. After
/// a failed start, the node takes the other source of settings, and commits nothing by that.
///
/// With `--apply-settings`, only a *new* file is committed, which differs from two hashes in the
/// view. That of the cluster's last file protects a `settings apply` from the nodes that get the
/// same file later. That of the node's own last file protects a rollout: node c has committed the
/// new file, and node a restarts with the old one, which would otherwise look like a rollback.

#include "runtime/node/settings/node_settings.hpp"

namespace understudy {

/// How a node's file relates to the files that the view has recorded.
enum class file_age {
  not_applied,  ///< The node runs without `--apply-settings`.
  recorded,     ///< The view has the file's hash for this node.
  unrecorded,   ///< The node has joined or lost its disk, or another node has committed the file.
  is_new,       ///< The file has changed, and is not the cluster's last file. Or it is invalid.
};

struct file_facts {
  file_age age = file_age::not_applied;
  /// Why the node must not run the file, or empty.
  std::string refusal = {};
  bool equals_stored_settings = false;
  bool has_file_failed = false;    ///< True if the previous start has failed with the file.
  bool has_stored_failed = false;  ///< Likewise, with the settings that are stored now.
};

/// The facts about a node that runs.
struct running_facts {
  settings_source source = settings_source::stored;
  bool needs_restart = false;  ///< True if a restart would bring other, stored settings.
  bool has_started = false;    ///< True if the replicas are open, and the actors run.
  /// True if the settings of the start differ from the file only in live keys. Suppose that node c
  /// sends a bad file, and is rolled back before that change arrives. It starts with the stored
  /// settings, which are still those of its file, and may commit that file once it has become new.
  bool has_values_of_file = false;
};

/// Returns the step of the first row that applies to a running node:
///
/// | the file                                   | example                      | step            |
/// |--------------------------------------------|------------------------------|-----------------|
/// | any, after the stored settings have failed | a bad `settings apply`       | report_fallback |
/// | is not applied                             |                              | none            |
/// | has failed                                 | a database that is missing   | report_refusal  |
/// | is new and refused, but runs               | a node has left meanwhile    | restart         |
/// | is new and refused                         | a typing error               | report_refusal  |
/// | is new and stored, but does not run        | refused, and then applied    | restart         |
/// | is new, and does not run                   | it was refused at the start  | report_refusal  |
/// | is new, and the start has not finished     | an actor that fails          | await_start     |
/// | is new                                     | a rollout or a rollback      | commit          |
/// | is not recorded for this node              | a later pod, or a join       | record          |
/// | is stored, but the node runs other values  | after a rollback elsewhere   | restart         |
/// | any other                                  | a plain restart              | none            |
file_action next_file_action(const file_facts& file, const running_facts& node);

/// The facts about a node that has come up with its other source of settings.
struct fallback_facts {
  bool was_abandoned = false;   ///< The start_record::is_abandoned of the failed start.
  bool has_failed_too = false;  ///< True if an actor has at first failed with the other source too.
  unsigned earlier_fallbacks = 0;
};

/// Returns after how many rounds of restarts the node tries its usual source again, or nullopt if
/// only the operator may do so. In one round, each node has one turn to restart.
///
/// A fallback only guesses that the settings are to blame. The cause may be a database that was
/// late, and only another start can tell. The pause doubles, because bad settings cost two restarts
/// each time.
std::optional<unsigned> rounds_before_retry(const fallback_facts& fallback);

/// The time between the turns of two nodes to restart. It covers an orderly stop and a start.
inline constexpr std::chrono::seconds restart_turn{10};

/// Returns true if the node at `position` among `node_count` nodes may begin a restart now.
///
/// The turns follow the cluster's time, and not the start of a node's wait. Nodes begin to wait at
/// different times, so waits of different lengths could still end together.
bool is_turn_to_restart(std::chrono::milliseconds cluster_time, std::size_t position,
                        std::size_t node_count);

/// Checks that a node may run the settings `file` in a cluster with the settings `stored`, which
/// this version of the program need not be able to parse. A file that is not `is_new` serves only
/// as a fallback.
status check_file_may_run(const shared_settings& stored, const shared_settings& file, bool is_new);

}  // namespace understudy
