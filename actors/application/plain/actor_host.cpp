// A request passes through these stations, all on the event loop:
//
// 1. It has its turn in the inbox. The request_gate holds it back until the object is ready, for
// example during start().
// 2. admit() runs it at once, or queues it in the node's request_scheduler.
// 3. select_handler() checks its order, its deadline and the limits. handle_request() calls that.
// 4. run_part() turns the handler's reply or exception into the outcome.
// 5. expire_handlers() ends a coroutine that has long outlived its request.
//
// A handler that is a coroutine runs in several *parts*, from one suspension to the next. The last
// section of the file starts, stops and destroys the object. Code is *blamed* on a request or on
// the actor: if it crashes or stalls the node, the crash counts against that.
#include "actors/application/plain/actor_host.hpp"

#include <understudy/connection.hpp>
#include <understudy/service.hpp>

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/plain/job_runner.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/service/execute.hpp"

#include <fmt/format.h>

#include <bit>
#include <utility>

namespace understudy::detail {

namespace {

/// Returns why the actor must not run on, or nullopt.
std::optional<parked_work> check_own_code(const node_context& node, const receiver_info& receiver,
                                          const running_work& own) {
  if (auto parked = check_paused(node, own)) return parked;
  return receiver.is_caf_actor ? check_paused(node, work_of_caf_actors) : std::nullopt;
}

send_isolation::periods isolation_periods(const timing& timeouts) {
  // An election timeout is several round trips.
  return {.turn_min = timeouts.election_timeout_min,
          .retry = send_retry_delay + timeouts.heartbeat_timeout,
          .patience = timeouts.stall_timeout,
          .run_max = call_timeout_max};
}

}  // namespace

running_work work_of_actor(const receiver_info& receiver) {
  return running_work::without_key(intern_handler_label("actor " + receiver.name));
}

std::shared_ptr<actor> construct_actor(const node_context& node, const receiver_info& receiver,
                                       const std::function<std::shared_ptr<actor>()>& make) {
  const auto own = work_of_actor(receiver);
  // The status shows this text for a while, so it omits the remaining time.
  if (const auto parked = check_own_code(node, receiver, own))
    throw std::runtime_error{parked->cause};
  const unparked_scope running{node, own};
  return make();
}

actor_host::actor_host(caf::actor_config& config, node_ptr context, receiver_info receiver,
                       std::shared_ptr<understudy::actor> object, const singleton_context& start,
                       call_transport* transport)
    : node_actor(config, std::move(context)),
      receiver_(std::move(receiver)),
      inbox_(std::make_shared<actor_inbox>(
          *this, [this](auto&& request, time_point at) { take_request(std::move(request), at); })),
      object_(std::move(object)),
      epoch_(start.epoch),
      isolation_(isolation_periods(node().timing), now()) {
  // Running in time slices makes calls between actors cheap. It does not suit the actor of a TCP
  // connection: the requests that one poll has read would be split over several log entries.
  const bool is_connection = dynamic_cast<connection*>(object_.get()) != nullptr;
  if (!is_connection) run_in_slices();
  // These two override after_message() and may_run().
  if (is_connection || receiver_.is_singleton) inbox_->separate_entries();
  for (auto& each : receiver_.handlers) {
    each.label = intern_handler_label(each.name() + " to " + receiver_.name);
    each.accepts_all_values = accepts_all_values(each.request);
  }

  // Connect the object, whose constructor has run without a host.
  object_->scope_ = &scope_;
  object_->lifetime_ = &scope_.lifetime();
  if (transport == nullptr) transport = &transport_.emplace(*this, /*keeps_order=*/true, inbox_);
  object_->transport_ = transport;
  object_->start_context_ = start;
  replace_transport(*object_->transport_);
  set_exit_handler([this](caf::exit_msg& exit) { intercept([&] { on_exit_request(exit); }); });
}

// -- Messages

caf::behavior actor_host::make_behavior() {
  inspect_backlog("open requests of a plain actor", [this] { return open_requests_.size(); });
  // CAF 1.x empties the mailbox before on_exit(). A request that only a queued task holds would
  // then count as dropped by its handler, and would not be repeated.
  if (!receiver_.handlers.empty()) attach_functor([this] { end_open_requests(); });
  // A CAF actor runs without messages to its host, which must still end it once it is parked.
  if (receiver_.is_caf_actor)
    post(node().registry->find(crash_reporter_key()), watch_crashes{address()});
  // A singleton may have lost its lease between its spawn and this first message.
  if (may_run()) {
    register_as(plain_actor_key(receiver_.name));
    start_object();
    announce(/*is_live=*/true);
  }
  return serve({});
}

// Wraps every message, whether it is a request or the callback of a timer, a call or a watch.
void actor_host::intercept(kj::FunctionParam<void()> handle_message) {
  // What has crashed another node's instance would probably crash this one too.
  if (node().crashes->remembers_crashes())
    if (const auto parked = check_own_code(node(), receiver_, own_work_))
      return end_as_parked(parked->cause);

  // The entries of the inbox name their own work. The actor of a connection also runs the
  // application's code after each message.
  std::optional<handler_scope> labeled;
  if (!is_guest() || own_work_.subject.has_key()) labeled.emplace(node().ports, own_work_);
  const auto running = scope_.enter();
  if (may_run())
    handle_message();
  else
    queue_.clear();  // The dropped message may be the scheduler's turn, which would not come again.
  after_message();
  // Announce the end of the start. An actor that has answered has certainly started.
  if (is_starting_ && (is_ready() || has_answered)) announce(/*is_live=*/true);
}

void actor_host::after_message() {
  const std::size_t bytes = scope_.lifetime().coroutine_bytes;
  if (bytes != coroutine_memory_.bytes()) coroutine_memory_.set(bytes);
}

// CAF handles a kill without this function.
void actor_host::on_exit_request(caf::exit_msg& exit) {
  if (exit.reason != caf::exit_reason::user_shutdown) return default_exit_handler(this, exit);
  // An actor that has stopped earlier may have made its last calls to this one.
  inbox_->run_after_entries(task{[this] { stop_object(); }});
}

// A request that is dropped unread goes back to its caller's node, for the next instance.
void actor_host::take_request(std::shared_ptr<actor_request>&& request, time_point at) {
  if (is_object_stopped()) return request.reset();
  if (gate_->holds_requests()) return gate_->add(request);
  admit(std::move(request), at);
}

/// Runs or queues a request that has passed the gate at the time `at`.
void actor_host::admit(std::shared_ptr<actor_request>&& request, time_point at) {
  // The call of an actor runs at once, unless it would overtake queued requests. Requests to a CAF
  // actor never queue here, because its feeder paces them, and they do not run on the event loop.
  if (receiver_.is_caf_actor || (request->user() == 0 && queued_count_ == 0))
    handle_request(std::move(request), at);
  else
    schedule(request);
}

void actor_host::schedule(const std::shared_ptr<actor_request>& request) {
  const auto user = request->user();
  const bool is_from_actor = user == 0;
  const auto run = [this, request](const rejection* refusal) {
    --queued_count_;
    if (refusal != nullptr)
      return request->finish(call_outcome{outcome_kind::rejected, refusal->reason, refusal->text});
    // One turn runs several handlers.
    if (may_run()) handle_request(std::shared_ptr{request}, now());
  };
  ++queued_count_;

  // The scheduler keeps the order within a subflow. The calls of actors therefore share one, and
  // have no deadline. A client's request has one, so that it is rejected before the client gives
  // up.
  const auto flow_of_client = request->type() ^ request->holder().end_user;
  const subflow_id subflow{user, key().value ^ (is_from_actor ? 0 : flow_of_client)};
  const auto deadline = is_from_actor ? time_point::max() : request->wait_limit(now());
  queue_.submit(*this, {run, subflow, deadline, request->frame_bytes()});
}

// -- Running a handler

namespace {

/// Returns the request limit, under which a reply fits into a frame. The limit also applies to a
/// caller on this node, so that the placement changes no outcome.
std::size_t actor_reply_bytes_max(const node_context& node) {
  // The entity_host exposes only the limit of an entity's handler, which is two fifths of that.
  return node.entity_host->handler_bytes_max() / 2 * 5;
}

[[gnu::noinline]] void post_reply(actor_request& request, std::string&& reply) {
  request.finish(call_outcome{.kind = outcome_kind::done, .reply = std::move(reply)});
}

/// Ends `request` with a reply, on any thread. In an actor's callback, that needs no message.
/// Within a handler, which a current budget reveals, the proxy's work would count against that
/// handler.
void finish_with_reply(actor_request& request, std::string&& reply) {
  if (running_actor != nullptr && request_budget::current() == nullptr)
    request.reply_on_loop(std::move(reply));
  else
    post_reply(request, std::move(reply));
}

/// Returns the function with which a responder completes `request`.
deferred_reply make_deferred_reply(std::shared_ptr<actor_request> request, std::size_t bytes_max) {
  return [request = std::move(request), bytes_max](response_kind kind, std::string content,
                                                   std::string code) {
    if (kind != response_kind::reply)
      return request->reject(call_outcome::rejected(message::Reason::FAILED,
                                                    cut_rejection_text(content), std::move(code)),
                             kind == response_kind::undone);
    if (content.size() > bytes_max)
      return request->finish(call_outcome{outcome_kind::unknown, message::Reason::OUT_OF_MEMORY,
                                          too_large_message(content.size(), bytes_max)});
    finish_with_reply(*request, std::move(content));
  };
}

/// Returns what the monitors learn of the instance `name`, whose host has exited for `reason`.
instance_end end_of_instance(caf::actor_system& system, const std::string& name,
                             const caf::error& reason) {
  if (!reason || reason == caf::exit_reason::user_shutdown)
    return {end_reason::stopped, name + " has stopped"};
  if (reason == caf::exit_reason::kill)
    return {end_reason::failed, name + " was ended without its stop()"};
  return {end_reason::failed, cut_rejection_text(exit_reason_text(system, reason))};
}

void report_expiry(const node_context& node, const char* handler) {
  auto expired = node.metrics->make_counter(
      "understudy_expired_handlers_total",
      "Coroutines of plain actors that were ended long after the timeout of their requests",
      {{"handler", handler}});
  expired.add();
  // Clients could flood the log, so it gets a line only when the total reaches a power of two.
  if (const auto total = static_cast<std::uint64_t>(expired.value()); std::has_single_bit(total))
    node.ports.log->write(severity::warning, "handler_expired",
                          {{"handler", handler},
                           {"total", total},
                           {"reason", "its request has timed out; spawn() work that must go on"}});
}

}  // namespace

/// Runs a handler, or a part of one if the handler is a coroutine. `part()` returns true if the
/// handler has ended. Ends the request if the handler throws, or has ended without a responder.
template <class Part>
void actor_host::run_part(actor_request& request, const request_body& body,
                          const handler_info& handler, reply_builder& reply, const Part& part) {
  auto bytes = [&]() -> std::string {
    request_budget budget{request_limits{.bytes_max = actor_reply_bytes_max(node())}, &reply};
    try {
      bool has_ended = false;
      budget.run([&] { has_ended = part(); });

      // The outcome comes later, from the responder or from a further part, unless the request has
      // ended already.
      if (handler.has_responder || !has_ended || !request.is_open()) return {};
      // A coroutine may have been resumed by an awaitable of the application, and then has written
      // its reply outside run_part(). Check the reply's size now.
      if (handler.is_coroutine) budget.check_message(reply, size_in_bytes(reply));
      return reply.to_bytes();
    } catch (...) {
      end_by_exception(request, body, handler, budget.has_stopped());
      return {};
    }
  }();
  if (bytes.empty()) return;
  has_answered = true;
  finish_with_reply(request, std::move(bytes));
}

/// Ends `request` by the current exception, and throws that again if it is a bug.
void actor_host::end_by_exception(actor_request& request, const request_body& body,
                                  const handler_info& handler, bool is_over_budget) {
  // A rejection promises that nothing has changed. If a bug or a limit has stopped the handler
  // halfway, the object keeps the changes so far, so the outcome is unknown.
  if (is_over_budget || !request.end_by_expected_failure()) {
    const auto cause = rejection_from_handler(node(), handler.label, handler.request, body.first);
    const bool is_bug = cause.reason == message::Reason::INTERNAL_ERROR;
    if (is_bug || is_over_budget)
      request.finish(call_outcome{outcome_kind::unknown, cause.reason, cause.text});
    else
      request.refuse({outcome_kind::rejected, cause.reason, cause.text});
    if (is_bug) throw;  // The object may be half changed, so a new object replaces it.
  }
  has_answered = true;
}

/// The coroutines of one handler. Keeps the handler's parameters alive, and runs each part under
/// the limits of the request.
class actor_host::handler_stack final : public coroutine_stack {
 public:
  handler_stack(actor_host& host, std::shared_ptr<actor_request> request, request_body body,
                const handler_info& handler)
      : host_(host), request_(std::move(request)), body_(std::move(body)), handler_(handler) {
    // A handler that returns its reply writes nothing before it ends, and only a message with a
    // root has a size.
    (void)reply_.getRoot<capnp::AnyPointer>();
  }
  ~handler_stack() noexcept override {
    if (!place_) return;
    host_.scope_.lifetime().coroutine_bytes -= charged_bytes_;
    host_.suspended_handlers_.erase(*place_);
  }

