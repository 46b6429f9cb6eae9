#include "runtime/net/http/message.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <utility>

namespace understudy {

namespace {

constexpr char lower(char c) {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c;
}

constexpr bool is_alphanumeric(char c) {
  return (c >= '0' && c <= '9') || (lower(c) >= 'a' && lower(c) <= 'z');
}

/// Characters of a header's name (RFC 9110, 5.6.2).
bool is_token(std::string_view text) {
  constexpr std::string_view others = "!#$%&'*+-.^_`|~";
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    return is_alphanumeric(c) || others.find(c) != others.npos;
  });
}

std::string_view reason_of(int status) {
  constexpr std::array<std::pair<int, std::string_view>, 19> reasons{
      {{200, "OK"},
       {202, "Accepted"},
       {400, "Bad Request"},
       {403, "Forbidden"},
       {404, "Not Found"},
       {405, "Method Not Allowed"},
       {408, "Request Timeout"},
       {409, "Conflict"},
       {412, "Precondition Failed"},
       {413, "Content Too Large"},
       {415, "Unsupported Media Type"},
       {421, "Misdirected Request"},
       {422, "Unprocessable Content"},
       {431, "Request Header Fields Too Large"},
       {500, "Internal Server Error"},
       {501, "Not Implemented"},
       {503, "Service Unavailable"},
       {504, "Gateway Timeout"},
       {505, "HTTP Version Not Supported"}}};
  const auto at = std::ranges::find(reasons, status, &std::pair<int, std::string_view>::first);
  return at == reasons.end() ? "" : at->second;
}

void append_header(std::string& to, std::string_view name, std::string_view value) {
  to += name;
  to += ": ";
  for (const char c : value) to += static_cast<unsigned char>(c) < 0x20 ? ' ' : c;
  to += "\r\n";
}

/// Percent-encodes all but letters, digits and `plain`.
void append_encoded(std::string& to, std::string_view text, std::string_view plain) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  for (const char c : text) {
    if (is_alphanumeric(c) || plain.find(c) != plain.npos) {
      to += c;
      continue;
    }
    const auto byte = static_cast<std::uint8_t>(c);
    to += '%';
    to += digits[byte >> 4];
    to += digits[byte & 15];
  }
}

}  // namespace

bool case_insensitive_less::operator()(std::string_view a, std::string_view b) const {
  return std::ranges::lexicographical_compare(a, b, {}, lower, lower);
}

std::string serialize_http(const http_response& response, bool with_body) {
  std::string text = "HTTP/1.1 " + std::to_string(response.status) + " ";
  text += reason_of(response.status);
  text += "\r\n";
  append_header(text, "Content-Type", response.content_type);
  append_header(text, "Content-Length", std::to_string(response.body.size()));
  append_header(text, "Connection", "close");
  for (const auto& [name, value] : response.headers) append_header(text, name, value);
  text += "\r\n";
  if (with_body) text += response.body;
  return text;
}

// HTTP/1.0, which has no chunked answers.
std::string serialize_http(const http_request& request, const std::string& host) {
  std::string text = request.method + " ";
  append_encoded(text, request.path, "/-._~");
  char before = '?';
  for (const auto& [name, value] : request.query) {
    text += std::exchange(before, '&');
    append_encoded(text, name, "-._~");
    text += '=';
    append_encoded(text, value, "-._~");
  }
  text += " HTTP/1.0\r\n";
  append_header(text, "Host", host);
  append_header(text, "Connection", "close");
  if (request.method == "POST") {
    append_header(text, "Content-Type", "application/json");
    append_header(text, "Content-Length", std::to_string(request.body.size()));
  }
  for (const auto& [name, value] : request.headers) append_header(text, name, value);
  return text + "\r\n" + request.body;
}

bool read_header(std::string_view line, http_headers& out) {
  const auto colon = line.find(':');
  if (colon == line.npos || !is_token(line.substr(0, colon))) return false;
  auto value = line.substr(colon + 1);
  const auto first = value.find_first_not_of(" \t");
  value = first == value.npos ? "" : value.substr(first, value.find_last_not_of(" \t") - first + 1);
  if (std::ranges::any_of(value, [](char c) { return c == '\0' || c == '\r'; })) return false;
  auto [at, added] = out.emplace(line.substr(0, colon), value);
  if (!added) at->second.append(", ").append(value);
  return true;
}

std::optional<http_response> read_response(std::string_view bytes) {
  const auto head_end = bytes.find("\r\n\r\n");
  if (!bytes.starts_with("HTTP/1.") || head_end == bytes.npos) return std::nullopt;
  constexpr std::size_t status_at = 9;  // "HTTP/1.1 200"
  http_response response;
  const auto status = bytes.substr(status_at, 3);
  if (std::from_chars(status.data(), status.data() + status.size(), response.status).ptr !=
      status.data() + 3)
    return std::nullopt;
  auto head = bytes.substr(0, head_end + 2);
  for (auto at = head.find("\r\n") + 2; at < head.size(); at = head.find("\r\n", at) + 2)
    if (!read_header(head.substr(at, head.find("\r\n", at) - at), response.headers))
      return std::nullopt;
  response.body = bytes.substr(head_end + 4);
  if (const auto length = response.headers.find("Content-Length");
      length != response.headers.end() && length->second != std::to_string(response.body.size()))
    return std::nullopt;
  const auto type = response.headers.find("Content-Type");
  response.content_type = type == response.headers.end() ? "" : type->second;
  return response;
}

}  // namespace understudy
