#include "actors/failover/active_active/router/router_actor.hpp"

#include "actors/replication/replica/requests/forwarded_requests.hpp"
#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

class router_actor final : public node_actor {
 public:
  router_actor(caf::actor_config& config, node_ptr context, router::options settings)
      : node_actor(config, std::move(context)), options_(std::move(settings)) {}

  const char* name() const override { return "router"; }

  caf::behavior make_behavior() override {
    register_as(router_key(options_.service));
    router_ = router::make(shared_node(), handle(), key(), options_,
                           [this](request_sequence id, const outcome& o) { on_outcome(id, o); });
    router_->watch_nodes();
    auto table = requests_.with_session_handlers(router_->handlers());
    table.add(
        on_frame<message::SubmitBatch>(std::bind_front(&forwarded_requests::submit, &requests_)));
    return serve(std::move(table), {[this](const node_status_changed& change) {
                   router_->on_node_status_changed(change);
                 }});
  }

  void on_exit() override {
    node_actor::on_exit();
    router_.reset();
  }

 private:
  void route(forwarded_requests::pending request, message::Request::Reader body) {
    const auto words_hint = body.totalSize().wordCount + 16;
    const auto timeout = request.timeout;
    requests_.add(router_->next_id(), std::move(request));  // The outcome may come within submit().
    router_->submit(
        [&](message::Request::Builder to) {
          to.setType(body.getType());
          to.setUser(body.getUser());
          to.setSender(body.getSender());
          to.setFlow(body.getFlow());
          to.setLane(body.getLane());
          to.setCaller(body.getCaller());
          to.getBody().set(body.getBody());
        },
        timeout, words_hint);
  }

  void on_outcome(request_sequence id, const outcome& o) {
    reply_cache::cached_reply result{message::Outcome::DONE, o.reason, o.text,
                                     std::string{o.reply}};
    if (o.kind == outcome_kind::rejected) result.outcome = message::Outcome::REJECTED;
    if (o.kind == outcome_kind::unknown) result.outcome = message::Outcome::UNKNOWN;
    requests_.finish(id, std::move(result));
  }

  router::options options_;
  forwarded_requests requests_{*this, std::bind_front(&router_actor::route, this)};
  std::shared_ptr<router> router_;
};

}  // namespace

actor_key router_key(std::string_view service) {
  return actor_key_of("router/" + std::string{service});
}

caf::actor spawn_router(caf::actor_system& system, node_ptr node, router::options settings) {
  return system.spawn<router_actor>(std::move(node), std::move(settings));
}

}  // namespace understudy
