// The controller calls two functions in each step. apply_command() passes a command to its rule,
// most of which are in the other `*_rules` files. reconcile() then does the work that needs no
// command.

#include "actors/cluster/metadata/controller_rules.hpp"

#include "actors/cluster/metadata/join_rules.hpp"
#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/cluster/metadata/recovery_rules.hpp"
#include "actors/cluster/metadata/service_rules.hpp"
#include "actors/cluster/schemas/schema_rules.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

/// Gives each partition the next step of its move, if `reports` show that the current one is done.
void advance_moves(cluster_view& view, const std::vector<move_report>& reports) {
  // Group the reports by partition. A report about an older assignment says nothing about the
  // current step of the move.
  std::map<std::pair<std::string, std::uint32_t>, std::vector<move_report>> current_reports;
  for (const auto& each : reports) {
    const auto* row = view.find_assignment(each.group, each.partition);
    if (row && row->version == each.assignment_version)
      current_reports[{each.group, each.partition}].push_back(each);
  }

  // The reports may complete the step, which yields the partition's next assignment.
  for (const auto& [key, found] : current_reports) {
    auto& group = view.placements.at(key.first);
    auto& row = group.partitions[key.second];
    row = advance_move(group.protocol, row, found, view.version).value_or(row);
  }
}

/// Returns `row` with the replica `first` at the front of the order of preference.
std::optional<assignment> with_preferred(assignment row, node_id first, std::uint64_t version) {
  const auto found = std::ranges::find(row.replicas, first);
  if (row.is_moving() || found == row.replicas.end()) return std::nullopt;
  std::rotate(row.replicas.begin(), found, found + 1);
  row.version = version;
  return row;
}

/// Returns the assignment that results from `move`, or nullopt if `row` does not allow the move.
std::optional<assignment> apply_move(const planned_move& move, move_protocol protocol,
                                     const assignment& row, std::uint64_t version) {
  using action = planned_move::action;
  switch (move.what) {
    case action::move: return begin_move(protocol, row, move.add, move.remove, version);
    case action::cancel: return cancel_move(protocol, row, version);
    case action::drop: return drop_joining_node(row, move.remove, version);
    case action::retarget: return retarget_move(row, move.remove, version);
    case action::prefer: break;
  }
  return with_preferred(row, move.add, version);
}

/// Enters the planner's `move` into the view, unless the partition's assignment does not allow it.
void start_move(cluster_view& view, const planned_move& move) {
  auto& group = view.placements.at(move.group);
  auto& row = group.partitions.at(move.partition);
  const auto next = apply_move(move, group.protocol, row, view.version);
  if (!next) return;
  row = *next;
  // Later plans reserve this memory on the joining node while the replica is copied.
  if (move.what == planned_move::action::move && !move.add.is_none())
    row.joining_memory = move.memory;
}

/// Pauses or resumes all moves. With `cancels`, also gives up the copies in progress.
status set_paused(cluster_view& view, bool is_paused, bool cancels = false) {
  view.are_moves_paused = is_paused;
  if (!cancels) return done{};
  for (auto& [name, group] : view.placements) {
    if (name == metadata_group_name) continue;
    for (auto& row : group.partitions)
      if (is_still_copying(group.protocol, row))
        row = cancel_move(group.protocol, row, view.version).value_or(row);
  }
  return done{};
}

status set_hold(cluster_view& view, work_hold next) {
  if (next == view.hold) return done{};  // The command has been repeated.
  if (next.version != view.hold.version + 1)
    return failure{errc::conflict, "another backup or restore has intervened; repeat the command"};
  view.hold = std::move(next);
  return done{};
}

