#include "actors/entity/actor_proxy.hpp"

#include "actors/client/actor_transport.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

constexpr std::size_t actor_calls_pending_max = 10'000;
constexpr duration actor_retry_delay = 10ms;
constexpr duration actor_start_timeout = 1s;

/// The ids of the requests that one start of a remote actor proxy has sent.
class received_ids {
 public:
  /// Returns true if the request `id` is certainly new.
  bool insert(std::uint64_t id) {
    if (id <= forgotten_ || !recent_.insert(id).second) return false;
    if (recent_.size() > 2 * actor_calls_pending_max)
      forgotten_ = recent_.extract(recent_.begin()).value();
    return true;
  }

 private:
  std::set<std::uint64_t> recent_;
  std::uint64_t forgotten_ = 0;  ///< The highest id that `recent_` has dropped.
};

class actor_proxy final : public node_actor {
 public:
  actor_proxy(caf::actor_config& config, node_ptr context,
              std::shared_ptr<const node_status_table> node_table)
      : node_actor(config, std::move(context)), node_table_(std::move(node_table)) {}

  const char* name() const override { return "actor proxy"; }

  caf::behavior make_behavior() override {
    register_as(actor_proxy_key());
    return serve(dispatch_table{{on_frame<message::ActorRequest>(
                     [this](const frame& f, const understudy::sender&) { on_request(f); })}},
                 {[this](const call_actor& call) { start_call(call); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    unsent_.clear();
  }

 private:
  struct unsent_call {
    call_actor call;
    time_point deadline;
  };

  // -- The caller's side

  void start_call(const call_actor& call) {
    if (!node().has_node(node_id_of(call.node)))
      return call.callback({outcome_kind::rejected, message::Reason::MALFORMED,
                            "the cluster has no node named \"" + call.node + "\""});
    if (unsent_.size() + pending_asks() >= actor_calls_pending_max)
      return call.callback({outcome_kind::rejected, message::Reason::OVERLOADED,
                            "too many calls to actors are waiting for a reply"});
    try_send({call, now() + timeout_of(call)});
  }

  void try_send(const unsent_call& next) {
    const auto to = node_id_of(next.call.node);
    if (now() >= next.deadline)
      return next.call.callback(
          {outcome_kind::rejected, message::Reason::UNREACHABLE,
           "node " + next.call.node + " was unreachable for " + timeout_text(next.call)});
    if (!is_alive(to)) return postpone(next);
    const auto fill = [&](message::ActorRequest::Builder request) {
      request.setStart(start_);
      request.setId(++last_id_);
      request.setActor(next.call.actor);
      request.setType(next.call.type);
      request.getBody().set(next.call.body->getRoot<capnp::AnyPointer>().asReader());
    };
    ask<message::ActorRequest, message::ActorReply>(
        {to, key()}, next.deadline - now(), fill, [this, next](const auto& reply) {
          if (reply) return next.call.callback(outcome_of((*reply).body));
          if (reply.error().code == errc::unreachable) return postpone(next);
          next.call.callback(outcome_without_reply(next.call, reply.error().code));
        });
  }

  void postpone(const unsent_call& next) {
    if (unsent_.empty())
      after(actor_retry_delay, [this] {
        for (const auto& each : std::exchange(unsent_, {})) try_send(each);
      });
    unsent_.push_back(next);
  }

  bool is_alive(node_id other) const {
    return other == node().id ||
           std::ranges::any_of(node_table_->snapshot(), [other](const node_status& each) {
             return each.node == other && each.state == node_state::alive;
           });
  }

  static call_outcome outcome_of(message::ActorReply::Reader reply) {
    if (reply.isReply())
      return {.kind = outcome_kind::done, .reply = std::string{text_of(reply.getReply())}};
    if (reply.isRejection())
      return call_outcome::rejected(message::Reason::FAILED, reply.getRejection(),
                                    reply.getErrorCode());
    if (reply.isForbidden())
      return call_outcome::rejected(message::Reason::FORBIDDEN, reply.getForbidden(),
                                    reply.getErrorCode());
    if (reply.isInternalError())
      return {outcome_kind::unknown, message::Reason::INTERNAL_ERROR, reply.getInternalError()};
    return {outcome_kind::rejected, message::Reason::UNREACHABLE, reply.getUndelivered()};
  }

  call_outcome outcome_without_reply(const call_actor& call, errc error) const {
    if (error == errc::overloaded)
      return {outcome_kind::rejected, message::Reason::OVERLOADED,
              "the request is too large, or the link to its node is full"};
    return {outcome_kind::unknown, message::Reason::TIMED_OUT,
            call.actor + " on " + call.node + " did not reply within " + timeout_text(call)};
  }

  std::chrono::milliseconds timeout_of(const call_actor& call) const {
    return detail::shortened_timeout(node().timing.request_timeout, call.timeout);
  }
  std::string timeout_text(const call_actor& call) const {
    return std::to_string(timeout_of(call).count()) + " ms";
  }

  // -- The receiver's side

  void on_request(const frame& f) {
    opened_frame opened{f};
    const auto request = opened.body<message::ActorRequest>();
    const std::string receiver = request.getActor();
    // A late duplicate may come from the sender's previous start, so two starts are remembered.
    auto& starts = received_[f.head().from.node];
    auto start =
        std::ranges::find(starts, request.getStart(), [](const auto& each) { return each.first; });
    if (start == starts.end()) {
      if (starts.size() == 2) starts.erase(starts.begin());
      start = starts.emplace(starts.end(), request.getStart(), received_ids{});
    }
    if (start->second.insert(request.getId()) || mutant(bug::actor_request_repeated))
      pass_on(f, receiver, now() + actor_start_timeout);
  }

  void pass_on(const frame& f, const std::string& receiver, time_point deadline) {
    if (const auto found = node().registry->find(plain_actor_key(receiver)))
      return post(found, actor_delivery{f});
    if (now() < deadline)
      return after(actor_retry_delay,
                   [this, f, receiver, deadline] { pass_on(f, receiver, deadline); });
    reply_to_actor_request(node(), f, actor_reply_kind::undelivered,
                           "the actor " + receiver + " is not running on " + node().name);
  }

  std::shared_ptr<const node_status_table> node_table_;
  std::uint64_t start_ = node().ports.random->next();
  std::uint64_t last_id_ = 0;
  std::vector<unsent_call> unsent_;  ///< The calls whose nodes are unreachable.
  /// For each node, the latest starts of its actor proxy, with the ids of each start.
  std::map<node_id, std::vector<std::pair<std::uint64_t, received_ids>>> received_;
};

}  // namespace

actor_key plain_actor_key(const std::string& name) {
  return actor_key_of("actor/" + name);
}

void reply_to_actor_request(const node_context& node, const frame& request, actor_reply_kind kind,
                            std::string_view content, const std::string& code) {
  const auto to = request.head().from;
  (void)node.send(to.node, make_frame<message::ActorReply>(
                               {0, {node.id, actor_proxy_key()}, to.actor, {}}, [&](auto reply) {
                                 if (!code.empty()) reply.setErrorCode(code);
                                 switch (kind) {
                                   case actor_reply_kind::reply:
                                     return reply.setReply(data_of(content));
                                   case actor_reply_kind::rejection:
                                     return reply.setRejection(std::string{content});
                                   case actor_reply_kind::forbidden:
                                     return reply.setForbidden(std::string{content});
                                   case actor_reply_kind::undelivered:
                                     return reply.setUndelivered(std::string{content});
                                   case actor_reply_kind::internal_error:
                                     return reply.setInternalError(std::string{content});
                                 }
                               }));
}

caf::actor spawn_actor_proxy(caf::actor_system& system, const node_ptr& node,
                             std::shared_ptr<const node_status_table> node_table) {
  return system.spawn<actor_proxy>(node, std::move(node_table));
}

}  // namespace understudy::entities