  capnp::MessageBuilder& reply() { return reply_; }
  /// Returns the time from which the handler must not continue.
  time_point expiry() const { return request_->deadline() + host_.node().timing.request_timeout; }
  /// Lists the handler as suspended, and counts its memory, which stays after its caller has left.
  void on_first_suspension() {
    place_ = host_.suspended_handlers_.insert(host_.suspended_handlers_.end(), this);
    const auto frame_bytes = request_->frame_bytes();
    const auto local_words = frame_bytes == 0 ? body_.first.targetSize().wordCount : 0;
    charged_bytes_ = sizeof(actor_request) + frame_bytes +
                     (local_words + reply_.sizeInWords()) * sizeof(capnp::word);
    host_.scope_.lifetime().coroutine_bytes += charged_bytes_;
  }
  void run_part(kj::FunctionParam<void()> part) override {
    // A nested part is part of the outer one, whose budget and handling of exceptions cover it.
    if (is_in_part_) return part();
    is_in_part_ = true;
    const auto leave = kj::defer([this] { is_in_part_ = false; });
    host_.run_part(*request_, body_, handler_, reply_, [&] {
      part();
      return has_root_ended();
    });
  }
  using coroutine_stack::has_root_ended;

 private:
  std::size_t earlier_reply_bytes_max() const override {
    return actor_reply_bytes_max(host_.node());
  }
  void on_cancelled() override {
    report_expiry(host_.node(), handler_.label);
    request_->finish(call_outcome{outcome_kind::unknown, message::Reason::TIMED_OUT,
                                  "the handler has been ended, long after its request's timeout"});
  }

