#include "actors/cluster/forced_recovery.hpp"

#include "actors/cluster/configured_view.hpp"
#include "actors/cluster/recovered_view.hpp"
#include "actors/node/program.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

std::string service_directory_name(const service_config& settings) {
  return traits_of(settings.replication).directory(settings.name);
}

/// Returns the view with which a new cluster of the nodes of `config` would start.
cluster_view view_of_file(const cluster_config& config) {
  cluster_view base;
  for (const auto& each : config.nodes) base.nodes.push_back(configured_peer(each));
  std::ranges::sort(base.nodes, {}, &peer::name);
  return configured_view(std::move(base), config);
}

}  // namespace

forced_recovery::forced_recovery(const app& application, const cluster_config& config,
                                 std::string node, ports node_ports, std::int64_t now_ms)
    : application_(application),
      config_(config),
      node_(application, config, std::move(node), std::move(node_ports), now_ms) {}

// -- Describing

result<std::vector<std::string>> forced_recovery::describe() const {
  description out;
  const auto former = read_recovery_mark(node_.storage(), recovery_mark::former_member);
  if (!former) return former.error();
  if (*former)
    out.sentences.push_back(node_.name() +
                            " is a former member of a cluster that was recovered on another node. "
                            "This recovery creates a separate cluster from the old data.");
  const auto view = node_.stored_view();
  if (!view) return view.error();
  for (const auto& each : node_.services())
    if (auto described = describe_service(*view, each, out); !described) return described.error();
  if (!out.has_data)
    return failure{errc::invalid_input,
                   "the data directory of " + node_.name() +
                       " holds no data: recover a node that has data, or restore a backup"};
  if (load_cluster_id(node_.storage()).is_none())
    out.sentences.push_back(node_.name() +
                            " has no cluster id, so former members will not stop by themselves: "
                            "erase their data directories before they start again.");
  if (std::ranges::any_of(application_.services,
                          [](const service& each) { return !each.receivers().empty(); }))
    out.sentences.push_back(
        "The partitions may have lost different periods of time. A message between entities may "
        "therefore be lost, a timer may fire again, and an effect may run again.");
  return out.sentences;
}

status forced_recovery::describe_service(const cluster_view& view, const service_config& settings,
                                         description& out) const {
  if (auto valid = validate_service_data(settings, node_.storage()); !valid) return valid;
  if (settings.replication == replication_pattern::none) return done{};
  if (settings.replication != replication_pattern::leader_follower)
    return describe_multi_writer(settings, out);
  for (std::uint32_t i = 0; i < settings.partitions; ++i) {
    auto found = node_.inspect_raft_replica(view, settings, i);
    if (!found) return found.error();
    auto sentence = node_.describe_raft_replica(settings, i, *found);
    if (!sentence) return sentence.error();
    out.has_data = out.has_data || !found->last_index.is_none();
    out.sentences.push_back(std::move(*sentence));
  }
  return done{};
}

status forced_recovery::describe_multi_writer(const service_config& settings,
                                              description& out) const {
  auto missing = find_missing_partitions(settings);
  if (!missing) return missing.error();
  out.has_data = out.has_data || missing->size() < settings.partitions;
  if (missing->size() == settings.partitions) {
    out.sentences.push_back(settings.name + ": " + node_.name() +
                            " has no data. ALL RECORDS ARE LOST.");
    return done{};
  }
  auto text = fmt::format(
      "{0}: {1} keeps its records. ALL WRITES THAT HAVE NOT REACHED {1} ARE LOST, even if they "
      "were "
      "acknowledged, and are not merged if another node returns.",
      settings.name, node_.name());
  if (!missing->empty())
    text += fmt::format(" {} has no replica of the partitions {}: ALL THEIR RECORDS ARE LOST.",
                        node_.name(), fmt::join(*missing, ", "));
  out.sentences.push_back(std::move(text));
  return done{};
}

/// Returns the partitions without a log on this node.
result<std::vector<std::uint32_t>> forced_recovery::find_missing_partitions(
    const service_config& settings) const {
  std::vector<std::uint32_t> missing;
  for (std::uint32_t i = 0; i < settings.partitions; ++i) {
    auto files = node_.storage().list(
        log_directory_of(service_directory_name(settings), {i, settings.partitions}));
    if (!files) return files.error();
    if (files->empty()) missing.push_back(i);
  }
  return missing;
}

std::vector<std::string> forced_recovery::next_steps() const {
  return {
      "Start " + node_.name() + ".",
      std::string{"To grow again, "} +
          (config_.nodes.size() > 1
               ? "start the other nodes of the configuration file with empty data directories, or "
               : "") +
          "add nodes with `run --join`."};
}

// -- Running

status forced_recovery::make_sole_replica() const {
  auto view = node_.stored_view();
  if (!view) return view.error();
  *view = metadata::view_of_sole_survivor(*view, view_of_file(config_), node_.id());
  if (auto stored = store_view(node_.storage(), *view); !stored) return stored;
  auto groups = node_.services();
  groups.push_back(stopped_node::metadata_settings());
  for (const auto& each : groups)
    if (each.replication == replication_pattern::leader_follower)
      for (std::uint32_t i = 0; i < each.partitions; ++i)
        if (auto forced = node_.force_raft_group(*view, each, i); !forced) return forced;
  return done{};
}

result<cluster_id> forced_recovery::run() const {
  auto& storage = node_.storage();
  const auto former = read_recovery_mark(storage, recovery_mark::former_member);
  if (!former) return former.error();
  // A former member gets an unrelated id. Successors of its old id could come to supersede the id
  // of the cluster that has continued without this node, and would then stop that cluster's nodes.
  const auto previous = *former ? cluster_id{} : load_cluster_id(storage);
  const auto id = rules::successor_id(previous, node_.random_number());
  const auto finished = node_.run_marked([&] {
    auto step = make_sole_replica();
    if (step) step = store_cluster_id(storage, id);
    return step ? clear_recovery_mark(storage, recovery_mark::former_member) : step;
  });
  if (!finished) return finished.error();
  return id;
}

}  // namespace understudy
