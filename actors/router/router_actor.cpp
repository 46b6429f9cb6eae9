#include "actors/router/router_actor.hpp"

#include <understudy/actor.hpp>

#include "actors/replica/client_messages.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

class router_actor final : public node_actor {
 public:
  router_actor(caf::actor_config& config, node_ptr context, router::options settings)
      : node_actor(config, std::move(context)),
        options_(std::move(settings)),
        replies_(node().ports.random->next()) {}

  const char* name() const override { return "router"; }

  caf::behavior make_behavior() override {
    register_as(router_key(options_.service));
    router_ = router::make(shared_node(), handle(), key(), options_,
                           [this](request_sequence id, const outcome& o) { on_outcome(id, o); });
    router_->watch_nodes();
    dispatch_table table{router_->handlers()};
    table.add(on<message::SubmitBatch>(std::bind_front(&router_actor::handle_submit_batch, this)));
    table.add(on<message::OpenSession>([this](auto request, const understudy::sender& from) {
      open_session(*this, replies_, request, from);
    }));
    table.add(on<message::WatchLeader>([this](auto, const understudy::sender& from) {
      send_leader_changed(*this, from.reply_address(), {.leader = node().id});
    }));
    return serve(std::move(table), {[this](const node_status_changed& change) {
                   router_->on_node_status_changed(change);
                 }});
  }

  void on_exit() override {
    node_actor::on_exit();
    router_.reset();
    callers_.clear();
  }

 private:
  /// The client that awaits the reply to a pending request.
  struct caller {
    understudy::address reply_to;
    session_id session;
    request_sequence sequence;
  };

  void handle_submit_batch(message::SubmitBatch::Reader batch, const understudy::sender& from) {
    const session_id session{batch.getSession()};
    replies_.advance(session, {batch.getFirstPending()});
    // Shorten the timeout by 5%, so that the outcome reaches the client before the client times
    // out.
    const std::chrono::milliseconds timeout{batch.getTimeoutMillis() -
                                            batch.getTimeoutMillis() / 20};
    for (auto request : batch.getRequests())
      route({from.reply_address(), session, {request.getSequence()}}, request, timeout);
  }

  void route(const caller& sender, message::Request::Reader request,
             std::chrono::milliseconds timeout) {
    const auto [is_new, cached] = replies_.check(sender.session, sender.sequence);
    if (cached != nullptr)
      send_single_reply(*this, sender.reply_to, sender.session, sender.sequence, *cached);
    if (!is_new) return;
    replies_.start(sender.session, sender.sequence);
    inline_result_.reset();
    const auto id = router_->submit(
        [&](message::Request::Builder to) {
          to.setType(request.getType());
          to.getBody().set(request.getBody());
        },
        {.key = {}, .timeout = timeout}, request.totalSize().wordCount + 16);
    if (inline_result_)
      reply_to_caller(sender, *std::exchange(inline_result_, std::nullopt));
    else
      callers_.emplace(id, sender);
  }

  void on_outcome(request_sequence id, const outcome& o) {
    reply_cache::cached_reply result{message::Outcome::DONE, o.reason, o.text,
                                     std::string{o.reply}};
    if (o.kind == outcome_kind::rejected) result.outcome = message::Outcome::REJECTED;
    if (o.kind == outcome_kind::unknown) result.outcome = message::Outcome::UNKNOWN;
    auto it = callers_.find(id);
    if (it == callers_.end()) {  // Called from within submit(), before the id is known.
      inline_result_ = std::move(result);
      return;
    }
    const auto sender = it->second;
    callers_.erase(it);
    reply_to_caller(sender, result);
  }

  void reply_to_caller(const caller& sender, const reply_cache::cached_reply& result) {
    replies_.complete(sender.session, sender.sequence, result);
    send_single_reply(*this, sender.reply_to, sender.session, sender.sequence, result);
  }

  router::options options_;
  reply_cache replies_;
  std::shared_ptr<router> router_;
  std::unordered_map<request_sequence, caller> callers_;
  std::optional<reply_cache::cached_reply> inline_result_;
};

}  // namespace

actor_key router_key(std::string_view service) {
  return actor_key_of("router/" + std::string{service});
}

caf::actor spawn_router(caf::actor_system& system, node_ptr node, router::options settings) {
  return system.spawn<router_actor>(std::move(node), std::move(settings));
}

}  // namespace understudy
