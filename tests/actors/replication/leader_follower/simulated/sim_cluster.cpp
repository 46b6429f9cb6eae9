#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include "actors/node/program.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/leader_follower/append_service.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;

namespace {

using namespace std::chrono_literals;

/// Returns the program of an application, with limits that no configuration file allows, such as
/// kilobyte-sized snapshots and a tiny log cache.
node_program program_with(const cluster_options& how, const replica_limits& limits,
                          const acknowledge_policy& acknowledge) {
  auto config = simulated_config("lists", how);
  config.log.segment_bytes = 32u << 10;  // The size of the redo log.
  auto& settings = config.services.front();
  settings.acknowledge = acknowledge.mode;
  settings.in_sync_lag = std::chrono::ceil<std::chrono::milliseconds>(acknowledge.in_sync_lag);
  settings.read_lease = acknowledge.read_lease;
  settings.clock_drift_ppm = acknowledge.clock_drift_ppm;
  return make_program({.name = "lists", .services = {append_service()}}, config, {},
                      [limits](replica_limits& adjusted) { adjusted = limits; });
}

std::string replica_name(const std::string& node, const partition_id& replica_group) {
  return replica_group.is_sole() ? node : node + " (" + group_name("lists", replica_group) + ")";
}

}  // namespace

sim_cluster::sim_cluster(cluster_options how, replica_limits limits, acknowledge_policy acknowledge)
    : work_(std::make_shared<workload>()),
      cluster_(how, program_with(how, limits, acknowledge), "lists",
               make_partitioning(append_service(), how.partitions)) {
  work_->service_mode = acknowledge.mode;
  work_->partitions = how.partitions;
  work_->now = [this] { return cluster_.now(); };
  work_->random = &sim().random();
}

void sim_cluster::start_clients() {
  for (const auto& name : sim().nodes()) {
    auto& node = sim().node(name);
    if (!node.running() || clients_at_[name] == node.start_count()) continue;
    clients_at_[name] = node.start_count();
    const auto number = static_cast<int>(node.start_count());
    node.spawn([this, number](caf::actor_system& system, const node_ptr& context) -> caf::actor {
      return system.spawn<list_client>(context, work_, number);
    });
  }
}

std::uint64_t sim_cluster::leader_epoch() const {
  const auto newest = cluster_.latest_leadership();
  return newest ? newest->epoch.value : 0;
}

bool sim_cluster::wait_for_leader(duration limit) {
  const auto before = leader_epoch();
  return cluster_.advance_until([&] { return leader_epoch() > before; }, limit);
}

void sim_cluster::run() {
  sim().play(cluster_.plan());
  const auto until = sim().now() + cluster_.plan().length;
  while (sim().now() < until) {
    sim().run_for(100ms);
    start_clients();
    if (changes_members_ && sim().random().bernoulli(0.3)) drain_or_undrain_any_node();
  }
  if (changes_members_) make_all_voters();
  heal_and_expect_progress();
}

void sim_cluster::start_conf_changes() {
  if (!cluster_.wait_for_moves()) sim().fail("the first view is not committed");
  changes_members_ = true;
}

void sim_cluster::drain_or_undrain_any_node() {
  auto& random = sim().random();
  const auto any_node = [&] { return sim().nodes()[random.between(0, sim().nodes().size() - 1)]; };
  const auto changed = any_node();
  const bool drains = random.bernoulli(0.45);
  auto& sender = sim().node(any_node());
  if (!sender.running() || sender.paused()) return;
  const auto fill = [&](message::ClusterCommand::Builder command) {
    drains ? command.setDrain(changed) : command.setUndrain(changed);
  };
  sender.call([&] { send_cluster_command(*sender.context(), fill, [](auto) {}); });
}

std::shared_ptr<disk> sim_cluster::disk_of(const std::string& node) {
  return sim::make_disk_port(std::make_shared<sim::disk_access>(sim().node(node).disk()));
}

