#include "actors/singleton/proxy.hpp"

#include "actors/replica/forwarded_requests.hpp"
#include "actors/singleton/keys.hpp"
#include "actors/singleton/pending_requests.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <utility>

#include "messages/request.capnp.h"

namespace understudy::singletons {

namespace {

using message::Outcome;
using message::Reason;

reply_cache::cached_reply error_reply(Outcome outcome, Reason reason, std::string text) {
  return {outcome, reason, std::move(text), {}};
}

Outcome outcome_of(message::SingletonOutcome wire_outcome) {
  switch (wire_outcome) {
    case message::SingletonOutcome::DONE: return Outcome::DONE;
    case message::SingletonOutcome::REJECTED: return Outcome::REJECTED;
    default: return Outcome::UNKNOWN;  // Includes values that a newer version may send.
  }
}

class proxy final : public node_actor {
 public:
  proxy(caf::actor_config& config, node_ptr node, singleton_config settings)
      : node_actor(config, std::move(node)),
        config_(std::move(settings)),
        origin_(this->node().ports.random->next() | 1),
        requests_(*this, std::bind_front(&proxy::accept_request, this)),
        locator_(config_.heartbeat * config_.missed_heartbeats),
        pending_({.requests_max = config_.requests_max,
                  .retry_interval = config_.heartbeat,
                  .failover_grace = config_.heartbeat * 5}) {
    set_stop_handler([this] { stop(); });
  }

  const char* name() const override { return "singleton proxy"; }

 protected:
  caf::behavior make_behavior() override {
    register_as(proxy_key(config_.name));
    check_timeouts();
    return serve(requests_.with_session_handlers(
        {on_frame<message::SubmitBatch>(std::bind_front(&proxy::handle_submit_batch, this)),
         on<message::SingletonLocation>(std::bind_front(&proxy::handle_location, this)),
         on<message::SingletonReply>(std::bind_front(&proxy::handle_reply, this))}));
  }

 private:
  // -- Clients
  void handle_submit_batch(const frame& f, const understudy::sender& from) {
    if (from.node != node().id) return report_dropped(node(), f, "not_of_this_node");
    requests_.submit(f, from);
  }

  void accept_request(forwarded_requests::pending request, message::Request::Reader) {
    const auto sequence = std::exchange(next_sequence_, next_sequence_.next());
    const auto deadline = now() + request.timeout;
    requests_.add(sequence, std::move(request));
    if (is_stopping())
      return finish(sequence, rejected_reply(Reason::STOPPING, "this node is shutting down"));
    if (pending_.is_full())
      return finish(sequence,
                    rejected_reply(Reason::OVERLOADED, "too many requests wait for an outcome"));
    pending_.add(sequence, deadline);
    if (const auto to = locator_.live_instance(now()); !to.none()) send_to(sequence, to);
  }

  // -- Instances
  void send_to(request_sequence sequence, const instance_address& to) {
    const auto& forwarded = requests_.at(sequence);
    pending_.mark_sent(sequence, to, now());
    opened_frame opened{forwarded.batch};
    const auto request = opened.body<message::SubmitBatch>().getRequests()[forwarded.index];
    (void)send_frame<message::SingletonRequest>(
        to.manager, to.epoch,
        [&](message::SingletonRequest::Builder out) {
          out.setInstance(to.instance);
          out.setOrigin(origin_);
          out.setSequence(sequence.value);
          out.setFirstOpen(pending_.first_open(next_sequence_).value);
          out.setType(request.getType());
          out.getBody().set(request.getBody());
        },
        request.totalSize().wordCount + 16);
  }

  void send_waiting() {
    const auto to = locator_.live_instance(now());
    if (to.none()) return;
    for (const auto sequence : pending_.unsent())
      if (has_time_for_reply(sequence) || mutant(bug::singleton_call_sent_late))
        send_to(sequence, to);
  }

