// The proxy plays two parts. On the caller's side, it passes calls, replies and locations on to
// `calls_`. On the receiver's side, on_request() checks each attempt from another node against
// `executions_`, and passes a new one to the instance. end_request() sends the reply.
//
// An *attempt* is one try to have a call executed by one instance. The caller repeats the attempt's
// frame until it has the reply. A *start* is the random id of one run of a proxy. A node *spreads*
// a call if any instance may take it, and the node has chosen one.
#include "actors/application/calls/actor_proxy.hpp"

#include "actors/application/calls/execution_table.hpp"
#include "actors/application/calls/monitor_table.hpp"
#include "actors/application/calls/outgoing_calls.hpp"
#include "messages/text.hpp"
#include "runtime/core/pooled.hpp"
#include "runtime/core/timer.hpp"

#include <caf/actor_system.hpp>

#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

/// Writes `outcome` as one member of the reply's union. read_actor_outcome() is the inverse.
void write_actor_outcome(message::ActorReply::Builder out, const attempt_outcome& outcome) {
  if (!outcome) {
    out.setUndelivered("");
  } else if (outcome->kind == outcome_kind::done) {
    out.setReply(data_of(outcome->reply));
  } else if (outcome->kind == outcome_kind::rejected) {
    out.setReason(outcome->reason);
    out.setRejection(outcome->text);
    out.setErrorCode(outcome->code);
  } else {
    out.setReason(outcome->reason);
    out.setUnknown(outcome->text);
    if (!outcome->code.empty()) out.setErrorCode(outcome->code);
  }
}

attempt_outcome read_actor_outcome(message::ActorReply::Reader reply) {
  if (reply.isUndelivered()) return std::nullopt;
  if (reply.isReply())
    return call_outcome{.kind = outcome_kind::done,
                        .reply = std::string{text_of(reply.getReply())}};
  if (reply.isRejection())
    return call_outcome::rejected(reply.getReason(), reply.getRejection(), reply.getErrorCode());
  // A member that this version does not know leaves the outcome unknown too.
  return call_outcome{.kind = outcome_kind::unknown,
                      .reason = reply.getReason(),
                      .text = reply.isUnknown() ? reply.getUnknown().cStr() : "",
                      .code = reply.getErrorCode()};
}

answer_source read_answer_source(message::ActorReply::Reader reply) {
  if (reply.getIsPassedOn()) return answer_source::callee;
  return reply.getHasStarted() ? answer_source::handler : answer_source::host;
}

actor_call actor_call_of(execute_request&& request) {
  auto origin = std::move(request.send);
  if (const auto& caller = request.options.on_behalf_of) origin = origin_of_caller(*caller);
  return {.type = request.type,
          .body = std::move(request.body),
          .timeout = request.options.timeout,
          .counted_as = request.counted_as,
          .origin = std::move(origin),
          .holder = request.flow.holder,
          .sender = request.flow.sender,
          .client = request.flow.caller,
          .order = request.order,
          .port = request.port,
          .instance = request.instance};
}

class actor_proxy final : public node_actor {
 public:
  actor_proxy(caf::actor_config& config, node_ptr context, std::vector<proxied_actor> actors,
              std::shared_ptr<ending_notices> notices)
      : node_actor(config, std::move(context)),
        actors_(std::move(actors)),
        notices_(std::move(notices)) {
    run_in_slices();
    register_as(actor_proxy_key());
    // The HTTP threads address a plain actor like a service, by the key of its gateway.
    for (const auto& each : actors_) node().registry->add(gateway_key(each.name), handle());
    set_stop_handler([this] { begin_drain(); });
  }

  const char* name() const override { return "actor proxy"; }

  caf::behavior make_behavior() override {
    inspect_backlog("calls to plain actors", [this] { return calls_->size(); });
    post(node().registry->find(monitor_key()),
         watch_nodes{.watcher = handle(),
                     .on_change = [this](const auto& change) { on_node_status(change); }});
    send_notices();
    const local_handlers handlers{[this](const execute_batch& batch) { execute(batch); },
                                  [this](const instance_changed& change) { broadcast(change); },
                                  [this](const cancel_call& call) { calls_->cancel(call.caller); }};
    return serve(
        dispatch_table{
            {on_frame<message::ActorRequest>(std::bind_front(&actor_proxy::on_request, this)),
             on<message::ActorReply>(std::bind_front(&actor_proxy::on_reply, this)),
             on<message::ActorLocation>(std::bind_front(&actor_proxy::on_location, this)),
             on<message::ActorQuery>(
                 [this](auto, const understudy::sender& from) { answer_query(from.node); }),
             on<message::ActorFlush>([this](auto, const understudy::sender& from) {
               // Frames keep their order, so the answer follows all requests that this node has
               // sent.
               send_empty<message::ActorFlushed>(from.node);
             }),
             on<message::ActorFlushed>(
                 [this](auto, const understudy::sender& from) { stop_awaiting(from.node); }),
             on<message::InstanceEnded>(std::bind_front(&actor_proxy::on_notice, this)),
             on<message::InstanceEndedAck>([this](auto ack, const understudy::sender&) {
               notices_->acknowledge(ack.getAttachment());
             })}},
        handlers);
  }