std::string sim_cluster::describe_replicas() {
  std::string text;
  for (const auto& name : sim().nodes())
    for (const auto* replica : sim().node(name).replicas()) {
      const auto now = replica->view();
      auto recovery = load_recovery_state(*disk_of(name), "lists/MANIFEST");
      text += "\n  " + name + ": " + std::string{now.role} + ", epoch " + to_string(now.epoch) +
              ", log up to " + to_string(now.last_index) + ", committed " +
              to_string(now.commit_index) +
              (recovery && recovery->counts_for_quorum() ? "" : ", does not count") + ", voters";
      for (const auto voter : now.members.first(now.voters))
        for (const auto& other : sim().nodes())
          if (node_id_of(other) == voter) text += " " + other;
    }
  return text;
}

/// Heals the cluster and checks that every node can become a voter, whatever configuration the
/// faults left behind.
void sim_cluster::make_all_voters() {
  sim().heal_all();
  sim().run_for(timing{}.request_timeout + 1s);  // The nodes repeat a drain until its timeout.
  start_clients();
  for (const auto& name : sim().nodes()) cluster_.set_membership(name, node_membership::active);
  const auto all_vote = [this] { return cluster_.voter_count() == sim().nodes().size(); };
  if (!cluster_.wait_for_moves() || !cluster_.advance_until(all_vote, 5s))
    sim().fail("not every node became a voter after healing: " + describe_replicas());
}

void sim_cluster::heal_and_expect_progress() {
  sim().heal_all();
  for (int i = 0; i < 20; ++i) {
    sim().run_for(100ms);
    start_clients();
  }
  const auto answered = work_->history.count(outcome_kind::done);
  const bool lives =
      sim().run_until([&] { return work_->history.count(outcome_kind::done) > answered + 20; }, 5s);
  if (!lives) sim().fail("requests do not complete within 5 s after healing");
}

void sim_cluster::finish() {
  work_->stopped = true;
  // Requests of clients on crashed nodes never complete, so their outcome stays unknown.
  sim().run_for(7s);
  if (nothing_may_be_lost()) {
    read_everything();
    if (auto wrong = work_->history.check()) sim().fail(*wrong);
  }
  if (!cluster_.advance_until([this] { return cluster_.replicas_agree(); }, 5s))
    sim().fail("the replicas do not converge after healing: " + cluster_.describe_divergence());
  check_final_states();
}

bool sim_cluster::all_wait_for_commit() const {
  return work_->service_mode != acknowledgement::async && work_->modes.empty();
}

bool sim_cluster::nothing_may_be_lost() {
  return all_wait_for_commit() && !majority_lost_power();
}

/// Returns true if power losses may have destroyed acknowledged writes. In async mode, the leader's
/// power loss alone suffices.
bool sim_cluster::power_loss_exceeded_tolerance() {
  return majority_lost_power() ||
         (!all_wait_for_commit() && sim().coverage().count(coverage_point::power_lost) > 0);
}

/// Reads every list once more, so that the history exposes every lost or duplicated item.
void sim_cluster::read_everything() {
  std::set<std::string> keys;
  for (const auto& o : work_->history.operations()) keys.insert(o.key);
  const auto before = work_->history.count(outcome_kind::done);
  work_->to_read.assign(keys.begin(), keys.end());
  const auto limit = 20s + work_->interval * keys.size();
  const bool all = sim().run_until(
      [&] {
        return work_->to_read.empty() &&
               work_->history.count(outcome_kind::done) == before + keys.size();
      },
      limit);
  if (!all) sim().fail("the final reads do not complete after healing");
}

