#pragma once
/// Follows the HTTP requests of one attempt of an effect, to know what the attempt has written, and
/// which failures it has ignored. A *write* is a request whose method is not safe (RFC
/// 9110, 9.2.1).

#include "runtime/ports/http_transport.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::entities {

/// Describes a failed `response` by the host, the status and the start of the body.
std::string describe_failure(const http::request& request, const http::response& response);

class attempt_writes final : public http_transport {
 public:
  /// Passes the requests on to `network`, which must not be null.
  explicit attempt_writes(std::shared_ptr<http_transport> network) : network_(std::move(network)) {}

  /// Throws `rejected`, and sends nothing, for a write whose `Idempotency-Key` has succeeded at the
  /// same origin. The server would take it for a repetition, and report a success without running
  /// it. Numbering the requests is no cure, because a later attempt may take another branch.
  http::response exchange(const http::request& request, std::stop_token stop) override;
  /// Returns true if a write was sent, and has not been refused with a status from 400 to 499.
  bool may_have_written() const;
  /// Throws `rejected` if a response has failed, and nobody has read its status.
  void require_checked_failures() const;

 private:
  struct failed_response {
    std::string description;
    std::shared_ptr<std::atomic<bool>> is_checked = std::make_shared<std::atomic<bool>>();
  };

  http::response write(const http::request& request, std::stop_token stop);

  const std::shared_ptr<http_transport> network_;
  mutable std::mutex mutex_;  ///< A handler may send from several threads.
  std::size_t unrefused_writes_ = 0;
  std::vector<failed_response> failures_;
  std::set<std::pair<std::string, std::string>> used_keys_;  ///< Each with its origin.
};

}  // namespace understudy::entities
