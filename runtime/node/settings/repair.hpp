#pragma once
/// An offline change of the settings or users, which an operator has made on a stopped node.
///
/// The repair does not edit the stored view, because two nodes with the same view version must have
/// the same view. It lies in a file of its own, with the versions of the texts that it replaces.
/// The node uses the repaired texts instead of these versions, and sends them to the controller.
/// Any newer version ends the repair, so a disk that returns months later cannot undo a change.

#include "runtime/node/cluster/view_codec.hpp"

namespace understudy {

/// The replacements. An empty text replaces nothing.
struct repair {
  versioned_text settings = {};
  versioned_text users = {};

  /// Returns the part that still applies to `view`.
  repair pending_in(const cluster_view& view) const {
    const auto pending = [](const versioned_text& own, const versioned_text& current) {
      return own.version == current.version && own.text != current.text ? own : versioned_text{};
    };
    return {pending(settings, view.settings), pending(users, view.users)};
  }

  /// Returns `view` with the repaired texts.
  cluster_view applied_to(cluster_view view) const {
    const auto pending = pending_in(view);
    if (!pending.settings.text.empty()) view.settings = pending.settings;
    if (!pending.users.text.empty()) view.users = pending.users;
    return view;
  }

  bool is_empty() const { return settings.text.empty() && users.text.empty(); }
};

/// The name of the file in the data directory, which has the format of a view.
inline const auto& repair_file = *new std::string{"repair"};

/// Returns the stored repair, which is empty if the file is missing or damaged. Blocks.
inline repair load_repair(disk& storage) {
  const auto stored = load_view(storage, repair_file);
  return stored ? repair{(*stored).settings, (*stored).users} : repair{};
}

/// Replaces the stored repair. Blocks.
inline status store_repair(disk& storage, const repair& next) {
  return store_view(storage, {.settings = next.settings, .users = next.users}, repair_file);
}

}  // namespace understudy
