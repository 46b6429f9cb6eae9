#include "tests/actors/application/singleton/ticket_cluster.hpp"

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/singleton/singleton.hpp"
#include "actors/client/service_client.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "runtime/supervision/supervisor.hpp"

#include <caf/send.hpp>

#include <algorithm>
#include <set>
#include <stdexcept>

namespace understudy::test {

namespace {

using namespace std::chrono_literals;

/// A ticket desk that records its instances and their executions.
class recording_desk : public actor {
 public:
  using requests = list<Take, TakeLater, Crash>;

  explicit recording_desk(std::shared_ptr<desk_log> log) : log_(std::move(log)) {}
  ~recording_desk() override {
    if (has_started_) log_->instances[index_].ended = true;
  }

  void start() {
    if (log_->failing_starts > 0) {
      --log_->failing_starts;
      throw std::runtime_error{"the desk is locked"};
    }
    const auto& context = start_context();
    index_ = log_->instances.size();
    log_->instances.push_back(
        {node().name, log_->sim->node(node().name).start_count(), context.epoch, context.reason,
         context.previous_node.is_none() ? "" : node().name_of(context.previous_node),
         log_->sim->now(), context.lease});
    has_started_ = true;
  }

  void on(Take::Reader take, Ticket::Builder ticket) { issue(take.getRequest(), ticket); }
  void on(TakeLater::Reader take, responder<Ticket> response) {
    after(std::chrono::milliseconds{take.getAfterMillis()},
          [this, response, request = take.getRequest()] {
            response.reply([&](Ticket::Builder ticket) { issue(request, ticket); });
          });
  }
  void on(Crash::Reader, Ticket::Builder) { throw std::runtime_error{"crashed on purpose"}; }

 private:
  void issue(std::uint64_t request, Ticket::Builder ticket) {
    const auto own_epoch = start_context().epoch;
    for (const auto& other : log_->instances)
      if (log_->one_epoch_at_a_time && other.epoch > own_epoch)
        log_->violation = "the instance of epoch " + to_string(own_epoch) +
                          " executed a request after that of epoch " + to_string(other.epoch) +
                          " began";
    log_->executions.push_back({request, index_});
    ticket.setRequest(request);
    ticket.setNumber(++issued_);
    ticket.setNode(node().name);
    ticket.setEpoch(own_epoch.value);
  }

