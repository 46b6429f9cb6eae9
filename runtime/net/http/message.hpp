#pragma once
/// The HTTP/1.1 requests and responses (RFC 9110, 9112) of the admin interface, with their
/// serialization and parsing. Each connection carries one request. Bodies are held completely in
/// memory.

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The maximum size of an HTTP request body in bytes.
constexpr std::size_t http_body_max = 1u << 20;

struct case_insensitive_less {
  using is_transparent = void;
  bool operator()(std::string_view a, std::string_view b) const;
};
using http_headers = std::map<std::string, std::string, case_insensitive_less>;

struct http_request {
  std::string method;  ///< GET or POST
  std::string path;    ///< The decoded URL path, without the query.
  std::string body;
  std::multimap<std::string, std::string> query = {};  ///< The decoded URL query parameters.
  http_headers headers = {};
};

struct http_response {
  int status = 200;
  std::string body;
  std::string content_type = "application/json";
  http_headers headers = {};  ///< Additional response headers.
};

/// Returns `response` in wire format. Line breaks in a header value become spaces, because a line
/// break would start a new header.
std::string serialize_http(const http_response& response, bool with_body = true);
/// Returns `request` in wire format, with `host` as the value of the Host header.
std::string serialize_http(const http_request& request, const std::string& host);

/// Parses the header line "name: value" into `out`. The values of a repeated header are joined with
/// a comma. Returns false if the line is malformed.
bool read_header(std::string_view line, http_headers& out);

/// Parses an HTTP response from all bytes that were received before the connection closed. Returns
/// nullopt if the response is truncated or malformed.
std::optional<http_response> read_response(std::string_view bytes);

}  // namespace understudy