/// Adds the schemas in `command` to the view's catalog, or fails if they are incompatible with it.
status store_schemas(cluster_view& view, message::ClusterCommand::AddSchemas::Reader command) {
  const auto bytes = command.getCatalog().asChars();
  const auto sent = decode_catalog_update({bytes.begin(), bytes.size()});
  if (!sent || (*sent).versions.empty())
    return failure{errc::invalid_input, "the command does not contain the schemas of a program"};

  // The schemas come either from a program that has started, or from a backup.
  auto next = (*sent).restored_services.empty() ? add_versions(view.schemas.get(), (*sent).versions,
                                                               command.getAcceptedChange().cStr())
                                                : adopt_restored_catalog(view.schemas.get(), *sent);
  if (!next) return next.error();
  view.schemas = shared_bytes{std::move(*next)};
  return done{};
}

/// These two overloads convert the result of a rule to the reply of its command.
result<command_reply> reply_to(const status& applied) {
  if (!applied) return applied.error();
  return command_reply{};
}

result<command_reply> reply_to(const result<std::string>& text) {
  if (!text) return text.error();
  return command_reply{*text};
}

}  // namespace

result<command_reply> apply_command(cluster_metadata& state,
                                    message::ClusterCommand::Reader command,
                                    const command_context& context) {
  using kind = message::ClusterCommand;
  const auto change_membership = [&](const std::string& name, node_membership next) {
    return set_membership(state.view, name, next, context);
  };
  switch (command.which()) {
    case kind::DESCRIBE: return command_reply{};
    case kind::JOIN: return join_node(state, command.getJoin(), context);
    case kind::UPDATE_NODE: return reply_to(update_node(state, command.getUpdateNode(), context));
    case kind::UPDATE_SHARED:
      return reply_to(update_shared(state.view, command.getUpdateShared(), context));
    case kind::UPDATE_MISSING_GROUPS:
      return reply_to(update_missing_groups(state.view, context.sender,
                                            read_names(command.getUpdateMissingGroups())));
    case kind::NAME_DIRECTORY:
      return reply_to(name_directory(state.view, context.sender, command.getNameDirectory()));
    case kind::ADD_SCHEMAS: return reply_to(store_schemas(state.view, command.getAddSchemas()));
    case kind::SET_HOLD: return reply_to(set_hold(state.view, read_hold(command.getSetHold())));
    case kind::DELETE_SERVICE:
      return reply_to(delete_service(state.view, command.getDeleteService(), context));
    case kind::DRAIN:
      return reply_to(change_membership(command.getDrain(), node_membership::draining));
    case kind::UNDRAIN:
      return reply_to(change_membership(command.getUndrain(), node_membership::active));
    case kind::REMOVE:
      return reply_to(start_removal(state.view, command.getRemove(),
                                    read_names(command.getAwaitedServices()), context));
    case kind::ADD_TOKEN: return reply_to(add_token(state, command.getAddToken(), context));
    case kind::REVOKE_TOKEN: return reply_to(revoke_token(state.view, command.getRevokeToken()));
    case kind::REVOKE_NODE:
      return reply_to(revoke_node(state.view, command.getRevokeNode(), context));
    case kind::PAUSE_MOVES: return reply_to(set_paused(state.view, /*is_paused=*/true));
    case kind::RESUME_MOVES: return reply_to(set_paused(state.view, /*is_paused=*/false));
    case kind::CANCEL_MOVES:
      return reply_to(set_paused(state.view, /*is_paused=*/true, /*cancels=*/true));
    case kind::RECOVER:
      return reply_to(apply_recovery(state.view, read_order(command.getRecover()), context));
    case kind::RENEW_CERTIFICATE:
      return reply_to(renew_certificate(state, command.getRenewCertificate(), context));
  }
  return failure{errc::invalid_config,
                 "the controller runs an older version that does not support this command; "
                 "upgrade all nodes first"};
}

plan reconcile(cluster_view& view, const std::vector<move_report>& reports, const absences& absent,
               const cluster_room& room) {
  // Moves that end here make room for those that the planner proposes next.
  advance_moves(view, reports);
  auto planned = plan_moves(view, absent, room);
  for (const auto& each : planned.moves) start_move(view, each);
  remove_departed_nodes(view, absent, room);
  return planned;
}

}  // namespace understudy::metadata
