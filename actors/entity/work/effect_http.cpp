// Implements <understudy/http.hpp>: the rules that are the same on a real and a simulated network.
#include <understudy/http.hpp>
#include <understudy/service.hpp>

#include "actors/entity/work/attempt_writes.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/ports/http_transport.hpp"

#include <algorithm>
#include <ctime>
#include <iomanip>
#include <optional>
#include <sstream>
#include <utility>

namespace understudy::http {

namespace {

/// The limit of `Retry-After` keeps a wrong header from stopping a flow for years.
constexpr std::int64_t retry_after_seconds_max = 86'400;

/// Returns true if `text` is a token (RFC 9110, 5.6.2), as a method and a header's name must be.
bool is_http_token(std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [](char c) {
    return c > ' ' && c <= '~' &&
           std::string_view{"\"(),/:;<=>?@[\\]{}"}.find(c) == std::string::npos;
  });
}

bool has_header(const request& outgoing, const char* name) {
  return std::ranges::any_of(outgoing.headers, [name](const auto& each) {
    return equals_ignoring_case(each.first, name);
  });
}

/// Checks that `outgoing` can be sent.
status validate_outgoing_request(const request& outgoing) {
  const auto& url = outgoing.url;
  const bool has_scheme = url.starts_with("http://") || url.starts_with("https://");
  if (!has_scheme || host_of_url(url).empty())
    return failure{errc::invalid_input, "the URL must start with http:// or https:// and a host"};
  if (url.find(' ') != url.npos || printable(url) != url)
    return failure{errc::invalid_input,
                   "the URL contains a space or a control character; percent-encode the character"};

  if (!is_http_token(outgoing.method))
    return failure{errc::invalid_input, "the method must be a word such as GET or POST"};
  if (!outgoing.body.empty() && (outgoing.method == "GET" || outgoing.method == "HEAD"))
    return failure{errc::invalid_input, "GET and HEAD have no body; choose another method"};
  if (outgoing.timeout.count() <= 0)
    return failure{errc::invalid_input, "the timeout must be positive"};

  // A line break would let a value inject further headers.
  for (const auto& [name, value] : outgoing.headers)
    if (!is_http_token(name) || value.find_first_of(std::string_view{"\r\n\0", 3}) != value.npos)
      return failure{errc::invalid_input,
                     "the name of a header is invalid, or its value contains a line break"};
  if (has_header(outgoing, "Content-Length") || has_header(outgoing, "Transfer-Encoding"))
    return failure{
        errc::invalid_input,
        "the client sets the length of the body; omit Content-Length and Transfer-Encoding"};
  return done{};
}

/// Returns the seconds since the Unix epoch of a date in the form of RFC 9110, 5.6.7, or nullopt.
std::optional<std::int64_t> parse_http_date(const std::string& text) {
  std::tm parts{};
  std::istringstream in{text};
  in.imbue(std::locale::classic());
  if (!(in >> std::get_time(&parts, "%a, %d %b %Y %H:%M:%S GMT"))) return std::nullopt;
  return ::timegm(&parts);
}

/// Returns the delay that `Retry-After` asks for, or 0.
std::chrono::seconds requested_delay(std::map<std::string, std::string> headers,
                                     std::int64_t now_ms) {
  const auto& text = headers["retry-after"];
  std::int64_t seconds = std::strtoll(text.c_str(), nullptr, 10);

  // The header may also be a date. It counts from the server's `Date`, since the clocks may differ.
  if (const auto date = parse_http_date(text))
    seconds = *date - parse_http_date(headers["date"]).value_or(now_ms / 1000);
  return std::chrono::seconds{std::clamp<std::int64_t>(seconds, 0, retry_after_seconds_max)};
}

/// Turns the names of the headers to lowercase, and joins the values of equal names.
void normalize_headers(response& received) {
  for (const auto& [name, value] : std::exchange(received.headers, {})) {
    auto& joined = received.headers[to_lower(name)];
    joined += (joined.empty() ? "" : ", ") + value;
  }
}

}  // namespace

client::client(std::shared_ptr<http_transport> transport, std::string idempotency_key,
               std::stop_token stop, std::int64_t now_ms)
    : transport_(std::move(transport)),
      idempotency_key_(std::move(idempotency_key)),
      stop_(std::move(stop)),
      now_ms_(now_ms) {}

response client::send(request outgoing) const {
  // The key is the same in every attempt, so that the server can recognize a repetition.
  if (!has_header(outgoing, "Idempotency-Key"))
    outgoing.headers["Idempotency-Key"] = idempotency_key_;
  // A client may have chosen the URL, which could name a node's own `admin` address.
  if (!has_header(outgoing, effect_header)) outgoing.headers[effect_header] = "1";
  if (!outgoing.body.empty() && !has_header(outgoing, "Content-Type"))
    outgoing.headers["Content-Type"] = outgoing.content_type;

  // An invalid request ends the effect, whereas all failures below cause a retry.
  if (const auto valid = validate_outgoing_request(outgoing); !valid)
    throw rejected{"invalid HTTP request: " + valid.error().text};
  const auto failed = [&outgoing](const std::string& cause) {
    return retry_after{{}, outgoing.method + " to " + host_of_url(outgoing.url) + ": " + cause};
  };
  if (!transport_) throw failed("a simulation has no network; set cluster_options::answer_http");
  if (stop_.stop_requested()) throw failed("the effect was stopped");

  response received;
  try {
    received = transport_->exchange(outgoing, stop_);
  } catch (const rejected&) {
    throw;
  } catch (const std::runtime_error& e) {
    throw failed(e.what());
  }
  if (received.body.size() > outgoing.response_bytes_max)
    throw failed("the response exceeds " + std::to_string(outgoing.response_bytes_max) +
                 " bytes; raise response_bytes_max");
  normalize_headers(received);

  // A timeout (408), a rate limit (429) and a server's error may pass. So may a proxy's demand for
  // a login (407), which is no answer of the service. The effect judges the rest, so this look must
  // not count as its own.
  const int status = received.status.value_;
  const bool is_temporary = status == 407 || status == 408 || status == 429 || status >= 500;
  if (!is_temporary) return received;
  throw retry_after{requested_delay(std::move(received.headers), now_ms_),
                    entities::describe_failure(outgoing, received)};
}

response client::get(std::string url) const {
  return send({.url = std::move(url)});
}

response client::post(std::string url, std::string body) const {
  return send({.method = "POST", .url = std::move(url), .body = std::move(body)});
}

}  // namespace understudy::http
