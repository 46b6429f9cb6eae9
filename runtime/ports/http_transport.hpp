#pragma once
/// The interface that carries the HTTP requests of effects to outside services. A live node uses
/// libcurl. In a simulation, a function of the test answers.

#include <understudy/http.hpp>

#include <stop_token>
#include <string>
#include <string_view>

namespace understudy {

/// The header with which effect::http() marks its requests.
inline constexpr const char* effect_header = "Understudy-Effect";

/// Returns the host and port of a valid URL. Errors show no other part, because the status
/// publishes them, and the credentials, the path and the query may contain secrets.
inline std::string host_of_url(std::string_view url) {
  url.remove_prefix(url.find("//") + 2);
  url = url.substr(0, url.find_first_of("/?#"));
  return std::string{url.substr(url.rfind('@') + 1)};
}

/// Exchanges one HTTP request for its response. Thread-safe. An implementation must not refer to
/// its node, because the thread of an effect can outlive the node.
class http_transport {
 public:
  virtual ~http_transport() = default;
  /// Sends `request`, which http::client has validated and completed with all headers. Blocks until
  /// the response has arrived, and returns the response whatever its status. Stops reading a
  /// body soon after the body has exceeded `request.response_bytes_max`, and returns that part.
  /// @throws std::runtime_error with the cause if the network fails, the request times out, or
  ///   `stop` is requested.
  virtual http::response exchange(const http::request& request, std::stop_token stop) = 0;
};

}  // namespace understudy
