#include "actors/cluster/metadata/settings_rules.hpp"

#include "actors/cluster/metadata/node_rules.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

/// Every version of the view contains both texts.
constexpr std::size_t shared_text_bytes_max = 1u << 20;

/// Makes `next` the text of `current`. Returns false if that changes nothing.
result<bool> compare_and_set(versioned_text& current, const versioned_text& next,
                             std::uint64_t view_version) {
  if (next.text.empty() || next.text == current.text) return false;
  if (next.text.size() > shared_text_bytes_max)
    return failure{errc::invalid_config, "the settings and the users may have at most 1 MiB each"};
  if (next.version != current.version)
    return failure{errc::conflict, std::string{concurrent_change_text}};
  current = {next.text, view_version};
  return true;
}

status update_users(cluster_view& view, const versioned_text& next) {
  const auto changed = compare_and_set(view.users, next, view.version);
  if (!changed || !*changed) return changed ? status{done{}} : changed.error();
  const auto users = user_table::parse(next.text, "the users");
  if (!users) return users.error();
  for (auto& token : view.tokens) {
    const auto* creator = (*users).find({token.creator});
    token.is_revoked |=
        !token.creator.empty() && (creator == nullptr || creator->role != user_role::operate);
  }
  return done{};
}

/// Returns true if the settings of `view` have lost the profile of `previous`, so that several
/// machines would fall back to "local". A file without nodes has no other default.
bool drops_needed_profile(const cluster_view& view, const std::string& previous) {
  const auto is_remote = [](const peer& node) {
    const auto address = parse_endpoint(node.address);
    return address && !(*address).is_loopback();
  };
  return std::ranges::any_of(view.nodes, is_remote) &&
         std::ranges::any_of(compare_settings(previous, view.settings.text), [](const auto& each) {
           return each.key == "cluster.profile" && each.after.empty();
         });
}

status update_settings(cluster_view& view, versioned_text next) {
  const auto previous = view.settings.text;
  if (!next.text.empty()) next.text = with_removed_services(next.text, previous);
  const auto changed = compare_and_set(view.settings, next, view.version);
  if (!changed || !*changed) return changed ? status{done{}} : changed.error();
  auto config = check_settings_change(previous, next.text);
  if (!config) return config.error();
  if (drops_needed_profile(view, previous))
    return failure{errc::invalid_config,
                   "cluster.profile is missing, but the nodes are not on loopback; set the profile "
                   "that `settings show` prints"};
  view.rebuild_after_ms = static_cast<std::uint32_t>(config->moves.rebuild_after.count());
  for (const auto& each : config->services) {
    const auto group = view.placements.find(each.name);
    if (group == view.placements.end() || group->second.replication_factor == each.replicas)
      continue;
    if (auto set = set_replication_factor(view, each.name, group->second, each.replicas); !set)
      return set;
  }
  // A change must neither open the cluster by an omission, nor lock out every operator.
  auto before = parse_shared_settings(previous);
  // A file that newly says `insecure`, as in a rollback to the time before TLS, omits nothing.
  const bool becomes_insecure = before && !before->insecure && config->insecure;
  if (before && !becomes_insecure && anonymous_role_of(*before) != user_role::operate &&
      config->anonymous.empty() && config->users.empty())
    return failure{errc::invalid_config,
                   "without the key users or anonymous, everybody could operate the cluster; check "
                   "the file, or set anonymous = \"operate\""};
  auto users = user_table::parse(view.users.text, "the users");
  if (before && anonymous_role_of(*before) == user_role::operate &&
      anonymous_role_of(*config) != user_role::operate && !(users && users->has_operator()))
    return failure{errc::invalid_config,
                   "no client could operate the cluster with these settings; first run `users add "
                   "NAME --role operate`"};
  return done{};
}

status add_groups(cluster_view& view, capnp::List<message::ClusterView::Placement>::Reader wanted) {
  std::vector<std::pair<std::string, cluster_view::placement>> groups;
  for (const auto each : wanted) groups.emplace_back(each.getGroup(), read_placement(each));
  // A group of virtual addresses takes its nodes from its service, which must be placed first.
  std::ranges::stable_sort(groups, {},
                           [](const auto& each) { return !each.second.follows.empty(); });
  for (auto& [name, group] : groups) {
    if (view.placements.contains(name)) continue;
    const auto count = static_cast<std::uint32_t>(std::exchange(group.partitions, {}).size());
    if (auto set = set_replication_factor(view, name, group, group.replication_factor); !set)
      return set;
    group.partitions = initial_assignments(view, name, group, count);
    const auto can_store = [&](node_id node) {
      return !group.has_total_order() || !view.find(node)->is_witness;
    };
    if (std::ranges::any_of(group.partitions, [&](const assignment& each) {
          return std::ranges::none_of(each.replicas, can_store);
        }))
      return failure{errc::invalid_config,
                     "no active node can store \"" + name + "\"; undrain a node, or join one"};
    view.placements[name] = std::move(group);
  }
  return done{};
}

}  // namespace

status update_shared(cluster_view& view, message::ClusterCommand::Shared::Reader command,
                     node_id sender) {
  auto updated = update_users(view, read_text(command.getUsers()));
  if (updated) updated = update_settings(view, read_text(command.getSettings()));
  if (updated) updated = add_groups(view, command.getPlacements());
  if (!updated) return updated.error();
  if (const auto allowed = check_groups_allow_witnesses(view); !allowed) return allowed;
  if (const auto hash = command.getFileHash(); hash != 0) {
    if (command.getSettings().getText().size() > 0) view.file_hash = hash;
    for (auto& each : view.nodes)
      if (each.id == sender) each.file_hash = hash;
  }
  return done{};
}

status check_shared(cluster_view view, const versioned_text& settings,
                    const versioned_text& users) {
  capnp::MallocMessageBuilder arena;
  auto command = arena.initRoot<message::ClusterCommand::Shared>();
  write_text(settings, command.initSettings());
  write_text(users, command.initUsers());
  const auto updated = update_shared(view, command.asReader());
  return updated ? status{done{}} : updated.error();
}

}  // namespace understudy::metadata