  actor_host& host_;
  std::shared_ptr<actor_request> request_;
  request_body body_;
  const handler_info& handler_;
  reply_builder reply_;
  std::optional<std::list<handler_stack*>::iterator> place_;
  std::size_t charged_bytes_ = 0;
  bool is_in_part_ = false;
};

/// Returns the handler that must run for `request`. Returns null if it has ended the request.
const handler_info* actor_host::select_handler(const std::shared_ptr<actor_request>& request,
                                               time_point at) {
  using message::Reason;
  // A call that is out of turn goes back undelivered, and its node sends it again.
  if (!order_.take_turn(*request, at)) {
    request->finish(std::nullopt);
    return nullptr;
  }
  // Reject a request that has little time left. Otherwise, under overload, every handler would
  // start just before its caller gives up, and all the work would be wasted.
  if (at >= request->start_limit())
    return turn_down(*request, Reason::OVERLOADED,
                     "request timed out while it waited for its turn at {0} on {1}");
  if (request->instance() != 0 && request->instance() != instance_)
    return turn_down(*request, Reason::UNREACHABLE, "that instance of {0} has ended");
  if (request->type() == capnp::typeId<message::AttachMonitor>()) {
    attach_monitor(*request);
    return nullptr;
  }

  const auto* handler = receiver_.find(request->type());
  if (handler == nullptr)
    return turn_down(*request, Reason::UNKNOWN_TYPE, "{0} on {1} has no handler for the request");
  // A suspended handler keeps its request and its results in memory. These may take half of the
  // memory limit, so that the services keep the other half.
  if (handler->is_coroutine && !suspended_handlers_.empty() &&
      scope_.lifetime().coroutine_bytes > coroutine_memory_.limit() / 2)
    return turn_down(*request, Reason::OVERLOADED, "{0} on {1} has too many suspended handlers");
  if (request->is_send() && !admit_send(request))
    return turn_down(*request, Reason::OVERLOADED,
                     "{0} on {1} keeps a send that has thrown apart from others");
  return handler;
}

std::nullptr_t actor_host::turn_down(actor_request& request, message::Reason reason,
                                     const char* text) const {
  request.finish(call_outcome{outcome_kind::rejected, reason,
                              fmt::format(fmt::runtime(text), receiver_.name, node().name)});
  return nullptr;
}

void actor_host::handle_request(std::shared_ptr<actor_request>&& taken, time_point at) {
  const auto* const handler = select_handler(taken, at);
  if (handler == nullptr) return;

  // From here on, the request counts as started, and will not be passed to another instance. A
  // request that has crashed nodes is still rejected.
  auto& request = *taken;
  if (handler->has_responder || handler->is_coroutine) request.on_end(track_open(taken));
  const auto body = request.start();
  const request_content content{body.first};
  auto work = running_work::of_content(handler->label, request.sender(), content);
  if (request.origin()) work.subject.item = request.origin()->work;
  if (const auto parked = check_parked(node(), work))
    return request.finish(call_outcome{outcome_kind::rejected, parked->reason, parked->text()});

  // Run the handler. A crash or a stall counts against this request.
  const handler_scope blamed{node().ports, work};
  const request_scope on_behalf{std::move(taken), request.origin()};
  if (handler->is_coroutine) return start_handler_stack(body, *handler, at);
  reply_builder reply;
  run_part(request, body, *handler, reply, [&] {
    invoke(request, body, *handler, reply);
    return true;
  });
}

/// Calls `handler` for the current `request`. Returns its coroutine, if it is one.
std::optional<coroutine<>> actor_host::invoke(const actor_request& request,
                                              const request_body& body, const handler_info& handler,
                                              capnp::MessageBuilder& reply) {
  invocation run{/*key=*/{}, /*now_ms=*/0, body.first, reply};
  run.actor = object_.get();
  if (handler.has_responder)
    run.complete = make_deferred_reply(actor_request::current(), actor_reply_bytes_max(node()));
  if (!request.is_filled_here() || !handler.accepts_all_values)
    check_request(handler.request, body.first, handler.is_public);
  if (handler.allow && !request.is_from_program())
    require_access(handler, run, request.origin() ? request.origin()->caller : principal{});
  handler.run(run);
  return std::move(run.handler);
}

/// The current request, its body and its reply must outlive this function, so they move to the
/// heap.
void actor_host::start_handler_stack(const request_body& body, const handler_info& handler,
                                     time_point at) {
  const auto request = actor_request::current();
  const auto stack = std::make_shared<handler_stack>(*this, request, body, handler);
  stack->run_part([&] { stack->start(*invoke(*request, body, handler, stack->reply())); });
  if (stack->has_root_ended()) return;
  stack->on_first_suspension();
  schedule_expiry(at + node().timing.request_timeout);
}

/// Returns false if `send` must wait in its outbox. See send_isolation.hpp.
bool actor_host::admit_send(const std::shared_ptr<actor_request>& send) {
  const auto at = now();
  const auto suspect = suspect_.lock();
  if (!suspect || !suspect->is_open() || at >= suspect->deadline()) isolation_.on_suspect_ended(at);

  if (!send->origin()->runs_alone) return isolation_.admit_other(at);
  if (!isolation_.admit_suspect(arrival_of_oldest_send(), at)) return false;
  suspect_ = send;
  return true;
}

/// Ignores the sends that have timed out, because a responder may keep them open for ever.
std::optional<time_point> actor_host::arrival_of_oldest_send() const {
  const auto at = now();
  // The oldest request comes first.
  for (const auto& [number, each] : open_requests_) {
    const auto open = each.lock();
    if (open && open->is_send() && open->is_open() && at < open->deadline())
      return open->arrived_at();
  }
  return std::nullopt;
}

/// Has the caller's node told of this instance's end. See monitor_table.hpp.
void actor_host::attach_monitor(actor_request& request) {
  if (instance_ == 0) {
    instance_ = node().ports.random->next() | 1;
    attach_functor([proxy = request.proxy(), instance = instance_, &actors = system(),
                    name = receiver_.name + " on " + node().name](const caf::error& reason) {
      report_instance_end(proxy, instance, end_of_instance(actors, name, reason));
    });
  }
  const auto attachment = add_monitoring_node(request.proxy(), instance_, request.attempt().node);

  auto reply = entities::serialize<message::MonitorAttached>([&](auto out) {
    out.setAttachment(attachment);
    out.setInstance(instance_);
    out.setNode(node().id.value);
    out.setIncarnation(node().incarnation);
    out.setEpoch(epoch_.value);
  });
  request.reply_on_loop(std::move(reply));
  if (has_finished_) report_finished();
}

void actor_host::report_finished() {
  has_finished_ = true;
  if (const auto proxy = node().registry->find(actor_proxy_key()))
    report_instance_end(
        proxy, instance_,
        {end_reason::stopped, receiver_.name + " on " + node().name + " has finished"});
}

/// One timer serves all handlers. It is never more than a request timeout away, so no handler that
/// starts meanwhile can expire before it.
void actor_host::schedule_expiry(time_point due) {
  if (expiry_timer_.is_running()) return;
  expiry_timer_.restart(*this, due - now(), [this] { expire_handlers(); });
}

void actor_host::expire_handlers() {
  const auto at = now();
  auto next = at + node().timing.request_timeout;
  // The destructors of one handler's variables may resume and end other handlers.
  std::vector<std::shared_ptr<handler_stack>> overdue;
  for (auto* each : suspended_handlers_) {
    if (each->expiry() <= at)
      overdue.push_back(std::static_pointer_cast<handler_stack>(each->shared_from_this()));
    else
      next = std::min(next, each->expiry());
  }
  for (auto& each : overdue) std::exchange(each, nullptr)->cancel();

  // A pass visits all handlers, so it runs at most once per heartbeat timeout.
  if (!suspended_handlers_.empty())
    schedule_expiry(std::max(next, at + node().timing.heartbeat_timeout));
}

/// Adds `request` to the open requests. Returns the function that removes it, on any thread.
std::function<void()> actor_host::track_open(const std::shared_ptr<actor_request>& request) {
  open_requests_.emplace_hint(open_requests_.end(), ++last_open_request_, request);
  return [this, host = address(), number = last_open_request_] {
    post(caf::actor_cast<caf::actor>(host), task{[this, number] {
           open_requests_.erase(number);
           has_answered = true;
           quit_if_drained();
         }});
  };
}

// -- The life of the object

/// The coroutines of start() or stop().
class actor_host::lifecycle_stack final : public coroutine_stack {
 public:
  lifecycle_stack(actor_host& host, std::function<void()> on_end)
      : host_(host), on_end_(std::move(on_end)) {}

