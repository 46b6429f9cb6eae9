#include "actors/singleton/instance.hpp"

#include "actors/client/actor_host.hpp"
#include "actors/singleton/lease.hpp"
#include "actors/singleton/pending_request.hpp"

#include <caf/actor_system.hpp>

namespace understudy::singletons {

namespace {

request_result result_of(call_outcome ended) {
  using message::SingletonOutcome;
  const auto kind = ended.kind == outcome_kind::done       ? SingletonOutcome::DONE
                    : ended.kind == outcome_kind::rejected ? SingletonOutcome::REJECTED
                                                           : SingletonOutcome::UNKNOWN;
  return {kind, ended.reason, std::move(ended.text),
          std::move(kind == SingletonOutcome::REJECTED ? ended.code : ended.reply)};
}

class instance_host final : public detail::actor_host {
 public:
  instance_host(caf::actor_config& config, node_ptr context, const app_actor& definition,
                std::shared_ptr<understudy::actor> object, const singleton_context& start)
      : actor_host(config, std::move(context), *definition.receiver, std::move(object), start,
                   nullptr),
        lease_(start.lease) {}

  caf::behavior make_behavior() override {
    if (may_run()) start_object();
    return serve({}, {[this](const pending_request& request) { handle_request(request); },
                      [this](const requests_drained&) { quit_after_sending_calls(); }});
  }

 private:
  /// Without the lease, drops every message except the manager's kill. A dropped pending_request
  /// reports that the request was not accepted, so the proxy sends it to the next instance.
  bool may_run() const override { return lease_->is_valid(now()); }

  void handle_request(const pending_request& request) {
    const auto started = request.start();
    run_handler(started.getType(), started.getBody(),
                [request](call_outcome ended) { request.finish(result_of(std::move(ended))); });
  }

  std::shared_ptr<const singleton_lease> lease_;
};

}  // namespace

caf::actor spawn_instance(caf::actor_system& system, const node_ptr& node,
                          const app_actor& definition, const singleton_context& start) {
  return system.spawn<instance_host>(node, definition, definition.make_instance(), start);
}

}  // namespace understudy::singletons
