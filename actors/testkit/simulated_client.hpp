#pragma once
/// A client of a service in a simulated cluster. The client submits requests from one node, as a
/// frontend on that node would, and records the outcome of each request.
///
/// @code
///   auto put = cluster.client_at("a").call<Put, Stored>(
///       [](Put::Builder request) { request.setKey("k"); });
///   cluster.advance(1s);
///   EXPECT_EQ(put.outcome(), understudy::outcome_kind::done);
/// @endcode
///
/// A call completes as done, rejected (certainly not executed) or unknown. If the client's node
/// goes down, the pending calls complete as unknown, as for a real client whose connection breaks.
/// A call from a node that is down is rejected.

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

/// @internal The state that all copies of a simulated_call share.
struct call_state {
  /// The outcome, or nullopt while the call is pending.
  std::optional<outcome_kind> outcome;
  /// A copy of outcome::reason.
  message::Reason reason = message::Reason::NONE;
  /// The explanation of a rejected or unknown outcome; a copy of outcome::text.
  std::string error_message;
  /// The log index that covers what the request read or wrote; a copy of outcome::index.
  log_index index;
  /// The staleness of a read that is not linearizable; a copy of outcome::age.
  std::optional<duration> age;
  /// The token for read-your-writes with leader-leader or leaderless replication; a copy of
  /// outcome::session_token.
  std::string session_token;
  /// The bytes of the reply.
  kj::Array<capnp::word> reply;
  /// The reader over `reply`.
  std::unique_ptr<capnp::FlatArrayMessageReader> reader;
  /// The callback that simulated_call::then() has set.
  std::function<void()> on_complete;

  /// @internal Stores `result` and runs `on_complete`.
  void complete(const understudy::outcome& result);
};

}  // namespace detail

/// A handle to the future outcome of one request. All copies refer to the same request. Advance the
/// cluster's time to let the request complete.
template <class Reply>
class simulated_call {
 public:
  /// @internal Creates a handle for `state`.
  explicit simulated_call(std::shared_ptr<detail::call_state> state) : state_(std::move(state)) {}

  /// Returns true once the call has an outcome of any kind.
  bool completed() const { return state_->outcome.has_value(); }
  /// Returns the outcome, or nullopt while the call is pending.
  std::optional<outcome_kind> outcome() const { return state_->outcome; }
  /// Returns true if the request was executed and reply() is available.
  bool done() const { return state_->outcome == outcome_kind::done; }
  /// Returns true if the service itself rejected the request because the handler threw an
  /// exception.
  bool handler_failed() const { return state_->reason == message::Reason::FAILED; }
  /// Returns the explanation for a rejected or unknown outcome.
  const std::string& error_message() const { return state_->error_message; }
  /// Returns the log index that covers everything the executed request read or wrote. See
  /// outcome::index.
  log_index index() const { return state_->index; }
  /// Returns outcome::age, the staleness of a read that is done.
  std::optional<duration> age() const { return state_->age; }
  /// Returns the token that gives later reads read-your-writes with leader-leader or leaderless
  /// replication. Requires an executed request. See outcome::session_token.
  const std::string& session_token() const { return state_->session_token; }
  /// Returns the reply. The Reader is valid while any copy of this handle exists.
  /// @throws std::logic_error if the call is not done.
  typename Reply::Reader reply() const {
    if (!done()) throw std::logic_error{"the call is not done: it has no reply"};
    return state_->reader->template getRoot<Reply>();
  }
  /// Calls `f(*this)` when the call completes, or immediately if the call is already complete.
  /// Replaces an earlier callback. `f` runs inside an actor, so `f` may read the call and the time
  /// but must not access the simulation's nodes.
  template <class F>
  void then(F f) {
    if (completed()) return f(*this);
    // The state owns the callback, so a strong reference in the callback would form a cycle.
    state_->on_complete = [weak = std::weak_ptr{state_}, f = std::move(f)] {
      if (auto state = weak.lock()) f(simulated_call{state});
    };
  }

 private:
  std::shared_ptr<detail::call_state> state_;
};

/// Submits requests to one service from one simulated node. Get a client from
/// simulated_cluster::client_at() or simulated_cluster::client_for().
class simulated_client {
 public:
  /// A function that sets the type and the body of a request.
  using request_builder = std::function<void(message::Request::Builder)>;

  /// Creates a client of `service` on the node `host`, which must outlive the client.
  /// `client_index` distinguishes the clients of one node.
  simulated_client(sim::node& host, std::string service, unsigned client_index,
                   partitioning partitions = {});
  /// Creates a client that sends to the local actor `target`, such as a singleton's proxy, instead
  /// of the service's replica. The client treats rejections from `target` as final (see
  /// service_client::options::final_rejections).
  simulated_client(sim::node& host, std::string service, unsigned client_index, actor_key target);
  /// Abandons the pending calls, which never complete and never run their callbacks.
  ~simulated_client();
  /// A client cannot be moved or copied.
  simulated_client(simulated_client&&) = delete;

  /// Submits one request of type `Request`, which `f(Request::Builder)` fills in. Does not wait for
  /// the outcome.
  template <class Request, class Reply, class Fill>
  simulated_call<Reply> call(Fill f, const submit_options& options = {}) {
    return call_any<Reply>(
        [&f](message::Request::Builder out) {
          out.setType(capnp::typeId<Request>());
          f(out.getBody().template initAs<Request>());
        },
        options);
  }
  /// Submits one request whose type is known only at run time. `f` sets the type and the body.
  template <class Reply = capnp::AnyPointer>
  simulated_call<Reply> call_any(const request_builder& f, const submit_options& options = {}) {
    return simulated_call<Reply>{submit({&f, 1}, options).front()};
  }
  /// Submits several requests as one batch, like a Redis pipeline. The requests for each partition
  /// execute in the given order.
  /// @returns one call per request, in the order of `builders`.
  template <class Reply = capnp::AnyPointer>
  std::vector<simulated_call<Reply>> pipeline(const std::vector<request_builder>& builders,
                                              const submit_options& options = {}) {
    const auto calls = submit(builders, options);
    return std::vector<simulated_call<Reply>>(calls.begin(), calls.end());
  }

  /// Returns the number of calls without an outcome.
  std::size_t pending_count() const;

 private:
  struct connection;

  std::vector<std::shared_ptr<detail::call_state>> submit(std::span<const request_builder> builders,
                                                          const submit_options& options);
  void connect();

  sim::node& node_;
  std::string service_;
  unsigned client_index_;
  /// The local actor that receives the requests. None selects the service's replica.
  actor_key target_;
  partitioning partitions_;
  std::uint64_t connection_count_ = 0;
  std::shared_ptr<connection> connection_;
};

}  // namespace understudy