  /// A request that is sent just before its deadline ends as unknown. If it stays here, it is
  /// rejected, and the client can retry it safely.
  bool has_time_for_reply(request_sequence sequence) const {
    return pending_.deadline(sequence) - now() >= requests_.at(sequence).timeout / 10;
  }

  void handle_location(message::SingletonLocation::Reader location,
                       const understudy::sender& from) {
    if (!node().has_node(from.node) || location.getInstance() == 0) return;
    const auto previous = locator_.newest();
    switch (locator_.observe({from.epoch, location.getInstance(), from.reply_address()},
                             location.getLive(), now())) {
      case instance_locator::change::none: return;
      case instance_locator::change::stopped: break;
      case instance_locator::change::started: send_waiting(); break;
    }
    // Resend the pending requests of a stopped or replaced instance, because the manager of that
    // instance may still know the results.
    if (!previous.none())
      for (const auto sequence : pending_.sent_to(previous.instance))
        if (location.getInstance() != previous.instance || !location.getLive())
          send_to(sequence, previous);
  }

  void handle_reply(message::SingletonReply::Reader reply, const understudy::sender& from) {
    if (reply.getOrigin() != origin_ || !node().has_node(from.node)) return;
    const request_sequence sequence{reply.getSequence()};
    switch (pending_.on_reply(sequence, reply.getInstance(), reply.getOutcome())) {
      case pending_requests::reply_action::ignore: return;
      case pending_requests::reply_action::requeue:
        locator_.mark_stopped(reply.getInstance());
        return send_waiting();
      case pending_requests::reply_action::complete: break;
    }
    finish(sequence, {outcome_of(reply.getOutcome()), reply.getReason(), reply.getText().cStr(),
                      std::string{text_of(reply.getBody())}});
  }

  // -- Timeouts and completion
  void check_timeouts() {
    const auto due = pending_.check_timeouts(now(), locator_.newest(), [this](node_id other) {
      return node().links->is_running(other);
    });
    for (const auto sequence : due.resend)
      send_to(sequence, instance_address{pending_.destination(sequence)});
    for (const auto sequence : due.rejected)
      finish(sequence, error_reply(Outcome::REJECTED, Reason::NO_LEADER,
                                   "request timed out: the singleton has no running instance"));
    for (const auto sequence : due.unknown)
      finish(sequence, error_reply(Outcome::UNKNOWN, Reason::TIMED_OUT,
                                   "request timed out: the singleton's instance did not reply"));
    send_waiting();
    // A rejection that misses the client's own timeout would leave the outcome unknown.
    const auto margin = forwarded_requests::timeout_margin(node().timing.request_timeout);
    after(std::min<duration>(config_.heartbeat, margin) / 2, [this] { check_timeouts(); });
  }

  void finish(request_sequence sequence, reply_cache::cached_reply result) {
    pending_.erase(sequence);
    if (result.outcome == Outcome::UNKNOWN)
      node()
          .metrics
          ->make_counter("understudy_singleton_unknown_total", "Requests of unknown outcome",
                         {{"singleton", config_.name}})
          .add();
    requests_.finish(sequence, std::move(result));
  }

  void stop() {
    for (const auto& [sequence, sent] : pending_.all())
      finish(sequence, error_reply(sent ? Outcome::UNKNOWN : Outcome::REJECTED, Reason::STOPPING,
                                   "this node is shutting down"));
    // Defer the exit, so that the requests that are already in the mailbox get a rejection.
    defer([this] { quit(); });
  }

  singleton_config config_;
  std::uint64_t origin_;
  forwarded_requests requests_;  ///< The client of each request.
  instance_locator locator_;
  pending_requests pending_;  ///< The deadline and the instance of each request.
  request_sequence next_sequence_{1};
};

}  // namespace

caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, singleton_config settings) {
  return system.spawn<proxy>(node, std::move(settings));
}

}  // namespace understudy::singletons
