#pragma once
/// The rights that an edit of a node's own files withdraws, although the cluster still grants them.
/// The node refuses these rights until the cluster does too, or the edit is reverted. Pure.
///
/// The rule is a three-way merge of the files before the edit, the files now, and the cluster.
/// Suppose that the users file has listed ann and bob, that `users add` has added eve, and that an
/// operator deletes bob from the file. The file now lacks bob and eve, but the edit has removed
/// only bob, so eve keeps her rights.

#include "runtime/config_file/shared_settings.hpp"

#include <string>
#include <vector>

namespace understudy {

/// The two texts that grant rights, in the files of a node or in the cluster.
struct access_texts {
  shared_settings settings = {};  ///< Empty if the node has no file.
  parsed_users users = {};        ///< Has no text if there is no users file.

  friend bool operator==(const access_texts&, const access_texts&) = default;
};

struct file_edit {
  access_texts before = {};
  access_texts after = {};
};

/// What a node grants, and how that differs from the cluster.
struct edited_access {
  access_rules rules;
  parsed_users users;
  /// The keys of `[cluster]` by which the edit withdraws a right that the cluster grants.
  std::vector<std::string> stricter_keys = {};
  /// Likewise, the names of the users.
  std::vector<std::string> stricter_users = {};
  /// What the operator must do to apply the edit, in order, such as "run `users remove bob`".
  std::vector<std::string> steps = {};
  /// The next value of file_edit::before. It follows the files wherever the cluster has, so that an
  /// edit that was applied does not hold against a later command.
  access_texts settled = {};
  /// The edited files while the cluster lags behind them, and otherwise empty. They stand in for a
  /// file that is missing at a later start.
  access_texts pending = {};

  bool is_stricter() const { return !stricter_keys.empty() || !stricter_users.empty(); }
};

/// Returns the rights of `cluster` without those that `edit` withdraws. `file` is the path of the
/// node's configuration file, for the steps.
///
/// A missing file withdraws nothing. An invalid users file, or an invalid access key, withdraws all
/// that it has granted, because the error may be in the very line that was to protect the node.
///
/// An edit grants nothing, with one exception. If it leaves no operator who could apply it, the
/// secrets that it adds to the users file are valid meanwhile.
edited_access apply_file_edit(const file_edit& edit, const access_texts& cluster,
                              const std::string& file);

}  // namespace understudy
