#include "actors/cluster/settings/settings_rules.hpp"

#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/settings/received_config.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy::metadata {

namespace {

/// The settings and the users are copied into every version of the view, so they must stay small.
constexpr std::size_t shared_text_bytes_max = 1u << 20;

/// Makes `next` the text of `current`, provided that `next` names the version of `current`. Returns
/// false if that changes nothing. An empty text means that the command has no such change.
result<bool> compare_and_set(versioned_text& current, const versioned_text& next,
                             std::uint64_t view_version) {
  // A repeated command finds its own text, and succeeds before the versions are compared.
  if (next.text.empty() || next.text == current.text) return false;
  if (next.text.size() > shared_text_bytes_max)
    return failure{errc::invalid_config, "the settings and the users may have at most 1 MiB each"};
  if (next.version != current.version)
    return failure{errc::conflict, std::string{concurrent_change_text}};
  current = {next.text, view_version};
  return true;
}

/// Returns the refusal of a `feature` that a node of release 0.1.0 would misread.
failure needs_upgrade(const std::string& feature) {
  return {errc::invalid_config,
          feature + " needs release 0.2.0 on all nodes; first upgrade and start all of them"};
}

/// Returns true if a user or the anonymous clients have the role `monitor`.
bool uses_monitor_role(const cluster_view& view, const shared_settings& settings) {
  if (settings.access().anonymous == user_role::monitor) return true;
  const auto table = user_table::parse(view.users.text, "the users");
  const auto is_monitor = [](const auto& each) { return each.second.role == user_role::monitor; };
  return table && std::ranges::any_of((*table).users(), is_monitor);
}

status update_users(cluster_view& view, const versioned_text& next) {
  const auto changed = compare_and_set(view.users, next, view.version);
  if (!changed) return changed.error();
  if (!*changed) return done{};
  const auto users = user_table::parse(next.text, "the users");
  if (!users) return users.error();

  // A join token must not outlast the rights of the user who has created it.
  for (auto& token : view.tokens) {
    if (token.creator.empty()) continue;
    const auto* creator = (*users).find({token.creator});
    if (creator == nullptr || creator->role != user_role::operate) token.is_revoked = true;
  }
  return done{};
}

/// Returns true if the settings `next` omit the timing profile that `previous` has, although
/// the cluster spans several machines. The profile would then fall back to "local", which is meant
/// for one machine: the shared settings have no addresses from which to derive a better default.
bool drops_needed_profile(const cluster_view& view, const shared_settings& previous,
                          const shared_settings& next) {
  const auto is_remote = [](const peer& node) {
    const auto address = parse_endpoint(node.address);
    return address && !(*address).is_loopback();
  };
  return std::ranges::any_of(view.nodes, is_remote) &&
         previous.values().contains("cluster.profile") &&
         !next.values().contains("cluster.profile");
}

/// Fails if the change from the settings `before` to `config` would open the cluster by an
/// omission, or lock out every operator. `is_file` is true for the commit of a node's file.
status check_access_change(const cluster_view& view, const cluster_config& before,
                           const cluster_config& config, bool is_file) {
  const bool was_open = anonymous_role_of(before) == user_role::operate;

  // A file without the keys `users` and `anonymous` opens the cluster to everybody, which is
  // probably a mistake. It is deliberate if the settings newly say `insecure`, as in a rollback to
  // the time before TLS. A node's changed file need only say so, or a rollout of users could never
  // be rolled back.
  const bool is_deliberate = config.insecure && (is_file || !before.insecure);
  const bool omits_access_keys = config.anonymous.empty() && config.users.empty();
  if (!was_open && !is_deliberate && omits_access_keys)
    return failure{errc::invalid_config,
                   "without the key users or anonymous, everybody could operate the cluster; check "
                   "the file, or set anonymous = \"operate\""};

  // Conversely, an open cluster may close only if some user can still operate it.
  const bool has_operator = parsed_users{view.users.text}.table.has_operator();
  if (was_open && anonymous_role_of(config) != user_role::operate && !has_operator)
    return failure{errc::invalid_config,
                   "no client could operate the cluster with these settings; first run `users add "
                   "NAME --role operate`"};
  return done{};
}

/// Refuses to shorten the election timeout so far that the votes would come too late. A node starts
/// well with such a value, so it would never fall back. Once all nodes ran it, no leader could
/// commit a correction.
status check_election_timeout(const shared_settings& previous, const timing& next,
                              const std::optional<vote_time>& slowest) {
  if (slowest && next.election_timeout_min > slowest->length) return done{};
  const auto& before = previous.tables();
  if (!before || (*before).timing.election_timeout_min <= next.election_timeout_min) return done{};
  if (!slowest)
    return failure{errc::conflict,
                   "a shorter election timeout must fit the round trips, which the cluster is "
                   "still measuring; repeat the command in a few seconds"};
  return failure{
      errc::invalid_config,
      fmt::format("timing.election_timeout_min_ms would be {}, but the vote of {} takes up to "
                  "{} ms for a round trip and a sync; choose a longer timeout, or a slower profile",
                  next.election_timeout_min.count(), slowest->voter,
                  slowest->length / std::chrono::milliseconds{1})};
}

/// Replaces the settings `previous` of `view` by `next`, which are those of `change`.
status update_settings(cluster_view& view, const shared_settings& previous,
                       const shared_settings& next, const shared_change& change,
                       const std::optional<vote_time>& slowest) {
  const auto changed =
      compare_and_set(view.settings, {next.text(), change.settings_version}, view.version);
  if (!changed) return changed.error();
  if (!*changed) return done{};

  // The view has the new text already. After a rejection, the caller discards the view.
  if (auto valid = check_settings_change(previous, next); !valid) return valid;
  const auto& config = *next.tables();
  if (drops_needed_profile(view, previous, next))
    return failure{errc::invalid_config,
                   "cluster.profile is missing, but the nodes are not on loopback; set the profile "
                   "that `settings show` prints"};
  if (auto fits = check_election_timeout(previous, config.timing, slowest); !fits) return fits;

  // The planner reads these two settings from the view.
  view.rebuild_after_ms = static_cast<std::uint32_t>(config.moves.rebuild_after.count());
  for (const auto& each : config.services) {
    const auto group = view.placements.find(each.name);
    if (group == view.placements.end() || group->second.replication_factor == each.replicas)
      continue;
    if (auto set = set_replication_factor(view, each.name, group->second, each.replicas); !set)
      return set;
  }
  if (!previous.tables()) return done{};
  return check_access_change(view, *previous.tables(), config, change.file_hash != 0);
}

using placement_list = capnp::List<message::ClusterView::Placement>::Reader;

/// Places those of the `wanted` groups that the view lacks.
status add_groups(cluster_view& view, placement_list wanted) {
  std::vector<std::pair<std::string, cluster_view::placement>> groups;
  for (const auto each : wanted) groups.emplace_back(each.getGroup(), read_placement(each));
  // A group of virtual addresses takes its nodes from its service, which must be placed first.
  std::ranges::stable_sort(groups, {},
                           [](const auto& each) { return !each.second.follows.empty(); });
  for (auto& [name, group] : groups) {
    if (view.placements.contains(name)) continue;

    // The sender's view may be old, so only its number of partitions is kept.
    const auto count = static_cast<std::uint32_t>(group.partitions.size());
    group.partitions.clear();
    if (auto set = set_replication_factor(view, name, group, group.replication_factor); !set)
      return set;
    group.partitions = initial_assignments(view, name, group, count);

    // Each partition needs a replica that is not a witness.
    const auto can_store = [&view, allows_witnesses = group.has_total_order()](node_id node) {
      return !allows_witnesses || !view.find(node)->is_witness;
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

file_age age_of(const start_plan& plan, const cluster_view& view, node_id node) {
  if (!plan.file.is_applied) return file_age::not_applied;
  if (!plan.file.error.empty()) return file_age::is_new;
  const auto hash = plan.file.settings.hash();
  const auto* known = view.find(node);
  const auto recorded = known != nullptr ? known->file_hash : 0;
  if (hash == recorded) return file_age::recorded;
  // An upgrade from release 0.1.0 changes the hash of a file with variables, but not the file.
  const auto former = plan.file.hash_with_values;
  if (former != 0 && (former == recorded || former == view.file_hash)) return file_age::unrecorded;
  // A node that has joined has no earlier file. One with an empty disk may come from an old image.
  const bool has_changed = recorded != 0 && !plan.has_empty_disk;
  return has_changed && hash != view.file_hash ? file_age::is_new : file_age::unrecorded;
}

/// Applies `change` to `view`, whose settings are `stored`, and places the `groups` that it lacks.
status apply_change(cluster_view& view, const shared_settings& stored, const shared_change& change,
                    placement_list groups = {},
                    const std::optional<vote_time>& slowest = vote_time{}) {
  const bool allows_monitor = view.is_upgraded || uses_monitor_role(view, stored);
  const auto next =
      change.settings.empty() ? stored : with_removed_services(change.settings, stored);

  // The users come first, because the new settings may require an operator among them.
  auto updated = update_users(view, change.users);
  if (updated && !change.settings.empty())
    updated = update_settings(view, stored, next, change, slowest);
  if (updated) updated = add_groups(view, groups);
  if (!updated) return updated.error();
  if (!allows_monitor && uses_monitor_role(view, next)) return needs_upgrade("the role monitor");
  return check_groups_allow_witnesses(view);
}

}  // namespace

status update_shared(cluster_view& view, message::ClusterCommand::Shared::Reader command,
                     const command_context& context) {
  // The sender may repeat the retired values of the stored settings, but cannot be the first to
  // bring any.
  const auto settings = read_text(command.getSettings());
  const auto parse = parse_settings(view.settings.text).tables() ? parse_settings : upgrade_stored;
  const shared_change change{parse(settings.text), settings.version, read_text(command.getUsers()),
                             command.getFileHash()};
  auto updated = apply_change(view, upgrade_stored(view.settings.text), change,
                              command.getPlacements(), context.slowest_vote);
  if (!updated || change.file_hash == 0) return updated;

  // Record whose file this is. A command without a text changes only the sender's own hash.
  if (!change.settings.empty()) view.file_hash = change.file_hash;
  for (auto& each : view.nodes)
    if (each.id == context.sender) each.file_hash = change.file_hash;
  return done{};
}

void record_upgrades(cluster_view& view, const cluster_room& room) {
  if (!room.nodes) return;
  bool has_all_reports = true;
  for (const auto& each : view.nodes) {
    const auto report = room.nodes->find(each.id);
    if (report == room.nodes->end()) {
      has_all_reports = false;
    } else if (!report->second.is_upgraded) {
      view.is_upgraded = false;
      return;
    }
  }
  if (has_all_reports) view.is_upgraded = true;
}

status check_shared(cluster_view view, const versioned_text& settings,
                    const versioned_text& users) {
  const auto stored = upgrade_stored(view.settings.text);
  const auto next = parse_settings(settings.text);
  // A node's own file is exempt, because its refusal would stop the rollout of the upgrade.
  const bool has_variables = next.has_references() && next.text().find("${") != std::string::npos;
  if (has_variables && !stored.has_references() && !view.is_upgraded)
    return needs_upgrade("a variable in the program's tables");
  return apply_change(view, stored, {next, settings.version, users});
}

shared_change change_by_file(const own_file& file, const cluster_view& view,
                             const shared_settings& stored) {
  // Settings that ask for logins would be refused in a cluster that has no operator.
  const auto first_users = view.users.text.empty() ? file.users : "";
  return {with_removed_services(file.settings, stored),
          view.settings.version,
          {first_users, view.users.version},
          file.settings.hash()};
}

void write_change(const shared_change& change, message::ClusterCommand::Shared::Builder out) {
  write_text({change.settings.text(), change.settings_version}, out.initSettings());
  write_text(change.users, out.initUsers());
  out.setFileHash(change.file_hash);
}

file_facts facts_about_file(const start_plan& plan, const cluster_view& view,
                            const shared_settings& stored, node_id node) {
  file_facts facts{age_of(plan, view, node), plan.file.error};
  const auto& failed = plan.failed_start;
  facts.has_stored_failed = failed && failed->settings_hash == stored.hash();
  if (!facts.refusal.empty()) return facts;

  const auto change = change_by_file(plan.file, view, stored);
  facts.has_file_failed = failed && failed->settings_hash == change.file_hash;
  facts.equals_stored_settings = compare_settings(stored, change.settings).empty();
  if (facts.equals_stored_settings) return facts;

  // A file that the node only falls back to is never committed, so the controller has no say.
  const bool is_new = facts.age == file_age::is_new;
  auto allowed = check_file_may_run(stored, change.settings, is_new);
  if (allowed && is_new) {
    auto changed = view;
    allowed = apply_change(changed, stored, change);
  }
  if (allowed && is_new)
    allowed = check_nodes_could_start(view, change.settings, plan.node_keys.contains("tls"),
                                      plan.language);
  if (!allowed) facts.refusal = allowed.error().text;
  return facts;
}

}  // namespace understudy::metadata
