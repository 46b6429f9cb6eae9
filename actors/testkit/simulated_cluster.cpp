// A simulated_cluster is a simulation whose nodes run a program, together with the checkers that
// watch it. A run with faults has two phases, as in TigerBeetle's VOPR. The safety phase plays the
// faults while the invariants are checked. The liveness phase heals everything, and requires the
// cluster to recover.
//
// - The first service is the first one of the application. The test's options configure it, and the
//   functions that take a partition number refer to it.
// - The instruments are the probes and the message checker.
#include <understudy/config.hpp>
#include <understudy/simulated_cluster.hpp>

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "actors/node/program.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "actors/testkit/cluster_invariants.hpp"
#include "actors/testkit/elastic_operator.hpp"
#include "actors/testkit/failure_checker.hpp"
#include "actors/testkit/message_checker.hpp"
#include "runtime/ports/http_transport.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <algorithm>
#include <stdexcept>
#include <utility>

#include "messages/leader_follower.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// Returns the names a to z, and then za to zz, so that the names sort in the order of the nodes.
std::vector<std::string> node_names(std::size_t count) {
  constexpr std::size_t letters = 26;
  if (count == 0 || count > 2 * letters)
    throw std::invalid_argument{"a simulated cluster has 1 to 52 nodes"};
  std::vector<std::string> result;
  for (std::size_t i = 0; i < count; ++i)
    result.push_back((i < letters ? "" : "z") +
                     std::string(1, static_cast<char>('a' + i % letters)));
  return result;
}

/// Returns a transport that calls `options.answer_http`, or null if that function is not set.
std::shared_ptr<http_transport> simulated_http(const cluster_options& options) {
  struct scripted_transport final : http_transport {
    http::response exchange(const http::request& request, std::stop_token) override {
      return answer(request);
    }
    decltype(cluster_options::answer_http) answer;
  };
  if (!options.answer_http) return nullptr;
  const auto created = std::make_shared<scripted_transport>();
  created->answer = options.answer_http;
  return created;
}

std::string first_service(const app& application) {
  return application.services.empty() ? "" : application.services.front().name();
}

/// Returns a factory that gives every node a copy of `application`.
app_factory shared_app_factory(const app& application) {
  for (const auto& each : application.services)
    if (each.has_captures())
      throw std::invalid_argument{
          "handlers of service " + each.name() +
          " have captures, which all simulated nodes would share and which would survive a "
          "crash: pass the function that creates the service, such as counter_service instead of "
          "counter_service()"};
  return [application] { return application; };
}

/// Returns a program that calls `factory` on each start of a node, so that nothing in memory
/// survives a crash.
node_program per_start_program(const app_factory& factory, const app& first,
                               const cluster_config& config) {
  (void)make_program(first, config);  // Report errors now, not when a node starts.
  return [factory, config](caf::actor_system& system, const starting_node_ptr& node) {
    return make_program(factory(), config)(system, node);
  };
}

partitioning first_service_partitioning(const app& application, std::uint32_t partitions) {
  return application.services.empty() ? partitioning{}
                                      : make_partitioning(application.services.front(), partitions);
}

/// Throws std::invalid_argument, with the known names, unless `actors` contains `name`.
void require_actor(const std::map<std::string, bool>& actors, const std::string& name) {
  if (actors.contains(name)) return;
  std::string known;
  for (const auto& each : actors) known += (known.empty() ? "; it has " : ", ") + each.first;
  throw std::invalid_argument{"the program has no actor named " + name + known};
}