  void on_exit() override {
    node_actor::on_exit();
    // A successor may have registered these keys already.
    for (const auto& each : actors_)
      if (const auto found = node().registry->find(gateway_key(each.name));
          found && found.address() == address())
        node().registry->remove(gateway_key(each.name), found);

    // Each pending call gets its outcome. Requests that end later find no `calls_`, and report
    // nothing.
    calls_->abandon();
    calls_.reset();
    monitors_.abandon();
    turns_.hand_over();
    executions_.expire(time_point::max());
  }

  static actor_proxy& of(const caf::actor& proxy) {
    return *static_cast<actor_proxy*>(caf::actor_cast<caf::abstract_actor*>(proxy));
  }

  void start_call(const std::string& actor, execute_request&& request) {
    // The proxy may have ended, while a caller still holds its handle.
    if (!calls_)
      return request.callback(
          {outcome_kind::rejected, message::Reason::STOPPING, "the node is not serving"});
    const auto at = std::move(request.node);
    detail::call_options options;
    if (!request.options.traceparent.empty()) options->traceparent = request.options.traceparent;
    auto started = make_pooled<callback_call>(std::move(request.callback));
    started->request = actor_call_of(std::move(request));
    calls_->start(calls_->receiver_named(actor), std::move(started), at, options);
  }

  const std::shared_ptr<outgoing_calls>& calls() const { return calls_; }

  void end_request(const attempt_id& attempt, attempt_outcome&& outcome, answer_source source) {
    if (!calls_) return;
    // A caller on this node needs no frame, and its request cannot be repeated.
    if (attempt.node == node().id) return calls_->on_answer(attempt, std::move(outcome), source);

    // The reply may be lost, so keep it for a repetition of the request.
    executions_.complete(attempt, send_reply(attempt, outcome, source), now());
    schedule_expiry();
  }

  void reply_to(const attempt_id& attempt, std::string&& reply, answer_source source) {
    if (!calls_) return;
    if (attempt.node == node().id)
      calls_->on_reply(attempt, std::move(reply), source);
    else
      reply_to_other_node(attempt, std::move(reply), source);
  }
  [[gnu::noinline]] void reply_to_other_node(const attempt_id& attempt, std::string&& reply,
                                             answer_source source) {
    end_request(attempt, call_outcome{.kind = outcome_kind::done, .reply = std::move(reply)},
                source);
  }

  detail::monitor_token start_monitor(const std::string& actor, std::string_view at,
                                      actor_call&& attach, detail::monitor_request monitor) {
    // An instance's replies thus reach the caller before the news of its end.
    const auto inbox = std::move(attach.inbox);
    monitor.on_end = in_turn(inbox, std::move(monitor.on_end));
    if (monitor.on_attached) monitor.on_attached = in_turn(inbox, std::move(monitor.on_attached));
    const auto id = monitors_.add(actor, std::move(monitor));
    if (!id) return nullptr;

    attach.type = capnp::typeId<message::AttachMonitor>();
    attach.body = detail::call_body::make();
    attach.body->initRoot<message::AttachMonitor>();
    auto started = make_pooled<callback_call>(
        [this, id](call_outcome&& outcome) { monitors_.on_attach_outcome(*id, outcome); });
    started->request = std::move(attach);
    calls_->start(calls_->receiver_named(actor), std::move(started), at, /*options=*/{});
    return {nullptr, [proxy = handle(), id](void*) { of(proxy).monitors_.remove(*id); }};
  }

  ending_notices& notices() { return *notices_; }

