#include "tests/swarm/volume_drills.hpp"

#include "runtime/config_file/config_origin.hpp"
#include "runtime/live/net/links/peer_directory.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/workload.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

constexpr auto host_of_copies = "127.0.0.2";

/// Gives `copies` the machines of `original`, with other addresses in their files.
void copy_machines(const deployment& original, deployment& copies) {
  for (const auto& each : copies.machines) copies.world().node(each.first).kill();
  for (auto [name, host] : original.machines) {
    for (auto& [listed, keys] : host.file.nodes)
      keys["address"] = fmt::format("'{}:{}'", host_of_copies, 7000 + listed.front());
    host.is_lost = true;
    if (!copies.machines.contains(name)) copies.add_machine(name, host);
    copies.machines.at(name) = host;
  }
}

std::string describe_dial(deployment& copies, const std::string& name, const cluster_view& stored) {
  const auto node = copies.world().node(name).context();
  if (!node) return {};
  auto config = *copies.machines.at(name).file.parse();
  edit_origin(config).is_received = copies.machines.at(name).joined != nullptr;
  peer_directory peers{config, node->id, node->observed->distrusted};
  peers.follow(node->view());
  for (const auto& each : stored.nodes) peers.add_member(each.name, each.address);
  for (const auto& each : peers.take_changed())
    for (std::size_t i = 0; i < peer_directory::source_count; ++i, peers.try_next_address(each.id))
      if (const auto at = peers.dial_address(each.id); at.port != 0 && at.host != host_of_copies)
        return fmt::format("the copy of {} dials the original of {}", name, each.name);
  return {};
}

/// Returns `writer`, and as many further nodes as leave the metadata group without a majority.
/// Returns no node if that is impossible without `survivor`.
names choose_unmounted(const deployment& cluster, node_id writer, node_id survivor) {
  const auto view = cluster.view();
  const auto voters = view->replicas_of(metadata_group_name, 0);
  names chosen{view->find(writer)->name};
  auto remaining = voters.size() - static_cast<std::size_t>(std::ranges::count(voters, writer));
  for (const auto each : voters)
    if (each != writer && each != survivor && 2 * remaining > voters.size()) {
      chosen.push_back(view->find(each)->name);
      --remaining;
    }
  const bool creates_cluster = std::ranges::any_of(
      chosen, [&](const auto& name) { return cluster.machines.at(name).would_create_cluster(); });
  return 2 * remaining > voters.size() || creates_cluster ? names{} : chosen;
}

/// Returns the new value of the counter `key` at the node `name`, or 0 if the request fails.
std::int64_t add_locally(deployment& cluster, const std::string& name, const std::string& service,
                         const std::string& key, int amount) {
  submit_options options{.acknowledge = acknowledgement::async};
  if (cluster.config().find_service(service)->replication == replication_pattern::leaderless)
    options.reads = {read_policy::kind::local};
  const auto value = [](const auto& call) {
    return call.wait().done() ? number_in(call.reply()) : 0;
  };
  auto& client = cluster.client(name);
  if (service == "kv")
    return value(call_kv(client, {"INCRBY", key, std::to_string(amount)}, options));
  return value(client.call<Add>(
      ref<tally>{key}, [amount](Add::Builder out) { out.setAmount(amount); }, options));
}

}  // namespace

std::string find_dialed_original(deployment& original, deployment& copies,
                                 sim::random_stream random) {
  copy_machines(original, copies);
  // The checks of the copies have not seen the history so far.
  copies.damage.has_lost_commits = copies.damage.has_gaps_in_backup = true;
  auto copied = original.members();
  for (auto left_out = random.between(0, copied.size() - 1); left_out > 0; --left_out)
    std::erase(copied, one_of(random, copied));
  const bool are_images = random.bernoulli(0.5);
  for (const auto& name : copied) {
    auto& host = copies.machines.at(name);
    host.is_lost = false;
    // docs/reference/backup.md: a disk image whose file lists no other node counts as a move.
    copies.world().node(name).disk().restore(original.world().node(name).disk().back_up(),
                                             host.file.nodes.size() == 1 || !are_images);
  }
  const auto actions = copies.outside.actions;
  const duration longest = 20 * copies.config().timing.election_timeout_min;
  for (int start = 0; start < 3; ++start) {
    for (const auto& name : copied) {
      copies.world().node(name).kill();
      copies.world().node(name).start();
    }
    copies.world().run_for(start == 0 ? random.between(0s, longest) / 16 : longest);
    for (const auto& name : copied)
      if (auto dial = describe_dial(copies, name, *original.view()); !dial.empty()) return dial;
  }
  // A sole node that is killed before its first commit no longer knows that it is a copy.
  const auto lists_peers = [&](const auto& name) {
    return copies.machines.at(name).file.nodes.size() > 1 && !copies.machines.at(name).joined;
  };
  if (copies.outside.actions != actions && std::ranges::all_of(copied, lists_peers))
    return "the copies have acted on the world";
  return {};
}