/// Runs one attempt of an effect on the probe `target`.
void run_on_probe(detail::probe_state& target, const detail::handler_info& handler,
                  detail::invocation& run) {
  std::optional<rejected> rejection;
  const auto attempt = std::make_shared<detail::probed_message>(
      handler.request, run.body, std::string{run.key},
      [&](bool is_done, const std::string& content, const std::string& code) {
        if (is_done)
          run.reply.getRoot<capnp::AnyPointer>().set(
              *entities::stored_record<capnp::AnyPointer>{content});
        else
          rejection.emplace(content, code);
      });
  attempt->sequence_number = run.sequence_number;

  // The response handler refers to this stack frame, so the probe cannot respond later.
  const auto close = kj::defer([&] { attempt->close(); });
  run.reply.initRoot<message::Empty>();

  // The test may throw from inside the probe. A rejection or a retry means the same as in a real
  // handler. Any other error stands for a failed attempt, and must not count as a bug of the
  // program, so it becomes a retry.
  try {
    target.receive(attempt);
  } catch (const rejected&) {
    throw;
  } catch (const retry_after&) {
    throw;
  } catch (const std::runtime_error& e) {
    throw retry_after{{}, e.what()};
  }
  if (rejection) throw rejected{*rejection};
}

}  // namespace

/// The test's probes and the message checker, which all nodes share.
struct simulated_cluster::instruments {
  detail::probe_table probes;
  message_checker messages;

  /// Returns a factory whose programs report to `self`.
  static app_factory attach(const std::shared_ptr<instruments>& self, const app_factory& factory) {
    return [self, factory] {
      auto application = factory();
      bool has_receivers = false;
      for (auto& each : application.services)
        for (auto& receiver : detail::service_access::receivers(each)) {
          has_receivers = true;
          if (receiver.kind == detail::receiver_kind::effect) intercept(self, receiver);
        }

      // The message checker sees each commit before the application's own hook does.
      if (has_receivers)
        application.on_commit = [self,
                                 own_hook = application.on_commit](const commit_event& event) {
          self->messages.observe(event);
          if (own_hook) own_hook(event);
        };
      return application;
    };
  }

  /// Lets a probe, if the test has one for `effect`, run in place of the effect's handlers.
  static void intercept(const std::shared_ptr<instruments>& self, detail::receiver_info& effect) {
    for (auto& handler : effect.handlers)
      handler.run = [self, class_id = effect.class_id,
                     original = handler](detail::invocation& run) {
        auto* target = self->probes.find_effect(class_id);
        if (target == nullptr)
          original.run(run);
        else
          run_on_probe(*target, original, run);
      };
  }
};

// -- Configuration and construction

cluster_config simulated_config(const std::string& service, const cluster_options& options) {
  cluster_config config;

  // The last nodes are the witnesses.
  if (2 * options.witnesses >= options.nodes && options.witnesses > 0)
    throw std::invalid_argument{"fewer than half of the nodes may be witnesses"};
  for (const auto& name : node_names(options.nodes)) {
    auto& node = config.nodes.emplace_back();
    node.name = name;
    node.is_witness = config.nodes.size() + options.witnesses > options.nodes;
    if (options.priorities.contains(name)) node.priority = options.priorities.at(name);
    if (node.priority < 1 || node.priority > 100)
      throw std::invalid_argument{"the priority of " + name + " must be from 1 to 100"};
  }
  for (const auto& [name, priority] : options.priorities)
    if (config.find_node(name) == nullptr)
      throw std::invalid_argument{"priorities names " + name + ", but the nodes are a to " +
                                  config.nodes.back().name};

  // The test's options configure the first service. Only leaderless replication has a read policy.
  const bool sets_reads = options.reads != read_policy{};
  const bool supports_reads = traits_of(options.replication).has_read_policy &&
                              options.reads.mode != read_policy::kind::linearizable;
  if (sets_reads && !supports_reads)
    throw std::invalid_argument{"reads needs leaderless replication, which is never linearizable"};
  if (!service.empty())
    config.services.push_back(
        {.name = service,
         .replication = options.replication,
         .acknowledge = options.acknowledge.value_or(traits_of(options.replication).acknowledge),
         .reads = options.reads,
         .conflicts = options.conflicts,
         .partitions = options.partitions,
         .replicas = options.replicas,
         .client_coordinated = options.clients_coordinate});

  // Keep the log small, so that a short run also rolls segments and takes snapshots.
  constexpr unsigned small_log_bytes = 256u << 10;
  config.log.segment_bytes = small_log_bytes;
  config.log.snapshot_bytes = small_log_bytes;
  config.log.retain_bytes = small_log_bytes;
  if (options.configure) options.configure(config);
  return config;
}

