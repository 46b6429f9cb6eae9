#pragma once
/// Sends the HTTP requests of effects with libcurl, over keep-alive connections.
///
/// Requests share only connections. Each has a libcurl handle of its own, so that no credentials,
/// cookies or options carry over. If the server closes a reused connection without a response, the
/// request fails and is not resent, because the server may have executed it (RFC 9110, 9.2.2).
///
/// The first request loads libcurl with dlopen(). Linking the library would map some thirty further
/// libraries into every program, although most programs never send a request.

#include "runtime/ports/http_transport.hpp"

#include <mutex>
#include <vector>

namespace understudy {

struct curl_connection;

class curl_transport final : public http_transport {
 public:
  curl_transport();
  ~curl_transport() override;

  /// @throws rejected if libcurl cannot parse the URL.
  http::response exchange(const http::request& request, std::stop_token stop) override;

 private:
  /// Returns the newest idle connection to `origin` that is still open, or else a new one.
  curl_connection take_connection(const std::string& origin);

  std::mutex mutex_;
  std::vector<curl_connection> idle_;  ///< Oldest first. Bounded by the descriptor budget.
};

}  // namespace understudy
