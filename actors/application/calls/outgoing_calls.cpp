// The life of a call, in the order of this file:
//
// 1. start() puts the call into a *slot*, by whose index the answer finds it, and counts it in a
//    *backlog*, which limits the pending calls to one receiver.
// 2. try_send() starts an attempt once an instance is known. On this node, the attempt enters that
//    instance's inbox. transmit() sends it to another node, and repeats it until the answer comes.
// 3. on_answer() ends the call, or lets it wait again if the attempt was not delivered.
// 4. finish() and release() pass the outcome to the caller, usually by its inbox.
//
// tick() drives the repetitions and the timeouts. A call has an *order* if it comes from an actor
// whose calls must start in the order of sending. The pending calls of one such actor form a list.
// A *start* is the random id of one run of a proxy, and tells a restarted node from its former
// self.
//
// A call has one of three kinds of receiver:
// - A *singleton*, which runs on one node of the cluster at a time. `to.singleton` is set.
// - The instance on one given node. `node` is set.
// - Any instance that the receiver's *pool* chooses. Such a call is *spread*, and `spread` is set.
//
// A pending call is in one of three states:
// - Waiting for an instance, or for the previous call of its actor. `sent` is empty.
// - Sent. try_send() sets `sent`, and it is reset if the call must make another attempt.
// - Refused for overload. refuse() sets `is_refused`, and ends the call a moment later.
#include "actors/application/calls/outgoing_calls.hpp"

#include "actors/client/call_observer.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/entity_host.hpp"
#include "actors/replication/replica/requests/transfer_time.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/pooled.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/telemetry.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

/// For how many of a singleton's heartbeats a reply may still be on its way after a failover.
constexpr int failover_grace_heartbeats = 5;

/// A larger request is not repeated as a whole, because the instance usually holds it already.
constexpr std::size_t repeated_request_bytes_max = 4u << 10;

/// The words of an ActorRequest without its body. Only a hint for the size of the frame.
constexpr std::size_t actor_request_header_words = 24;

/// The order of a call that may overtake others.
constexpr std::uint64_t unordered_call = 0;
/// The caller of a call that comes from the program itself, and not from an outside client.
constexpr std::uint64_t no_outside_caller = 0;

/// A tick is followed by a pause of this many times its own length.
constexpr int pause_per_call_tick = 9;

/// How many of its open sends a backlog repeats in one heartbeat, on average.
constexpr std::int64_t repeated_sends_per_heartbeat = 8;

/// Returns the root of `body`, and its size in words.
std::pair<capnp::AnyPointer::Reader, std::size_t> open_body(capnp::MessageBuilder& body) {
  // A Builder writes only valid pointers, so a single segment needs no checks of its bounds.
  const auto segments = body.getSegmentsForOutput();
  if (segments.size() == 1)
    return {capnp::readMessageUnchecked<capnp::AnyPointer>(segments[0].begin()),
            segments[0].size()};
  const auto root = body.getRoot<capnp::AnyPointer>().asReader();
  return {root, body.sizeInWords()};
}

/// Returns true if `outcome` only lets an entity's send wait, and so is no failure of the actor.
bool lets_send_wait(const actor_call& request, const call_outcome& outcome) {
  return request.is_send() && outcome.reason == message::Reason::OVERLOADED;
}

}  // namespace

outgoing_calls::outgoing_calls(node_actor& proxy, turn_queue& turns,
                               const std::vector<proxied_actor>& actors,
                               std::function<void()> on_idle)
    : proxy_(proxy), turns_(turns), on_idle_(std::move(on_idle)) {
  for (const auto& each : actors) {
    auto& added = receivers_.emplace(each.name, call_receiver{each}).first->second;
    if (!each.singleton) added.pool.emplace(node(), each.name, added.instances, suspected_);
  }
}

// -- Sending

void outgoing_calls::start(call_receiver& to, std::shared_ptr<pending_call>&& started,
                           std::string_view at, const detail::call_options& options) {
  // Even a call that fails at once takes a slot, so that it is counted, and fails the calls behind
  // it.
  auto& added = add(to, std::move(started), at);
  if (node().entity_host->tracer()) start_span(added, options->traceparent);
  const auto now = added.started_at;
  wake_by(std::min<time_point>(now + node().timing.heartbeat, added.last_send_time), now);

  using message::Reason;
  if (is_stopping_) return fail(added, Reason::STOPPING, "the node is shutting down");
  const bool names_other_node = !added.node.is_none() && added.node != node().id;
  if (names_other_node && !node().has_node(added.node))
    return fail(added, Reason::MALFORMED, fmt::format("the cluster has no node named \"{}\"", at));
  if (added.previous != nullptr && added.previous->is_refused)
    return fail(added, Reason::OUT_OF_ORDER, earlier_call_failed_text);
  if (exceeds_limits(added))
    return refuse(added, fmt::format("too many calls to {} are waiting for an outcome on {}",
                                     to.name, node().name));
  try_send(added, now);
}