fault_plan fault_plan_of(const cluster_options& options) {
  if (options.plan) return expand_plan(*options.plan, options.seed, node_names(options.nodes));
  return make_fault_plan(options.seed, node_names(options.nodes), options.fault_intensity,
                         options.fault_duration);
}

simulated_cluster::simulated_cluster(cluster_options options, std::function<service()> factory)
    : simulated_cluster(std::move(options), single_service_app(std::move(factory))) {}

simulated_cluster::simulated_cluster(cluster_options options, const app_factory& factory)
    : simulated_cluster(std::move(options), factory, factory(), std::make_shared<instruments>()) {}

simulated_cluster::simulated_cluster(cluster_options options, const service& shared_service)
    : simulated_cluster(std::move(options), app{shared_service.name(), {shared_service}, {}}) {}

simulated_cluster::simulated_cluster(cluster_options options, const app& application)
    : simulated_cluster(std::move(options), shared_app_factory(application)) {}

/// Runs an application. Only such a cluster has instruments. `first` is one instance of the
/// application, from which the constructor reads the names of the services and actors.
simulated_cluster::simulated_cluster(cluster_options options, const app_factory& factory,
                                     const app& first, std::shared_ptr<instruments> attached)
    : simulated_cluster(options,
                        per_start_program(instruments::attach(attached, factory), first,
                                          simulated_config(first_service(first), options)),
                        first_service(first),
                        first_service_partitioning(first, options.partitions)) {
  instruments_ = std::move(attached);
  sim_.add_check("messages", [this] { return instruments_->messages.violation(); });
  service_names_.emplace();
  for (const auto& each : first.services) service_names_->insert(each.name());
  for (const auto& each : first.actors) actors_[each.name] = each.is_singleton();
}

/// Runs any node program. All other constructors end here.
simulated_cluster::simulated_cluster(cluster_options options, node_program program,
                                     std::string service, partitioning partitions)
    : service_(std::move(service)),
      partitions_(std::move(partitions)),
      record_(std::move(options.record)),
      failures_(std::make_shared<failure_checker>()),
      invariants_(
          std::make_unique<cluster_invariants>(4 * duration{options.timing.election_timeout_min})),
      sim_({.nodes = node_names(options.nodes),
            .seed = options.seed,
            .timing = options.timing,
            .restart_delay = options.restart_delay,
            .http = simulated_http(options),
            .on_failure = [failures =
                               failures_](const std::string& text) { failures->record(text); }},
           program),
      plan_(fault_plan_of(options)),
      replication_(options.replication) {
  operator_ = std::make_shared<elastic_operator>(sim_, std::move(program));
  if (!service_.empty())
    for (std::uint32_t i = 0; i < partitions_.count; ++i)
      groups_.push_back(group_name(service_, {i, partitions_.count}));

  // The simulation runs these checks after every event.
  sim_.add_check("application", [this] { return failures_->take_violation(); });
  sim_.add_replica_check(
      [this](sim::node& host, const inspectable& replica) -> std::optional<std::string> {
        return invariants_->check_replica(host.name(), host.start_count(), replica, sim_.now(),
                                          host.paused());
      });

  // The fault player asks which disks it may destroy, and which node leads.
  sim_.set_disk_loss_guard([this](const std::string& name) { return may_lose_disk(name); });
  sim_.set_leader_locator([this] { return locate_leader(); });
}

