#include "actors/node/host/node_start.hpp"

#include "actors/cluster/schemas/schema_rules.hpp"
#include "actors/cluster/settings/start_rules.hpp"
#include "actors/node/components.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

namespace understudy {

namespace {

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

void read_directory_facts(disk& storage, metadata::start_facts& facts) {
  facts.pending_files = load_access_texts(storage, node_file::pending).value_or(access_texts{});
  facts.settled_files = load_access_texts(storage, node_file::settled);
  if (const auto* known = facts.view->find(node_id_of(facts.own.name)))
    facts.is_directory_replaced = has_replaced_directory(*known, load_directory_id(storage));
  facts.last_good = load_last_good_settings(storage);
  facts.previous = load_start_record(storage);
}

}  // namespace

node_start::node_start(const app& application, const run_options& options, std::uint64_t build)
    : language_(config_language_of(application)),
      stored_types_(describe_stored_types(application.services, application.version)),
      accepted_schema_change_(options.accepted_schema_change),
      build_(build ^ key_hash(application.version)),
      applies_settings_(options.applies_settings) {}

status node_start::check_stored_types(const cluster_view& view) const {
  const auto checked = check_schemas(view.schemas.get(), stored_types_, accepted_schema_change_);
  return checked ? status{done{}} : checked.error();
}

result<cluster_config> node_start::configure(own_settings own, const cluster_view& view,
                                             bool is_view_stored, disk* storage) {
  // No choice of settings cures this error, so it does not count as a failed start.
  if (const auto compatible = check_stored_types(view); !compatible) return compatible.error();
  own.file.is_applied = applies_settings_;
  metadata::start_facts facts{
      own, language_, build_, &view, upgrade_stored(view.settings.text), is_view_stored};
  if (storage != nullptr) read_directory_facts(*storage, facts);
  plan_ = metadata::plan_start(facts);

  // A node that cannot write must still start. It then has no way back but the previous file.
  if (storage != nullptr && (plan_.record.is_proven || store_start_record(*storage, plan_.record)))
    directory_ = storage->real_path("");
  own.keys = plan_.node_keys;
  auto config = received_config(plan_.settings, view, own, language_, plan_.source);
  if (config && storage != nullptr)
    plan_.kept_in_rocksdb = keep_records_in_rocksdb(*storage, *config);
  return config;
}

void node_start::plan_seed(const cluster_config& seed) {
  own_settings own;
  own.file = {applies_settings_, seed.file, origin_of(seed).settings, origin_of(seed).file_users};
  plan_ = metadata::plan_start({own, language_, build_});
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
  (void)store_start_record(storage, plan_.previous);
}

}  // namespace understudy
