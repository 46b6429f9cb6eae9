#pragma once
/// The interface through which the clients of `lab compare` reach the nodes of a simulated cluster.
/// The tests of the clients implement it with scripted replies.
///
/// A transport is not thread-safe. Callbacks run only inside run_until(), never inside the call
/// that registers the callback.

#include "actors/testkit/lab/clients/write_tracking.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

namespace understudy::compare {

/// A node's reply to one request.
struct node_reply {
  enum class kind : std::uint8_t {
    done,
    handler_failed,  ///< The service's request handler returned an error.
    rejected,        ///< The request was definitely not executed.
    unknown,         ///< The request may have been executed, or may still be executed.
  };
  kind code = kind::unknown;
  /// The IDs of the writes that had been applied to the accessed record when the node executed the
  /// request.
  write_id_set write_ids = {};
  bool changed = false;  ///< True if the request changed a record.
};

class client_transport {
 public:
  virtual ~client_transport() = default;

  virtual duration now() const = 0;
  virtual void after(duration delay, std::function<void()> f) = 0;
  /// Processes events until `done()` returns true. Returns false if `limit` elapses first.
  [[nodiscard]] virtual bool run_until(const std::function<bool()>& done, duration limit) = 0;

  virtual std::size_t node_count() const = 0;
  /// Returns the node that holds the service's virtual IP address on `client`'s side of the
  /// network, or nullopt if no reachable node holds the address. Only meaningful with
  /// active-passive failover.
  virtual std::optional<std::size_t> vip_holder(std::uint32_t client) const = 0;
  /// Sends `request` from `client` to `node`. Calls `callback` at most once. If no reply arrives,
  /// the callback may never be called.
  virtual void send(std::uint32_t client, std::size_t node,
                    std::shared_ptr<const tracked_request> request,
                    std::function<void(const node_reply&)> callback) = 0;
};

}  // namespace understudy::compare