std::optional<leadership> simulated_cluster::latest_leadership(std::uint32_t partition) const {
  if (groups_.empty()) return std::nullopt;
  return invariants_->latest_leadership(groups_.at(partition));
}

/// Returns the target of a fault of the leader: the leader, or else the most recent leader, or else
/// the node of a singleton.
std::string simulated_cluster::locate_leader() const {
  if (auto current = leader(); !current.empty()) return current;
  if (const auto former = latest_leadership()) return former->node;
  for (const auto& [name, is_singleton] : actors_)
    if (is_singleton) return singleton_node(name);
  return {};
}

simulated_cluster::~simulated_cluster() {
  if (!record_) return;
  constexpr std::size_t timeline_lines = 200;
  record_->timeline = sim_.timeline().text(timeline_lines);

  // A test may have two clusters, so combine the hashes.
  record_->trace_hash = record_->trace_hash * 31 + sim_.trace_hash();
}

void simulated_cluster::allow_failure(std::string text) {
  failures_->allow(std::move(text));
}

// -- Joins and removals

status simulated_membership::init(std::string_view node) {
  return operator_->init(node);
}

void simulated_membership::join(const std::string& name, const std::string& zone, bool as_witness) {
  operator_->join(name, zone, as_witness);
}

void simulated_membership::set_membership(const std::string& name, node_membership next) {
  operator_->set_membership(name, next);
}

view_ptr simulated_membership::view() const {
  return operator_->view();
}

bool simulated_membership::wait_for_moves(duration limit) {
  return operator_->wait_for_moves(limit);
}

// -- Clients and probes

simulated_client& simulated_cluster::client_at(std::string_view node, unsigned client_index) {
  // The empty service name in the key stands for the first service.
  auto& client = clients_[{std::string{node}, client_index, ""}];
  if (!client)
    client = std::make_unique<simulated_client>(
        sim_.node(node), service_, client_index, partitions_,
        instruments_ ? std::optional{replication_} : std::nullopt);
  return *client;
}

simulated_client& simulated_cluster::client_for(std::string_view name, std::string_view node,
                                                unsigned client_index) {
  if (name == service_) return client_at(node, client_index);
  if (service_names_ && !service_names_->contains(name))
    throw std::invalid_argument{"the program has no service named " + std::string{name}};
  auto& client = clients_[{std::string{node}, client_index, std::string{name}}];
  if (!client)
    client = std::make_unique<simulated_client>(sim_.node(node), std::string{name}, client_index);
  return *client;
}

simulated_connection simulated_cluster::connect(std::string_view node, const std::string& key,
                                                const std::string& address) {
  require_actor(actors_, key);
  return {sim_.node(node), key, /*is_exact=*/false, address};
}

std::shared_ptr<detail::probe_state> simulated_cluster::probe_at(
    const detail::call_address& address) {
  if (!instruments_)
    throw std::logic_error{"a probe needs a cluster that runs an app or a service"};
  const auto& found = instruments_->probes.at({address.receiver_class});
  found->wait_until = [this](const auto& done) { (void)advance_until(done, 10s); };
  return found;
}

std::uint64_t simulated_cluster::dead_letter_count() const {
  // The replicas of a partition hold the same dead letters, so take the highest count of each.
  std::map<std::pair<std::string, std::uint32_t>, std::uint64_t> highest;
  for (const auto& name : sim_.nodes()) {
    const auto& context = sim_.node(name).context();
    // Skip a node that is down, or frozen in a handler that has crashed or hangs. The simulator
    // lets the code of a frozen node run on, so its memory may show changes that never happened.
    if (!context || !sim_.node(name).current_incarnation()->alive) continue;
    for (const auto& each : context->entity_host->services())
      for (std::uint32_t i = 0; i < each.partitions; ++i)
        each.index.with(i, [&](const entities::partition_work& work) {
          auto& count = highest[{each.name(), i}];
          count = std::max<std::uint64_t>(count, work.dead_letters.size());
        });
  }
  std::uint64_t total = 0;
  for (const auto& [partition, count] : highest) total += count;
  return total;
}