  std::shared_ptr<desk_log> log_;
  std::size_t index_ = 0;  ///< The position of this instance in desk_log::instances.
  bool has_started_ = false;
  std::uint64_t issued_ = 0;
};

singleton_config settings_of(const ticket_options& options) {
  auto config = default_singleton("tickets", timing{});
  config.uses_lease = options.lease;
  config.drift_ppm = options.drift_ppm;
  config.requests_max = options.requests_max;
  return config;
}

node_program make_node_program(const singleton_config& settings,
                               const std::shared_ptr<desk_log>& log) {
  const auto definition = on_one_node<recording_desk>("tickets", log);
  return [definition, settings](caf::actor_system& system, const starting_node_ptr& node) {
    node->entity_host = std::make_shared<entities::entity_host>(
        entities::entity_host::settings{.services = {}, .actors = {*definition.receiver}});
    supervisor_spec spec;
    spec.name = "node";
    spec.children = {{"proxy",
                      [node, settings](auto& in) {
                        return spawn_actor_proxy(in, node, {{"tickets", settings}});
                      }},
                     {"tickets", [node, definition, settings](auto& in) {
                        return spawn_singleton(in, node, definition, settings);
                      }}};
    spec.children.back().drain_timeout = settings.drain_timeout + 4s;
    return spawn_supervisor(system, node, std::move(spec)).root;
  };
}

}  // namespace

ticket_cluster::ticket_cluster(const ticket_options& options)
    : log_(std::make_shared<desk_log>()),
      settings_(settings_of(options)),
      sim_({.nodes = options.nodes,
            .seed = options.seed,
            .auto_start = false,
            .restart_delay = 200ms},
           make_node_program(settings_, log_)) {
  log_->sim = &sim_;
  log_->one_epoch_at_a_time = options.lease;
  for (const auto& name : options.nodes) sim_.node(name).start();
  // Faults that target the leader hit the node of the instance.
  sim_.set_leader_locator([this] { return instance_node(); });
}

std::vector<std::size_t> ticket_cluster::live_instances() const {
  std::vector<std::size_t> found;
  auto& sim = const_cast<simulation&>(sim_);
  for (std::size_t i = 0; i < log_->instances.size(); ++i) {
    const auto& instance = log_->instances[i];
    if (instance.ended) continue;
    const auto& node = sim.node(instance.node);
    const auto context = node.context();
    if (!context || node.start_count() != instance.node_start_count) continue;
    if (instance.lease->is_valid(context->ports.clock->now())) found.push_back(i);
  }
  return found;
}

std::string ticket_cluster::instance_node() const {
  const auto found = live_instances();
  return found.size() == 1 ? log_->instances[found.front()].node : "";
}

const desk_log::instance_record& ticket_cluster::current_instance() const {
  return log_->instances.at(live_instances().at(0));
}

std::optional<std::string> ticket_cluster::check_single_instance() const {
  const auto found = live_instances();
  if (log_->violation) return log_->violation;
  if (found.size() < 2) return std::nullopt;
  return "instances run on " + log_->instances[found[0]].node + " and " +
         log_->instances[found[1]].node + " at once";
}

bool ticket_cluster::instance_node(const std::string& node, duration limit) {
  return sim_.run_until([&] { return instance_node() == node; }, limit);
}

bool ticket_cluster::settles(const std::string& node, duration limit) {
  const auto end = sim_.now() + limit;
  auto before = live_instances();
  auto since = sim_.now();
  while (sim_.now() < end) {
    sim_.run_for(5ms);
    const auto now = live_instances();
    if (now != before || now.size() != 1 || (!node.empty() && instance_node() != node))
      since = sim_.now();
    before = now;
    if (sim_.now() - since >= 1s) return true;
  }
  return false;
}

void ticket_cluster::request_handover() {
  auto& at = sim_.node(instance_node());
  at.call([&] {
    post(at.context()->registry->find(replica_key("tickets")), active_passive::handover_command{});
  });
}

simulated_client& ticket_cluster::client_at(const std::string& node) {
  auto& client = clients_[node];
  if (!client) client = std::make_unique<simulated_client>(sim_.node(node), "no service", 0);
  return *client;
}

call_result<Ticket> ticket_cluster::crash_instance(const std::string& node) {
  return client_at(node).call<Crash>(ref<recording_desk>{});
}

call_result<Ticket> ticket_cluster::take_ticket(const std::string& node) {
  const auto request = requests_.size();
  requests_.push_back(client_at(node).call<Take>(
      ref<recording_desk>{}, [&](Take::Builder take_ticket) { take_ticket.setRequest(request); }));
  return requests_.back();
}

call_result<Ticket> ticket_cluster::take_ticket_later(const std::string& node,
                                                      std::chrono::milliseconds after) {
  const auto request = requests_.size();
  requests_.push_back(
      client_at(node).call<TakeLater>(ref<recording_desk>{}, [&](TakeLater::Builder take_ticket) {
        take_ticket.setRequest(request);
        take_ticket.setAfterMillis(static_cast<std::uint32_t>(after.count()));
      }));
  return requests_.back();
}

void ticket_cluster::load(duration interval) {
  loading_ = true;
  for (const auto& node : sim_.nodes()) load_from(node, interval);
}

void ticket_cluster::load_from(const std::string& node, duration interval) {
  sim_.after(interval, [this, node, interval] {
    if (!loading_) return;
    if (!sim_.node(node).paused()) {
      if (sim_.random().between(0, 3) == 0)
        (void)take_ticket_later(node, std::chrono::milliseconds{sim_.random().between(0, 199)});
      else
        (void)take_ticket(node);
    }
    load_from(node, interval);
  });
}

std::size_t ticket_cluster::count(outcome_kind kind) const {
  return static_cast<std::size_t>(
      std::count_if(requests_.begin(), requests_.end(),
                    [kind](const auto& each) { return each.outcome() == kind; }));
}

std::string ticket_cluster::check_outcomes() const {
  std::map<std::uint64_t, std::vector<std::size_t>> executed;
  for (const auto& each : log_->executions) executed[each.request].push_back(each.instance_index);
  for (std::size_t i = 0; i < requests_.size(); ++i) {
    const auto& request = requests_[i];
    const auto times = executed.contains(i) ? executed[i].size() : 0;
    const auto name = "request " + std::to_string(i);
    if (!request.completed()) return name + " has no outcome";
    if (times > 1) return name + " was executed " + std::to_string(times) + " times";
    if (request.outcome() == outcome_kind::rejected && times != 0)
      return name + " is rejected (" + request.error_message() + "), and was executed";
    if (!request.done()) continue;
    if (times != 1) return name + " is done, and was never executed";
    const auto& executor = log_->instances[executed[i].front()];
    const auto ticket = request.reply();
    if (ticket.getRequest() != i) return name + " has the reply to another request";
    if (ticket.getEpoch() != executor.epoch.value || ticket.getNode() != executor.node.c_str())
      return name + " was answered by another instance than executed it";
  }
  return {};
}

}  // namespace understudy::test
