#include "actors/router/router_actor.hpp"

#include "actors/replica/client_messages.hpp"
#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace us {

namespace {

class router_actor final : public node_actor {
 public:
  router_actor(caf::actor_config& config, node_ptr with, router::options how)
      : node_actor(config, std::move(with)),
        options_(std::move(how)),
        replies_(node().ports.random->next()) {}

  const char* name() const override { return "router"; }

  caf::behavior make_behavior() override {
    listen_as(router_key(options_.service));
    router_ = router::make(shared_node(), handle(), key(), options_,
                           [this](request_sequence id, const outcome& o) { ended(id, o); });
    router_->watch_nodes();
    dispatch_table table{router_->handlers()};
    table.add(on<message::SubmitBatch>(std::bind_front(&router_actor::take, this)));
    table.add(on<message::OpenSession>([this](auto request, const us::sender& from) {
      open_session(*this, replies_, request, from);
    }));
    table.add(on<message::WatchLeader>([this](auto, const us::sender& from) {
      tell_leader(*this, from.where(), {.leader = node().id});
    }));
    return serve(std::move(table),
                 {[this](const node_status_changed& change) { router_->on_node_status_changed(change); }});
  }

  void on_exit() override {
    node_actor::on_exit();
    router_.reset();
    clients_.clear();
  }

 private:
  /// Who waits for a request that is on its way.
  struct client {
    us::address where;
    session_id session;
    request_sequence sequence;
  };

  void take(message::SubmitBatch::Reader batch, const us::sender& from) {
    const session_id session{batch.getSession()};
    replies_.advance(session, {batch.getFirstOpen()});
    // So that its client hears the outcome within its own patience.
    const std::chrono::milliseconds timeout{batch.getTimeoutMillis() -
                                            batch.getTimeoutMillis() / 20};
    for (auto request : batch.getRequests())
      route({from.where(), session, {request.getSequence()}}, request, timeout);
  }

  void route(const client& who, message::Request::Reader request,
             std::chrono::milliseconds timeout) {
    const auto [fresh, known] = replies_.judge(who.session, who.sequence);
    if (known != nullptr) send_single_reply(*this, who.where, who.session, who.sequence, *known);
    if (!fresh) return;
    replies_.begin(who.session, who.sequence);
    early_.reset();
    const auto id = router_->submit(
        [&](message::Request::Builder to) {
          to.setType(request.getType());
          to.getBody().set(request.getBody());
        },
        {.key = {}, .timeout = timeout}, request.totalSize().wordCount + 16);
    if (early_)
      reply_to_caller(who, *std::exchange(early_, std::nullopt));
    else
      clients_.emplace(id, who);
  }

  void ended(request_sequence id, const outcome& o) {
    reply_cache::cached_reply what{message::Outcome::DONE, o.reason, o.text, std::string{o.reply}};
    if (o.kind == outcome_kind::rejected) what.outcome = message::Outcome::REJECTED;
    if (o.kind == outcome_kind::unknown) what.outcome = message::Outcome::UNKNOWN;
    auto at = clients_.find(id);
    if (at == clients_.end()) {  // reported from within submit(): its number is not known yet
      early_ = std::move(what);
      return;
    }
    const auto who = at->second;
    clients_.erase(at);
    reply_to_caller(who, what);
  }

  void reply_to_caller(const client& who, const reply_cache::cached_reply& what) {
    replies_.end(who.session, who.sequence, what);
    send_single_reply(*this, who.where, who.session, who.sequence, what);
  }

  router::options options_;
  reply_cache replies_;
  std::shared_ptr<router> router_;
  std::unordered_map<request_sequence, client> clients_;
  std::optional<reply_cache::cached_reply> early_;
};

}  // namespace

actor_key router_key(std::string_view service) {
  return actor_key_of("router/" + std::string{service});
}

caf::actor spawn_router(caf::actor_system& system, node_ptr node, router::options how) {
  return system.spawn<router_actor>(std::move(node), std::move(how));
}

}  // namespace us
