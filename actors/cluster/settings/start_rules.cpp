#include "actors/cluster/settings/start_rules.hpp"

#include "actors/cluster/settings/settings_rules.hpp"
#include "runtime/core/config/node_endpoints.hpp"

namespace understudy::metadata {

namespace {

/// Returns the edit of the node's files. A node lacks the record of its earlier files after a join,
/// the loss of its disk, or an upgrade from release 0.1.0. It then goes by what the view proves.
file_edit find_edit(const start_facts& facts, const shared_settings& stored) {
  const auto& file = facts.own.file;
  access_texts files{file.settings, file.listed_users};
  // A file that has gone missing has not reverted its edit.
  if (files.settings.empty()) files.settings = facts.pending_files.settings;
  if (files.users.text.empty()) files.users = facts.pending_files.users;
  if (facts.settled_files) return {*facts.settled_files, files};

  auto before = files;
  const auto* known = facts.view->find(node_id_of(facts.own.name));
  const auto recorded = known != nullptr ? known->file_hash : 0;
  const bool has_changed =
      recorded != 0 && recorded != files.settings.hash() && recorded != file.hash_with_values;
  if (has_changed) before.settings = stored;
  // Users that no command has changed are still those of the file that has founded the cluster.
  if (recorded != 0 && facts.view->users.version == 0) before.users = facts.view->users.text;
  return {before, files};
}

/// Returns the last good settings without the services that the view has deleted. No program runs
/// those, so their tables cannot be why a start fails, and a fallback would only repeat its crash.
shared_settings last_good_settings_of(const start_facts& facts) {
  auto settings = with_references(facts.last_good, facts.own.file.settings);
  for (const auto& [name, version] : facts.view->deleted_services)
    if (!facts.view->placements.contains(name)) settings = without_service(settings, name);
  return settings;
}

/// Chooses the source of the settings, by the table in the header.
void choose_source(const start_facts& facts, start_plan& plan) {
  const auto& stored = plan.stored;
  const auto file = facts_about_file(plan, *facts.view, stored, node_id_of(facts.own.name));
  const bool may_run_file = file.refusal.empty() && !file.equals_stored_settings;
  const auto last_good = last_good_settings_of(facts);
  const auto way_back = with_removed_services(last_good, stored);
  const bool had_other_values =
      !last_good.empty() && start_values_of(way_back) != start_values_of(stored);

  std::optional<settings_source> other;
  plan.source = settings_source::stored;
  if (may_run_file && file.age == file_age::is_new) {
    plan.source = settings_source::file;
    other = settings_source::stored;
  } else if (!last_good.empty()) {
    // The file may be older, and hold a key that `settings apply` has revoked. It may also be
    // missing, or be what was applied.
    if (had_other_values && check_file_may_run(stored, way_back, /*is_new=*/false))
      other = settings_source::last_good;
  } else if (may_run_file) {
    other = settings_source::file;
  }

  const auto settings_of = [&](settings_source source) -> const shared_settings& {
    if (source == settings_source::stored) return stored;
    return source == settings_source::file ? plan.file.settings : last_good;
  };
  const auto& previous = plan.previous;
  const bool has_failed = previous.build == facts.build && !previous.is_proven;
  if (other && has_failed && previous.settings_hash == settings_of(plan.source).hash()) {
    plan.source = *other;
    plan.failed_start = previous;
  }
  plan.has_other_source = other.has_value();
  plan.has_new_settings = plan.source != settings_source::stored || had_other_values;

  const auto& chosen = settings_of(plan.source);
  plan.settings = with_removed_services(chosen, stored);
  plan.record = {.settings_hash = chosen.hash(),
                 .build = facts.build,
                 .is_proven = previous.is_proven && previous.settings_hash == chosen.hash(),
                 .fallbacks = previous.fallbacks};
}

/// Returns the address that a port keeps if its file moves it from `previous` to `wanted`, which
/// are different. An empty text stands for a closed port.
std::string withheld_address(const std::string& previous, const endpoint& wanted) {
  const auto address = parse_endpoint(previous);
  // Otherwise the node may have moved to another machine, which lacks the previous address.
  const bool is_still_local =
      address && ((*address).is_loopback() || is_wildcard(*address) || is_wildcard(wanted));
  return is_still_local ? previous : "";
}

/// Keeps the client ports of a node that does not run its file where the view has them, in `known`.
///
/// Suppose that the file of node a adds users, moves `admin` off loopback, and has a typing error.
/// The node runs with the stored settings, under which everybody is an operator, and must not offer
/// that at the new address.
void withhold_new_ports(const peer* known, start_plan& plan) {
  const auto& file = plan.file;
  // The error of an invalid file may be in the very key that was to protect the port.
  const bool is_refused = file.is_applied && !file.error.empty();
  const bool is_stricter =
      !file.settings.empty() && file.settings.access().anonymous < plan.stored.access().anonymous;
  if (!is_refused && !is_stricter) return;

  std::map<std::string, std::string> previous;
  if (known != nullptr) {
    previous = known->frontends;
    previous["admin"] = known->admin;
  }
  auto ports = plan.language.frontend_keys;
  ports.emplace_back("admin");
  auto& keys = plan.node_keys;
  for (const auto& key : ports) {
    if (!keys.contains(key)) continue;
    const auto wanted = parse_endpoint(keys.at(key));
    if (!wanted || (*wanted).is_loopback() || to_string(*wanted) == previous[key]) continue;
    plan.withheld_ports.push_back(key);
    keys[key] = withheld_address(previous[key], *wanted);
    if (keys[key].empty()) keys.erase(key);
  }
}

}  // namespace

start_plan plan_start(const start_facts& facts) {
  const auto& file = facts.own.file;
  start_plan plan{.file = file, .language = facts.language, .node_keys = facts.own.keys};
  plan.language.read_tables = nullptr;
  if (facts.view == nullptr) {
    plan.settings = file.settings;
    plan.edit.before = plan.edit.after = {file.settings, file.users};
    plan.record = {file.settings.hash(), facts.build};
    plan.file_access = file.settings.access();
    return plan;
  }

  // Release 0.1.0 has stored and hashed the values of the file's variables. The node never runs
  // such a value, and must not take its unchanged file for a new one.
  plan.stored = with_references(facts.stored, file.settings);
  if (facts.stored.has_references() && facts.last_good.has_references())
    plan.file.hash_with_values = 0;

  plan.knows_cluster = true;
  plan.edit = find_edit(facts, plan.stored);
  plan.has_stored_view = facts.is_view_stored;
  plan.has_empty_disk = !facts.is_view_stored || facts.is_directory_replaced;
  // The start of another program says nothing about this one, which may be the fix.
  if (facts.previous && facts.previous->build == facts.build) plan.previous = *facts.previous;

  choose_source(facts, plan);
  if (plan.source != settings_source::stored) plan.file_access = plan.settings.access();
  if (plan.source != settings_source::file)
    withhold_new_ports(facts.view->find(node_id_of(facts.own.name)), plan);
  return plan;
}

}  // namespace understudy::metadata