/// Describes an outbox of a member that is not empty, or returns an empty string. All replicas hold
/// the messages, but only the node that delivers them knows why they wait. The search therefore
/// goes on until it finds a node that gives a reason.
std::string simulated_cluster::describe_pending_messages() const {
  std::string description;
  std::set<std::string> names;
  for (std::uint32_t i = 0; i < groups_.size(); ++i)
    for (auto& name : members(i)) names.insert(std::move(name));
  for (const auto& name : names) {
    const auto& context = sim_.node(name).context();
    if (!context) continue;
    for (const auto& each : context->entity_host->services()) {
      const auto total = each.index.status();
      if (total.is_rebuilding) return name + " is still indexing the records of " + each.name();
      if (total.messages == 0) continue;
      description = "the outbox of " + each.name() + " on " + name + " holds " +
                    std::to_string(total.messages) + " messages";
      if (!total.blocked.empty()) return description + ": " + total.blocked;
    }
  }
  return description;
}

// -- Time

bool simulated_cluster::advance_until(const std::function<bool()>& done, duration limit) {
  return sim_.run_until(done, limit);
}

void simulated_cluster::run_every(duration interval, shared_function<bool()> f) {
  sim_.after(interval, [this, interval, f = std::move(f)] {
    if (f()) run_every(interval, f);
  });
}

// -- Replicas and leaders

std::vector<std::pair<std::string, const inspectable*>> simulated_cluster::replicas(
    std::uint32_t partition) const {
  std::vector<std::pair<std::string, const inspectable*>> result;
  if (groups_.empty()) return result;
  for (const auto& name : sim_.nodes())
    for (const auto* replica : sim_.node(name).replicas())
      if (replica->view().service == groups_[partition]) result.emplace_back(name, replica);
  return result;
}

const inspectable* simulated_cluster::leader_replica(std::uint32_t partition) const {
  // A deposed leader may not have stepped down yet, so the highest epoch wins.
  const inspectable* newest = nullptr;
  for (const auto& [name, replica] : replicas(partition))
    if (replica->view().role == "leader" &&
        (newest == nullptr || newest->view().epoch < replica->view().epoch))
      newest = replica;
  return newest;
}

std::vector<std::string> simulated_cluster::members(std::uint32_t partition) const {
  const auto* leader = leader_replica(partition);
  if (leader == nullptr) return sim_.nodes();
  std::vector<std::string> found;
  const auto view = leader->view();
  for (const auto& name : sim_.nodes())
    if (std::ranges::find(view.members, node_id_of(name)) != view.members.end())
      found.push_back(name);
  return found;
}

std::size_t simulated_cluster::voter_count() const {
  const auto* leader = leader_replica(0);
  return leader == nullptr ? 0 : leader->view().voters;
}

std::string simulated_cluster::leader(std::uint32_t partition) const {
  std::string found;
  understudy::epoch newest;
  for (const auto& [name, replica] : replicas(partition)) {
    const auto view = replica->view();
    const bool is_newest = found.empty() || view.epoch > newest;
    if (view.role != "leader" || !is_newest) continue;
    newest = view.epoch;
    found = name;
  }
  return found;
}

bool simulated_cluster::wait_for_leader(duration limit) {
  const auto all_have_leaders = [this] {
    for (std::uint32_t i = 0; i < groups_.size(); ++i)
      if (leader(i).empty()) return false;
    return true;
  };
  return advance_until(all_have_leaders, limit);
}

bool simulated_cluster::wait_for_leader_among(const std::vector<std::string>& candidates,
                                              duration limit) {
  const auto has_leader = [&] {
    return std::ranges::find(candidates, leader()) != candidates.end();
  };
  return advance_until(has_leader, limit);
}