/// Puts `started` into a free slot, and at the end of its receiver's backlog.
pending_call& outgoing_calls::add(call_receiver& to, std::shared_ptr<call>&& started,
                                  std::string_view at) {
  if (free_slots_.empty()) {
    free_slots_.push_back(static_cast<std::uint32_t>(slots_.size()));
    slots_.emplace_back();
  }
  auto& added = *started;
  added.slot = free_slots_.back();
  free_slots_.pop_back();
  slots_[added.slot] = std::move(started);
  added.to = &to;
  added.position = ++last_number_;
  added.started_at = turns_.read_clock();
  added.timeout = detail::timeout_or(added.request.timeout, node().timing.request_timeout);
  added.last_send_time = last_send_time_of(added);

  // A call to any instance has no order, because each attempt may go to another node. A singleton
  // has no pool, and its calls name no node.
  if (to.pool && at == detail::any_node) {
    added.spread = std::make_unique<spread_call>(
        spread_call{to.idempotent_types.contains(added.request.type), added.timeout});
    added.request.order = unordered_call;
    to.pool->add_call(added.started_at);
  } else if (to.pool) {
    added.node = at.empty() || at == node().name ? node().id : node_id_of(at);
  }
  const auto [root, body_words] = open_body(*added.request.body);
  added.body = root;
  added.bytes = sizeof(call) + body_words * sizeof(capnp::word);
  // Remember the rights of an outside client, which may be withdrawn while the call waits.
  if (added.request.client != no_outside_caller)
    added.withdrawal_count = node().access.users->withdrawal_count();

  // Count the call, and link it behind the previous pending call of the same actor.
  added.queue = &to.backlogs[{added.node, added.request.port}];
  if (added.queue->count == 0) ++backlog_count_;
  ++added.queue->count;
  added.queue->bytes += added.bytes;
  if (added.request.order != unordered_call) {
    added.last = &added.queue->last_calls[added.request.order];
    added.previous = std::exchange(*added.last, &added);
  }
  if (added.previous != nullptr) added.previous->next = &added;
  bytes_ += added.bytes;
  if (!turns_.is_running()) memory_.set(bytes_);
  return added;
}

void outgoing_calls::start_span(call& added, const std::string& traceparent) const {
  const execute_request traced{.type = added.request.type,
                               .body = added.request.body,
                               .callback = [](const call_outcome&) {},
                               .options = {.traceparent = traceparent},
                               .counted_as = added.request.counted_as};
  if (auto observed = observe_call(node(), added.to->name, traced))
    added.end_span = std::move(observed->callback);
}

/// Returns true if `added` must be rejected for lack of space. Calls to a dead node pile up, and
/// must take the memory of neither the services nor the calls to other receivers. All calls
/// together therefore get half of the memory limit. Beyond that, each backlog is held to an equal
/// share of that half.
bool outgoing_calls::exceeds_limits(const call& added) const {
  static const std::size_t usual_max = singleton_config{}.requests_max;
  const auto& [count, bytes, last_calls] = *added.queue;
  const auto count_max = added.to->singleton ? added.to->singleton->requests_max : usual_max;
  if (count > count_max) return true;

  // The first call of a backlog always fits, so that each receiver makes progress.
  if (count == 1) return false;
  const auto all_calls_bytes_max = memory_.limit() / 2;
  return bytes_ > all_calls_bytes_max && bytes > all_calls_bytes_max / backlog_count_;
}

