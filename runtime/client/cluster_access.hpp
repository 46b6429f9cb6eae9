#pragma once
/// The validated settings of a client outside the cluster.

#include "runtime/core/transport/client_credentials.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy::outside {

struct node_address {
  endpoint admin;
  std::string certificate_name;
  /// CLUSTER/NODE, or empty if unknown. Any other node refuses a request for this identity.
  std::string identity = {};
};

using node_ref = std::shared_ptr<const node_address>;

struct cluster_access {
  std::vector<node_address>
      nodes;  ///< The seeds, from which the client learns the other nodes. Never empty.
  client_credentials credentials;
  std::chrono::milliseconds timeout;
  std::chrono::milliseconds attempt_timeout;
  std::function<void(const std::string&)> report_error;  ///< Never throws.

  /// Runs `callback`, which calls the user's code, and reports an exception from the callback.
  void run_callback(const std::function<void()>& callback) const {
    try {
      callback();
    } catch (const std::exception& e) {
      report_error(std::string{"a callback threw an exception: "} + e.what());
    } catch (...) {
      report_error("a callback threw an exception that is not a std::exception");
    }
  }
};

}  // namespace understudy::outside
