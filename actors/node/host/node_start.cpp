#include "actors/node/host/node_start.hpp"

#include "actors/cluster/metadata/settings_rules.hpp"
#include "actors/node/components.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/settings/schema_rules.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns true if `own` has a client port beyond loopback that its entry in the view lacks.
bool opens_port(const own_settings& own, const peer* known, const config_schema& language) {
  if (known == nullptr) return false;
  auto known_ports = known->frontends;
  known_ports["admin"] = known->admin;
  const auto is_exposed = [](const std::string& text) {
    const auto address = parse_endpoint(text);
    return address && !(*address).is_loopback();
  };
  return std::ranges::any_of(own.keys, [&](const auto& each) {
    const auto& [key, address] = each;
    const bool is_port = key == "admin" || std::ranges::count(language.frontend_keys, key) > 0;
    return is_port && is_exposed(address) && !is_exposed(known_ports[key]);
  });
}

/// Returns the rules of the file, if they must hold beside those of the cluster.
///
/// A node always takes its ports from its file. Suppose that the file of node a adds users, moves
/// `admin` off loopback, and has a typing error. The node runs with the stored settings, under
/// which everybody is an operator, and must not offer that at the new address.
std::optional<access_rules> file_access_of(const start_plan& plan, const node_start::sources& found,
                                           const config_schema& language) {
  auto rules = access_rules_of(found.own.file_settings);
  if (plan.source == settings_source::file) return rules;
  const bool has_file = !found.own.file_settings.empty() || plan.file.is_applied;
  const auto* known = found.view.find(node_id_of(found.own.name));
  if (!has_file || !opens_port(found.own, known, language)) return std::nullopt;
  // The error may be in the very key that was to protect the port.
  if (plan.file.is_applied && !found.file) rules.anonymous = user_role::none;
  const bool is_stricter = rules.anonymous < access_rules_of(found.view.settings.text).anonymous;
  return is_stricter ? std::optional{rules} : std::nullopt;
}

/// Returns true if a snapshot of `service` on `storage` refers to a RocksDB database.
bool has_records_in_rocksdb(disk& storage, const service_config& service) {
  for (std::uint32_t i = 0; i < service.partitions; ++i) {
    const auto directory =
        raft::snapshot_directory(log_directory_of(service.name, {i, service.partitions}));
    const auto names = list_snapshots(storage, directory);
    if (!names) continue;
    for (const auto& each : *names)
      if (references_store(storage, path_in(directory, each))) return true;
  }
  return false;
}

/// Gives RocksDB to each service whose records are there, and returns the names of those that were
/// to run in memory. The node may have tried RocksDB with a file that the cluster has never stored.
std::vector<std::string> keep_records_in_rocksdb(disk& storage, cluster_config& config) {
  std::vector<std::string> names;
  if (linked_rocks() == nullptr) return names;
  for (auto& each : config.services) {
    if (each.state == state_kind::rocksdb || !has_total_order(each.replication)) continue;
    if (!has_records_in_rocksdb(storage, each)) continue;
    each.state = state_kind::rocksdb;
    names.push_back(each.name);
  }
  return names;
}

}  // namespace

node_start::node_start(const app& application, const run_options& options, std::uint64_t build)
    : language_(config_language_of(application)),
      stored_types_(describe_stored_types(application.services, application.version)),
      accepted_schema_change_(options.accepted_schema_change),
      build_(build),
      plan_{.file = {.is_applied = options.applies_settings}} {}

status node_start::check_stored_types(const cluster_view& view) const {
  const auto checked = check_schemas(view.schemas.get(), stored_types_, accepted_schema_change_);
  return checked ? status{done{}} : checked.error();
}

result<cluster_config> node_start::configure(const sources& found) {
  // No choice of settings cures this error, so it does not count as a failed start.
  if (const auto compatible = check_stored_types(found.view); !compatible)
    return compatible.error();
  choose(found);

  auto view = found.view;
  if (plan_.source == settings_source::file)
    view.settings.text = with_removed_services(plan_.file.settings, view.settings.text);
  auto config = received_config(view, found.own, language_, plan_.source);
  if (!config) return config;
  if (found.storage != nullptr)
    plan_.kept_in_rocksdb = keep_records_in_rocksdb(*found.storage, *config);
  complete(*config, plan_);
  return config;
}

/// Fills in the plan, and records the start.
void node_start::choose(const sources& found) {
  plan_.file.settings = found.own.file_settings;
  plan_.file.users = found.file ? origin_of(*found.file).file_users : "";
  plan_.file.error = found.file ? "" : found.file.error().text;
  plan_.has_empty_disk = !found.is_view_stored;
  const auto choice_after = [&](const std::optional<start_record>& failed) {
    auto assumed = plan_;
    assumed.failed_start = failed;
    return choose_source(
        metadata::facts_about_file(assumed, found.view, node_id_of(found.own.name)));
  };

  // The start of another program says nothing about this one, which may be the fix.
  auto previous = found.storage ? load_start_record(*found.storage) : std::nullopt;
  if (previous && previous->build != build_) previous.reset();
  plan_.source = choice_after(std::nullopt);
  if (previous && previous->has_failed() && choice_after(previous) != plan_.source) {
    plan_.source = choice_after(previous);
    plan_.failed_start = previous;
  }
  plan_.file_access = file_access_of(plan_, found, language_);

  const bool takes_file = plan_.source == settings_source::file;
  start_record record{hash_settings(takes_file ? plan_.file.settings : found.view.settings.text),
                      build_};
  // Settings that have failed once stay under suspicion until a start succeeds.
  if (previous && previous->settings_hash == record.settings_hash)
    record.is_proven = previous->is_proven && !previous->has_failed();
  plan_.record = record;
  plan_.has_other_source = choice_after(record) != plan_.source;

  // A node with a full disk must still start. It then has no way back but the previous file.
  if (found.storage != nullptr && store_start_record(*found.storage, record))
    directory_ = found.storage->real_path("");
}

void node_start::configure_seed(cluster_config& seed) const {
  auto plan = plan_;
  plan.file.settings = seed.file_settings();
  plan.file.users = origin_of(seed).file_users;
  plan.file_access = access_rules_of(seed.file_settings());
  complete(seed, plan);
}

void node_start::complete(cluster_config& config, const start_plan& plan) const {
  auto& origin = edit_origin(config);
  origin.file_users = plan.file.users;
  origin.accepted_schema_change = accepted_schema_change_;
  origin.plan = std::make_shared<const start_plan>(plan);
}

bool node_start::record_failure(disk& storage, const std::string& error) const {
  auto record = directory_ ? load_start_record(storage) : std::nullopt;
  if (!record || record->is_finished) return false;
  record->error = error;
  // If the other source has just failed too, the two would alternate without a pause.
  return store_start_record(storage, *record) && plan_.has_other_source && !is_fallback();
}

}  // namespace understudy