/// Starts an attempt if an instance is known, and the previous call has gone there too.
void outgoing_calls::try_send(call& waiting, time_point now) {
  if (now >= waiting.cancelled_at)
    return fail(waiting, message::Reason::OVERLOADED,
                "the client closed its connection while the request was waiting");
  // The next tick rejects the call. If it were sent now, it would probably end as unknown.
  if (now >= deadline_of(waiting)) return;
  const auto* instance = waiting.spread ? waiting.to->pool->choose(*waiting.spread, now)
                                        : waiting.to->instances.find(waiting.node, now);
  // An instance that has stopped with this node will not come back.
  if (instance == nullptr && waiting.node == node().id && node().departure->stopping_since_ms != 0)
    return fail(waiting, message::Reason::STOPPING, "the node is shutting down");
  if (instance == nullptr || suspected_.contains(instance->node)) return;

  // A call must not overtake an earlier call of its actor, which still waits or has gone elsewhere.
  const auto* previous = waiting.previous;
  const bool is_its_turn =
      !previous || (previous->sent && previous->sent->instance.node == instance->node);
  if (waiting.is_refused || !is_its_turn) return;

  // The rights of some user were withdrawn while this client's call waited. Only the HTTP thread
  // can check the rights again, so the client has to repeat the call.
  if (waiting.request.client != no_outside_caller &&
      waiting.withdrawal_count != node().access.users->withdrawal_count())
    return fail(waiting, message::Reason::RIGHTS_WITHDRAWN, rights_withdrawn_text);

  // A small frame may overtake a large one on the link, and would then arrive out of turn.
  auto& sent = waiting.sent.emplace(++last_number_, *instance);
  sent.is_behind_large =
      previous && (previous->bytes > repeated_request_bytes_max || previous->sent->is_behind_large);
  if (waiting.spread)
    sent.load = waiting.to->pool->start_attempt(*waiting.spread, instance->node, now);
  if (sent.instance.node == node().id)
    push_to_inbox(waiting, now);
  else
    transmit(waiting, now);
}

/// An inbox neither loses nor repeats an entry, so the attempt is passed once. If the instance is
/// gone, the request's destructor reports it as undelivered.
void outgoing_calls::push_to_inbox(call& pending, time_point now) {
  const attempt_id attempt{node().id,
                           start_,
                           pending.slot,
                           pending.sent->number,
                           pending.request.order,
                           pending.previous_attempt()};
  const auto deadline = std::min(deadline_of(pending), pending.cancelled_at);
  auto request =
      make_pooled<actor_request>(proxy_, attempt, now, deadline, pending.request, pending.body);
  if (request->user() != 0) pending.sent->local = request;
  if (pending.to->inbox) turns_.push(*pending.to->inbox, std::move(request));
}

void outgoing_calls::deliver(std::string_view actor, std::shared_ptr<actor_request> request) {
  const auto found = receivers_.find(actor);
  if (found != receivers_.end() && found->second.inbox)
    turns_.push(*found->second.inbox, std::move(request));
}

/// Sends the current attempt to its node, for the first time or again.
void outgoing_calls::transmit(call& pending, time_point now) {
  auto& sent = *pending.sent;
  const auto rest =
      std::max<duration>(std::min(deadline_of(pending), pending.cancelled_at) - now, {});
  // Without its body, a repetition only asks for the outcome.
  const bool has_body = sent.send_count == 0 || pending.bytes <= repeated_request_bytes_max;
  const auto fill = [&](message::ActorRequest::Builder out) {
    out.setStart(start_);
    out.setId(sent.number);
    out.setSlot(pending.slot);
    out.setOrder(pending.request.order);
    out.setPrevious(pending.previous_attempt());
    out.setReceiverStart(sent.instance.start);
    out.setTimeoutMillis(
        static_cast<std::uint32_t>(std::chrono::ceil<std::chrono::milliseconds>(rest).count()));
    out.setUser(pending.request.holder.user);
    out.setEndUser(pending.request.holder.end_user);
    out.setSender(static_cast<std::uint32_t>(pending.request.sender));
    out.setIsForAnyNode(pending.spread != nullptr);
    out.setActor(pending.to->name);
    out.setType(pending.request.type);
    const auto& origin = pending.request.origin;
    if (origin && !origin->caller.is_anonymous())
      entities::write_caller(out.initCaller(), origin->caller);
    if (pending.request.is_send()) {
      out.setSendId(origin->send_id);
      out.setSequenceNumber(origin->sequence_number);
      out.setWork(origin->work);
      out.setRunsAlone(origin->runs_alone);
    }
    out.setInstance(pending.request.instance);
    if (has_body) out.getBody().set(pending.body);
  };
  auto head = proxy_envelope(node());
  // A repetition without a body must not overtake the original, or the receiver would report the
  // attempt as undelivered.
  head.may_overtake = has_body && !sent.is_behind_large;
  const auto words =
      actor_request_header_words + (has_body ? pending.request.body->sizeInWords() : 0);
  const auto error =
      node().send(sent.instance.node, make_frame<message::ActorRequest>(head, fill, words));

  ++sent.send_count;
  sent.resend_at = next_resend_time(pending, now) + transfer_time(has_body ? pending.bytes : 0);
  // An earlier copy may have arrived, so the failure of a repetition proves nothing.
  if (error == errc::none || sent.send_count > 1) return;

  // The attempt has not left this node, so a spread call can try another instance at once.
  constexpr auto no_room = "the request is too large, or the link to its node is full";
  if (pending.spread && error == errc::overloaded) {
    pending.outcome = {outcome_kind::rejected, message::Reason::OVERLOADED, no_room};
    return on_spread_answer(pending, answer_source::host);
  }
  if (pending.spread) return on_undelivered(pending);
  // Any other call waits until the link is up, unless the link has no room for it.
  pending.sent.reset();
  if (error == errc::overloaded) refuse(pending, no_room);
}

