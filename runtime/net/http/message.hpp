#pragma once
/// HTTP/1.1 messages (RFC 9110, 9112) of the admin interface, and how they are written and read.
/// One request per connection; bodies are whole in memory.

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// Of a request.
constexpr std::size_t http_body_max = 1u << 20;

struct case_insensitive_less {
  using is_transparent = void;
  bool operator()(std::string_view a, std::string_view b) const;
};
using http_headers = std::map<std::string, std::string, case_insensitive_less>;

struct http_request {
  std::string method;  ///< GET or POST
  std::string path;    ///< decoded, without the query
  std::string body;
  std::multimap<std::string, std::string> query = {};  ///< decoded; of the URL only
  http_headers headers = {};
};

struct http_response {
  int status = 200;
  std::string body;
  std::string content_type = "application/json";
  http_headers headers = {};  ///< further ones
};

/// The bytes to send. Line ends in a header's value become spaces: they would begin a new header.
std::string serialize_http(const http_response& response, bool with_body = true);
/// `host`: as the Host header has it.
std::string serialize_http(const http_request& request, const std::string& host);

/// Splits "name: value" into `into`; a name that comes twice has both values, with a comma. False:
/// malformed.
bool read_header(std::string_view line, http_headers& out);

/// The answer that these bytes are, up to the connection's end; nullopt: it is cut off, or is none.
std::optional<http_response> read_response(std::string_view bytes);

}  // namespace understudy