  /// Sends the notices of ended instances, until each node has acknowledged them or was removed.
  void send_notices() {
    // Iterate over a copy, because an acknowledgement changes the notices.
    for (const auto due = notices_->due(); const auto& [attachment, notice] : due) {
      if (notice.to == node().id) monitors_.end_attachment(attachment, notice.end);
      if (notice.to == node().id || !node().has_node(notice.to))
        notices_->acknowledge(attachment);
      else
        send_notice(notice.to, attachment, notice.end);
    }
    if (notices_->due().empty()) return;
    notice_timer_.restart(*this, node().timing.heartbeat_timeout, [this] { send_notices(); });
  }

 private:
  bool is_member(node_id other) const { return other == node().id || node().has_node(other); }

  /// Returns a function that passes its argument to `f` in a turn of `inbox`.
  template <class Argument>
  shared_function<void(Argument)> in_turn(std::shared_ptr<actor_inbox> inbox,
                                          shared_function<void(Argument)> f) {
    return [this, inbox = std::move(inbox), f = std::move(f)](Argument argument) {
      turns_.push(*inbox, inbox_task::of(task{[f, argument] { f(argument); }}));
    };
  }

  template <class Message>
  void send_empty(node_id to) {
    (void)node().send(to, make_frame<Message>(proxy_envelope(node()), [](auto) {}));
  }

  /// Starts a graceful shutdown, which ends when no call is pending or on its way, or at the
  /// timeout.
  void begin_drain() {
    after(node().timing.stop_timeout(), [this] { quit(); });
    for (const auto each : spreading_nodes_) send_empty<message::ActorFlush>(each);
    calls_->stop();
    quit_if_drained();
  }

  void on_node_status(const node_status_changed& change) {
    calls_->on_node_status(change);
    monitors_.on_node_status(change);
    if (change.state == node_state::suspected) end_monitors_of(change);
    // A shutdown must not wait for a node that will not answer its ActorFlush.
    if (change.state == node_state::suspected || change.cause == status_cause::removal)
      stop_awaiting(change.node);
  }

  // -- The caller's side

  void execute(const execute_batch& batch) {
    for (auto each : batch.requests) start_call(batch.service, std::move(each));
  }

  void on_reply(message::ActorReply::Reader reply, const understudy::sender&) {
    calls_->on_answer({node().id, reply.getStart(), reply.getSlot(), reply.getId()},
                      read_actor_outcome(reply), read_answer_source(reply));
  }

  void on_location(message::ActorLocation::Reader location, const understudy::sender& from) {
    if (!is_member(from.node)) return;
    const actor_location instance{.node = from.node,
                                  .start = location.getStart(),
                                  .epoch = from.epoch,
                                  .is_starting = location.getIsStarting()};
    calls_->on_location(location.getActor().cStr(), instance, location.getLive());
    if (location.getLive()) monitors_.on_location(location.getActor().cStr(), from.epoch);
  }

  /// The suspected node may not notice anything, as after a pause. See monitor_table.hpp.
  void end_monitors_of(const node_status_changed& suspected) {
    notices_->end_node(suspected.node,
                       {end_reason::unreachable,
                        "node " + node().name + " has lost contact with node " + suspected.name});
    send_notices();
  }

  void on_notice(message::InstanceEnded::Reader notice, const understudy::sender& from) {
    if (!is_member(from.node)) return;
    const auto reason = std::min(notice.getReason(), message::InstanceEnded::Reason::UNREACHABLE);
    monitors_.end_attachment(notice.getAttachment(),
                             {static_cast<end_reason>(reason), notice.getText()});

    // A further monitor may have attached to that instance (monitor_table.hpp).
    if (calls_->has_sent(capnp::typeId<message::AttachMonitor>(), from.node)) return;
    const auto fill = [&](auto ack) { ack.setAttachment(notice.getAttachment()); };
    (void)node().send(from.node,
                      make_frame<message::InstanceEndedAck>(proxy_envelope(node()), fill));
  }

  /// Ends a shutdown once nothing is pending. The quit is deferred, so that the tasks that the last
  /// calls' callbacks have posted still run.
  void quit_if_drained() {
    const bool is_drained = calls_->size() == 0 && spreading_nodes_.empty();
    if (is_stopping() && is_drained) defer([this] { quit(); });
  }

  /// Notes that no further request of `other` is on its way.
  void stop_awaiting(node_id other) {
    if (spreading_nodes_.erase(other) > 0) quit_if_drained();
  }

  // -- The receiver's side