/// Checks that all replicas would recover the same records from their snapshot and log, and that
/// the loss journals are accurate.
void sim_cluster::check_final_states() {
  final_states_by_node ends;
  std::map<std::string, std::vector<journaled_loss>> journals;
  const auto view = cluster_.view();
  for (const auto& node : sim().nodes()) {
    if (view->find(node_id_of(node))->is_witness) continue;
    ends.emplace(node, final_states_of(node));
    journals.emplace(node, journaled_losses(node));
  }
  for (std::uint32_t i = 0; i < work_->partitions; ++i) check_records(i, ends);
  if (observes_truncations_)
    for (const auto& [node, all] : ends) check_truncations(node);
  if (nothing_may_be_lost()) return;
  if (auto wrong =
          reconcile_losses(work_->history, final_, journals, power_loss_exceeded_tolerance()))
    sim().fail(*wrong);
}

void sim_cluster::check_records(std::uint32_t partition, const final_states_by_node& ends) {
  const auto& [first, all_of_first] = *ends.begin();
  const auto& expected = all_of_first[partition];
  for (const auto& [node, all] : ends)
    if (all[partition].applied == expected.applied && all[partition].lists != expected.lists)
      sim().fail("the records of " + node + " and " + first + " differ");
  for (const auto& [key, list] : expected.lists) {
    if (partition_of(key, work_->partitions) != partition)
      sim().fail(key + " lies in partition " + std::to_string(partition) +
                 ", which is not its own");
    final_.emplace(key, list);
  }
}

std::vector<sim_cluster::final_state> sim_cluster::final_states_of(const std::string& node) {
  auto ports = sim().node(node).context()->ports;
  sim().node(node).kill();
  ports.disk = disk_of(node);
  std::vector<final_state> ends;
  for (std::uint32_t i = 0; i < work_->partitions; ++i) {
    auto opened = open_store(ports, log_directory_of("lists", {i, work_->partitions}));
    if (!opened) sim().fail("the store of " + node + " cannot be opened: " + opened.error().text);
    ends.push_back(final_state_of(**opened));
  }
  return ends;
}

sim_cluster::final_state sim_cluster::final_state_of(replica_store& store) {
  store.commit_up_to(store.log->last_index());
  final_state end{store.applied, {}};
  scan_budget all{SIZE_MAX};
  store.state->scan(0, all, [&](auto key, auto value) {
    capnp::FlatArrayMessageReader reader{as_words(value)};
    auto& list = end.lists[std::string{key}];
    for (auto item : reader.template getRoot<Register>().getItems()) list.push_back(item);
  });
  return end;
}

void sim_cluster::observe_truncations() {
  if (std::exchange(observes_truncations_, true)) return;
  sim().add_replica_check([this](sim::node& at, const inspectable& replica) {
    if (const auto* role = dynamic_cast<const role_base*>(&replica);
        role != nullptr && replica.view().service != metadata_group_name)
      truncations_.observe(replica_name(at.name(), role->group().partition), role->store());
    return std::optional<std::string>{};
  });
}

void sim_cluster::check_truncations(const std::string& node) {
  const auto directories = loss_directories_of(node);
  for (std::uint32_t i = 0; i < work_->partitions; ++i)
    if (auto wrong = truncations_.check(replica_name(node, {i, work_->partitions}), *disk_of(node),
                                        directories.at(i)))
      sim().fail(*wrong);
}

std::vector<std::string> sim_cluster::loss_directories_of(const std::string& node) {
  auto directories = loss_directories(*disk_of(node), "lists");
  if (!directories) sim().fail("the losses of " + node + ": " + directories.error().text);
  return std::move(*directories);
}

std::vector<journaled_loss> sim_cluster::journaled_losses(const std::string& node) {
  std::vector<journaled_loss> all;
  for (const auto& directory : loss_directories_of(node)) {
    auto losses = read_journaled_losses(*disk_of(node), directory);
    if (!losses) sim().fail("the losses of " + node + " cannot be read: " + losses.error().text);
    all.insert(all.end(), losses->begin(), losses->end());
  }
  return all;
}

}  // namespace understudy::test