/// Returns when to repeat the attempt that was transmitted at `now`, in case a frame was lost.
time_point outgoing_calls::next_resend_time(const call& pending, time_point now) const {
  // Linear backoff, because the instance may hold the request for minutes.
  const auto& timeouts = node().timing;
  const duration usual_pause_max = timeouts.request_timeout / 4;
  const auto usual =
      now + std::min<duration>(2 * timeouts.heartbeat * pending.sent->send_count, usual_pause_max);
  if (!pending.request.is_send()) return usual;

  // Thousands of sends may be open, so they share one rate. Each still asks before its timeout.
  const auto rounds =
      static_cast<std::int64_t>(pending.queue->count) / repeated_sends_per_heartbeat;
  const time_point shared = now + rounds * timeouts.heartbeat;
  const auto last_chance = deadline_of(pending) - usual_pause_max;
  return std::max(usual, std::min(shared, last_chance));
}

/// Calls `visit(call&)` for the pending calls, oldest first. `visit` may end and start any calls.
template <class Visit>
void outgoing_calls::for_each_call(Visit visit) {
  auto all = slots_;
  std::erase(all, nullptr);
  std::ranges::sort(all, {}, [](const auto& each) { return each->position; });
  for (const auto& each : all)
    if (each->queue != nullptr) visit(*each);
}

void outgoing_calls::send_waiting() {
  for_each_call([this, now = proxy_.now()](call& each) {
    if (!each.sent) try_send(each, now);
  });
}

/// Repeats the attempts that were sent to the node `other`, for the receiver `only` or for all. An
/// instance there may have been replaced, and only that node can tell which attempts have ended
/// with the old instance, and which have reached the new one.
void outgoing_calls::resend_to(node_id other, const call_receiver* only) {
  if (other == node().id) return;
  for_each_call([this, other, only, now = proxy_.now()](call& each) {
    const bool is_at_node = each.sent && each.sent->instance.node == other;
    if (is_at_node && (only == nullptr || only == each.to)) transmit(each, now);
  });
}

/// Asks `other` to announce its instances.
void outgoing_calls::query(node_id other) {
  (void)node().send(other, make_frame<message::ActorQuery>(proxy_envelope(node()), [](auto) {}));
}

// -- Events

/// Shortens the deadline of the call of `caller`. If the call was sent to another node, a
/// repetition of the attempt carries the shorter timeout there.
void outgoing_calls::cancel(std::uint64_t caller) {
  for (auto& each : slots_) {
    if (!each || each->request.client != caller) continue;
    each->cancelled_at = each->started_at + wait_after_disconnect;
    if (!each->sent) return;
    if (each->sent->instance.node != node().id) return transmit(*each, proxy_.now());
    if (const auto request = each->sent->local.lock()) request->shorten(each->cancelled_at);
  }
}

/// Returns null for an attempt of an earlier process or of an ended call, or an abandoned one.
pending_call* outgoing_calls::find_sent(const attempt_id& attempt) {
  if (attempt.start != start_ || attempt.slot >= slots_.size()) return nullptr;
  auto* const found = slots_[attempt.slot].get();
  return found && found->sent && found->sent->number == attempt.number ? found : nullptr;
}

void outgoing_calls::on_reply(const attempt_id& attempt, std::string&& reply,
                              answer_source source) {
  auto* const pending = find_sent(attempt);
  if (pending == nullptr) return;
  pending->outcome.kind = outcome_kind::done;
  pending->outcome.reply = std::move(reply);
  if (pending->spread) return on_spread_answer(*pending, source);
  release(*pending);
}

void outgoing_calls::on_answer(const attempt_id& attempt, attempt_outcome&& outcome,
                               answer_source source) {
  auto* const pending = find_sent(attempt);
  if (pending == nullptr) return;
  if (!outcome) return on_undelivered(*pending);
  pending->outcome = std::move(*outcome);
  pending->outcome.is_passed_on = source == answer_source::callee;
  if (pending->spread) return on_spread_answer(*pending, source);
  finish(*pending);
}