  /// Handles an attempt from another node, which may be new, running, replied or forgotten.
  void on_request(const frame& f, const understudy::sender& from) {
    // Only another member sends this frame. A caller on this node enters by start_call().
    if (from.node == node().id || !node().has_node(from.node)) return;
    opened_frame opened{f};
    const auto request = opened.body<message::ActorRequest>();
    if (request.getIsForAnyNode() && !is_stopping()) spreading_nodes_.insert(from.node);
    const attempt_id attempt{from.node,       request.getStart(), request.getSlot(),
                             request.getId(), request.getOrder(), request.getPrevious()};

    // The timeout comes from a peer. Only a send may take longer than a call.
    duration timeout = std::chrono::milliseconds{request.getTimeoutMillis()};
    if (!request.hasSendId())
      timeout = std::min(
          timeout, std::max<duration>(detail::call_timeout_max, node().timing.request_timeout));
    const auto at = now();
    const auto deadline = at + timeout;

    // The caller repeats an attempt until it has the reply, so this frame may be a duplicate.
    switch (executions_.admit(attempt, request.getReceiverStart(), deadline)) {
      case execution_table::attempt_state::unseen: {
        // The copy with the body is lost or late, so the caller must start another attempt.
        if (!request.hasBody()) return end_request(attempt, std::nullopt, answer_source::host);
        auto delivered = make_pooled<actor_request>(*this, attempt, at, deadline, f);
        // Only an outside client can disconnect, and so shorten the deadline of a running request.
        if (delivered->user() != 0) executions_.request_of(attempt) = delivered;
        return calls_->deliver(request.getActor().cStr(), std::move(delivered));
      }
      case execution_table::attempt_state::running:
        // The reply will follow. A repetition with less time means that the client has left.
        if (const auto running = executions_.request_of(attempt).lock()) running->shorten(deadline);
        return;
      case execution_table::attempt_state::replied:
        if (const auto reply = executions_.repeat_reply(attempt, now()); !reply.empty())
          (void)node().send(from.node, reply);
        return;
      case execution_table::attempt_state::forgotten: break;
    }

    // The attempt may have been executed, so it must not run again, and its outcome is unknown.
    call_outcome lost{outcome_kind::unknown, message::Reason::UNREACHABLE,
                      "node " + node().name + " no longer has the outcome of the request"};
    if (request.getReceiverStart() != executions_.start()) {
      // The caller knows an earlier process of this node, so tell it the current locations.
      answer_query(from.node);
      lost.reason = message::Reason::SESSION_EXPIRED;
      lost.text = "node " + node().name + " has restarted since the request was sent";
    }
    send_reply(attempt, lost, answer_source::handler);
  }

  /// Sends the outcome of `attempt` to the caller's node, and returns the frame for repetitions.
  frame send_reply(const attempt_id& attempt, const attempt_outcome& outcome,
                   answer_source source) {
    // A reply that was too large to store may still be on its way when a repeated request is
    // answered with "unknown". That answer must not overtake the real reply.
    auto head = proxy_envelope(node());
    head.may_overtake = !outcome || outcome->kind != outcome_kind::unknown;
    constexpr std::size_t header_words = 24;
    const auto content_bytes = outcome ? outcome->reply.size() + outcome->text.size() : 0;
    auto reply = make_frame<message::ActorReply>(
        head,
        [&](message::ActorReply::Builder out) {
          out.setStart(attempt.start);
          out.setSlot(attempt.slot);
          out.setId(attempt.number);
          out.setHasStarted(source != answer_source::host);
          out.setIsPassedOn(source == answer_source::callee);
          write_actor_outcome(out, outcome);
        },
        header_words + content_bytes / sizeof(capnp::word));
    (void)node().send(attempt.node, reply);
    return reply;
  }

  /// Drops the stored replies whose callers have given up, by one timer for all of them.
  void schedule_expiry() {
    if (!executions_.has_replies()) return;
    expiry_timer_.start_unless_running(*this, node().timing.request_timeout / 4, [this] {
      executions_.expire(now());
      schedule_expiry();
    });
  }

  void send_location(node_id to, const instance_changed& instance) {
    const auto fill = [&](message::ActorLocation::Builder out) {
      out.setActor(instance.actor);
      out.setStart(executions_.start());
      out.setLive(instance.is_live);
      out.setIsStarting(instance.is_starting);
    };
    (void)node().send(
        to, make_frame<message::ActorLocation>(proxy_envelope(node(), instance.epoch), fill));
  }

