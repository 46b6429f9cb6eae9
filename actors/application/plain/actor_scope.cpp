#include "actors/application/plain/actor_scope.hpp"

#include "actors/application/plain/job_runner.hpp"
#include "actors/entity/work/outbox.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <algorithm>
#include <bit>
#include <stdexcept>
#include <utility>

namespace understudy::detail {

namespace {

/// Returns the outcome of a job that has thrown `unavailable`. The actor must expect a rejected job
/// anyway. Rethrows any other exception, which fails the actor.
call_outcome rejection_of_job(const std::exception_ptr& thrown) try {
  std::rethrow_exception(thrown);
} catch (const unavailable& refusal) {
  return {outcome_kind::rejected, message::Reason::UNAVAILABLE, cut_rejection_text(refusal.what())};
}

void log_unchecked_failure(const node_context& node, const std::string& actor,
                           const std::string& call, const call_outcome& failed) {
  auto unchecked = node.metrics->make_counter(
      "understudy_unchecked_failures_total",
      "Failed calls and jobs of plain actors whose outcome no code has checked",
      {{"actor", actor}, {"call", call}});
  unchecked.add();
  // Clients could flood the log, so it gets a line only when the total reaches a power of two.
  if (const auto total = static_cast<std::uint64_t>(unchecked.value()); std::has_single_bit(total))
    node.ports.log->write(
        severity::warning, "unchecked_failure",
        {{"actor", actor},
         {"call", call},
         {"total", total},
         {"reason", entities::shortened(failed.text)},
         {"advice", "check done() of the result, or pass the failure on with reply()"}});
}

}  // namespace

actor_scope::actor_scope(node_actor& host, const receiver_info& receiver,
                         std::function<bool()> may_act)
    : host_(host), receiver_(receiver), may_act_(std::move(may_act)) {
  // The handle of a call may outlive the actor, and even the node.
  lifetime_.log_unchecked_failure = [weak = std::weak_ptr{host.shared_node()},
                                     name = receiver.name](const std::string& call,
                                                           const call_outcome& failed) {
    if (const auto context = weak.lock()) log_unchecked_failure(*context, name, call, failed);
  };
  lifetime_.fail_later = [this](const std::exception_ptr& cause) {
    host_.defer([cause] { std::rethrow_exception(cause); });
  };
}

template <class Cancel>
shared_function<void()> actor_scope::canceller(const char* what, Cancel cancel) {
  return [this, stop = lifetime_.end.get_token(), what, cancel] {
    // The handle may outlive this scope, so check the token before using `this`.
    if (stop.stop_requested()) return;
    if (running_actor != &lifetime_)
      throw std::logic_error{std::string{"only its own actor can cancel() "} + what};
    cancel();
  };
}

shared_function<void()> actor_scope::after(any_duration delay, task work) {
  if (is_closed()) return {};
  const std::pair key{host_.now() + clamp_duration(delay), ++last_id_};
  timers_.emplace(key, std::move(work));
  request_wake_up();
  // Unlike erase(), extract() lets the captures' destructors cancel timers.
  return canceller("a timer", [this, key] { (void)timers_.extract(key); });
}

/// Asks the node's clock to wake this actor for its first timer.
///
/// The node's clock cannot cancel a timer. An idle timeout that is set again at each request would
/// leave one entry there for each request. So the timers stay in this object, and the clock gets a
/// *wake-up* only if none is pending at or before that time. Each wake-up runs at most one timer,
/// so that the host can check its lease in between.
///
/// A pending wake-up also keeps the memory of an ended actor. Many short connections with a long
/// idle timeout would thus fill the node's memory. No wake-up is therefore further away than the
/// actor's age, or a second.
void actor_scope::request_wake_up() {
  if (timers_.empty()) return;
  const auto first = timers_.begin()->first.first;
  if (!wake_ups_.empty() && *wake_ups_.begin() <= first) return;
  const auto now = host_.now();
  const auto due =
      std::min(first, now + std::max<duration>(now - created_at_, std::chrono::seconds{1}));
  wake_ups_.insert(due);
  host_.after(due - now, [this, due] {
    wake_ups_.erase(due);
    const bool is_due = !timers_.empty() && timers_.begin()->first.first <= due;
    if (is_due) {
      // The timer leaves the map first, because its callback may add and cancel timers.
      const auto timer = timers_.extract(timers_.begin());
      timer.mapped()();
    }
    request_wake_up();
  });
}

/// A full queue still admits a user below an equal share, so that a flood keeps nobody out. The
/// end users of a flooding user may exceed it by a third, of which the flooding one gets nothing.
bool actor_scope::has_room_for_job(share_id holder) const {
  const auto capacity = std::size_t{receiver_.concurrency} + receiver_.queued_jobs_max;
  if (jobs_.size() < capacity) return true;
  const auto held = job_counts_.usage_of(holder).of_user;
  if (held * job_counts_.user_count() < receiver_.queued_jobs_max) return true;

  const auto extended = capacity + capacity / 3;
  return holder.end_user != 0 && jobs_.size() < extended && job_counts_.room(holder, extended) > 0;
}

void actor_scope::run_job(kj::Function<void(std::stop_token)> work, bool observes_stop,
                          job_callback on_end) {
  if (is_closed()) return;
  // The job and its callback belong to the current request, for crashes and for the turns of users.
  on_end = continue_current_work(node(), std::move(on_end));
  auto request = actor_request::current();
  if (request && request_scope::innermost->follows_timer) request = nullptr;
  const auto holder = request ? request->holder() : default_holder;
  if (!has_room_for_job(holder)) {
    if (request) request->on_job_refused();
    host_.defer([this, on_end = std::move(on_end)]() mutable {
      on_end(overloaded("its queue of jobs is full"));
    });
    return;
  }

  // The callback stays here, so that it ends with the object. The runner gets only the work.
  const auto runner = host_.node().registry->find(job_runner_key());
  if (!runner) throw std::runtime_error{host_.node().name + " has no job runner"};
  const auto id = ++last_id_;
  jobs_.emplace(id, std::move(on_end));
  job_counts_.add(holder, 1);
  const auto body = std::shared_ptr<job_body>{
      new job_body{std::move(work), current_work(), node().ports.crash_recorder,
                   lifetime_.end.get_token(), observes_stop}};
  if (!job_owner_) job_owner_ = std::make_shared<job_owner>();
  const auto finish = [this, id, holder, body, link = request_link::current()] {
    link.run([&] { finish_job(id, holder, *body); });
  };
  post(runner, submit_job{.actor = receiver_.name,
                          .concurrency = receiver_.concurrency,
                          .body = body,
                          .may_start = may_act_,
                          .owner = host_.address(),
                          .object = job_owner_,
                          .on_end = task{finish},
                          .request = request && request->is_open() ? request : nullptr,
                          .submitted_at = host_.now(),
                          .holder = holder.number()});
}

void actor_scope::finish_job(std::uint64_t id, share_id holder, const job_body& ended) {
  auto finished = jobs_.extract(id);  // Makes room for a job that the callback starts.
  if (!finished) return;
  job_counts_.remove(holder, 1);

  if (ended.thrown) return finished.mapped()(rejection_of_job(ended.thrown));
  if (ended.state == job_state::dropped) {
    if (const auto request = actor_request::current()) request->on_job_refused();
    return finished.mapped()(overloaded("the job could not start in time for its caller"));
  }
  if (ended.state == job_state::waiting)
    throw std::runtime_error{"no thread could be started for a job"};
  finished.mapped()({outcome_kind::done});
}

call_outcome actor_scope::overloaded(const char* cause) const {
  return {outcome_kind::rejected, message::Reason::OVERLOADED,
          receiver_.name + " on " + host_.node().name + " is overloaded: " + cause};
}

void actor_scope::watch_nodes(node_watcher::callback f) {
  if (is_closed()) return;
  // One task can report several changes, and the lease can expire during the first callback.
  f = continue_current_work(node(), std::move(f));
  node_watchers_.emplace_back(host_.node(), host_.handle(),
                              [this, f = std::move(f)](const auto& reachable) {
                                if (may_act_()) f(reachable);
                              });
}

// The transport gets only the id, so that the program's callbacks end with the object.
shared_function<void()> actor_scope::monitor(call_transport& transport, monitor_request request) {
  if (is_closed()) return {};
  const auto id = ++last_id_;
  monitor_request forwarded{request.of, [this, id](const instance_end& how) {
                              if (const auto ended = monitors_.extract(id))
                                ended.mapped().request.on_end(how);
                            }};
  if (request.on_attached)
    forwarded.on_attached = [this, id](std::uint64_t instance) {
      if (const auto found = monitors_.find(id); found != monitors_.end())
        found->second.request.on_attached(instance);
    };
  auto token = transport.start_monitor(std::move(forwarded));
  monitors_.emplace(id, running_monitor{std::move(request), std::move(token)});

  return canceller("a monitor", [this, id] {
    if (const auto cancelled = monitors_.extract(id))
      host_.defer([this, on_end = cancelled.mapped().request.on_end, drop_count = drop_count_] {
        if (drop_count == drop_count_) on_end({end_reason::cancelled, "the monitor was cancelled"});
      });
  });
}

void actor_scope::log(std::string_view text) const {
  host_.node().ports.log->write(severity::info, "actor_log",
                                {{"actor", receiver_.name}, {"text", entities::shortened(text)}});
}

// The returned function may be called on any thread. It posts by a timer without a delay, because a
// simulation then runs the task in the actor's own node. A task from before drop_callbacks() does
// nothing.
shared_function<void(shared_function<void()>)> actor_scope::poster() {
  const shared_function<void(const shared_function<void()>&)> run =
      continue_current_work(node(), [](const shared_function<void()>& f) { f(); });
  return
      [this, run, address = host_.address(), drop_count = drop_count_](shared_function<void()> f) {
        const auto alive = caf::actor_cast<caf::actor>(address);
        if (!alive) return;
        node().ports.clock->after({}, alive, task{[this, run, drop_count, f = std::move(f)] {
                                    if (f && drop_count == drop_count_) run(f);
                                  }});
      };
}

// The jobs keep running, and still count toward the limits, so only their callbacks are replaced.
void actor_scope::drop_callbacks() {
  ++drop_count_;
  wake_ups_.clear();  // The host may have dropped their messages.
  for (auto& [id, on_end] : jobs_) on_end = [](const call_outcome&) {};
  // Move the timers and watchers out before they are destroyed, at the end of this function. The
  // destructor of a capture may cancel a timer, and must not find the map half destroyed.
  const auto timers = std::exchange(timers_, {});
  const auto node_watchers = std::exchange(node_watchers_, {});
  const auto monitors = std::exchange(monitors_, {});
}

void actor_scope::close() {
  // request_stop() returns false if the scope is closed already. It also stops the token of each
  // job.
  if (!lifetime_.end.request_stop()) return;
  if (!jobs_.empty())
    post(host_.node().registry->find(job_runner_key()),
         drop_stopped_jobs{receiver_.name, stopping_since_.value_or(host_.now())});
  jobs_.clear();
  timers_.clear();
  node_watchers_.clear();
  monitors_.clear();
}

}  // namespace understudy::detail
