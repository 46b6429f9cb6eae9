#include "runtime/live/net/http/origin_check.hpp"

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include <algorithm>
#include <string_view>

namespace understudy {

namespace {

/// Returns the host of "host.example:8101" or "[::1]:8101", without the port and the brackets.
std::string host_without_port(std::string_view authority) {
  if (authority.starts_with('[')) return std::string{authority.substr(1, authority.find(']') - 1)};
  auto host = authority.substr(0, authority.rfind(':'));
  if (host.ends_with('.')) host.remove_suffix(1);
  return std::string{host};
}

std::string_view host_header_of(const http_headers& headers) {
  const auto at = headers.find("Host");
  if (at == headers.end()) return {};
  return at->second;
}

/// Returns the CORS headers for a page of `origin`, or none if the page must not read the response.
http_headers cors_headers(const http_request& request, const std::string& origin,
                          const std::vector<std::string>& allowed) {
  const bool is_allowed = std::ranges::count(allowed, origin) > 0;
  const bool is_for_services = is_service_request(request) || request.path == "/api/v1/services";
  if (!is_allowed || !is_for_services) return {};
  return {{"Access-Control-Allow-Origin", origin},
          {"Access-Control-Expose-Headers",
           "ETag, Location, Understudy-Age-Ms, Understudy-Index, Understudy-User"},
          {"Vary", "Origin"}};
}

/// Returns the response to OPTIONS, with which a browser asks what a foreign page may send.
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

}  // namespace

origin_decision check_origin(const http_request& request, const node_context* node, bool uses_tls) {
  origin_decision decision;

  // Only a browser sends Origin. A request without the header is never foreign.
  if (const auto header = request.headers.find("Origin"); header != request.headers.end()) {
    const auto& origin = header->second;
    constexpr std::string_view separator = "://";
    const auto scheme_end = origin.find(separator);
    const bool has_accepted_scheme =
        scheme_end != std::string::npos && (!uses_tls || origin.starts_with("https://"));
    decision.is_foreign =
        !has_accepted_scheme || !equals_ignoring_case(origin.substr(scheme_end + separator.size()),
                                                      host_header_of(request.headers));
    if (node != nullptr && node->access.settings)
      decision.cors =
          cors_headers(request, origin, node->access.settings->current()->parsed.http_origins);
  }

  // A foreign page reaches the handler only if the settings allow its origin.
  if (request.has_method("OPTIONS"))
    decision.response = preflight_response(decision.cors);
  else if (decision.is_foreign && decision.cors.empty())
    decision.response =
        http_error(403,
                   "cross-origin requests are rejected, unless they go to a service "
                   "from an origin in http_origins of [cluster]");
  return decision;
}

void adapt_to_browser(http_response& response, const http_headers& cors, bool is_watch) {
  if (is_watch && response.status == 503)
    response = {200, "retry: 1000\n\nevent: stale\ndata: " + response.body + "\n\n",
                "text/event-stream"};
  // A cache or a CDN would otherwise give the reply for one user to another. Pages set the header.
  response.headers.emplace("Cache-Control", "no-store");
  response.headers.insert(cors.begin(), cors.end());
}

status check_host(const http_headers& headers, const std::vector<std::string>& names) {
  const auto host = host_without_port(host_header_of(headers));
  // Names without a dot, as localhost, are not in the public DNS. Without a Host it is no browser.
  if (host.find('.') == host.npos || is_ip_address(host)) return done{};

  const auto matches_host = [&](const std::string& name) {
    return equals_ignoring_case(without_final_dot(name), host);
  };
  if (std::ranges::any_of(names, matches_host)) return done{};
  return failure{
      errc::not_permitted,
      "the Host header does not name this node: use the node's IP address, or add the name to "
      "http_hosts in [cluster]"};
}

}  // namespace understudy
