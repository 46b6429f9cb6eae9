#include "actors/node/forced_recovery.hpp"

#include "actors/leader_follower/recovery/sole_member.hpp"
#include "actors/node/partitions/replica_factory.hpp"
#include "actors/node/program.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/net/tls/pem.hpp"
#include "runtime/storage/rocks/rocks_engine.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

failure unfit_survivor(const std::string& text) {
  return {errc::invalid_input, text};
}

std::string service_directory_name(const service_config& settings) {
  return traits_of(settings.replication).directory(settings.name);
}

std::string describe_log(const std::string& node, const replica_inventory& found) {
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

}  // namespace

forced_recovery::forced_recovery(const app& application, const cluster_config& config,
                                 std::string node, ports node_ports, std::int64_t now_ms)
    : application_(application),
      config_(config),
      node_(std::move(node)),
      ports_(std::move(node_ports)),
      now_ms_(now_ms) {
  for (const auto& each : application.services)
    services_.emplace_back(settings_of(config, each.name())).name = each.name();
}

stopped_replica forced_recovery::replica_of(const service_config& settings,
                                            std::uint32_t partition) const {
  return {.storage = ports_.disk,
          .random = ports_.random,
          .log = ports_.log,
          .now_ms = now_ms_,
          .directory = log_directory_of(settings.name, {partition, settings.partitions}),
          .limits = partition_limits(limits_of(config_, settings), settings.partitions),
          .engine = settings.state == state_kind::rocksdb ? rocks_engine() : memory_engine()};
}

// -- Describing

result<std::vector<std::string>> forced_recovery::describe() const {
  description out;
  const auto former = read_recovery_mark(*ports_.disk, recovery_mark::former_member);
  if (!former) return former.error();
  if (*former)
    out.sentences.push_back(node_ +
                            " is a former member of a cluster that was recovered on another node. "
                            "This recovery creates a separate cluster from the old data.");
  for (const auto& each : services_)
    if (auto described = describe_service(each, out); !described) return described.error();
  if (!out.has_data)
    return unfit_survivor("the data directory of " + node_ +
                          " holds no data: recover a node that has data, or restore a backup");
  if (load_cluster_id(*ports_.disk).is_none())
    out.sentences.push_back(node_ +
                            " has no cluster id, so former members will not stop by themselves: "
                            "erase their data directories before they start again.");
  if (std::ranges::any_of(application_.services,
                          [](const service& each) { return !each.receivers().empty(); }))
    out.sentences.push_back(
        "The partitions may have lost different periods of time. A message between entities may "
        "therefore be lost, a timer may fire again, and an effect may run again.");
  return out.sentences;
}

status forced_recovery::describe_service(const service_config& settings, description& out) const {
  if (auto valid = validate_service_data(settings, *ports_.disk); !valid) return valid;
  if (settings.replication == replication_pattern::none) return done{};
  if (settings.replication != replication_pattern::leader_follower)
    return describe_multi_writer(settings, out);
  if (config_.find_node(node_)->priority == 0)
    return unfit_survivor(node_ + " has priority = 0 and would never lead " + settings.name +
                          ": raise the priority in the configuration file");
  for (std::uint32_t i = 0; i < settings.partitions; ++i)
    if (auto described = describe_raft_group(settings, i, out); !described) return described;
  return done{};
}

status forced_recovery::describe_raft_group(const service_config& settings, std::uint32_t partition,
                                            description& out) const {
  const auto name = group_name(settings.name, {partition, settings.partitions});
  const auto replica = replica_of(settings, partition);
  const auto advice = ". Recover another node, or restore a backup. To give up all records of " +
                      name + " instead, delete " + parent_of(replica.directory) +
                      " in the data directory";
  auto found = take_inventory(replica);
  if (!found && found.error().code == errc::corrupted)
    return unfit_survivor("the data of " + name + " is damaged: " + found.error().text + advice);
  if (!found) return found.error();
  if (found->is_witness)
    return unfit_survivor(node_ + " is a witness of " + name + " and stores no records" + advice);
  if (!found->is_consistent)
    return unfit_survivor(node_ + " has received only a part of the records of " + name + advice);
  const bool is_empty = found->last_index.is_none();
  out.has_data = out.has_data || !is_empty;
  out.sentences.push_back(
      name + ": " +
      (is_empty ? node_ + " has no data. ALL RECORDS ARE LOST." : describe_log(node_, *found)));
  return done{};
}