std::string find_double_count(deployment& cluster, const std::string& service,
                              sim::random_stream random) {
  auto& world = cluster.world();
  const auto timeout = cluster.config().timing.election_timeout_min;
  const std::string key = "abandoned";
  auto replicas = cluster.view()->replicas_of(
      service, partition_of(key, cluster.config().find_service(service)->partitions));
  // After a recovery, the placement may still name nodes that are gone.
  std::erase_if(replicas, [&](node_id each) { return cluster.view()->find(each) == nullptr; });
  if (replicas.empty()) return {};
  const auto writer_id = one_of(random, replicas);
  if (std::erase(replicas, writer_id); replicas.empty()) return {};
  const auto survivor_id = one_of(random, replicas);
  const auto survivor = cluster.view()->find(survivor_id)->name;
  const auto unmounted = choose_unmounted(cluster, writer_id, survivor_id);
  if (unmounted.empty()) return {};
  const auto& writer = unmounted.front();
  std::int64_t sum = 0;
  const auto add = [&](int amount) {
    sum += amount;
    return add_locally(cluster, writer, service, key, amount);
  };
  const auto add_slowly = [&] {
    for (int i = 0; i < 3; ++i) {
      world.run_for(1s + 10 * timeout);
      add(1);
      fill_logs(cluster);
    }
  };
  const auto unmount = [&] {
    for (int i = 0; i < 3; ++i) fill_logs(cluster);
    std::map<std::string, sim::disk_backup> directories;
    for (const auto& name : unmounted) {
      world.node(name).kill();
      directories.emplace(name, world.node(name).disk().back_up());
    }
    return directories;
  };
  const auto boot = [&](const std::string& name, const sim::disk_backup& directory) {
    world.node(name).kill();
    world.node(name).disk().restore(directory, /*copied=*/false);
    world.node(name).start();
  };
  const auto find_excess = [&](const std::string& reader) {
    const auto value = add_locally(cluster, reader, service, key, 0);
    return value <= sum ? "" : fmt::format("a counter of {} reads as {}", sum, value);
  };

  cluster.note(fmt::format("{} nodes will boot without their volumes", unmounted.size()));
  add(1000);
  world.run_for(10 * timeout);
  for (const auto& name : cluster.members())
    if (std::ranges::count(unmounted, name) == 0) world.node(name).kill();
  add(1);
  const auto volumes = unmount();
  // To the Raft groups that go on meanwhile, a returning volume is an old disk image.
  for (const auto& name : unmounted) cluster.excused().add_hidden_rollback(name, {});
  cluster.damage.has_lost_commits = cluster.damage.has_hidden_rollback = true;
  for (const auto& name : unmounted) world.node(name).restart_empty();
  for (const auto& name : cluster.members()) world.node(name).start();
  add_slowly();
  world.network().isolate(unmounted);
  add(1);
  const auto interim_directories = unmount();
  world.network().heal();

  // The volumes return, and further increments compact the counter.
  for (const auto& [name, volume] : volumes) boot(name, volume);
  world.run_for(10 * timeout);
  cluster.await([&] { return find_broken_replica(cluster); }, 100 * timeout);
  if (auto problem = find_excess(writer); !problem.empty()) return problem;
  add_slowly();

  // A mount fails again, and uncovers the directory of the first time.
  const auto unlucky = one_of(random, unmounted);
  cluster.note(unlucky + " boots on its interim directory");
  world.node(unlucky).kill();
  const auto volume = world.node(unlucky).disk().back_up();
  boot(unlucky, interim_directories.at(unlucky));
  world.run_for(1s + 10 * timeout);
  const auto problem = find_excess(survivor);
  boot(unlucky, volume);
  return problem;
}

}  // namespace understudy::swarm