  /// In start(), the gate is the transport, so that it learns of the watches and reads.
  void run_part(kj::FunctionParam<void()> part) override {
    auto& transport = host_.object_->transport_;
    const auto restore = kj::defer([&transport, outer = transport] { transport = outer; });
    if (host_.lifecycle_ == lifecycle::starting) transport = &*host_.gate_;
    part();
    if (!has_root_ended() || !on_end_) return;
    const auto on_end = std::exchange(on_end_, nullptr);
    on_end();
  }

 private:
  std::size_t earlier_reply_bytes_max() const override {
    return actor_reply_bytes_max(host_.node());
  }

  actor_host& host_;
  std::function<void()> on_end_;
};

call_transport& actor_host::replace_transport(call_transport& outer) {
  object_->gate_ = &gate_.emplace(scope_, outer, std::bind_front(&actor_host::admit, this));
  return *std::exchange(object_->transport_, &outer);
}

void actor_host::announce(bool is_live) {
  // A singleton has no other instance to which its calls could go meanwhile.
  is_starting_ = is_live && !receiver_.is_singleton && !is_ready() && !has_answered;
  post(node().registry->find(actor_proxy_key()),
       instance_changed{receiver_.name, epoch_, is_live, is_starting_, is_live ? inbox_ : nullptr});
}

void actor_host::start_object() {
  const handler_scope labeled{node().ports, own_work_};
  const auto running = scope_.enter();
  lifecycle_ = lifecycle::starting;
  // A coroutine may still be loading the state, so requests wait until it has ended.
  shared_function<void()> release_requests = [] {};
  if (receiver_.start.make_coroutine != nullptr)
    release_requests = gate_->hold(message::Reason::UNREACHABLE,
                                   "the end of its start(), which should spawn() an endless loop");
  run_lifecycle_function(receiver_.start, [this, release_requests] {
    lifecycle_ = lifecycle::running;
    release_requests();
  });
}

void actor_host::stop_object() {
  if (is_object_stopped()) return;
  const bool has_started = lifecycle_ == lifecycle::running;
  // Take no more requests. Those that wait go back to their callers' nodes, for the next instance.
  announce(/*is_live=*/false);
  queue_.clear();
  gate_->clear();
  scope_.begin_stop();
  // A long poll whose caller has given up would only hold up the stop.
  for (const auto& [number, each] : open_requests_)
    if (const auto open = each.lock(); open && open->deadline() <= now())
      open->finish(call_outcome{outcome_kind::unknown, message::Reason::TIMED_OUT,
                                receiver_.name + " on " + node().name + " did not reply in time"});
  // Suppose that start() loads two values, and stop() saves both. After half a start(), a stop()
  // would overwrite the second value with its default.
  if (!has_started) return quit(caf::exit_reason::user_shutdown);

  const auto work = work_of_ending("stop()");
  if (const auto parked = check_paused(node(), work)) {
    node().ports.log->write(
        severity::warning, "actor_cut_off",
        {{"actor", receiver_.name}, {"step", "stop"}, {"reason", parked->cause}});
    return quit(caf::exit_reason::user_shutdown);
  }
  const handler_scope blamed{node().ports, work};
  lifecycle_ = lifecycle::stopping;
  run_lifecycle_function(receiver_.stop, [this] {
    lifecycle_ = lifecycle::stopped;
    quit_if_drained();
  });
}

/// Returns what a crash in `part`, which is stop() or the destructor, counts against. Each has its
/// own name, because its bug is no reason to end the instances that run on the other nodes. In the
/// actor of a connection, all code belongs to the client.
running_work actor_host::work_of_ending(const char* part) const {
  if (own_work_.subject.has_key()) return own_work_;
  return running_work::without_key(
      intern_handler_label(std::string{part} + " of actor " + receiver_.name));
}

/// Runs start() or stop(), and then `on_end`, unless the function throws.
void actor_host::run_lifecycle_function(const lifecycle_function& function,
                                        std::function<void()> on_end) {
  // A plain function ends at once. It still runs as a part, so that the gate sees its watches.
  if (function.run != nullptr) {
    lifecycle_stack{*this, nullptr}.run_part([&] { function.run(*object_); });
    return on_end();
  }

  // A coroutine owns its stack. The weak pointer only tells on_exit() whether it has been cut off.
  const auto stack = std::make_shared<lifecycle_stack>(*this, std::move(on_end));
  lifecycle_stack_ = stack;
  stack->run_part([&] { stack->start(function.make_coroutine(*object_)); });
}

void actor_host::report_cut_off(const char* function) {
  node().ports.log->write(severity::warning, "actor_cut_off",
                          {{"actor", receiver_.name},
                           {"step", function},
                           {"reason", "the actor has ended while this coroutine was waiting"}});
}

void actor_host::on_exit() {
  node_actor::on_exit();
  announce(/*is_live=*/false);
  queue_.clear();
  end_open_requests();

  // Destroy the callbacks and coroutines. Their destructors are the application's code, and may
  // crash.
  if (!lifecycle_stack_.expired()) report_cut_off(is_stop_suspended() ? "stop" : "start");
  {
    const auto work = work_of_ending("destructor");
    const handler_scope blamed{node().ports, work};
    const auto running = scope_.enter();
    scope_.close();
    inbox_->close();
  }
  coroutine_memory_.set(0);

  // A running job may still use the object, which therefore lives until the last job has returned.
  const auto jobs = scope_.take_job_owner();
  if (!jobs) return destroy_object();
  // The object refers to this host, so the handle keeps the host's memory too.
  jobs->adopt(object_, task{[this, keep_alive = handle()] { destroy_object(); }});
}

/// The reason STOPPING lets an idempotent call go to another instance. A request that has thrown
/// has ended already, and so cannot make that instance throw too. A responder may outlive the
/// object, in a timer or a job.
void actor_host::end_open_requests() {
  // This comes first, because the requests that wait for an ordinary CAF actor are open too.
  gate_->clear();
  for (const auto& [number, each] : std::exchange(open_requests_, {}))
    if (const auto open = each.lock(); open)
      open->finish(call_outcome{outcome_kind::unknown, message::Reason::STOPPING,
                                receiver_.name + " on " + node().name + " ended before replying"});
}

void actor_host::destroy_object() {
  // The only way not to run a parked destructor is to keep the object. A parked client cannot fill
  // the memory in this way, because it cannot open further connections.
  const auto work = work_of_ending("destructor");
  if (check_paused(node(), work)) leak_until_exit(object_);

  const handler_scope blamed{node().ports, work};
  const auto running = scope_.enter();
  object_.reset();
  transport_.reset();
}

// Ends this actor once stop() and the open requests have ended. The quit is deferred,
// because the last calls of stop() may still wait for a task in the mailbox that sends them.
void actor_host::quit_if_drained() {
  if (lifecycle_ == lifecycle::stopped && open_requests_.empty())
    defer([this] { quit(caf::exit_reason::user_shutdown); });
}

caf::actor spawn_plain_actor(caf::actor_system& system, const node_ptr& node,
                             const receiver_info& receiver, std::shared_ptr<actor> object,
                             call_transport* transport, const singleton_context& start) {
  return system.spawn<actor_host>(node, receiver, std::move(object), start, transport);
}

}  // namespace understudy::detail