void simulated_cluster::request_leadership_transfer(std::string_view name,
                                                    std::uint32_t partition) {
  const auto current = leader(partition);
  const auto context = current.empty() ? nullptr : sim_.node(current).context();
  if (!context) return;
  const auto target = replica_key(service_, {partition, partitions_.count});
  const auto transfer = make_frame<message::TransferRequest>(
      {.from = {context->id, {}}, .to = target, .epoch = {}},
      [&](message::TransferRequest::Builder request) { request.setNode(node_id_of(name).value); });
  sim_.node(current).call([&] { (void)context->send(context->id, transfer); });
}

bool simulated_cluster::transfer_leadership(std::string_view name, duration limit) {
  // A request can be lost or refused, so repeat it until the deadline.
  const auto deadline = now() + limit;
  while (leader() != name && now() < deadline) {
    request_leadership_transfer(name);
    (void)advance_until([&] { return leader() == name; },
                        std::min<duration>(100ms, deadline - now()));
  }
  return leader() == name;
}

// -- Convergence

std::string simulated_cluster::describe_divergence() const {
  for (std::uint32_t i = 0; i < groups_.size(); ++i)
    if (auto divergence = describe_divergence(i); !divergence.empty()) return divergence;
  return {};
}

std::string simulated_cluster::describe_divergence(std::uint32_t partition) const {
  auto running = replicas(partition);
  const auto group = members(partition);
  const auto suffix = partitions_.count > 1 ? " of " + groups_[partition] : "";

  // Each member must be running.
  for (const auto& name : group) {
    const auto is_on_node = [&](const auto& each) { return each.first == name; };
    if (std::ranges::none_of(running, is_on_node)) return name + " has no running replica" + suffix;
  }

  // Only members that keep records are compared. They must have applied equally many entries.
  std::erase_if(running, [&](const auto& each) {
    return std::ranges::find(group, each.first) == group.end();
  });
  std::erase_if(running, [](const auto& each) { return each.second->view().witness; });
  if (running.empty()) return {};
  const auto& [first_name, first] = running.front();
  const auto index = first->view().applied_index;
  for (const auto& [name, replica] : running)
    if (const auto applied = replica->view().applied_index; applied != index)
      return name + " has applied " + std::to_string(applied.value) + " entries" + suffix + ", " +
             first_name + " " + std::to_string(index.value);

  // Compare the records last. A digest reads all records, and tests call this after every event.
  const auto digest = first->state_digest();
  for (const auto& [name, replica] : running)
    if (replica->state_digest() != digest)
      return name + " and " + first_name + " hold different records" + suffix +
             " after the same entries";
  return {};
}

std::string simulated_cluster::singleton_node(std::string_view singleton) const {
  // Reject a name that the program does not have. The running nodes are asked first, because an
  // upgrade may have added a singleton that `actors_` does not list.
  const auto is_known_to = [&](const std::string& name) {
    const auto& context = sim_.node(name).context();
    return context && context->entity_host->find_actor(singleton);
  };
  if (instruments_ && std::ranges::none_of(sim_.nodes(), is_known_to))
    require_actor(actors_, std::string{singleton});
  for (const auto& name : sim_.nodes())
    if (std::ranges::count(running_actors(sim_.node(name)), singleton) > 0) return name;
  return {};
}

/// Returns true if the partition has a leader, and each running member has applied every entry that
/// any replica has committed.
bool simulated_cluster::is_caught_up(std::uint32_t partition) const {
  if (leader(partition).empty()) return false;
  const auto commit_index = invariants_->commit_index(groups_[partition]);
  const auto group = members(partition);
  return std::ranges::all_of(replicas(partition), [&](const auto& each) {
    return std::ranges::find(group, each.first) == group.end() ||
           each.second->view().applied_index >= commit_index;
  });
}

// -- The two phases of a run with faults

