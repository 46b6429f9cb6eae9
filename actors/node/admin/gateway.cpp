#include "actors/node/admin/gateway.hpp"

#include <understudy/actor.hpp>

#include <caf/actor_system.hpp>

#include <functional>
#include <unordered_map>
#include <utility>

namespace understudy {

namespace {

constexpr std::size_t gateway_pending_max = 10'000;

class gateway final : public node_actor {
 public:
  gateway(caf::actor_config& config, node_ptr node, service_client::options settings,
          partitioning partitions)
      : node_actor(config, std::move(node)),
        options_(std::move(settings)),
        partitions_(std::move(partitions)) {}

  const char* name() const override { return "gateway"; }

  caf::behavior make_behavior() override {
    register_as(gateway_key(options_.service));
    client_ = partitioned_client::make(
        shared_node(), handle(), key(), options_, partitions_.count,
        [this](request_sequence sequence, const outcome& o) { on_outcome(sequence, o); });
    return serve(dispatch_table{client_->handlers()},
                 {[this](const execute_request& call) { execute(call); }});
  }

  // Destroys the client, which holds a strong handle to this actor, and the callbacks, so that no
  // caller keeps waiting.
  void on_exit() override {
    node_actor::on_exit();
    client_.reset();
    handlers_.clear();
  }

 private:
  using outcome_handler = std::function<void(call_outcome)>;
  struct paginated_call {
    execute_request request;
    std::unique_ptr<paginator> series;
    std::size_t in_flight = 0;  ///< The number of page requests that await a reply.
  };

  void execute(const execute_request& call) {
    const auto body = call.body->getRoot<capnp::AnyPointer>().asReader();
    if (auto series =
            partitions_.make_paginator ? partitions_.make_paginator(call.type, body) : nullptr) {
      const auto paginated =
          std::make_shared<paginated_call>(paginated_call{call, std::move(series)});
      paginated->request.options.idempotency_key =
          0;  // The pages are distinct, read-only requests.
      return send_next_pages(paginated);
    }
    submit(call.type, *call.body, call.options,
           [callback = call.callback](call_outcome o) { callback(std::move(o)); });
  }

  void submit(std::uint64_t type, capnp::MessageBuilder& body, const submit_options& options,
              outcome_handler callback) {
    inline_outcome_.reset();
    auto sequence = client_->submit(
        1,
        [&](std::size_t, message::Request::Builder request) {
          request.setType(type);
          request.getBody().set(body.getRoot<capnp::AnyPointer>().asReader());
        },
        [&](std::size_t) {
          return partitions_.route(type, body.getRoot<capnp::AnyPointer>().asReader());
        },
        128, options);
    if (inline_outcome_)
      callback(*std::exchange(inline_outcome_, std::nullopt));
    else
      handlers_.emplace(sequence, std::move(callback));
  }

  void on_outcome(request_sequence sequence, const outcome& o) {
    call_outcome owned{o.kind,
                       o.reason,
                       o.text,
                       std::string{o.reply},
                       o.index,
                       o.age,
                       std::string{o.session_token},
                       o.etag};
    auto it = handlers_.find(sequence);
    // The client reported the outcome inside submit(), before returning the sequence number.
    if (it == handlers_.end()) {
      inline_outcome_ = std::move(owned);
      return;
    }
    auto callback = std::move(it->second);
    handlers_.erase(it);
    callback(std::move(owned));
  }

  /// Submits all page requests that the paginator can produce now.
  void send_next_pages(const std::shared_ptr<paginated_call>& call) {
    for (;;) {
      capnp::MallocMessageBuilder next;
      if (!call->request.callback || !call->series->next_request(next.getRoot<capnp::AnyPointer>()))
        break;
      ++call->in_flight;
      submit(call->request.type, next, call->request.options,
             [this, call](call_outcome o) { on_page_outcome(call, std::move(o)); });
    }
  }

  void on_page_outcome(const std::shared_ptr<paginated_call>& call, call_outcome o) {
    --call->in_flight;
    if (!call->request.callback) return;  // An earlier page has already failed.
    try {
      if (o.kind == outcome_kind::done) {
        capnp::FlatArrayMessageReader reply{as_words(o.reply), record_reader_options()};
        call->series->on_reply(reply.getRoot<capnp::AnyPointer>());
        send_next_pages(call);
        if (call->in_flight > 0 || !call->request.callback) return;
        o.reply = call->series->final_reply();
      }
    } catch (const kj::Exception& e) {
      o.kind = outcome_kind::rejected;
      o.reason = message::Reason::FAILED;
      o.text = e.getDescription().cStr();
    }
    std::exchange(call->request.callback, nullptr)(std::move(o));
  }

  service_client::options options_;
  partitioning partitions_;
  std::shared_ptr<partitioned_client> client_;
  std::unordered_map<request_sequence, outcome_handler> handlers_;
  std::optional<call_outcome> inline_outcome_;
};

}  // namespace

actor_key gateway_key(const std::string& service) {
  return actor_key_of("gateway/" + service);
}

caf::actor spawn_gateway(caf::actor_system& system, node_ptr node, std::string service,
                         actor_key target, bool final_rejections, partitioning partitions) {
  return system.spawn<gateway>(std::move(node),
                               service_client::options{.service = std::move(service),
                                                       .target = target,
                                                       .pending_max = gateway_pending_max,
                                                       .final_rejections = final_rejections},
                               std::move(partitions));
}

}  // namespace understudy
