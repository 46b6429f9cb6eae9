#pragma once
/// The rules of `run --apply-settings`: what a node does with the shared settings of its own file.
/// Only a *change* of a file is committed, so that a restart or a join with an old file undoes
/// nothing. All functions are pure.

#include <understudy/error.hpp>

#include <cstdint>
#include <string>

namespace understudy {

/// The hashes are those of hash_settings().
struct file_facts {
  std::uint64_t hash = 0;
  std::uint64_t last_hash_of_node = 0;     ///< 0 if the node has joined, and recorded no file yet.
  std::uint64_t last_hash_of_cluster = 0;  ///< Of the last file that any node has committed.
  bool equals_stored_settings = false;
  bool needs_restart = false;  ///< True if the node runs with other settings than the stored ones.
  /// True if the node has started without a stored view. It may be a new machine from an old image.
  bool has_empty_disk = false;

  bool has_changed() const {
    return !has_empty_disk && last_hash_of_node != 0 && hash != last_hash_of_node;
  }
};

enum class file_step {
  commit,   ///< Replaces the stored settings by the file, and records the hash.
  record,   ///< Only records the hash.
  restart,  ///< Starts the node again.
  none
};

/// Returns the step of the first row that applies:
///
/// | the file                                              | example                 | step    |
/// |-------------------------------------------------------|-------------------------|---------|
/// | has changed, and is not the cluster's last file       | a rollout or a rollback | commit  |
/// | is not recorded for this node                         | a later pod, or a join  | record  |
/// | equals the stored settings, but the node runs others  | after either commit     | restart |
/// | any other                                             | a plain restart         | none    |
file_step next_file_step(const file_facts& file);

/// Checks that a node that cannot start with the settings `stored` may use `file` instead. The
/// error names the key that forbids it. `has_file_changed` is file_facts::has_changed().
status check_start_with_file(const std::string& stored, const std::string& file,
                             bool has_file_changed);

}  // namespace understudy