/// Lets a call wait again, because its attempt has certainly not reached a handler.
void outgoing_calls::on_undelivered(call& pending) {
  forget_instance(*pending.to, pending.sent->instance.node);
  // The later attempts of the same actor name this one as their predecessor, so the instance will
  // not start them either. They all wait again.
  for (auto* each = &pending; each != nullptr && each->sent; each = each->next) each->sent.reset();
  if (pending.follows_failure)
    return fail(pending, message::Reason::OUT_OF_ORDER, earlier_call_failed_text);
  if (is_stopping_) return fail(pending, message::Reason::STOPPING, "the node is shutting down");
  try_send(pending, proxy_.now());
}

void outgoing_calls::forget_instance(call_receiver& of, node_id at) {
  if (of.instances.forget(at) && of.pool) of.pool->refresh(proxy_.now());
}

void outgoing_calls::on_local_instance(std::string_view actor, std::shared_ptr<actor_inbox> inbox) {
  if (const auto found = receivers_.find(actor); found != receivers_.end())
    found->second.inbox = std::move(inbox);
}

void outgoing_calls::on_location(std::string_view actor, actor_location instance, bool is_live) {
  const auto found = receivers_.find(actor);
  if (found == receivers_.end()) return;  // Another version of the program has this actor.
  auto& to = found->second;
  const auto now = proxy_.now();
  if (to.singleton) {
    // A singleton repeats its announcement, so its location expires when the announcements stop.
    instance.valid_until = now + to.singleton->heartbeat * to.singleton->missed_heartbeats;
  } else if (const auto* known = to.instances.find(instance.node, now);
             known != nullptr && known->start != instance.start && instance.node != node().id) {
    // The announcement is from another run of the node than the known location. Starts are random,
    // so nothing says which of the two is current. Forget both, and ask the node.
    forget_instance(to, instance.node);
    return query(instance.node);
  }

  if (is_live) {
    const bool is_news = to.instances.add(instance, now);
    if (!is_news) return;
  } else {
    to.instances.forget(instance.node);
  }

  // The sent calls may have gone to an instance that has ended, and the waiting ones may go now.
  if (to.pool) to.pool->refresh(now);
  resend_to(instance.node, &to);
  send_waiting();
}

void outgoing_calls::on_node_status(const node_status_changed& change) {
  if (change.state == node_state::unknown) return;

  // Stop sending to a node that is in doubt, or whose instances have ended with their process.
  if (change.state != node_state::alive || change.process_ended())
    for (auto& [name, each] : receivers_) each.instances.forget(change.node);
  suspected_.erase(change.node);
  if (change.state != node_state::alive && change.cause != status_cause::removal)
    suspected_.insert(change.node);
  for (auto& [name, each] : receivers_)
    if (each.pool) each.pool->refresh(proxy_.now());

  // Announcements and requests may have been lost while the node was away.
  if (change.state == node_state::alive) {
    query(change.node);
    resend_to(change.node, /*only=*/nullptr);
    return send_waiting();
  }
  // A silent node may only be paused or cut off, and can still reply.
  if (change.cause == status_cause::none || change.cause == status_cause::silence) return;
  // The process is gone, so no reply will come.
  for_each_call([&](call& each) {
    if (each.sent && each.sent->instance.node == change.node)
      on_instance_lost(each, each.to->name + " has not replied, and its node " +
                                 node().name_of(change.node) + " " + change.reason);
  });
}

bool outgoing_calls::has_sent(std::uint64_t type, node_id to) const {
  return std::ranges::any_of(slots_, [&](const auto& each) {
    return each && each->request.type == type && each->sent && each->sent->instance.node == to;
  });
}

void outgoing_calls::stop() {
  is_stopping_ = true;
  // The sent calls stay, because their replies may still come.
  for_each_call([this](call& each) {
    if (!each.sent) fail(each, message::Reason::STOPPING, "the node is shutting down");
  });
}

void outgoing_calls::abandon() {
  // The proxy is ending already, and must not be told to quit.
  on_idle_ = [] {};
  // An outcome may start another call.
  while (size() > 0)
    for_each_call([this](call& each) {
      fail(each, message::Reason::STOPPING,
           "the node stopped serving before the request had an outcome");
    });
}

// -- Further attempts of spread calls

