#include "actors/entity/work/attempt_writes.hpp"

#include <understudy/service.hpp>

#include "runtime/core/printable.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>

#include <string_view>

namespace understudy::entities {

namespace {

/// How much of a failed response's body an error shows.
constexpr std::size_t shown_response_bytes_max = 200;

bool is_safe_method(std::string_view method) {
  return method == "GET" || method == "HEAD" || method == "OPTIONS" || method == "TRACE";
}

/// Returns the scheme, the host and the port of a valid URL in one spelling (RFC 6454, 6.2).
std::string origin_of_url(std::string_view url) {
  const bool is_secure = url.starts_with("https:");
  const std::string_view default_port = is_secure ? ":443" : ":80";
  auto host = to_lower(host_of_url(url));
  if (host.ends_with(default_port)) host.resize(host.size() - default_port.size());
  return (is_secure ? "https://" : "http://") + host;
}

std::string idempotency_key_in(const http::request& request) {
  for (const auto& [name, value] : request.headers)
    if (equals_ignoring_case(name, "Idempotency-Key")) return value;
  return {};
}

}  // namespace

std::string describe_failure(const http::request& request, const http::response& response) {
  const auto excerpt = response.body.substr(0, shown_response_bytes_max);
  return fmt::format("{} to {}: status {}{}", request.method, host_of_url(request.url),
                     int{response.status}, excerpt.empty() ? "" : ": " + printable(excerpt));
}

http::response attempt_writes::exchange(const http::request& request, std::stop_token stop) {
  auto response = is_safe_method(request.method) ? network_->exchange(request, std::move(stop))
                                                 : write(request, std::move(stop));
  if (response.ok()) return response;

  const std::lock_guard lock{mutex_};
  std::erase_if(failures_, [](const auto& each) { return each.is_checked->load(); });
  failures_.push_back({describe_failure(request, response)});
  response.status = {response.status, failures_.back().is_checked};
  return response;
}

http::response attempt_writes::write(const http::request& request, std::stop_token stop) {
  const std::pair key{origin_of_url(request.url), idempotency_key_in(request)};

  // Count the write first, because one that ends with an exception may have been executed.
  std::unique_lock lock{mutex_};
  if (used_keys_.contains(key))
    throw rejected{fmt::format(
        "{} to {} was not sent, because an earlier write of this attempt has used its "
        "Idempotency-Key; give it a key of its own, as in http().send({{.method = \"{}\", .url = "
        "url, .body = body, .headers = {{{{\"Idempotency-Key\", id() + \"-receipt\"}}}}}})",
        request.method, key.first, request.method)};
  ++unrefused_writes_;
  lock.unlock();

  auto response = network_->exchange(request, std::move(stop));

  lock.lock();
  // With "See Other", the server has executed the request (RFC 9110, 15.4.4).
  if (response.ok() || response.status == 303) used_keys_.insert(key);
  const bool is_refused = response.status >= 400 && response.status < 500;
  if (is_refused) --unrefused_writes_;
  return response;
}

bool attempt_writes::may_have_written() const {
  const std::lock_guard lock{mutex_};
  return unrefused_writes_ > 0;
}

void attempt_writes::require_checked_failures() const {
  const std::lock_guard lock{mutex_};
  for (const auto& each : failures_)
    if (!*each.is_checked)
      throw rejected{each.description + "; the handler has not checked ok() or the status"};
}

}  // namespace understudy::entities
