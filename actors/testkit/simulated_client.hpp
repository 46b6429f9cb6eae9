#pragma once
/// A client in a simulated cluster. The client submits requests from one node, as an actor on that
/// node would, and records the outcome of each request.
///
/// @code
///   auto bid = cluster.client_at("a").call<Bid>(understudy::ref<auction>{"lot-0"},
///                                               [](auto request) { request.setAmount(7); });
///   EXPECT_TRUE(bid.wait().done());
/// @endcode
///
/// A call completes as done, rejected (certainly not executed) or unknown. If the client's node
/// goes down, the pending calls complete as unknown, as for a real client whose connection breaks.
/// A call from a node that is down is rejected. A watch ends when its node goes down.
///
/// A callback or a coroutine may call and watch. Such a call starts as a further event at the same
/// virtual time, because the simulation runs only one node at a time.

#include <understudy/caller.hpp>
#include <understudy/service.hpp>

#include "runtime/core/config/patterns.hpp"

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

/// Calls and watches from one simulated node. Get a client from simulated_cluster::client_at() or
/// simulated_cluster::client_for(). The functions of `caller` reach every receiver of the program.
/// The functions of this class, which take no address, send to the record-level handlers of the
/// client's own service.
class simulated_client final : public caller, private detail::call_transport {
 public:
  using caller::call;
  /// A function that sets the type and the body of a request.
  using request_builder = std::function<void(message::Request::Builder)>;

  /// Creates a client of `service` on the node `host`, which must outlive the client.
  /// `client_index` distinguishes the clients of one node. With `replication`, the client rejects
  /// the options that the pattern cannot keep, as a node's gateway does.
  simulated_client(sim::node& host, std::string service, unsigned client_index,
                   partitioning partitions = {},
                   std::optional<replication_pattern> replication = {});
  /// Abandons the pending calls, which never complete and never run their callbacks.
  ~simulated_client() override;
  /// A client cannot be moved or copied.
  simulated_client(simulated_client&&) = delete;

  /// Submits one request of type `Request`, which `f(Request::Builder)` fills in. Does not wait for
  /// the outcome.
  template <class Request, class Reply, class Fill>
  detail::handle_for<call_result<Reply>, submit_options> call(Fill f,
                                                              const submit_options& options = {}) {
    return call_any<Reply>(
        [&f](message::Request::Builder out) {
          out.setType(capnp::typeId<Request>());
          f(out.getBody().template initAs<Request>());
        },
        options);
  }
  /// Submits one request whose type is known only at run time. `f` sets the type and the body.
  template <class Reply = capnp::AnyPointer>
  call_result<Reply> call_any(const request_builder& f, const submit_options& options = {}) {
    return call_result<Reply>{submit({&f, 1}, options).front()};
  }
  /// Submits several requests as one batch, like a Redis pipeline. The requests for each partition
  /// execute in the given order.
  /// @returns one call per request, in the order of `builders`.
  template <class Reply = capnp::AnyPointer>
  std::vector<call_result<Reply>> pipeline(const std::vector<request_builder>& builders,
                                           const submit_options& options = {}) {
    const auto calls = submit(builders, options);
    return std::vector<call_result<Reply>>(calls.begin(), calls.end());
  }

  /// Returns the number of calls without an outcome.
  std::size_t pending_count() const;

 private:
  struct connection;
  using call_list = std::vector<std::shared_ptr<detail::call_state>>;

  std::vector<std::shared_ptr<detail::call_state>> submit(std::span<const request_builder> builders,
                                                          const submit_options& options);
  void send_batch(const call_list& calls, std::span<const request_builder> builders,
                  const submit_options& options);
  void send_call(const std::shared_ptr<detail::call_state>& started, detail::call_request request);
  /// Runs `send`, which starts `calls`, after the running actor has returned.
  void queue(call_list calls, std::function<void()> send);
  /// Returns true, and rejects `calls`, if the node is down.
  bool reject_if_down(const call_list& calls) const;
  void connect();
  /// Returns a pending call whose wait() advances the simulation.
  std::shared_ptr<detail::call_state> make_call(duration timeout = {});
  detail::call_transport& transport() override { return *this; }
  std::shared_ptr<detail::call_state> start_call(detail::call_request request) override;
  void start_watch(std::shared_ptr<detail::watch_state> watch) override;

  sim::node& node_;
  std::string service_;
  unsigned client_index_;
  partitioning partitions_;
  std::optional<replication_pattern> replication_;
  std::uint64_t connection_count_ = 0;
  std::shared_ptr<connection> connection_;
  /// The calls that wait in queue(). The events hold weak pointers, because they can outlive the
  /// client.
  std::shared_ptr<call_list> queued_ = std::make_shared<call_list>();
};

}  // namespace understudy
