// Carries the calls and watches of one plain actor, the *host*. All of it runs on the event loop.
//
// A call passes start_call(), submit() and route(). submit() applies the limits. route() sends a
// request for a service or an entity to the service's gateway, and one for a plain actor to the
// actor proxy. The outcome returns through the host's mailbox, or from a plain actor through its
// inbox. A watch goes to the watch hub, which offers each new value to an actor_subscription.
//
// A *sequence* is the calls of the host to one receiver for one end user. They keep their order, so
// a call that fails also fails those behind it. If the host serves a TCP connection, each pending
// call also occupies *room* at the connection's port (port_calls.hpp).
#include "actors/application/plain/actor_transport.hpp"

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/calls/outgoing_calls.hpp"
#include "actors/client/gateway_client.hpp"
#include "actors/client/late_reply.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/calls/coroutine_stack.hpp"
#include "runtime/core/calls/invocation.hpp"
#include "runtime/core/pooled.hpp"
#include "runtime/core/users/idempotency_key.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <fmt/format.h>

#include <stdexcept>

#include "messages/entity.capnp.h"

namespace understudy {

/// Lets the host pause all of its watches, for example while its socket cannot take more output.
struct held_watches {
  bool is_held = false;
  std::vector<std::weak_ptr<subscription>> refused;  ///< These wait for a `resume_watch`.
};

/// Spares each call the lookups by name.
struct actor_transport::known_receiver : entities::located_receiver {
  /// Connects to the node's proxy, if necessary. Returns false if that is not running.
  bool has_proxy(const node_context& node) { return !lifetime_of_calls.expired() || connect(node); }
  [[gnu::noinline]] bool connect(const node_context& node) {
    const auto found = find_outgoing_calls(node);
    if (!found) return false;
    in_proxy = &found->receiver_named(info->name);
    calls = found.get();
    lifetime_of_calls = found;
    return true;
  }

  const char* class_id;
  // These three are only for a plain actor.
  std::weak_ptr<void> lifetime_of_calls = {};
  outgoing_calls* calls = nullptr;
  call_receiver* in_proxy = nullptr;
};

namespace {

/// What a call's handles share. A base of awaited_call, because it must exist before the other one.
struct awaited_state {
  detail::call_state state;
};

/// The record of a call to which handles refer.
struct awaited_call final : awaited_state, pending_call {
  explicit awaited_call(const node_context& of)
      : pending_call(state.place_of_outcome()), context(of) {}

  void operator()() override {
    if (const auto* actor = detail::running_actor; actor && outcome.kind != outcome_kind::done)
      state.report_unchecked_failure(actor->log_unchecked_failure);
    continue_work(context, work, [this] { state.complete_with_placed_outcome(); });
  }

  const node_context& context;
  /// The callbacks continue this work, so that a crash in them counts against it.
  const running_work work = current_work();
};

/// Passes the states of an entity to an actor. The actor shares the hub's thread, so the actor's
/// mailbox cannot grow faster than the actor reads.
class actor_subscription final : public subscription {
 public:
  actor_subscription(node_actor& host, std::shared_ptr<detail::watch_state> watch,
                     std::weak_ptr<held_watches> all)
      : host_(host.address()),
        log_(host.node().ports.log),
        watch_(std::move(watch)),
        all_(std::move(all)) {}

  /// The watch of a state shows the last known state while it is stale.
  bool offer(const std::shared_ptr<const watched_value>& value) override {
    // The hub offers the newest value again when hold_watches() resumes the watch.
    if (const auto all = all_.lock(); all && all->is_held) {
      all->refused.push_back(weak_from_this());
      return false;
    }
    if (!value->is_stale && !watch_->read.body) last_state_ = value;
    post(caf::actor_cast<caf::actor>(host_),
         task{[watch = watch_, shown = last_state_ ? last_state_ : value,
               is_stale = value->is_stale] { watch->deliver(shown->bytes, is_stale); }});
    return true;
  }
  void end(const call_outcome& rejection) override {
    post(caf::actor_cast<caf::actor>(host_), task{[watch = watch_, log = log_, rejection] {
           watch->end(rejection, [&](const std::string& line) {
             log->write(severity::warning, "watch_ended", {{"reason", line}});
           });
         }});
  }
  bool is_closed() const override { return watch_->is_cancelled || all_.expired(); }

