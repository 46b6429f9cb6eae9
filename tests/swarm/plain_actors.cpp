#include "tests/swarm/plain_actors.hpp"

#include "runtime/node/cluster/priorities.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/simulate_work.hpp"
#include "tests/swarm/application.hpp"
#include "tests/swarm/connection_trial.hpp"
#include "tests/swarm/export_trial.hpp"
#include "tests/swarm/porter.hpp"

#include <fmt/format.h>

namespace understudy::swarm {
namespace {

using namespace std::chrono_literals;

[[noreturn]] void throw_as_planned() {
  throw std::runtime_error{planned_exception};
}

unsigned own_priority(const node_context& node) {
  return understudy::priority_of(node.id, node.view()->priorities);
}

}  // namespace

recorded_actor::recorded_actor(std::string name, actor_ledger* ledger)
    : name_(std::move(name)), ledger_(ledger) {}

/// Records the end of the actor. The destructor would come too late, because it waits for the jobs.
/// This is the first coroutine of the actor, and so the last to be destroyed.
coroutine<> recorded_actor::await_end() {
  const auto at_end = kj::defer([this] {
    auto* own = life();
    if (own == nullptr) return;
    const auto& host = ledger_->world->node(own->node);
    own->ended_at = ledger_->world->now();
    own->has_outside_cause |=
        !host.running() || !host.current_incarnation()->alive || host.stopping();
  });
  co_await std::suspend_always{};
}

void recorded_actor::start() {
  auto* world = ledger_->world;
  if (world == nullptr) return;
  index_ = ledger_->lives.size();
  ledger_->lives.push_back({name_, node().name, world->node(node().name).start_count(),
                            world->now(), own_priority(context_of(node())),
                            start_context().reason});
  spawn(&recorded_actor::await_end);
  if (ledger_->on_start) ledger_->on_start(*index_);
  if (world->now() < ledger_->broken_until[{name_, node().name}]) throw_as_planned();
}

void recorded_actor::stop() {
  auto* own = life();
  if (own == nullptr) return;
  const auto& context = context_of(node());
  const auto view = context.view();
  const auto* granters = view->find_assignment("chief", 0);
  own->is_stopped = true;
  own->priority = own_priority(context);
  own->has_outside_cause = ledger_->world->node(own->node).stopping() ||
                           context.observed->links.cut_links(node().id) > 0 ||
                           granters == nullptr || !granters->has_replica(node().id);
}

coroutine<> chore_actor::start() {
  recorded_actor::start();
  if (ledger_->has_coroutine_steps) co_await after(0s);
  watch_nodes(while_alive("a watch of the nodes", [](const auto&) {}));
  has_started_ = true;
}

coroutine<> chore_actor::stop() {
  if (!has_started_) ledger_->violation = "stop() runs before start() has ended";
  recorded_actor::stop();
  if (!ledger_->has_coroutine_steps) co_return;
  const auto check_alive = while_alive("stop()", [] {});
  co_await after(1ms);
  check_alive();
}

call_result<Total> chore_actor::idle(Chore::Reader chore) {
  return call<Idle>(ref<clerk>{node().name}, [&](auto out) { out.setMillis(chore.getMillis()); });
}

coroutine<std::uint64_t> chore_actor::take_steps(Chore::Reader chore) {
  const auto check_alive = while_alive("a coroutine", [] {});
  const auto at_end = kj::defer(while_alive("a coroutine's destructor", [] {}));
  // The chore goes on even if its call or its job fails.
  (void)(co_await idle(chore)).done();
  check_alive();
  co_await after(0s);
  check_alive();
  (void)(co_await start_job(chore.getId(), {}, false)).done();
  check_alive();
  if (chore.getAct() == Chore::Act::THROW_IN_COROUTINE) fail_actor(chore.getId());
  if (chore.getAct() == Chore::Act::REJECT_IN_COROUTINE) {
    record_answer(chore.getId());
    throw undone{"the chore asks for a rejection", "asked_for"};  // Idle has changed nothing.
  }
  co_return chore.getId();
}

call_result<Total> chore_actor::add_to_tally(std::uint64_t chore, Job::Ending ending) {
  return call<Add>(ref<tally>{tally_key_of(chore)}, [ending](Add::Builder add) {
    add.initJob().setEnding(ending);
    add.setAmount(1);
  });
}

coroutine<> chore_actor::fail_after_calls(Chore::Reader chore, responder<Total> caller) {
  const auto id = chore.getId();
  const auto first = id % 3 == 0 ? call<Get>(ref<tally>{tally_key_of(id)})
                                 : add_to_tally(id, Job::Ending::SUCCEED);
  if (id % 3 != 2) co_await first;
  if (chore.getAct() == Chore::Act::UNAVAILABLE) {
    record_answer(id);
    throw unavailable{"the chore asks for that"};
  }

  if (id % 5 == 0) {
    record_answer(id);
    throw rejected{"the chore asks for a rejection"};
  }

  const auto refused = add_to_tally(id, Job::Ending::REJECT);
  const auto pass_on = [this, id, caller](const call_result<Total>& ended) {
    record_answer(id);
    if (id % 5 == 1) return caller.reply();  // The unchecked failure must not get lost.
    caller.reply(ended.reply());
  };
  if (chore.getAct() == Chore::Act::PASS_ON_FROM_CALLBACK)
    refused.then(pass_on);
  else
    pass_on(co_await refused);
}

coroutine<> chore_actor::on(Chore::Reader chore, responder<Total> caller) {
  const auto id = chore.getId();
  const auto act = chore.getAct();
  const std::chrono::milliseconds length{chore.getMillis()};
  if (life() != nullptr) {
    ledger_->chores[id].executors.push_back(*index_);
    ledger_->chores[id].started_at = ledger_->world->now();
  }
  if (!has_started_) ledger_->violation = "a request runs before start() has ended";
  if (chore.getIsSlow()) simulate_work(slow_chore_time);
  idle_timeout_.cancel();
  idle_timeout_ = after(length, [this, number = ++chore_count_] {
    if (number != chore_count_) ledger_->violation = "a cancelled timer runs";
  });
  const auto finish = [this, id, act, caller] {
    if (act == Chore::Act::THROW_IN_HANDLER || act == Chore::Act::THROW_IN_TIMER ||
        act == Chore::Act::THROW_IN_CALL)
      fail_actor(id);
    record_answer(id);
    caller.reply([&](auto out) { out.setValue(static_cast<std::int64_t>(index_.value_or(0))); });
  };
  const auto check_and_finish = [finish](const auto& ended) {
    (void)ended.done();
    finish();
  };
  if (act >= Chore::Act::REPLY_FROM_COROUTINE && act <= Chore::Act::THROW_IN_COROUTINE) {
    const auto awaited_id = co_await take_steps(chore);
    if (awaited_id != id) ledger_->violation = "the request of a coroutine has changed";
  }
  switch (act) {
    case Chore::Act::REPLY:
    case Chore::Act::REPLY_FROM_COROUTINE:
    case Chore::Act::THROW_IN_HANDLER: finish(); break;
    case Chore::Act::THROW_IN_COROUTINE:
    case Chore::Act::REJECT_IN_COROUTINE:
      ledger_->violation = "the exception of an awaited coroutine is lost";
      break;
    case Chore::Act::REJECT:
      record_answer(id);
      throw rejected{"the chore asks for a rejection", "asked_for"};
    case Chore::Act::UNAVAILABLE:
    case Chore::Act::PASS_ON_REJECTION:
    case Chore::Act::PASS_ON_FROM_CALLBACK: co_await fail_after_calls(chore, caller); break;
    case Chore::Act::DROP_RESPONDER: record_answer(id); break;
    case Chore::Act::REPLY_FROM_TIMER:
    case Chore::Act::THROW_IN_TIMER: after(length, while_alive("a timer", finish)); break;
    case Chore::Act::REPLY_FROM_JOB:
    case Chore::Act::THROW_IN_JOB:
      start_job(id, length, act == Chore::Act::THROW_IN_JOB)
          .then(while_alive("a job's callback", check_and_finish));
      break;
    case Chore::Act::JOB_FROM_TIMER:
      after({}, [this, length, finish] {
        start_job(std::nullopt, length, false);
        after({}, finish);
      });
      break;
    case Chore::Act::JOB_AFTER_REPLY:
      finish();
      start_job(std::nullopt, length, false);
      break;
    case Chore::Act::REPLY_FROM_CALL:
    case Chore::Act::THROW_IN_CALL:
      idle(chore).then(while_alive("a call's callback", check_and_finish));
  }
}

void chore_actor::on(Job::Reader job, responder<Total> caller) {
  if (life() == nullptr) return;
  auto& planned = ledger_->burst_calls.at(job.getId());
  planned.starts.push_back({*index_, ++ledger_->turn_count});
  if (planned.action == burst_call::kind::reject) throw rejected{"the job asks for a rejection"};
  after(planned.reply_delay, [caller] { caller.reply(); });
}

void chore_actor::fail_actor(std::uint64_t chore) {
  if (life() != nullptr) ++ledger_->chores[chore].exception_count;
  throw_as_planned();
}

void chore_actor::record_answer(std::uint64_t id) {
  if (life() != nullptr) ledger_->chores[id].answered_at = ledger_->world->now();
}

job_result<std::monostate> chore_actor::start_job(std::optional<std::uint64_t> chore,
                                                  duration length, bool throws) {
  auto* ledger = life() != nullptr ? ledger_ : nullptr;
  const auto job = run_job([ledger, chore, length, throws] {
    if (ledger != nullptr && ledger->world != nullptr && chore)
      ledger->chores[*chore].job_started_at = ledger->world->now();
    simulate_work(length);
    if (throws) throw_as_planned();
  });
  if (ledger == nullptr) return job;
  const bool must_run = life()->job_count++ < concurrency + queued_jobs_max && !chore;
  job.then([this, must_run](const auto& ended) {
    if (life() != nullptr) --life()->job_count;
    if (must_run && !ended.done()) ledger_->violation = "a job that needs no caller is rejected";
  });
  return job;
}

void clerk::start() {
  recorded_actor::start();
  watch_nodes(while_alive("a watch of the nodes",
                          [this](const auto& reachable) { record_change(reachable); }));
}

void clerk::on(Idle::Reader idle, responder<Total> caller) {
  after(std::chrono::milliseconds{idle.getMillis()}, [caller] { caller.reply(); });
}

void clerk::on(Haul::Reader burst) {
  for (std::size_t i = 0; life() != nullptr && i < burst.getCount(); ++i) {
    auto& planned = ledger_->burst_calls.at(burst.getFirst() + i);
    ledger_->call_streams[{*index_, planned.receiver + planned.host}].push_back(planned.id);
    planned.sent_at = ledger_->world->now();
    planned.result = send(planned);
  }
}

call_result<Total> clerk::send(const burst_call& planned) {
  submit_options options{.timeout = planned.timeout};
  const auto fill = [&](Job::Builder job) {
    job.setId(planned.receiver == "tally" ? 0 : planned.id);
    job.initPadding(planned.bytes);
    if (planned.action == burst_call::kind::reject) job.setEnding(Job::Ending::REJECT);
  };
  if (planned.receiver == "chief") return call<Job>(ref<chief>{}, fill, options);
  if (planned.receiver == "worker") return call<Job>(ref<worker>{planned.host}, fill, options);
  const ref<tally> own{fmt::format("clerk{}", *index_)};
  options.acknowledge = acknowledgement::quorum;
  if (planned.action == burst_call::kind::read)
    return call<Get>(
        own, [&](Get::Builder get) { fill(get.initJob()); }, options);
  const auto fill_add = [&](Add::Builder add) {
    fill(add.initJob());
    add.setAmount(1);
  };
  return call<Add>(own, fill_add, options);
}

void clerk::record_change(const std::set<std::string>& reachable) {
  auto* own = life();
  if (own == nullptr) return;
  if ((reachable == own->reachable || !reachable.contains(own->node)) && ledger_->violation.empty())
    ledger_->violation =
        fmt::format("watch_nodes reports no change, or omits the own node\n  on {}", own->node);
  own->reachable = reachable;
}

bool is_framework_restart(const sim::timeline_entry& entry) {
  return entry.name == "child_restarts" && entry.field("child") != "worker" &&
         entry.field("child") != "deputy" && entry.field("child") != "chief" &&
         entry.field("child") != "porter";
}

void add_plain_actors(app& application, const cluster_config& config, actor_ledger& ledger) {
  if (!config.find_singleton("chief")) return;
  application.actors.push_back(on_each_node<clerk>("clerk", "clerk", &ledger));
  application.actors.push_back(on_each_node<worker>("worker", "worker", &ledger));
  application.actors.push_back(on_each_node<deputy>("deputy", "deputy", &ledger));
  application.actors.push_back(on_one_node<chief>("chief", "chief", &ledger));
  if (ledger.has_connections) add_line_actors(application, ledger);
  if (ledger.has_exports) add_exporter(application, config, ledger);
  if (ledger.has_porters)
    application.actors.push_back(
        on_each_node<porter>("porter", relay_chores, caf_context{}, &ledger));
}

}  // namespace understudy::swarm