/// Handles the outcome of an attempt of a spread call, which either ends the call, or sends it on
/// to another instance.
void outgoing_calls::on_spread_answer(call& pending, answer_source source) {
  const auto& outcome = pending.outcome;
  const auto now = proxy_.now();
  const auto at = pending.sent->instance.node;
  auto& pool = *pending.to->pool;
  if (!lets_send_wait(pending.request, outcome)) pool.record_outcome(at, outcome, source, now);
  switch (effect_of_answer(*pending.spread, outcome, source)) {
    case answer_effect::ends_call: break;
    case answer_effect::goes_on:
      // The instance has refused the call without executing it, so another one may take it.
      pending.spread->refused_by.push_back(at);
      // If all instances are overloaded, the caller must learn of it now, and slow down.
      if (!has_time_for_attempt(pending, now) || !pool.has_candidate(*pending.spread, now)) break;
      if (source == answer_source::callee && !pool.try_take_retry_token(now)) break;
      pending.sent.reset();
      pending.outcome = {};
      return try_send(pending, now);
    case answer_effect::repeats:
      // The instance has ended, perhaps after executing the call.
      forget_instance(*pending.to, at);
      if (may_repeat(pending, now)) return repeat(pending, now);
  }
  finish(pending);
}

/// Returns false if try_send() would not start a further attempt of the sent call any more.
bool outgoing_calls::has_time_for_attempt(const call& pending, time_point now) const {
  return !is_stopping_ && now < std::min(pending.cancelled_at, pending.last_send_time);
}

/// Returns true if a sent call may leave its instance, although that may have executed the call.
bool outgoing_calls::may_repeat(const call& pending, time_point now) const {
  return pending.spread && has_time_for_attempt(pending, now) &&
         pending.to->pool->may_repeat(*pending.spread, pending.sent->instance.node);
}

/// Abandons the attempt, whose answer no longer counts, and starts another one when that is
/// allowed.
void outgoing_calls::repeat(call& pending, time_point now) {
  pending.sent.reset();
  pending.outcome = {};
  pending.spread->is_in_doubt = true;
  pending.spread->needs_retry_token = true;
  try_send(pending, now);
}

/// Repeats or ends a call whose instance will never answer.
void outgoing_calls::on_instance_lost(call& pending, const std::string& text) {
  const auto now = proxy_.now();
  if (may_repeat(pending, now)) return repeat(pending, now);
  fail(pending, message::Reason::UNREACHABLE, text);
}

// -- Outcomes

/// Ends a call without an answer: as unknown if it has been sent, and otherwise as rejected.
void outgoing_calls::fail(call& ended, message::Reason reason, std::string_view text) {
  const auto kind = ended.sent ? outcome_kind::unknown : outcome_kind::rejected;
  ended.outcome = {kind, reason, std::string{text}};
  finish(ended);
}

/// Rejects a call for overload. A call with an order stays in its list until the caller's handler
/// has returned, so that the handler's further calls are rejected too.
void outgoing_calls::refuse(call& waiting, const std::string& text) {
  if (waiting.request.order == unordered_call)
    return fail(waiting, message::Reason::OVERLOADED, text);
  waiting.is_refused = true;
  proxy_.defer([this, slot = waiting.slot, position = waiting.position, text] {
    // The call may have ended meanwhile, and another one may have its slot.
    if (slot < slots_.size() && slots_[slot] && slots_[slot]->position == position)
      fail(*slots_[slot], message::Reason::OVERLOADED, text);
  });
}

/// Ends a call with its `outcome`, and rejects the unsent calls that are ordered behind a failure.
void outgoing_calls::finish(call& ended) {
  auto& outcome = ended.outcome;
  // A rejection promises that the call was not executed. That holds only for the last attempt, so
  // the outcome is unknown if an earlier attempt was abandoned without an answer.
  if (outcome.kind == outcome_kind::rejected && ended.spread && ended.spread->is_in_doubt) {
    outcome.kind = outcome_kind::unknown;
    outcome.text += "; an earlier attempt may have been executed";
  }

  // A failure stops the later calls of the same actor. Those that have been sent learn their
  // outcome from the instance. The unsent ones form the end of the list, so find the first of them.
  // A monitor that fails to attach has completed, which is all that the later calls rely on.
  call* unsent = nullptr;
  if (ended.next != nullptr && stops_later_calls(outcome) &&
      ended.request.type != capnp::typeId<message::AttachMonitor>()) {
    ended.next->follows_failure = true;
    for (auto* each = *ended.last; each != &ended && !each->sent; each = each->previous)
      unsent = each;
  }
  release(ended);
  while (unsent != nullptr) {
    auto* const next = unsent->next;
    unsent->outcome = {outcome_kind::rejected, message::Reason::OUT_OF_ORDER,
                       earlier_call_failed_text};
    release(*unsent);
    unsent = next;
  }
}