void simulated_cluster::run_safety_phase() {
  // Reject a fault that names an unknown actor before the run begins.
  auto faults = plan_;
  for (const auto& each : faults.faults)
    if (instruments_ && !each.actor.empty() && !each.actor.starts_with("frontend "))
      require_actor(actors_, each.actor);

  // The operator performs the joins and removals, and the simulation all other faults.
  operator_->take_node_changes(faults);
  sim_.play(std::move(faults));
  sim_.run_for(plan_.length);
}

void simulated_cluster::run_liveness_phase(duration limit) {
  // Without faults, the cluster must finish its moves, elect leaders, and converge.
  sim_.heal_all();
  if (has_metadata_group() && !wait_for_moves(3 * limit))
    sim_.fail("all faults are healed, but " + operator_->describe_pending_work());
  const auto deadline = now() + limit;
  if (!wait_for_leader(limit)) sim_.fail("all faults are healed, but there is no leader");
  await_actors(deadline);
  await_agreement(deadline);

  // Delivering the remaining messages adds entries, so the replicas must agree once more.
  if (describe_pending_messages().empty()) return;
  if (!advance_until([this] { return describe_pending_messages().empty(); }, deadline - now()))
    sim_.fail("all faults are healed, but " + describe_pending_messages());
  await_agreement(deadline);
}

/// Fails the run unless each plain actor runs before `deadline`: a singleton on any node, and every
/// other actor on each member. It is enough to see an actor running once, because a test may allow
/// its actors to keep crashing.
void simulated_cluster::await_actors(duration deadline) {
  // Each entry is the name of an actor and of its node. A singleton has no node.
  std::set<std::pair<std::string, std::string>> pending;
  const auto newest = view();  // Is empty until the nodes have agreed on the first view.
  for (const auto& host : sim_.nodes())
    if (newest->nodes.empty() || newest->find(node_id_of(host)) != nullptr)
      for (const auto& [name, is_singleton] : actors_)
        pending.emplace(name, is_singleton ? "" : host);

  // After each event, strike off the actors that are running.
  const auto is_running = [this](const auto& each) {
    const auto& [name, host] = each;
    return host.empty() ? !singleton_node(name).empty()
                        : std::ranges::count(running_actors(sim_.node(host)), name) > 0;
  };
  const auto have_all_run = [&] {
    std::erase_if(pending, is_running);
    return pending.empty();
  };
  if (advance_until(have_all_run, std::max<duration>(deadline - now(), {}))) return;
  const auto& [name, host] = *pending.begin();
  sim_.fail("all faults are healed, but the actor " + name + " does not run on " +
            (host.empty() ? "any node" : host));
}

/// Fails the run unless the replicas of each partition converge before `deadline`.
void simulated_cluster::await_agreement(duration deadline) {
  // Under load, the replicas of a partition agree only briefly, and at different times for each
  // partition. Each partition therefore has to agree only once.
  std::vector<std::uint32_t> pending;
  for (std::uint32_t i = 0; i < groups_.size(); ++i) pending.push_back(i);
  while (true) {
    std::erase_if(pending,
                  [this](auto i) { return is_caught_up(i) && describe_divergence(i).empty(); });
    if (pending.empty()) return;
    if (now() >= deadline) break;
    sim_.run_for(10ms);
  }
  sim_.fail("all faults are healed, but the replicas do not agree: " +
            describe_divergence(pending.front()));
}

/// Returns false for a node program that is not made from an `app`, such as that of `guard`.
bool simulated_cluster::has_metadata_group() const {
  return view()->placements.contains(metadata_group_name);
}

// -- Which disks a fault may destroy without losing an acknowledged write

