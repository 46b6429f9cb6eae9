#include "tests/swarm/plain_actors.hpp"

#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulate_work.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

[[noreturn]] void throw_as_planned() {
  throw std::runtime_error{planned_exception};
}

unsigned own_priority(const node_context& node) {
  return raft::rules::priority_of(node.id, node.view()->priorities);
}

/// Returns true if watch_nodes() may report `next` after `last`, which is unset for a new node.
bool may_follow(std::optional<node_change> last, node_change next) {
  using enum node_change;
  switch (next) {
    case joined: return !last || last == removed;
    case reachable: return last == joined || last == unreachable || last == restarted;
    case unreachable: return last == joined || last == reachable;
    case restarted:
    case removed: return last == unreachable || last == restarted;
  }
  return false;
}

}  // namespace

recorded_actor::recorded_actor(std::string name, actor_ledger* ledger)
    : name_(std::move(name)), ledger_(ledger) {}

recorded_actor::~recorded_actor() {
  auto* own = life();
  if (own == nullptr) return;
  const auto& host = ledger_->world->node(own->node);
  own->ended_at = ledger_->world->now();
  own->has_outside_cause |=
      !host.running() || !host.current_incarnation()->alive || host.stopping();
}

void recorded_actor::start() {
  auto* world = ledger_->world;
  if (world == nullptr) return;
  index_ = ledger_->lives.size();
  ledger_->lives.push_back({name_, node().name, world->node(node().name).start_count(),
                            world->now(), own_priority(node()), start_context().reason});
  if (ledger_->on_start) ledger_->on_start(*index_);
  if (world->now() < ledger_->broken_until[{name_, node().name}]) throw_as_planned();
}

void recorded_actor::stop() {
  auto* own = life();
  if (own == nullptr) return;
  const auto view = node().view();
  const auto* granters = view->find_assignment("chief", 0);
  own->is_stopped = true;
  own->priority = own_priority(node());
  own->has_outside_cause = ledger_->world->node(own->node).stopping() ||
                           node().observed->links.cut_links(node().id) > 0 || granters == nullptr ||
                           !granters->has_replica(node().id);
}

void chore_actor::start() {
  recorded_actor::start();
  watch_nodes(while_alive("a watch of the nodes", [](const std::string&, node_change) {}));
}

void chore_actor::on(Chore::Reader chore, responder<Total> caller) {
  const auto id = chore.getId();
  const auto act = chore.getAct();
  const std::chrono::milliseconds length{chore.getMillis()};
  if (life() != nullptr) ledger_->chores[id].executors.push_back(*index_);
  const auto finish = [this, id, act, caller] {
    if (act == Chore::Act::THROW_IN_HANDLER || act == Chore::Act::THROW_IN_TIMER ||
        act == Chore::Act::THROW_IN_CALL)
      throw_as_planned();
    record_answer(id);
    caller.reply([&](auto out) { out.setValue(static_cast<std::int64_t>(index_.value_or(0))); });
  };
  switch (act) {
    case Chore::Act::REPLY:
    case Chore::Act::THROW_IN_HANDLER: return finish();
    case Chore::Act::REJECT:
      record_answer(id);
      throw rejected{"the chore asks for a rejection", "asked_for"};
    case Chore::Act::DROP_RESPONDER: return record_answer(id);
    case Chore::Act::REPLY_FROM_TIMER:
    case Chore::Act::THROW_IN_TIMER: return after(length, while_alive("a timer", finish));
    case Chore::Act::REPLY_FROM_JOB:
    case Chore::Act::THROW_IN_JOB:
      return start_job(length, act == Chore::Act::THROW_IN_JOB,
                       while_alive("a job's callback", finish));
    case Chore::Act::REPLY_FROM_CALL:
    case Chore::Act::THROW_IN_CALL:
      return call<Idle>(ref<clerk>{node().name},
                        [&](auto idle) { idle.setMillis(chore.getMillis()); })
          .then(while_alive("a call's callback", [finish](const auto&) { finish(); }));
  }
}

void chore_actor::record_answer(std::uint64_t id) {
  if (life() != nullptr) ledger_->chores[id].answered_at = ledger_->world->now();
}

void chore_actor::start_job(duration length, bool throws, const std::function<void()>& on_done) {
  const auto job = [length, throws] {
    simulate_work(length);
    if (throws) throw_as_planned();
  };
  if (!run_job(job, on_done)) on_done();
}

void clerk::start() {
  recorded_actor::start();
  watch_nodes(while_alive(
      "a watch of the nodes",
      [this](const std::string& name, node_change change) { record_change(name, change); }));
}

void clerk::on(Idle::Reader idle, responder<Total> caller) {
  after(std::chrono::milliseconds{idle.getMillis()}, [caller] { caller.reply(); });
}

void clerk::record_change(const std::string& name, node_change change) {
  auto* own = life();
  if (own == nullptr) return;
  const auto known = own->nodes.find(name);
  const auto last = known == own->nodes.end() ? std::nullopt : std::optional{known->second};
  if (!may_follow(last, change) && ledger_->violation.empty())
    ledger_->violation = fmt::format(
        "watch_nodes reports changes in an illegal order\n  on {}: change {} of {} follows {}",
        own->node, static_cast<int>(change), name, last ? static_cast<int>(*last) : -1);
  own->nodes[name] = change;
  own->restarts[name] += change == node_change::restarted;
}

bool is_framework_restart(const sim::timeline_entry& entry) {
  return entry.name == "child_restarts" && entry.field("child") != "worker" &&
         entry.field("child") != "chief";
}

void add_plain_actors(app& application, const cluster_config& config, actor_ledger& ledger) {
  if (!config.find_singleton("chief")) return;
  application.actors.push_back(on_each_node<clerk>("clerk", "clerk", &ledger));
  application.actors.push_back(on_each_node<worker>("worker", "worker", &ledger));
  application.actors.push_back(on_one_node<chief>("chief", "chief", &ledger));
}

}  // namespace understudy::swarm
