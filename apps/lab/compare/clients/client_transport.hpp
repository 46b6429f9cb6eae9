#pragma once
/// How the clients of a comparison reach the nodes: over a simulated cluster, or over sockets.
/// Clients are the same for both, so that their figures can be compared.
///
/// Used by one thread. What is handed over is called by run_until(), never from within a call.

#include "apps/lab/compare/clients/write_tracking.hpp"
#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

namespace understudy::compare {

/// What came back from a node.
struct node_reply {
  enum class kind : std::uint8_t {
    done,
    handler_failed,  ///< the service itself said no
    rejected,        ///< certainly not executed
    unknown,         ///< it may have been executed, or may be yet
  };
  kind code = kind::unknown;
  write_id_set write_ids = {};  ///< that the record had when the request was executed
  bool changed = false;         ///< the request changed something
};

class client_transport {
 public:
  virtual ~client_transport() = default;

  virtual duration now() const = 0;
  virtual void after(duration delay, std::function<void()> f) = 0;
  /// Until `done()`, which is asked now and then. False: the limit passed.
  [[nodiscard]] virtual bool run_until(const std::function<bool()>& done, duration limit) = 0;

  virtual std::size_t node_count() const = 0;
  /// Where the service's one address is, as that client's side of the network sees it; nullopt:
  /// nowhere. Only with one address.
  virtual std::optional<std::size_t> vip_holder(std::uint32_t client) const = 0;
  /// `then` is called at most once; never when no answer comes.
  virtual void send(std::uint32_t client, std::size_t node,
                    std::shared_ptr<const tracked_request> request,
                    std::function<void(const node_reply&)> callback) = 0;
};

}  // namespace understudy::compare
