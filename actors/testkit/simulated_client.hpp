#pragma once
/// A client of a service in a simulated cluster: submits requests from a node, as an edge there
/// would, and keeps what became of each.
///
///   auto put = cluster.client_at("a").call<Put, Stored>([](Put::Builder put) { put.setKey("k");
///   }); cluster.advance(1s); EXPECT_EQ(put.outcome(), understudy::outcome_kind::done);
///
/// A call ends as done, rejected (certainly not executed) or unknown; until then it has no outcome.
/// When the client's node goes down, its open calls end as unknown, as for clients whose connection
/// breaks; a call from a node that is down is rejected.

#include <understudy/client.hpp>
#include <understudy/service.hpp>

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <kj/array.h>

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <vector>

namespace understudy {

namespace sim {
class node;
}

namespace detail {

struct call_state {
  std::optional<outcome_kind> outcome;
  message::Reason reason = message::Reason::NONE;
  std::string error_message;
  log_index index;
  std::optional<duration> age;
  std::string session_token;
  kj::Array<capnp::word> reply;
  std::unique_ptr<capnp::FlatArrayMessageReader> reader;
  std::function<void()> on_complete;

  void complete(const understudy::outcome& result);
};

}  // namespace detail

/// What becomes of one request. Copies share it.
template <class Reply>
class simulated_call {
 public:
  explicit simulated_call(std::shared_ptr<detail::call_state> state) : state_(std::move(state)) {}

  bool completed() const { return state_->outcome.has_value(); }
  std::optional<outcome_kind> outcome() const { return state_->outcome; }
  bool done() const { return state_->outcome == outcome_kind::done; }
  /// Whether the service itself said no: its handler threw.
  bool handler_failed() const { return state_->reason == message::Reason::FAILED; }
  /// Why it is rejected or unknown, for people.
  const std::string& error_message() const { return state_->error_message; }
  /// Of a call that is done; see understudy::outcome.
  log_index index() const { return state_->index; }
  std::optional<duration> age() const { return state_->age; }
  const std::string& session_token() const { return state_->session_token; }
  /// The reply of a call that is done; throws std::logic_error otherwise.
  typename Reply::Reader reply() const {
    if (!done()) throw std::logic_error{"the call is not done: it has no reply"};
    return state_->reader->template getRoot<Reply>();
  }
  /// Calls `f(*this)` when it ends, within an actor's turn: it may look at the call and at the
  /// time, and not at the simulation's nodes.
  template <class F>
  void then(F f) {
    if (completed()) return f(*this);
    // The state holds the function: a strong reference in it would keep both for ever.
    state_->on_complete = [weak = std::weak_ptr{state_}, f = std::move(f)] {
      if (auto state = weak.lock()) f(simulated_call{state});
    };
  }

 private:
  std::shared_ptr<detail::call_state> state_;
};

class simulated_client {
 public:
  using request_builder = std::function<void(message::Request::Builder)>;

  /// Of this service on this node, which outlives it. `number` tells the clients of a node apart.
  simulated_client(sim::node& host, std::string service, unsigned client_index,
                   partitioning partitions = {});
  /// Of a seat that is not the service's, and whose refusals are final: a singleton's proxy.
  simulated_client(sim::node& host, std::string service, unsigned client_index, actor_key target);
  /// Calls that are still open stay so, and tell nobody.
  ~simulated_client();
  simulated_client(simulated_client&&) = delete;

  template <class Request, class Reply, class Fill>
  simulated_call<Reply> call(Fill f, const submit_options& options = {}) {
    return call_any<Reply>(
        [&f](message::Request::Builder out) {
          out.setType(capnp::typeId<Request>());
          f(out.getBody().template initAs<Request>());
        },
        options);
  }
  /// A request of a type that is known only now: `f` sets type and body.
  template <class Reply = capnp::AnyPointer>
  simulated_call<Reply> call_any(const request_builder& f, const submit_options& options = {}) {
    return simulated_call<Reply>{submit({&f, 1}, options).front()};
  }
  /// Several in one batch, as a Redis client's pipeline: those of one partition are executed in
  /// this order. Returns a call for each.
  template <class Reply = capnp::AnyPointer>
  std::vector<simulated_call<Reply>> pipeline(const std::vector<request_builder>& builders,
                                              const submit_options& options = {}) {
    const auto calls = submit(builders, options);
    return std::vector<simulated_call<Reply>>(calls.begin(), calls.end());
  }

  /// How many calls have no outcome yet.
  std::size_t pending_count() const;

 private:
  struct connection;

  std::vector<std::shared_ptr<detail::call_state>> submit(std::span<const request_builder> builders,
                                                          const submit_options& options);
  void connect();

  sim::node& node_;
  std::string service_;
  unsigned client_index_;
  actor_key target_;  ///< none: the service's
  partitioning partitions_;
  std::uint64_t connection_count_ = 0;
  std::shared_ptr<connection> connection_;
};

}  // namespace understudy
