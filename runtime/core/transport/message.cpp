#include "runtime/core/transport/message.hpp"

#include "runtime/core/json/json.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/entity_path.hpp"

#include <kj/compat/url.h>
#include <kj/encoding.h>

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "messages/http.capnp.h"

namespace understudy {

namespace {

std::string percent_encode(std::string_view text) {
  return kj::encodeUriComponent(kj::arrayPtr(text.data(), text.size())).cStr();
}

/// The characters of a path that need neither encoding nor a further check.
constexpr auto is_verbatim_character = [] {
  std::array<bool, 256> table{};
  for (std::size_t i = 0; i < 128; ++i) table[i] = is_ascii_alnum(static_cast<char>(i));
  for (const unsigned char each : std::string_view{"/:-_"}) table[each] = true;
  return table;
}();

/// Returns the text after the status code, or an empty text, which HTTP allows (RFC 9112, 4).
const char* reason_phrase(int status) {
  constexpr std::array<std::pair<int, const char*>, 21> reasons{
      {{200, "OK"},
       {202, "Accepted"},
       {400, "Bad Request"},
       {401, "Unauthorized"},
       {403, "Forbidden"},
       {404, "Not Found"},
       {405, "Method Not Allowed"},
       {408, "Request Timeout"},
       {409, "Conflict"},
       {410, "Gone"},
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
  const auto at = std::ranges::find(reasons, status, &std::pair<int, const char*>::first);
  return at == reasons.end() ? "" : at->second;
}

}  // namespace

bool case_insensitive_less::operator()(std::string_view a, std::string_view b) const {
  // A request looks up many headers that it lacks, and the sizes settle most of those comparisons.
  if (a.size() != b.size()) return a.size() < b.size();
  for (std::size_t i = 0; i < a.size(); ++i) {
    // Most clients spell a name as the server does.
    if (a[i] == b[i]) continue;
    const char x = ascii_lower(a[i]);
    const char y = ascii_lower(b[i]);
    if (x != y) return x < y;
  }
  return false;
}

http_response http_error(int status, std::string_view text) {
  return {status,
          make_json<message::HttpError>([&](auto out) { out.setError(std::string{text}); })};
}

http_response http_failure(int status, const char* outcome, const std::string& reason,
                           std::string_view text, const std::string& code) {
  return {status, make_json<message::HttpOutcome>([&](auto out) {
            out.setOutcome(outcome);
            out.setReason(reason);
            out.setText(std::string{text});
            if (!code.empty()) out.setCode(code);
          })};
}

http_response http_status(int status, const char* word, const std::string& warning) {
  return {status, make_json<message::HttpStatus>([&](auto out) {
            out.setStatus(word);
            if (!warning.empty()) out.setWarning(warning);
          })};
}

bool is_open_to_all(const http_request& request) {
  if (!request.has_method("GET")) return false;
  return request.path == "/healthz" || request.path == "/readyz" ||
         request.path == "/api/v1/node-keys";
}

bool is_service_request(const http_request& request) {
  constexpr std::string_view prefix = "/api/v1/services/";
  const std::string_view path = request.path;
  return path.starts_with(prefix) && path.find('/', prefix.size()) != std::string_view::npos;
}

bool is_for_operators(const http_request& request) {
  return request.port == http_port::admin && !is_service_request(request);
}

bool is_from_public(const http_request& request) {
  return request.is_from_program ||
         (request.port == http_port::application && request.client.user.empty());
}

share_holder share_holder_of(const http_request& request) {
  if (is_from_public(request)) return {{}, request.end_user ? request.end_user->name : ""};

  // The right to name a caller may be checked later, because an end user adds nothing to the
  // share of its user.
  const auto named = request.headers.find(caller_header);
  if (named == request.headers.end()) return {request.client.user};
  return {request.client.user, named->second};
}

http_response without_cluster_details(http_response response) {
  if (response.status < 500 || response.has_application_text) return response;
  capnp::MallocMessageBuilder arena;
  const auto original = read_json<message::HttpOutcome>(response.body, arena);
  const std::string outcome = original.getOutcome();

  const char* text = "the service is unavailable; retry later";
  if (outcome == "unknown")
    text = "the request may or may not have been executed";
  else if (response.status == 500)
    text = "internal error";
  response.body = outcome.empty() ? http_error(response.status, text).body
                                  : http_failure(response.status, outcome.c_str(),
                                                 original.getReason(), text, original.getCode())
                                        .body;
  return response;
}

bool names_media_type(const http_request& request, const char* header, std::string_view type) {
  const auto found = request.headers.find(header);
  if (found == request.headers.end() || found->second.size() < type.size()) return false;

  // The value is a list such as "text/html, application/json;q=0.5", in any case and spacing.
  const auto value = to_lower(found->second);
  const auto at = value.find(type);
  if (at == value.npos) return false;

  // The entry refuses the type if its weight consists only of zeros, as in "q=0" and "q=0.0".
  constexpr std::string_view weight_marker = ";q=";
  auto entry = value.substr(at, value.find(',', at) - at);
  std::erase(entry, ' ');
  const auto weight = entry.find(weight_marker);
  if (weight == entry.npos) return true;
  return entry.find_first_not_of("0.", weight + weight_marker.size()) != entry.npos;
}

http_headers login_challenge(bool has_own_login) {
  if (has_own_login) return {{"WWW-Authenticate", "Bearer"}};
  return {{"WWW-Authenticate", "Basic realm=\"understudy\""}};
}

bool is_verbatim_path(std::string_view target) {
  char previous = 0;
  for (const char c : target) {
    const bool ends_empty_segment = c == '/' && previous == '/';
    if (ends_empty_segment || !is_verbatim_character[static_cast<unsigned char>(c)]) return false;
    previous = c;
  }
  return target.starts_with('/');
}

std::string encode_target(const http_request& request) {
  // KJ also encodes the slashes between the segments, so restore those.
  constexpr std::string_view encoded_slash = "%2F";
  auto target = is_verbatim_path(request.path) ? request.path : percent_encode(request.path);
  for (auto at = target.find(encoded_slash); at != target.npos; at = target.find(encoded_slash, at))
    target.replace(at, encoded_slash.size(), "/");

  char separator = '?';
  for (const auto& [name, value] : request.query) {
    target += separator + percent_encode(name) + '=' + percent_encode(value);
    separator = '&';
  }
  return target;
}

bool decode_target(const char* target, http_request& request) {
  const bool is_absolute = target[0] != '/';
  const auto context = is_absolute ? kj::Url::HTTP_PROXY_REQUEST : kj::Url::HTTP_REQUEST;
  KJ_IF_MAYBE (url, kj::Url::tryParse(target, context)) {
    const auto copy = [](const kj::String& text) { return std::string{text.cStr(), text.size()}; };
    if (is_absolute) request.headers.insert_or_assign("Host", copy(url->host));

    // Join the decoded segments. A slash inside a segment was sent as %2F, so note its position.
    for (const auto& segment : url->path) {
      request.path += '/';
      for (const char c : segment) {
        if (c == '/') request.encoded_slashes.push_back(request.path.size());
        request.path += c;
      }
    }
    if (url->hasTrailingSlash || url->path.empty()) request.path += '/';

    for (const auto& each : url->query) request.query.emplace(copy(each.name), copy(each.value));
    return true;
  }
  return false;
}

std::string serialize_http_head(const http_response& response, const http_framing& framing) {
  using namespace std::string_view_literals;
  constexpr std::size_t usual_head_bytes = 256;
  std::string head;
  head.reserve(usual_head_bytes);
  head.append("HTTP/1.1 "sv).append(std::to_string(response.status)).append(" "sv);
  head.append(reason_phrase(response.status)).append("\r\n"sv);

  if (framing.is_last) head.append("Connection: close\r\n"sv);
  if (framing.is_chunked) head.append("Transfer-Encoding: chunked\r\n"sv);
  if (framing.length)
    head.append("Content-Length: "sv).append(std::to_string(*framing.length)).append("\r\n"sv);

  // A line break in a value would let a client inject a header.
  const auto add = [&head](std::string_view name, std::string_view value) {
    head.append(name).append(": "sv).append(value);
    for (char& c : std::span{head}.last(value.size()))
      if (static_cast<unsigned char>(c) < ' ') c = ' ';
    head.append("\r\n"sv);
  };
  add("Content-Type", response.content_type);
  for (const auto& [name, value] : response.headers) add(name, value);
  head.append("\r\n"sv);
  return head;
}

std::string serialize_http(const http_response& response) {
  return serialize_http_head(response, {.is_last = true, .length = response.body.size()}) +
         response.body;
}

}  // namespace understudy