/// Frees the slot of `ended`, and passes its `outcome` to the caller.
void outgoing_calls::release(call& ended) {
  record(ended);

  // Unlink the call from the pending calls of its actor.
  if (ended.previous != nullptr) ended.previous->next = ended.next;
  if (ended.next != nullptr)
    ended.next->previous = ended.previous;
  else if (ended.last != nullptr)
    *ended.last = ended.previous;

  // The caller may start another call, so it learns the outcome only after the slot is free.
  auto& queue = *std::exchange(ended.queue, nullptr);
  --queue.count;
  if (queue.count == 0) --backlog_count_;
  queue.bytes -= ended.bytes;
  bytes_ -= ended.bytes;
  free_slots_.push_back(ended.slot);
  std::shared_ptr<inbox_task> answer = std::move(slots_[ended.slot]);

  // The caller's handles keep the record, but not what the call has held.
  ended.sent.reset();
  ended.end_span = nullptr;
  ended.request.body.reset();
  ended.request.room.reset();
  const auto inbox = std::move(ended.request.inbox);
  // A client outside the node's actors may ask for the metrics as soon as it has its outcome.
  if (!inbox || !turns_.is_running()) {
    tally_.end_calls(proxy_.now());
    report();
  }
  if (inbox)
    turns_.push(*inbox, std::move(answer));
  else
    (*answer)();
  if (is_stopping_ && size() == 0) on_idle_();
}

/// Counts the outcome in the metrics, and ends the span of the call.
void outgoing_calls::record(const call& ended) {
  auto& to = *ended.to;
  const auto& outcome = ended.outcome;
  if (const auto type = ended.request.counted_as) {
    const auto [series, is_new] = to.series.try_emplace(*type);
    if (is_new) series->second = node().telemetry->series_of_type(to.name, *type);
    tally_.add(series->second, result_of(outcome.kind, outcome.reason), ended.started_at);
  }
  if (ended.end_span) ended.end_span({outcome.kind, outcome.reason});
  if (ended.trace) ended.trace(outcome);
  if (to.singleton) record_for_status(ended);  // The status has a row only for a singleton.
}

void outgoing_calls::record_for_status(const call& ended) {
  using message::Reason;
  const auto& to = *ended.to;
  const auto& outcome = ended.outcome;
  if (outcome.kind == outcome_kind::unknown)
    node()
        .metrics
        ->make_counter("understudy_singleton_unknown_total", "Requests of unknown outcome",
                       {{"singleton", to.name}})
        .add();
  // Any answer, even a rejection, shows that the singleton runs. A call that was out of order has
  // never been sent.
  const bool is_silent = outcome.reason == Reason::TIMED_OUT || outcome.reason == Reason::NO_LEADER;
  if (!is_silent && outcome.reason != Reason::OUT_OF_ORDER)
    node().observed->failures.record_response(to.name);
  // A call with a short timeout of its own may fail on a healthy cluster, and so does not count.
  const auto usual = node().timing.request_timeout;
  if (ended.timeout < usual || lets_send_wait(ended.request, outcome)) return;
  const auto now = proxy_.now();
  if (is_silent || outcome.reason == Reason::OVERLOADED)
    node().observed->failures.record_failure(to.name, outcome.text, /*lacks_room=*/!is_silent, now);
  if (is_silent) node().observed->failures.record_silence(to.name, now, usual);
}

// -- Time

/// A call that is sent just before its timeout ends as unknown. A waiting call therefore gives up a
/// little earlier, so that it is rejected, and its caller can retry it safely. The margin is a
/// tenth of its timeout, or of the usual timeout if that is shorter.
time_point outgoing_calls::last_send_time_of(const call& pending) const {
  const auto usual = std::min<duration>(pending.timeout, node().timing.request_timeout);
  const auto end = pending.started_at + (pending.request.is_send() ? usual : pending.timeout);
  return end - usual / 10;
}

time_point outgoing_calls::deadline_of(const call& pending) const {
  return pending.sent ? pending.started_at + pending.timeout : pending.last_send_time;
}

/// Returns true if a sent call must give up, because the singleton has moved to another node. That
/// needs a grace period to have passed, and the old node to be silent. A node that is still heard
/// may yet reply, because a handler can outlast its lease.
bool outgoing_calls::has_moved_away(call& pending, time_point now) {
  auto& sent = *pending.sent;
  const auto* current = pending.to->instances.find(pending.node, now);
  // The grace period starts when another node announces the singleton, and ends if the singleton
  // returns.
  if (current != nullptr && current->node == sent.instance.node) sent.replaced_at.reset();
  if (current != nullptr && current->node != sent.instance.node && !sent.replaced_at)
    sent.replaced_at = now;
  return sent.replaced_at && !node().observed->links.is_running(sent.instance.node) &&
         now - *sent.replaced_at >= pending.to->singleton->heartbeat * failover_grace_heartbeats;
}