 private:
  caf::actor_addr host_;
  std::shared_ptr<log_sink> log_;
  std::shared_ptr<detail::watch_state> watch_;
  std::weak_ptr<held_watches> all_;
  std::shared_ptr<const watched_value> last_state_;  ///< Always null for the watch of a query.
};

/// Throws `rejected` if the name in a service_ref belongs to a plain actor.
void check_service_name(const node_context& node, const std::string& name) {
  if (const auto* found = node.entity_host->find_actor(name))
    throw rejected{detail::actor_address_error(name, found->class_id, found->is_singleton)};
}

[[noreturn]] void refuse_node_of_singleton(const detail::receiver_info& singleton) {
  throw rejected{
      detail::actor_address_error(singleton.name, singleton.class_id, /*is_singleton=*/true)};
}

/// Removes the end user from `options`, and returns that user. Requests with different options
/// cannot share a batch, so the user travels in each request instead.
/// Throws `rejected` if the end user is invalid.
principal take_caller(submit_options& options) {
  if (options.on_behalf_of)
    if (const auto valid = validate_principal(*options.on_behalf_of); !valid)
      throw rejected{valid.error().text};
  return std::exchange(options.on_behalf_of, {}).value_or(principal{});
}

/// Records that `request` is made for a visitor, who has no name that could travel with it.
void accept_visitor(detail::call_request& request) {
  if (request.options.are_default()) return;
  auto& caller = request.options->on_behalf_of;
  request.is_for_visitor = caller && caller->is_anonymous();
  if (request.is_for_visitor) caller.reset();
}

/// Returns the share_id::end_user of `request`, which is 0 if the program acts on its own behalf.
std::uint32_t end_user_of(const node_context& node, const detail::call_request& request) {
  if (request.is_for_visitor) return share_id::visitors;
  const auto& caller = request.options->on_behalf_of;
  return caller ? share_id::end_user_of(caller->name, node.identity->id()) : 0;
}

sender_id current_sender() {
  const auto* current = work_of_this_thread();
  return current != nullptr ? current->work.subject.sender : sender_id::program;
}

/// Returns against whom a crash in the receiver of a call counts: the call's end user, or else the
/// caller of the work that makes the call. Otherwise one client of an actor could get a handler
/// parked for all of them.
sender_id sender_of_call(const submit_options& options) {
  if (options.on_behalf_of && !options.on_behalf_of->name.empty())
    return sender_id_of(options.on_behalf_of->name, {});
  return current_sender();
}

/// Puts the options of `request` to the plain actor `to` into `asked`. Throws `rejected` if they
/// are invalid.
void apply_actor_options(const node_context& node, detail::call_request& request,
                         const detail::receiver_info& to, actor_call& asked) {
  auto& options = *request.options;
  detail::check_actor_options(options);
  asked.holder.end_user = end_user_of(node, request);
  asked.sender = sender_of_call(options);
  asked.timeout = options.timeout;
  if (options.on_behalf_of) asked.origin = origin_of_caller(take_caller(options));
  if (asked.holder.end_user != 0 && to.is_caf_actor) throw rejected{detail::no_caller_text};
}

/// Combines the call's idempotency key with its caller, so that the keys of different callers do
/// not collide. A call that a client could make gets the same key as over HTTP without a login, so
/// that a retry may take either way. Any other call gets a key that no client can produce.
/// Otherwise a client could fetch its reply, or use the key first and so have it dropped.
void scope_idempotency_key(execute_request& call, const principal& caller, bool is_public) {
  auto& key = call.options.idempotency_key;
  if (key == 0) return;
  // The empty name is that of an anonymous HTTP client.
  key =
      idempotency_key_of(is_public ? "" : entities::program_user, caller.name, std::to_string(key));
  if (is_public) call.flow.holder.user = share_id::user_of("");
}

/// Posts `msg` to the node's actor `receiver`, which may still be starting.
template <class Message>
void post_when_running(node_actor& host, actor_key receiver, Message msg) {
  if (const auto found = host.node().registry->find(receiver)) return post(found, std::move(msg));
  host.after(std::chrono::milliseconds{10},
             [&host, receiver, msg] { post_when_running(host, receiver, msg); });
}

/// Returns a callback for a gateway, which ends `call`.
outcome_handler callback_of(std::shared_ptr<pending_call>&& call) {
  return [call = std::move(call)](call_outcome&& result) {
    call->outcome = std::move(result);
    if (call->trace) call->trace(call->outcome);
    (*call)();
  };
}

/// Makes `handler` hold `room`, which may be null. The room then stays occupied until the call has
/// its outcome, even if the calling actor ends earlier.
outcome_handler holding(const detail::port_calls::ticket& room, outcome_handler handler) {
  if (!room) return handler;
  return [room, inner = std::move(handler)](call_outcome&& result) { inner(std::move(result)); };
}

/// Wraps `request` in a message::Invoke. A request without a body reads the entity's state.
std::shared_ptr<capnp::MessageBuilder> invoke_of(const detail::call_request& request,
                                                 const detail::receiver_info& entity,
                                                 const principal& caller, std::uint32_t end_user) {
  entities::invoke_parts parts{.entity = entity.name, .key = request.to.key, .caller = &caller};
  // The late reply belongs to the caller, who must then differ from the visitors.
  const auto* handler = entity.find(request.type_id);
  const bool may_reply_late = request.resume || (handler != nullptr && handler->has_responder);
  if (end_user == 0 && may_reply_late) parts.user = entities::program_user;
  if (request.body) {
    parts.type = request.type_id;
    parts.body = request.body->getRoot<capnp::AnyPointer>().asReader();
  }
  return make_invoke(parts);
}

/// Prepares `call` for an entity that may keep the request open, and reply later. The first outcome
/// then only says that the request is accepted. This function replaces the call's callback by one
/// that waits for the real reply, until the timeout or until `caller` has expired.
void await_late_reply(node_actor& host, const std::string& service, execute_request& call,
                      const std::string& resumed, std::weak_ptr<void> caller) {
  const auto timeout = detail::timeout_or(call.options.timeout, host.node().timing.request_timeout);
  const late_reply late{host.node(), service, call, resumed};
  call.callback = [&host, late, caller, callback = std::move(call.callback),
                   deadline = host.now() + timeout](call_outcome first) {
    // The entity has replied at once, or has rejected the request.
    auto result = late.unwrap(std::move(first));
    if (result.kind != outcome_kind::accepted) return callback(std::move(result));
    // The request is open. The reply and the timer now race, and `finish` passes only the first on.
    // At the timeout, the outcome stays "accepted", even if the watch hub has stopped.
    const auto finish = [pending = std::make_shared<outcome_handler>(callback)](call_outcome last) {
      if (*pending) std::exchange(*pending, nullptr)(std::move(last));
    };
    host.after(std::max<duration>(deadline - host.now(), {}), [finish, result] { finish(result); });
    const auto on_end = [finish, waiter = host.address()](const call_outcome& last) {
      post(caf::actor_cast<caf::actor>(waiter), task{[finish, last] { finish(last); }});
    };

    // The hub delivers the late reply, and stops looking for it once nobody waits.
    post_when_running(
        host, watch_hub_key(),
        late.wait(result.id, on_end, [clock = host.node().ports.clock, deadline, caller] {
          return caller.expired() || clock->now() >= deadline;
        }));
  };
}

}  // namespace

std::size_t body_bytes_of(const detail::call_request& request) {
  return request.body ? request.body->sizeInWords() * sizeof(capnp::word) : 0;
}

actor_transport::actor_transport(node_actor& host, bool keeps_order,
                                 std::shared_ptr<actor_inbox> inbox)
    : host_(host),
      inbox_(inbox ? std::move(inbox) : std::make_shared<actor_inbox>(host)),
      order_(keeps_order ? host.id() : 0),
      gateways_(std::make_unique<gateway_client>(host)),
      watches_(std::make_shared<held_watches>()) {}

actor_transport::~actor_transport() {
  inbox_->close();
}

std::shared_ptr<detail::call_state> actor_transport::start_call(detail::call_request request) {
  const auto& node = host_.node();
  auto call = make_pooled<awaited_call>(node);
  call->state.name_after(request);
  if (node.is_simulated()) call->trace = node.ports.observer->trace_call(host_.name(), request);
  std::shared_ptr<detail::call_state> state{call, &call->state};
  submit(std::move(request), std::move(call));
  return state;
}

void actor_transport::submit(detail::call_request&& request, outcome_handler callback) {
  submit(std::move(request), make_pooled<callback_call>(std::move(callback)));
}

void actor_transport::submit(detail::call_request&& request, std::shared_ptr<pending_call>&& call) {
  using message::Reason;
  accept_visitor(request);
  const auto room = port_ ? port_->add_call(address_, body_bytes_of(request)) : nullptr;
  const auto reject = [&](std::uint64_t sequence, Reason reason, const char* text) {
    reject_later(sequence, std::move(call), room, reason, text);
  };
  // The calls of all connections of a port share one bound.
  if (port_ && !room)
    return reject(sequence_of(request), Reason::OVERLOADED,
                  "too many calls of this port's connections wait for an outcome");
  // An earlier call to the same receiver was invalid, and its callback has not run yet.
  constexpr std::uint64_t no_sequence = 0;
  const auto sequence = failed_sequences_.empty() ? no_sequence : sequence_of(request);
  if (sequence != no_sequence && failed_sequences_.contains(sequence))
    return reject(no_sequence, Reason::OUT_OF_ORDER, earlier_call_failed_text);
  try {
    route(request, call, room);
  } catch (const forbidden& e) {
    reject(sequence_of(request), Reason::FORBIDDEN, e.what());
  } catch (const rejected& e) {
    reject(sequence_of(request), Reason::MALFORMED, e.what());
  }
}

/// Rejects `call` in a later task, because a callback must not run inside the
/// function that made the call. Until then, the host cannot know of the failure, so its further
/// calls of `sequence` are rejected too.
void actor_transport::reject_later(std::uint64_t sequence, std::shared_ptr<pending_call>&& call,
                                   const ticket& room, message::Reason reason, const char* text) {
  auto callback = holding(room, callback_of(std::move(call)));
  call_outcome rejection{outcome_kind::rejected, reason, text};
  failed_sequences_.insert(sequence);
  host_.defer(
      [this, callback = std::move(callback), sequence, rejection = std::move(rejection)]() mutable {
        // send_or_drop_queued() may have forgotten the sequence meanwhile.
        if (const auto failed = failed_sequences_.find(sequence); failed != failed_sequences_.end())
          failed_sequences_.erase(failed);
        callback(std::move(rejection));
      });
}

void actor_transport::count_calls_in(std::shared_ptr<detail::port_calls> port,
                                     std::string address) {
  port_ = std::move(port);
  address_ = std::move(address);
}

void actor_transport::check_end_user(const submit_options& options) const {
  if (!own_user_ || !options.on_behalf_of || options.on_behalf_of->name == *own_user_) return;
  const auto users = host_.node().access.users->current();
  if (users && users->users().contains(options.on_behalf_of->name))
    throw forbidden{std::string{reserved_name_text}};
}

std::size_t actor_transport::send_or_drop_queued() {
  const auto unreported_rejections = std::exchange(failed_sequences_, {}).size();
  return gateways_->send_or_drop_queued() + unreported_rejections;
}

actor_transport::known_receiver& actor_transport::locate(const detail::call_address& to) {
  const auto found = std::ranges::find(receivers_, to.receiver_class, &known_receiver::class_id);
  auto& known = found != receivers_.end() ? *found : add_receiver(to.receiver_class);
  if (known.service != nullptr)
    detail::check_entity_key(to.key);
  else if (known.info->is_singleton && !to.key.empty())
    refuse_node_of_singleton(*known.info);
  return known;
}

actor_transport::known_receiver& actor_transport::add_receiver(const char* class_id) {
  receivers_.push_back({host_.node().entity_host->locate(class_id), class_id});
  return receivers_.back();
}

/// Returns true if `to`, which names a class, stands for any instance of an actor on each node.
bool actor_transport::is_any_instance(const detail::call_address& to) try {
  return to.key.empty() && !locate(to).info->is_singleton;
} catch (const rejected&) {
  return false;
}

/// Returns the id of the sequence to which `request` belongs, or 0 if the request has no order.
std::uint64_t actor_transport::sequence_of(const detail::call_request& request) {
  const auto& [to, key] = request.to;
  // There is no order for a host that keeps none, a record-level request, the wait for an open
  // request, a read at a weak level, or a call to any instance.
  if (order_ == 0 || !to || request.resume || !request.options->reads.allows_writes()) return 0;
  if (is_any_instance(request.to)) return 0;
  const auto user = request.options->on_behalf_of.value_or(principal{}).name;
  // The length of the user's name keeps it apart from the key.
  return actor_key_of(fmt::format("{} {} {} {}{}", order_, to, user.size(), user, key)).value;
}

/// Passes `request` to the gateway of its service, or to the actor proxy.
void actor_transport::route(detail::call_request& request, std::shared_ptr<pending_call>& call,
                            const ticket& room) {
  if (!request.options.are_default()) {
    check_end_user(*request.options);
    detail::check_timeout(request.options->timeout);
  }
  auto* const to = request.to.receiver_class != nullptr ? &locate(request.to) : nullptr;
  if (to != nullptr && to->service == nullptr)
    route_to_actor(request, *to, call, room);
  else
    route_to_service(request, to, call, room);
}

void actor_transport::route_to_service(detail::call_request& request, const known_receiver* to,
                                       std::shared_ptr<pending_call>& answer, const ticket& room) {
  const auto type = request.type_id;
  const auto sender = sender_of_call(*request.options);
  const auto end_user = end_user_of(host_.node(), request);

  // A record-level request goes to the gateway of its service as it is.
  if (to == nullptr) {
    if (end_user != 0) throw rejected{detail::no_caller_text};
    check_service_name(host_.node(), request.to.key);
    execute_request call{type, request.body, holding(room, callback_of(std::move(answer))),
                         *request.options, type};
    call.flow.sender = sender;
    scope_idempotency_key(call, {}, /*is_public=*/false);
    return gateways_->submit(request.to.key, std::move(call));
  }

  // A request to an entity is wrapped in an Invoke, which names the entity and the end user.
  if (request.resume) detail::check_request_id(*request.resume);
  const auto sequence = sequence_of(request);
  const auto caller = take_caller(*request.options);
  const auto* handler = to->info->find(type);
  const bool is_query = !request.body || (handler != nullptr && handler->is_read_only);
  request.options->read_only |= is_query;
  execute_request call{
      capnp::typeId<message::Invoke>(), invoke_of(request, *to->info, caller, end_user),
      callback_of(std::move(answer)), *request.options, entity_call_type(to->info->name, type)};
  call.flow = {
      .holder = {.end_user = end_user}, .sender = sender, .is_from_program = end_user == 0};
  const bool is_public = handler != nullptr && handler->is_public;
  scope_idempotency_key(call, caller, is_public && end_user != 0);
  if (request.resume || (handler != nullptr && handler->has_responder))
    await_late_reply(host_, to->service->name(), call, request.resume.value_or(""), watches_);
  call.is_query = is_query;
  call.order = sequence;
  call.callback = holding(room, std::move(call.callback));
  gateways_->submit(to->service->name(), std::move(call));
}

void actor_transport::route_to_actor(detail::call_request& request, known_receiver& to,
                                     std::shared_ptr<pending_call>& call, const ticket& room) {
  auto& asked = call->request;
  if (request.options.are_default())
    asked.sender = current_sender();
  else
    apply_actor_options(host_.node(), request, *to.info, asked);
  const bool is_for_any_node = request.to.key.empty() && !to.info->is_singleton;
  const auto at = is_for_any_node ? detail::any_node : std::string_view{request.to.key};

  asked.type = request.type_id;
  asked.body = std::move(request.body);
  asked.inbox = inbox_;
  asked.counted_as = request.type_id;
  asked.order = order_;
  asked.port = port_ ? port_->id : 0;
  asked.room = room;
  asked.instance = request.instance;
  asked.is_filled_here = !request.is_copy && detail::running_actor != nullptr;
  if (to.has_proxy(host_.node()))
    to.calls->start(*to.in_proxy, std::move(call), at, request.options);
  else
    wait_for_proxy(request, to, call, at);
}

/// The proxy is also the actor's gateway, for whose start the call now waits.
void actor_transport::wait_for_proxy(detail::call_request& request, const known_receiver& to,
                                     std::shared_ptr<pending_call>& call, std::string_view at) {
  auto asked = std::exchange(call->request, {});
  if (asked.origin) request.options->on_behalf_of = asked.origin->caller;
  gateways_->submit(to.info->name, {.type = asked.type,
                                    .body = std::move(asked.body),
                                    .callback = holding(asked.room, callback_of(std::move(call))),
                                    .options = std::move(*request.options),
                                    .counted_as = asked.type,
                                    .flow = {.holder = asked.holder, .sender = asked.sender},
                                    .node = std::string{at},
                                    .order = asked.order,
                                    .port = asked.port,
                                    .instance = asked.instance});
}

void actor_transport::start_watch(std::shared_ptr<detail::watch_state> watch) {
  watch->notify = continue_current_work(host_.node(), std::move(watch->notify));
  subscribe(watch->read, std::make_shared<actor_subscription>(host_, watch, watches_));
}

detail::monitor_token actor_transport::start_monitor(detail::monitor_request request) try {
  const auto& actor = *locate(request.of).info;
  const bool names_node = !request.of.key.empty() && request.of.key != detail::any_node;
  if (!actor.is_singleton && !names_node)
    throw rejected{actor.name + " runs on each node, and a monitor needs one instance: name its " +
                   "node, as in ref<" + detail::class_name(actor.class_id) + ">{\"a\"}"};

  if (!find_outgoing_calls(host_.node())) {
    host_.defer([on_end = std::move(request.on_end)] {
      on_end({end_reason::unreachable, "the node is not serving"});
    });
    return nullptr;
  }

  // With the order and the port of the host's calls, it takes its place among them.
  const auto at = request.of.key;
  return start_actor_monitor(host_.node().registry->find(actor_proxy_key()), actor.name, at,
                             {.inbox = inbox_, .order = order_, .port = port_ ? port_->id : 0},
                             std::move(request));
} catch (const rejected& e) {
  throw std::invalid_argument{e.what()};
}

void actor_transport::hold_watches(bool is_held) {
  watches_->is_held = is_held;
  if (is_held) return;
  for (const auto& each : std::exchange(watches_->refused, {}))
    post(host_.node().registry->find(watch_hub_key()), resume_watch{each});
}

void actor_transport::subscribe(detail::call_request read,
                                std::shared_ptr<subscription> watcher) try {
  accept_visitor(read);
  check_end_user(*read.options);
  const entities::located_receiver of = locate(read.to);
  watcher->sender = sender_of_call(*read.options);
  const auto end_user = end_user_of(host_.node(), read);
  watcher->end_user = end_user;
  watcher->is_from_program = end_user == 0;
  auto invoke = invoke_of(read, *of.info, take_caller(*read.options), end_user);
  post_when_running(
      host_, watch_hub_key(),
      understudy::start_watch{of.service->name(), std::move(invoke), std::move(watcher)});
} catch (const rejected& e) {
  throw std::invalid_argument{e.what()};
}

}  // namespace understudy