status forced_recovery::describe_multi_writer(const service_config& settings,
                                              description& out) const {
  auto missing = find_missing_partitions(settings);
  if (!missing) return missing.error();
  out.has_data = out.has_data || missing->size() < settings.partitions;
  if (missing->size() == settings.partitions) {
    out.sentences.push_back(settings.name + ": " + node_ + " has no data. ALL RECORDS ARE LOST.");
    return done{};
  }
  auto text = fmt::format(
      "{0}: {1} keeps its records. ALL WRITES THAT HAVE NOT REACHED {1} ARE LOST, even if they "
      "were "
      "acknowledged, and are not merged if another node returns.",
      settings.name, node_);
  if (!missing->empty())
    text += fmt::format(" {} has no replica of the partitions {}: ALL THEIR RECORDS ARE LOST.",
                        node_, fmt::join(*missing, ", "));
  out.sentences.push_back(std::move(text));
  return done{};
}

/// Returns the partitions without a log on this node.
result<std::vector<std::uint32_t>> forced_recovery::find_missing_partitions(
    const service_config& settings) const {
  std::vector<std::uint32_t> missing;
  for (std::uint32_t i = 0; i < settings.partitions; ++i) {
    auto files = ports_.disk->list(
        log_directory_of(service_directory_name(settings), {i, settings.partitions}));
    if (!files) return files.error();
    if (files->empty()) missing.push_back(i);
  }
  return missing;
}

std::vector<std::string> forced_recovery::next_steps() const {
  std::vector<std::string> quorum_users;
  bool has_raft_groups = false;
  for (const auto& each : services_) {
    const bool is_raft = each.replication == replication_pattern::leader_follower;
    has_raft_groups = has_raft_groups || is_raft;
    if (each.addresses) quorum_users.push_back("the virtual addresses of " + each.name);
    if (each.replication == replication_pattern::leaderless ||
        (each.replication == replication_pattern::leader_leader &&
         each.acknowledge != acknowledgement::async))
      quorum_users.push_back("the service " + each.name);
  }
  for (const auto& each : application_.singletons)
    quorum_users.push_back("the singleton " + each.name);
  std::vector<std::string> steps{"Start " + node_ + "."};
  if (config_.nodes.size() > 1 && !quorum_users.empty())
    steps.push_back(fmt::format(
        "Quorums of {} count the nodes of the configuration file. Start the other nodes with empty "
        "data directories, or remove those nodes from the file and repeat this command.",
        fmt::join(quorum_users, ", ")));
  if (has_raft_groups)
    steps.push_back(
        "To grow again, start each further node with an empty data directory, and run `members "
        "add` and `members promote` for the node.");
  return steps;
}

// -- Running

status forced_recovery::recover_service(const service_config& settings) const {
  if (settings.replication != replication_pattern::leader_follower) return done{};
  const auto address = to_string(config_.find_node(node_)->address);
  for (std::uint32_t i = 0; i < settings.partitions; ++i)
    if (auto forced = make_sole_member(replica_of(settings, i), node_, address); !forced)
      return forced;
  return done{};
}

result<cluster_id> forced_recovery::run() const {
  auto& storage = *ports_.disk;
  const auto former = read_recovery_mark(storage, recovery_mark::former_member);
  if (!former) return former.error();
  // The id of a former member's new cluster must not supersede the cluster that has replaced it.
  const auto previous = *former ? cluster_id{} : load_cluster_id(storage);
  const auto id = rules::successor_id(previous, ports_.random->next());
  auto step = set_recovery_mark(
      storage, recovery_mark::unfinished,
      "the recovery of " + node_ + " was interrupted: run `recover` on this node again");
  for (const auto& each : services_)
    if (step) step = recover_service(each);
  if (step) step = store_cluster_id(storage, id);
  if (step) step = clear_recovery_mark(storage, recovery_mark::former_member);
  if (step) step = clear_recovery_mark(storage, recovery_mark::unfinished);
  if (!step) return step.error();
  return id;
}

}  // namespace understudy
