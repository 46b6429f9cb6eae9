#include "runtime/net/http/origin_check.hpp"

#include "runtime/config/node_endpoints.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <array>
#include <string_view>

namespace understudy {

namespace {

/// "host.example:8101" and "[::1]:8101" without the port and the brackets.
std::string host_without_port(std::string_view authority) {
  if (authority.starts_with('[')) return std::string{authority.substr(1, authority.find(']') - 1)};
  auto host = authority.substr(0, authority.rfind(':'));
  if (host.ends_with('.')) host.remove_suffix(1);
  return std::string{host};
}

bool is_ip_address(const std::string& host) {
  std::array<unsigned char, 16> bytes{};
  return ::inet_pton(AF_INET, host.c_str(), bytes.data()) == 1 ||
         ::inet_pton(AF_INET6, host.c_str(), bytes.data()) == 1;  // "::ffff:10.0.0.1" has dots
}

std::string host_header_of(const http_headers& headers) {
  const auto at = headers.find("Host");
  return at == headers.end() ? "" : at->second;
}

}  // namespace

std::string check_origin(const http_headers& headers, bool uses_tls) {
  if (const auto origin = headers.find("Origin"); origin != headers.end()) {
    const auto scheme = origin->second.find("://");
    if (scheme == std::string::npos || (uses_tls && !origin->second.starts_with("https://")) ||
        !equals_ignoring_case(origin->second.substr(scheme + 3), host_header_of(headers)))
      return "cross-origin requests are rejected, unless they go to a service from an origin in "
             "http_origins of [cluster]";
  }
  return {};
}

http_headers cors_headers(const http_request& request, const std::vector<std::string>& origins) {
  const auto origin = request.headers.find("Origin");
  if (origin == request.headers.end() || std::ranges::count(origins, origin->second) == 0 ||
      !(is_service_request(request) || request.path == "/api/v1/services"))
    return {};
  return {{"Access-Control-Allow-Origin", origin->second},
          {"Access-Control-Expose-Headers",
           "ETag, Location, Understudy-Age-Ms, Understudy-Index, Understudy-User"},
          {"Vary", "Origin"}};
}

http_response preflight_response(http_headers headers) {
  if (headers.empty()) {
    auto refusal = http_error(
        405,
        "OPTIONS is only for the paths of services, from an origin in http_origins of [cluster]");
    refusal.headers.emplace("Allow", "GET, HEAD, POST, DELETE");
    return refusal;
  }
  headers.insert({{"Access-Control-Allow-Methods", "GET, POST, DELETE"},
                  {"Access-Control-Allow-Headers",
                   "Authorization, Content-Type, Idempotency-Key, If-Match, Last-Event-ID, Prefer, "
                   "Understudy-Retry-Age, traceparent, tracestate"},
                  {"Access-Control-Max-Age", "600"}});
  return {.body = "{}", .headers = std::move(headers)};
}

std::string check_host(const http_headers& headers, const std::vector<std::string>& names) {
  const auto host = host_without_port(host_header_of(headers));
  // Names without a dot, as localhost, are not in the public DNS. Without a Host it is no browser.
  if (host.find('.') == host.npos || is_ip_address(host) ||
      std::ranges::any_of(names, [&](const std::string& name) {
        return equals_ignoring_case(without_final_dot(name), host);
      }))
    return {};
  return "the Host header does not name this node: use the node's IP address, or add the name to "
         "http_hosts in [cluster]";
}

}  // namespace understudy
