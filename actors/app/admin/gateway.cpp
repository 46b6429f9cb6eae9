#include "actors/app/admin/gateway.hpp"

#include "runtime/node/node_actor.hpp"

#include <caf/actor_system.hpp>

#include <functional>
#include <unordered_map>
#include <utility>

namespace us {

namespace {

constexpr std::size_t open_max = 10'000;

class gateway final : public node_actor {
 public:
  gateway(caf::actor_config& config, node_ptr node, service_client::options how,
          partitioning partitions)
      : node_actor(config, std::move(node)),
        how_(std::move(how)),
        partitions_(std::move(partitions)) {}

  const char* name() const override { return "gateway"; }

  caf::behavior make_behavior() override {
    listen_as(gateway_key(how_.service));
    client_ = partitioned_client::make(
        shared_node(), handle(), key(), how_, partitions_.count,
        [this](request_sequence sequence, const outcome& o) { finish(sequence, o); });
    return serve(dispatch_table{client_->handlers()},
                 {[this](const execute_request& call) { execute(call); }});
  }

  // The client refers to this actor by a strong handle. Callers must not wait for nothing.
  void on_exit() override {
    node_actor::on_exit();
    client_.reset();
    open_.clear();
  }

 private:
  using reads = read_policy::kind;
  using taker = std::function<void(call_outcome)>;
  struct long_call {
    execute_request asked;
    std::unique_ptr<paginator> series;
    std::size_t open = 0;  ///< sent, and not answered
  };

  void execute(const execute_request& call) {
    const auto body = call.body->getRoot<capnp::AnyPointer>().asReader();
    if (auto series = partitions_.make_paginator ? partitions_.make_paginator(call.type, body) : nullptr) {
      const auto all = std::make_shared<long_call>(long_call{call, std::move(series)});
      all->asked.options.idempotency_key = 0;  // its requests are different ones, and only read
      all->asked.options = as_read(all->asked, call.if_read.mode);
      return send_next_pages(all);
    }
    if (call.if_read.mode == reads::linearizable) return submit_as_asked(call);
    // A write must not wait for all owners just to be told that it is none of the reads.
    try_as_read(call, call.if_read.mode == reads::all ? reads::local : call.if_read.mode);
  }

  static submit_options as_read(const execute_request& call, reads who) {
    auto options = call.options;
    if (who == reads::linearizable) return options;
    options.reads.mode = who;
    options.reads.staleness = call.if_read.staleness;
    return options;
  }

  /// Only its handler knows whether a request writes. A handler that throws may have been shown old
  /// records, so that is no answer to a write.
  void try_as_read(const execute_request& call, reads who) {
    submit(call.type, *call.body, as_read(call, who), [this, call, who](call_outcome o) {
      if (o.reason == message::Reason::NOT_A_READ || o.reason == message::Reason::FAILED)
        return submit_as_asked(call);
      if (o.kind == outcome_kind::done && who != call.if_read.mode)
        return try_as_read(call, call.if_read.mode);
      call.into(std::move(o));
    });
  }

  void submit_as_asked(const execute_request& call) {
    submit(call.type, *call.body, call.options,
           [into = call.into](call_outcome o) { into(std::move(o)); });
  }

  void submit(std::uint64_t type, capnp::MessageBuilder& body, const submit_options& options,
              taker then) {
    early_.reset();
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
    if (early_)
      then(*std::exchange(early_, std::nullopt));
    else
      open_.emplace(sequence, std::move(then));
  }

  void finish(request_sequence sequence, const outcome& o) {
    call_outcome owned{o.kind, o.reason, o.text, std::string{o.reply}, o.index, o.age,
                       std::string{o.session_token}, o.etag};
    auto at = open_.find(sequence);
    if (at == open_.end()) {  // reported from within submit(): its number is not known yet
      early_ = std::move(owned);
      return;
    }
    auto then = std::move(at->second);
    open_.erase(at);
    then(std::move(owned));
  }

  /// Sends what the series has to send now.
  void send_next_pages(const std::shared_ptr<long_call>& call) {
    for (;;) {
      capnp::MallocMessageBuilder next;
      if (!call->asked.into || !call->series->next_request(next.getRoot<capnp::AnyPointer>())) break;
      ++call->open;
      submit(call->asked.type, next, call->asked.options,
             [this, call](call_outcome o) { take(call, std::move(o)); });
    }
  }

  void take(const std::shared_ptr<long_call>& call, call_outcome o) {
    --call->open;
    if (!call->asked.into) return;  // one before was not executed
    try {
      if (o.kind == outcome_kind::done) {
        capnp::FlatArrayMessageReader reply{as_words(o.reply), record_reader_options()};
        call->series->take(reply.getRoot<capnp::AnyPointer>());
        send_next_pages(call);
        if (call->open > 0 || !call->asked.into) return;
        o.reply = call->series->final_reply();
      }
    } catch (const kj::Exception& e) {
      o.kind = outcome_kind::rejected;
      o.reason = message::Reason::FAILED;
      o.text = e.getDescription().cStr();
    }
    std::exchange(call->asked.into, nullptr)(std::move(o));
  }

  service_client::options how_;
  partitioning partitions_;
  std::shared_ptr<partitioned_client> client_;
  std::unordered_map<request_sequence, taker> open_;
  std::optional<call_outcome> early_;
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
                                                       .pending_max = open_max,
                                                       .final_rejections = final_rejections},
                               std::move(partitions));
}

}  // namespace us
