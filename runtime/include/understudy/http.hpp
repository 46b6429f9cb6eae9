#pragma once
/// The HTTP client with which an effect calls an outside service.
///
/// @code
///   const auto response = http().post("https://pay.example.com/charges", json);
///   if (response.status == 402) throw understudy::rejected{response.body};
///   if (!response.ok()) throw std::runtime_error{response.body};
/// @endcode
///
/// A failure that a later attempt may not meet throws std::runtime_error, so that the effect is
/// retried. In a simulated cluster, `cluster_options::answer_http` replaces the network.

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <utility>

namespace understudy {

class http_transport;

/// Fails the attempt of an effect, and delays the next attempt, also across a failover.
struct retry_after : std::runtime_error {
  /// Asks for a delay of at least `length`. `text` describes the failure.
  [[nodiscard("throw the retry_after")]] explicit retry_after(
      std::chrono::duration<double, std::milli> length,
      const std::string& text = "the effect has asked for a delay")
      : std::runtime_error(text), delay(length) {}

  /// The shortest time until the next attempt.
  std::chrono::duration<double, std::milli> delay;
};

namespace http {

/// A request to an outside service.
struct request {
  /// The method, such as "PUT".
  std::string method = "GET";
  /// An absolute URL that starts with `http://` or `https://`.
  std::string url = {};
  /// The body. Must be empty for GET and HEAD.
  std::string body = {};
  /// The Content-Type of a body that is not empty.
  std::string content_type = "application/json";
  /// Further headers by name. An `Idempotency-Key` replaces the default key. A further write
  /// to the same origin needs a key of its own, such as `id() + "-receipt"`.
  std::map<std::string, std::string> headers = {};
  /// Limits the whole request, from the name lookup to the last byte of the response.
  std::chrono::milliseconds timeout = std::chrono::seconds{10};
  /// The size of the largest response body that the client accepts.
  std::size_t response_bytes_max = 8u << 20;
};

/// An HTTP status code, which converts to `int`. If the status of a response is not from 200 to
/// 299, and the effect's handler returns without having read it, the attempt is rejected.
class status_code {
 public:
  /// Creates the status `value`.
  status_code(int value) : value_(value) {}  // NOLINT(google-explicit-constructor)
  /// @internal Creates a status that sets `is_read` when any thread reads it.
  status_code(int value, std::shared_ptr<std::atomic<bool>> is_read)
      : value_(value), is_read_(std::move(is_read)) {}
  /// Returns the code.
  operator int() const {  // NOLINT(google-explicit-constructor)
    if (is_read_) *is_read_ = true;
    return value_;
  }

 private:
  friend class client;

  int value_;
  std::shared_ptr<std::atomic<bool>> is_read_;
};

/// The response of an outside service.
struct [[nodiscard("a status such as 404 throws nothing: check ok()")]] response {
  /// The HTTP status code.
  status_code status = 200;
  /// The complete body.
  std::string body = {};
  /// The headers, by their names in lowercase. Commas separate the values of a repeated header.
  std::map<std::string, std::string> headers = {};

  /// Returns true if the status is between 200 and 299.
  bool ok() const {
    return status >= 200 && status < 300;
  }
};

/// Sends blocking HTTP requests for one attempt of an effect. The client verifies TLS certificates
/// against the system's roots, and follows no redirects.
class client {
 public:
  /// @internal Creates a client that sends `idempotency_key` with each request, and that gives up
  ///   once `stop` is requested. With a null `transport`, every request fails. `now_ms` is the time
  ///   since the Unix epoch.
  client(std::shared_ptr<http_transport> transport, std::string idempotency_key,
         std::stop_token stop, std::int64_t now_ms = 0);

  /// Sends `outgoing` with the effect's id as `Idempotency-Key`, and waits for the response. The
  /// header `Understudy-Effect` makes a node's address `admin` demand a login for the request.
  /// @returns any response whose status is not 407, 408, 429 or 5xx.
  /// @throws std::runtime_error for those statuses, a network error, a timeout, a response that is
  ///   too large, and a stop request. The service may have executed the request nevertheless.
  /// @throws retry_after instead, with at most a day, if such a response has a `Retry-After`.
  /// @throws rejected if the URL, the method, a header or the timeout is invalid, or if a write of
  ///   this attempt has succeeded at the same origin under the same key. Nothing was sent.
  response send(request outgoing) const;
  /// Like send(), for a GET of `url`.
  response get(std::string url) const;
  /// Like send(), for a POST of the JSON text `body` to `url`.
  response post(std::string url, std::string body) const;

 private:
  std::shared_ptr<http_transport> transport_;
  std::string idempotency_key_;
  std::stop_token stop_;
  std::int64_t now_ms_;
};

}  // namespace http
}  // namespace understudy
