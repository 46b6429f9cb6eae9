#include "actors/node/host/node_start.hpp"

#include "actors/cluster/metadata/settings_rules.hpp"
#include "actors/node/components.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/config/file_paths.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/settings/schema_rules.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <algorithm>

namespace understudy {

namespace {

settings_source source_of(const start_plan& plan, const node_start::sources& found) {
  return choose_source(metadata::facts_about_file(plan, found.view, node_id_of(found.own.name)));
}

/// Returns `settings` without the services that `view` has deleted. No program runs those, so their
/// tables cannot be why a start fails, and a fallback would only repeat its crash.
std::string without_deleted_services(std::string settings, const cluster_view& view) {
  for (const auto& [name, version] : view.deleted_services)
    if (!view.placements.contains(name)) settings = without_service(settings, name);
  return settings;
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

/// Returns the users file that the node's configuration file names, even if one of the two is
/// invalid. Returns an empty text if there is no such file.
std::string read_users_file(const node_start::sources& found) {
  if (found.file && !origin_of(*found.file).file_users.empty())
    return origin_of(*found.file).file_users;
  const auto access = parse_access_settings(found.own.file_settings);
  if (!access || (*access).users.empty()) return {};
  const auto text = load_text(path_from_file(found.own.file, (*access).users));
  return text ? *text + "\n" : "";  // An empty file exists, and lists nobody.
}

/// Returns the edit of the node's files. A node lacks the record of its earlier files after a join,
/// the loss of its disk, or an upgrade from release 0.1.0. It then goes by what the view proves.
file_edit find_edit(const node_start::sources& found) {
  access_texts files{found.own.file_settings, read_users_file(found)};
  if (found.storage != nullptr) {
    // A file that has gone missing has not reverted its edit.
    const auto pending = load_pending_files(*found.storage);
    if (files.settings.empty()) files.settings = pending.settings;
    if (files.users.empty()) files.users = pending.users;
    if (const auto settled = load_settled_files(*found.storage)) return {*settled, files};
  }

  auto before = files;
  const auto* known = found.view.find(node_id_of(found.own.name));
  const auto recorded = known != nullptr ? known->file_hash : 0;
  const bool has_changed = recorded != 0 && recorded != hash_settings(files.settings) &&
                           recorded != hash_with_values(files.settings);
  if (has_changed) before.settings = found.view.settings.text;
  // Users that no command has changed are still those of the file that has founded the cluster.
  if (recorded != 0 && found.view.users.version == 0) before.users = found.view.users.text;
  return {before, files};
}

}  // namespace

node_start::node_start(const app& application, const run_options& options, std::uint64_t build)
    : language_(config_language_of(application)),
      stored_types_(describe_stored_types(application.services, application.version)),
      accepted_schema_change_(options.accepted_schema_change),
      build_(build ^ key_hash(application.version)),
      plan_{.file = {.is_applied = options.applies_settings}} {}

status node_start::check_stored_types(const cluster_view& view) const {
  const auto checked = check_schemas(view.schemas.get(), stored_types_, accepted_schema_change_);
  return checked ? status{done{}} : checked.error();
}

result<cluster_config> node_start::configure(const sources& found) {
  // Release 0.1.0 has stored and hashed the values of the file's variables. The node never runs
  // such a value, and must not take its unchanged file for a new one.
  const bool is_converted = has_references(found.view.settings.text) && found.storage != nullptr &&
                            has_references(load_last_good_settings(*found.storage));
  if (!is_converted) plan_.file.hash_with_values = hash_with_values(found.own.file_settings);
  auto view = found.view;
  view.settings.text = with_references(view.settings.text, found.own.file_settings);
  return configure_with({view, found.is_view_stored, found.own, found.file, found.storage});
}

result<cluster_config> node_start::configure_with(const sources& found) {
  // No choice of settings cures this error, so it does not count as a failed start.
  if (const auto compatible = check_stored_types(found.view); !compatible)
    return compatible.error();
  describe_node(found);
  choose(found);

  auto view = found.view;
  auto own = found.own;
  if (plan_.source != settings_source::file)
    plan_.withheld_ports = withhold_new_ports(own, view, found.file);
  if (plan_.source != settings_source::stored) {
    const auto& chosen = chosen_settings(found.view);
    view.settings.text = with_removed_services(chosen, view.settings.text);
    plan_.file_access = access_rules_of(chosen);
  }
  auto config = received_config(view, own, language_, plan_.source);
  if (!config) return config;
  if (found.storage != nullptr)
    plan_.kept_in_rocksdb = keep_records_in_rocksdb(*found.storage, *config);
  complete(*config, plan_);
  return config;
}

// Suppose that the file of node a adds users, moves `admin` off loopback, and has a typing error.
// The node runs with the stored settings, under which everybody is an operator, and must not offer
// that at the new address.
std::vector<std::string> node_start::withhold_new_ports(own_settings& own, const cluster_view& view,
                                                        const result<cluster_config>& file) const {
  // The error of an invalid file may be in the very key that was to protect the port.
  const bool is_refused = plan_.file.is_applied && !file;
  const bool is_stricter =
      !own.file_settings.empty() &&
      access_rules_of(own.file_settings).anonymous < access_rules_of(view.settings.text).anonymous;
  if (!is_refused && !is_stricter) return {};

  std::map<std::string, std::string> previous;
  if (const auto* known = view.find(node_id_of(own.name))) {
    previous = known->frontends;
    previous["admin"] = known->admin;
  }
  auto ports = language_.frontend_keys;
  ports.emplace_back("admin");
  std::vector<std::string> withheld;
  for (const auto& key : ports) {
    if (!own.keys.contains(key)) continue;
    const auto wanted = parse_endpoint(own.keys.at(key));
    if (!wanted || (*wanted).is_loopback() || to_string(*wanted) == previous[key]) continue;
    withheld.push_back(key);
    own.keys[key] = withheld_address(previous[key], *wanted);
    if (own.keys[key].empty()) own.keys.erase(key);
  }
  return withheld;
}

/// Gives the plan what the rules need to know about the node and its file.
void node_start::describe_node(const sources& found) {
  plan_.knows_cluster = true;
  plan_.file.origin = found.own.file;
  plan_.file.settings = found.own.file_settings;
  plan_.file.users = found.file ? origin_of(*found.file).file_users : "";
  plan_.file.error = found.file ? "" : found.file.error().text;
  plan_.edit = find_edit(found);

  plan_.has_stored_view = found.is_view_stored;
  plan_.has_empty_disk = !found.is_view_stored;
  const auto* known = found.view.find(node_id_of(found.own.name));
  if (known != nullptr && found.storage != nullptr &&
      has_replaced_directory(*known, load_directory_id(*found.storage)))
    plan_.has_empty_disk = true;

  auto language = language_;
  language.read_tables = nullptr;
  plan_.check_nodes = [language, uses_tls = found.own.keys.contains("tls")](
                          const cluster_view& view, const std::string& settings) {
    return check_nodes_could_start(view, settings, uses_tls, language,
                                   [](const cluster_config&) { return status{done{}}; });
  };
}

/// Chooses the source of the settings, and records the start.
void node_start::choose(const sources& found) {
  if (found.storage != nullptr) {
    const auto last_good =
        with_references(load_last_good_settings(*found.storage), plan_.file.settings);
    last_good_settings_ = without_deleted_services(last_good, found.view);
    previous_ = load_start_record(*found.storage);
  }
  // The start of another program says nothing about this one, which may be the fix.
  if (previous_ && previous_->build != build_) previous_.reset();

  plan_.source = source_of(plan_, found);
  if (previous_ && !previous_->is_proven) plan_ = fallback_after(*previous_, found).value_or(plan_);

  auto& record = plan_.record;
  record = {hash_settings(chosen_settings(found.view)), build_};
  record.is_proven =
      previous_ && previous_->is_proven && previous_->settings_hash == record.settings_hash;
  record.fallbacks = previous_ ? previous_->fallbacks : 0;
  plan_.has_other_source = is_fallback() || fallback_after(record, found).has_value();
  plan_.has_new_settings =
      plan_.source != settings_source::stored || has_other_good_settings(found.view);

  // A node that cannot write must still start. It then has no way back but the previous file.
  if (found.storage == nullptr) return;
  if (record.is_proven || store_start_record(*found.storage, record))
    directory_ = found.storage->real_path("");
}

const std::string& node_start::chosen_settings(const cluster_view& view) const {
  if (plan_.source == settings_source::stored) return view.settings.text;
  return plan_.source == settings_source::file ? plan_.file.settings : last_good_settings_;
}

/// Returns true if the node has last started well with other values than `view` has for a start.
bool node_start::has_other_good_settings(const cluster_view& view) const {
  const auto& stored = view.settings.text;
  return !last_good_settings_.empty() &&
         start_values_of(with_removed_services(last_good_settings_, stored)) !=
             start_values_of(stored);
}

/// Returns the plan of the start that follows `failed`, or nullopt if it has the usual source.
std::optional<start_plan> node_start::fallback_after(const start_record& failed,
                                                     const sources& found) const {
  auto next = plan_;
  next.failed_start = failed;
  if (plan_.source == settings_source::file || last_good_settings_.empty()) {
    next.source = source_of(next, found);
    return next.source != plan_.source ? std::optional{next} : std::nullopt;
  }

  // The way back from the stored settings leads to those that have last worked here. The file may
  // be older, and hold a key that `settings apply` has revoked. It may also be missing, or be what
  // was applied.
  const auto& stored = found.view.settings.text;
  if (failed.settings_hash != hash_settings(stored) || !has_other_good_settings(found.view))
    return std::nullopt;
  const auto last_good = with_removed_services(last_good_settings_, stored);
  if (!check_file_may_run(stored, last_good, /*is_new=*/false)) return std::nullopt;
  next.source = settings_source::last_good;
  return next;
}

void node_start::configure_seed(cluster_config& seed) const {
  auto plan = plan_;
  plan.file.settings = seed.file_settings();
  plan.file.users = origin_of(seed).file_users;
  plan.edit.before = plan.edit.after = {plan.file.settings, plan.file.users};
  plan.record = {hash_settings(seed.file_settings()), build_};
  plan.file_access = access_rules_of(seed.file_settings());
  complete(seed, plan);
}

void node_start::complete(cluster_config& config, const start_plan& plan) const {
  auto& origin = edit_origin(config);
  origin.file_users = plan.file.users;
  origin.plan = std::make_shared<const start_plan>(plan);
}

bool node_start::record_failure(disk& storage, const std::string& error) const {
  auto record = directory_ ? load_start_record(storage) : std::nullopt;
  if (!record || record->is_proven) return false;
  record->error = error;
  record->is_abandoned = true;
  // If the other source has just failed too, the two would alternate without a pause.
  return store_start_record(storage, *record) && plan_.has_other_source && !is_fallback();
}

void node_start::record_stop(disk& storage) const {
  const auto record = directory_ ? load_start_record(storage) : std::nullopt;
  if (!record || record->is_proven || !record->error.empty()) return;
  // A record of no settings accuses none.
  (void)store_start_record(storage, previous_.value_or(start_record{}));
}

}  // namespace understudy