void outgoing_calls::time_out(call& pending) {
  using message::Reason;
  const auto timeout = std::to_string(pending.timeout / std::chrono::milliseconds{1}) + " ms";
  if (!pending.sent) {
    auto text = describe_receiver(pending) + " has no running instance within reach";
    if (!pending.request.is_send())
      text = "request timed out: " + text + ", and too little is left of " + timeout;
    return fail(pending, pending.to->singleton ? Reason::NO_LEADER : Reason::UNREACHABLE, text);
  }
  pending.outcome = {
      outcome_kind::unknown, Reason::TIMED_OUT,
      "request timed out after " + timeout + ": " + describe_receiver(pending) + " did not reply"};
  // The timeouts of an impatient client say nothing about the instance.
  if (pending.spread && pending.timeout >= node().timing.request_timeout)
    pending.to->pool->record_outcome(pending.sent->instance.node, pending.outcome,
                                     answer_source::handler, proxy_.now());
  finish(pending);
}

/// Returns the actor's name and, if the call has one, its node.
std::string outgoing_calls::describe_receiver(const call& pending) const {
  const auto at = pending.sent ? pending.sent->instance.node : pending.node;
  return pending.to->name + (at.is_none() ? "" : " on " + node().name_of(at));
}

/// Does what is due for one call at a tick. The first case that applies decides:
/// 1. Its time is up, or its node was removed: the call ends, or goes to another instance.
/// 2. It waits for an unknown instance: that node is added to `wanted`, and will be queried.
/// 3. Its singleton has moved: the call ends as unknown.
/// 4. It is spread, and its node is unreachable: the call goes to another instance, if it may.
/// 5. Its answer is overdue: the attempt is sent again.
void outgoing_calls::check(call& pending, time_point now, std::set<node_id>& wanted) {
  using message::Reason;
  if (now >= deadline_of(pending)) return time_out(pending);
  const auto at = pending.sent ? pending.sent->instance.node : pending.node;
  const bool is_remote = !at.is_none() && at != node().id;
  if (is_remote && !node().has_node(at))
    return on_instance_lost(pending,
                            describe_receiver(pending) + " is gone, because its node was removed");

  // The announcement of the instance may have been lost, so ask for it.
  if (!pending.sent && !at.is_none() && pending.to->instances.find(at, now) == nullptr)
    wanted.insert(at);
  if (!pending.sent || !is_remote) return;
  if (pending.to->singleton && has_moved_away(pending, now))
    return fail(pending, Reason::UNREACHABLE,
                describe_receiver(pending) + " was replaced before it replied");
  // A silent node may still reply, so the call stays there while it has nowhere else to go.
  const bool is_stranded = pending.spread && pending.to->pool->is_unreachable(at);
  const bool may_leave = is_stranded && (pending.request.is_send() || may_repeat(pending, now));
  if (may_leave && pending.to->pool->has_candidate(*pending.spread, now))
    return on_instance_lost(pending, describe_receiver(pending) + " is no longer reachable");
  // The request or its reply may have been lost.
  if (now >= pending.sent->resend_at) transmit(pending, now);
}

void outgoing_calls::tick() {
  const auto now = proxy_.now();
  alarm_.cancel();

  // End or repeat the calls that are due, ask for missing instances, and send what can go now.
  std::set<node_id> wanted;
  for (auto& [name, each] : receivers_)
    if (each.pool) each.pool->tick(now, wanted);
  for_each_call([&](call& each) { check(each, now, wanted); });
  for (const auto each : wanted) query(each);
  send_waiting();

  // Calls leave their empty entries behind, so that a steady caller does not allocate them each
  // time.
  for (auto& [name, each] : receivers_)
    std::erase_if(each.backlogs, [](const auto& entry) { return entry.second.count == 0; });
  for (auto& [name, each] : receivers_)
    for (auto& [at, queue] : each.backlogs)
      std::erase_if(queue.last_calls, [](const auto& entry) { return entry.second == nullptr; });

  // An idle proxy needs neither slots nor a timer.
  if (size() == 0) {
    slots_ = decltype(slots_){};
    free_slots_.clear();
    return;
  }
  auto due = now + node().timing.heartbeat;
  for (const auto& each : slots_)
    if (each) due = std::min(due, deadline_of(*each));
  // A tick visits all calls, and can be slow. Pausing for nine times its length, up to a heartbeat,
  // leaves nine tenths of the event loop's time to other work.
  const auto end = proxy_.now();
  wake_by(std::max(due, end + std::min<duration>(pause_per_call_tick * (end - now),
                                                 node().timing.heartbeat)),
          end);
}

void outgoing_calls::set_alarm(duration delay) {
  proxy_.after(delay, alarm_.arm([this] { tick(); }));
}

}  // namespace understudy