/// Returns true if every group can afford to lose the disk of the node `name`. The rule depends on
/// the group:
/// - Leader-follower, and the metadata group: a majority must keep its disks (may_lose_replica()).
/// - Leaderless: the other replicas must hold all acknowledged writes (other_replicas_agree()).
/// - Leader-leader: any disk may be lost.
bool simulated_cluster::may_lose_disk(const std::string& name) const {
  if (has_metadata_group() && !may_lose_replica(name, std::string{metadata_group_name}, {}))
    return false;
  if (has_independent_replicas(replication_)) return true;  // No quorum depends on the disk.
  for (std::uint32_t i = 0; i < groups_.size(); ++i) {
    const bool allowed = has_coordinator(replication_)
                             ? other_replicas_agree(name, i)
                             : may_lose_replica(name, service_, {i, partitions_.count});
    if (!allowed) return false;
  }
  return true;
}

/// Returns true if all other replicas hold the same entries. A quorum write is stored on at least
/// one of these replicas, so then each of them has every acknowledged write.
bool simulated_cluster::other_replicas_agree(const std::string& name,
                                             std::uint32_t partition) const {
  auto others = replicas(partition);
  std::erase_if(others, [&](const auto& each) { return each.first == name; });
  if (others.empty()) return false;
  const auto first = others.front().second->view();

  // Each other member must be running, and serve with the same entries. A leaderless replica that
  // serves requests reports the role "leader".
  const auto is_covered = [&](node_id member) {
    return member == node_id_of(name) || std::ranges::any_of(others, [&](const auto& each) {
             return node_id_of(each.first) == member;
           });
  };
  return std::ranges::all_of(first.members, is_covered) &&
         std::ranges::all_of(others, [&](const auto& each) {
           const auto view = each.second->view();
           return view.role == "leader" && view.epoch == first.epoch &&
                  view.entries_digest == first.entries_digest;
         });
}

/// Returns true if the disks of a majority survive the loss of this replica. A replica that lost
/// its disk earlier and has not caught up counts as lost. Checks every configuration that any
/// replica has seen, because each of these configurations may be in force.
bool simulated_cluster::may_lose_replica(const std::string& name, const std::string& service,
                                         const partition_id& partition) const {
  const bool is_first_service = service == service_;
  if (is_first_service && replicas(partition.index).empty()) return false;
  const auto log = log_directory_of(service, partition);
  const auto configurations = invariants_->last_known_voters(group_name(service, partition));
  const auto is_witness = [is_first_service, newest = view()](node_id node) {
    return is_first_service && newest->find(node) != nullptr && newest->find(node)->is_witness;
  };
  return !configurations.empty() && std::ranges::all_of(configurations, [&](const auto& voters) {
    // Count the voters that would have no usable disk.
    std::size_t lost = 0;
    for (const auto voter : voters)
      for (const auto& other : sim_.nodes())
        if (node_id_of(other) == voter && (other == name || !disk_counts_for_quorum(other, log)))
          ++lost;

    // A witness votes, but keeps no records. Each majority has at least `full_replicas` members
    // that do keep records, and the disk of one of them must survive. For example, with the nodes a
    // and b and the witness c, a write may be stored on node a alone. Only c may then lose its
    // disk.
    const auto witnesses = static_cast<std::size_t>(std::ranges::count_if(voters, is_witness));
    const auto full_replicas = voters.size() / 2 + 1 - std::min(witnesses, voters.size() / 2);
    const auto tolerated = (voters.size() - 1) / 2;
    if (voters.empty()) return false;
    if (is_witness(node_id_of(name))) return lost <= tolerated;
    return lost <= std::min(tolerated, full_replicas - 1);
  });
}

/// Returns true if the replica whose log is in the directory `log` on the node `name` still has all
/// that it has acknowledged. That is false after a wipe or a restore, until it has caught up.
bool simulated_cluster::disk_counts_for_quorum(const std::string& name,
                                               const std::string& log) const {
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(sim_.node(name).disk()));
  auto recovery = raft::load_recovery_state(*disk, raft::recovery_state_file(log));
  auto copied = is_log_copied(*disk, log);  // A restored backup that the node has not opened yet.
  return recovery && recovery->counts_for_quorum() && copied && !*copied;
}

}  // namespace understudy
