#include "actors/node/stopped_node.hpp"

#include "actors/partitions/replica_directory.hpp"
#include "actors/partitions/replica_factory.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/cluster/view_codec.hpp"
#include "runtime/net/tls/pem.hpp"
#include "runtime/storage/rocks/rocks_engine.hpp"

#include <fmt/format.h>

namespace understudy {

namespace {

std::string describe_log(const std::string& node, const raft::replica_inventory& found) {
  auto text = fmt::format("{} keeps the log up to entry {}", node, found.last_index.value);
  if (found.last_entry_ms > 0) text += ", written at " + utc_text(found.last_entry_ms / 1000);
  text += ". ALL LATER WRITES ARE LOST, even if they were acknowledged.";
  if (found.commit < found.last_index)
    text += fmt::format(" The entries after {} take effect, even if they were not acknowledged.",
                        found.commit.value);
  if (found.is_recovering)
    text += fmt::format(" {} had not caught up after a loss of its data.", node);
  std::vector<std::string> removed;
  for (const auto& each : found.members)
    if (each.name != node) removed.push_back(each.name);
  if (!removed.empty()) text += fmt::format(" Members to remove: {}.", fmt::join(removed, ", "));
  return text;
}

failure unfit_replica(const std::string& problem, const service_config& settings,
                      std::uint32_t partition) {
  const partition_id id{partition, settings.partitions};
  return {errc::invalid_input,
          problem + ". Recover another node, or restore a backup. To give up all records of " +
              group_name(settings.name, id) + " instead, delete " +
              parent_of(log_directory_of(settings.name, id)) + " in the data directory"};
}

/// Returns what `view` demands of the directory of a replica on `node`.
directory_target demanded_directory(const cluster_view& view, const service_config& settings,
                                    std::uint32_t partition, node_id node) {
  const auto* assigned = view.find_assignment(settings.name, partition);
  if (assigned == nullptr) return {.since = 1};
  return {assigned->involves(node) ? assigned->since(node) : 0, assigned->version, true};
}

}  // namespace

stopped_node::stopped_node(const app& application, const cluster_config& config, std::string name,
                           ports node_ports, std::int64_t now_ms)
    : config_(config), name_(std::move(name)), ports_(std::move(node_ports)), now_ms_(now_ms) {
  for (const auto& each : application.services)
    services_.emplace_back(settings_of(config, each.name())).name = each.name();
}

service_config stopped_node::metadata_settings() {
  return {.name = std::string{metadata_group_name}};
}

raft::stopped_replica stopped_node::replica_of(const service_config& settings,
                                               std::uint32_t partition) const {
  return {.storage = ports_.disk,
          .random = ports_.random,
          .log = ports_.log,
          .now_ms = now_ms_,
          .directory = log_directory_of(settings.name, {partition, settings.partitions}),
          .limits = raft::partition_limits(limits_of(config_, settings), settings.partitions),
          .engine = settings.state == state_kind::rocksdb ? rocks_engine() : memory_engine()};
}

result<cluster_view> stopped_node::stored_view() const {
  auto stored = load_view(storage());
  if (!stored && stored.error().code == errc::not_found) return cluster_view{};
  return stored;
}

result<raft::replica_inventory> stopped_node::inspect_raft_replica(const cluster_view& view,
                                                                   const service_config& settings,
                                                                   std::uint32_t partition) const {
  const auto replica = replica_of(settings, partition);
  const auto state = inspect_replica_directory(storage(), parent_of(replica.directory));
  if (!state) return state.error();
  const auto target = demanded_directory(view, settings, partition, id());
  if (target.since == 0 || needs_deletion(*state, target)) return raft::replica_inventory{};
  auto found = take_inventory(replica);
  if (found || found.error().code != errc::corrupted) return found;
  return unfit_replica("the data of " +
                           group_name(settings.name, {partition, settings.partitions}) +
                           " is damaged: " + found.error().text,
                       settings, partition);
}

result<std::string> stopped_node::describe_raft_replica(
    const service_config& settings, std::uint32_t partition,
    const raft::replica_inventory& found) const {
  const auto group = group_name(settings.name, {partition, settings.partitions});
  if (config_.find_node(name_)->priority == 0)
    return failure{errc::invalid_input, name_ + " has priority = 0 and would never lead " +
                                            settings.name +
                                            ": raise the priority in the configuration file"};
  if (found.is_witness)
    return unfit_replica(name_ + " is a witness of " + group + " and stores no records", settings,
                         partition);
  if (!found.is_consistent)
    return unfit_replica(name_ + " has received only a part of the records of " + group, settings,
                         partition);
  return group + ": " +
         (found.last_index.is_none() ? name_ + " has no data. ALL RECORDS ARE LOST."
                                     : describe_log(name_, found));
}

status stopped_node::force_raft_group(const cluster_view& view, const service_config& settings,
                                      std::uint32_t partition) const {
  const auto replica = replica_of(settings, partition);
  // The partition manager would otherwise delete the new log together with outdated files.
  const auto updated =
      update_replica_directory(ports_.disk, parent_of(replica.directory),
                               demanded_directory(view, settings, partition, id()));
  if (!updated) return updated.error();
  return make_sole_member(replica, name_);
}

status stopped_node::run_marked(const std::function<status()>& steps) const {
  auto step = set_recovery_mark(
      storage(), recovery_mark::unfinished,
      "the recovery of " + name_ + " was interrupted: run `recover` on this node again");
  if (step) step = steps();
  return step ? clear_recovery_mark(storage(), recovery_mark::unfinished) : step;
}

}  // namespace understudy