  void send_notice(node_id to, std::uint64_t attachment, const instance_end& how) {
    const auto fill = [&](message::InstanceEnded::Builder out) {
      out.setAttachment(attachment);
      out.setReason(static_cast<message::InstanceEnded::Reason>(how.reason));
      out.setText(how.text);
    };
    (void)node().send(to, make_frame<message::InstanceEnded>(proxy_envelope(node()), fill));
  }

  /// Tells the callers on this node and on all others that an instance has started or ended.
  void broadcast(const instance_changed& change) {
    is_starting_[change.actor] = change.is_starting;
    if (change.is_live) calls_->on_local_instance(change.actor, change.inbox);
    const actor_location instance{.node = node().id,
                                  .start = executions_.start(),
                                  .epoch = change.epoch,
                                  .is_starting = change.is_starting};
    calls_->on_location(change.actor, instance, change.is_live);
    if (change.is_live) monitors_.on_location(change.actor, change.epoch);
    for (const auto view = node().view(); const auto& each : view->nodes)
      if (each.id != node().id) send_location(each.id, change);
  }

  /// Tells the node `from` which instances run here. Omits the singletons, which repeat their
  /// announcements by themselves.
  void answer_query(node_id from) {
    for (const auto& each : actors_)
      if (!each.singleton && node().registry->find(plain_actor_key(each.name)))
        send_location(from, {each.name, {}, /*is_live=*/true, is_starting_[each.name]});
  }

  std::vector<proxied_actor> actors_;
  std::shared_ptr<ending_notices> notices_;
  timer notice_timer_;
  monitor_table monitors_{*this};
  turn_queue turns_{*this, [this](time_point at) { calls_->on_turn_end(at); },
                    [this] { calls_->report(); }};
  /// Null once the proxy has ended.
  std::shared_ptr<outgoing_calls> calls_ =
      std::make_shared<outgoing_calls>(*this, turns_, actors_, [this] { quit_if_drained(); });
  execution_table executions_{node().ports.random->next(), memory_account_of(&node())};
  timer expiry_timer_;
  std::map<std::string, bool> is_starting_;  ///< By actor: what its instance has last announced.
  /// The nodes that have chosen this node's instances for a call, and may be sending further ones.
  std::set<node_id> spreading_nodes_;
};

}  // namespace

actor_key actor_proxy_key() {
  static const actor_key key = actor_key_of("actor proxy");
  return key;
}

actor_key plain_actor_key(const std::string& name) {
  return actor_key_of("actor/" + name);
}

std::shared_ptr<outgoing_calls> find_outgoing_calls(const node_context& node) {
  const auto proxy = node.registry->find(actor_proxy_key());
  return proxy ? actor_proxy::of(proxy).calls() : nullptr;
}

void start_actor_call(const caf::actor& proxy, const std::string& actor,
                      execute_request&& request) {
  actor_proxy::of(proxy).start_call(actor, std::move(request));
}

void end_actor_request(const caf::actor& proxy, const attempt_id& attempt,
                       attempt_outcome&& outcome, answer_source source) {
  actor_proxy::of(proxy).end_request(attempt, std::move(outcome), source);
}

void reply_to_actor_request(caf::abstract_actor& proxy, const attempt_id& attempt,
                            std::string&& reply, answer_source source) {
  static_cast<actor_proxy&>(proxy).reply_to(attempt, std::move(reply), source);
}

detail::monitor_token start_actor_monitor(const caf::actor& proxy, const std::string& actor,
                                          std::string_view at, actor_call&& attach,
                                          detail::monitor_request monitor) {
  return actor_proxy::of(proxy).start_monitor(actor, at, std::move(attach), std::move(monitor));
}

std::uint64_t add_monitoring_node(const caf::actor& proxy, std::uint64_t instance, node_id from) {
  auto& target = actor_proxy::of(proxy);
  return target.notices().attach(instance, from, target.node().ports.random->next() | 1);
}

void report_instance_end(const caf::actor& proxy, std::uint64_t instance, const instance_end& how) {
  // If the proxy has ended, it drops the task, and its successor sends the notice when it starts.
  auto& target = actor_proxy::of(proxy);
  target.notices().end_instance(instance, how);
  post(proxy, task{[&target] { target.send_notices(); }});
}

caf::actor spawn_actor_proxy(caf::actor_system& system, const node_ptr& node,
                             std::vector<proxied_actor> actors,
                             std::shared_ptr<ending_notices> notices) {
  return system.spawn<actor_proxy>(node, std::move(actors), std::move(notices));
}

}  // namespace understudy
