#pragma once
/// The files that keep a node from starting during or after a forced recovery
/// (docs/operate/recovery.md). Each file lies next to the cluster id and holds the text for the
/// operator. All functions block.

#include "runtime/ports/disk.hpp"

#include <optional>
#include <string>

namespace understudy {

enum class recovery_mark : unsigned char {
  /// The command `recover` has started to change the data directory and has not finished.
  unfinished,
  /// The cluster was recovered on another node, or has removed this node.
  former_member,
};

/// Stores `mark` with the explanation `text`. The mark is durable when the function succeeds.
status set_recovery_mark(disk& storage, recovery_mark mark, const std::string& text);
/// Durably removes `mark`. Succeeds if the mark is absent.
status clear_recovery_mark(disk& storage, recovery_mark mark);
/// Returns the explanation of `mark`, or nullopt if the mark is absent. Errors: disk errors.
result<std::optional<std::string>> read_recovery_mark(disk& storage, recovery_mark mark);

/// Fails with wrong_owner and the mark's explanation if the data directory has any mark.
status check_recovery_marks(disk& storage);

/// Returns the instructions for the former member `node`, which the node `successor` has rejected.
std::string former_member_text(const std::string& node, const std::string& successor);

/// Returns the instructions for the node `node`, which the cluster has removed.
std::string removed_node_text(const std::string& node);

}  // namespace understudy
