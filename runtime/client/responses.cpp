#include "runtime/client/responses.hpp"

#include <understudy/record.hpp>

#include "runtime/core/calls/read_policy.hpp"
#include "runtime/core/transport/capnp_body.hpp"

#include <charconv>

#include "messages/http.capnp.h"

namespace understudy::outside {

namespace {

bool reports_absent_entity(const http_response& response) {
  capnp::MallocMessageBuilder arena{64};
  auto body = arena.initRoot<message::MissingEntity>();
  body.setExists(true);  // Remains if the body is another error.
  return response.status == 404 && from_json(response.body, body, unknown_fields::skip) &&
         !body.getExists();
}

void read_reply_headers(const http_headers& headers, call_outcome& out) {
  read_policy token;
  if (const auto index = headers.find("Understudy-Index");
      index != headers.end() && apply_read_token(index->second, token)) {
    out.index = token.min_index;
    out.session_token = std::move(token.min_vector);
  }
  const auto number = [&](const char* name, std::size_t offset, auto& value) {
    const auto header = headers.find(name);
    if (header == headers.end() || header->second.size() <= offset) return false;
    const auto& text = header->second;
    return std::from_chars(text.data() + offset, text.data() + text.size(), value).ec ==
           std::errc{};
  };
  if (std::uint32_t age_ms = 0; number("Understudy-Age-Ms", 0, age_ms))
    out.age = std::chrono::milliseconds{age_ms};
  number("ETag", 1, out.etag);  // The offset skips the opening quote.
}

}  // namespace

result<std::string> decode_message(std::optional<std::string_view> bytes,
                                   capnp::StructSchema schema) try {
  if (!bytes) return std::string{"\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0", 16};  // One segment of one word.
  capnp::FlatArrayMessageReader reader{as_words(*bytes)};
  auto copy = to_bounded_capnp(reader.getRoot<capnp::DynamicStruct>(schema), response_bytes_max);
  if (copy) return std::move(*copy);
  return failure{errc::invalid_input, "the reply is too large"};
} catch (const kj::Exception& e) {
  return failure{errc::invalid_input, std::string{"the reply is not a valid "} +
                                          schema.getShortDisplayName().cStr() + ": " +
                                          e.getDescription().cStr()};
}

attempt_result final_rejection(message::Reason reason, std::string text) {
  return {{outcome_kind::rejected, reason, std::move(text)}};
}

attempt_result interpret_failure(const http_response& response) {
  using message::Reason;
  capnp::MallocMessageBuilder arena{64}, error_arena{64};
  const auto body = read_json<message::HttpOutcome>(response.body, arena);
  const auto error = read_json<message::HttpError>(response.body, error_arena);
  const auto status = response.status;
  auto text = std::string{body.getText()} + std::string{error.getError()};
  if (!body.hasOutcome() && !error.hasError())
    return {{outcome_kind::unknown, Reason::UNREACHABLE,
             "the response with HTTP status " + std::to_string(status) +
                 " is not from a node; check the admin address"},
            true};
  std::string code = body.getCode();
  const auto reason_or = [&](Reason fallback) {
    KJ_IF_MAYBE (named, capnp::Schema::from<Reason>().findEnumerantByName(body.getReason()))
      return static_cast<Reason>(named->getOrdinal());
    return fallback;
  };
  if (status == 410 && body.getOutcome() == "cancelled")
    return {{.kind = outcome_kind::cancelled, .text = std::move(text), .code = std::move(code)}};
  const bool is_rejected = body.getOutcome() == "rejected";
  // 408: the request arrived too slowly. 421: another node has the address. 429: too many requests.
  if (status == 408 || status == 421 || status == 429 || (status == 503 && is_rejected)) {
    const auto reason = reason_or(Reason::UNREACHABLE);
    return {{outcome_kind::rejected, reason, std::move(text)},
            reason != Reason::UNKNOWN_TYPE && reason != Reason::UNKNOWN_FIELD};
  }
  if (const auto reason = reason_or(Reason::NONE); is_handler_bug(reason))
    return {
        {is_rejected ? outcome_kind::rejected : outcome_kind::unknown, reason, std::move(text)}};
  if ((status == 403 || status == 412) && body.getOutcome() == "unknown")
    return {{outcome_kind::unknown, reason_or(Reason::UNREACHABLE), std::move(text)}};
  if ((status >= 400 && status < 500) || (status == 507 && is_rejected))
    return {
        call_outcome::rejected(reason_or(status == 404 ? Reason::UNKNOWN_TYPE : Reason::MALFORMED),
                               std::move(text), std::move(code))};
  return {{outcome_kind::unknown, reason_or(Reason::UNREACHABLE), std::move(text)}, true};
}

attempt_result interpret_response(const http_response& response, capnp::StructSchema reply) {
  if (capnp::MallocMessageBuilder arena{64}; response.status == 202)
    if (std::string id = read_json<message::AcceptedRequest>(response.body, arena).getId();
        !id.empty())
      return {call_outcome::accepted(std::move(id))};
  const bool has_reply = response.status == 200 && response.content_type == capnp_content_type;
  if (!has_reply && !reports_absent_entity(response)) return interpret_failure(response);
  auto decoded = decode_message(
      has_reply ? std::optional<std::string_view>{response.body} : std::nullopt, reply);
  if (!decoded)
    return {{outcome_kind::unknown, message::Reason::MALFORMED,
             "the request was executed, but " + decoded.error().text}};
  call_outcome executed{.kind = outcome_kind::done, .reply = std::move(*decoded)};
  read_reply_headers(response.headers, executed);
  return {std::move(executed)};
}

std::optional<std::vector<server_event>> event_parser::parse(std::string_view bytes) {
  std::vector<server_event> events;
  while (!bytes.empty()) {
    const auto end = bytes.find('\n');
    line_ += bytes.substr(0, end);
    if (line_.size() + event_.data.size() > response_bytes_max) return std::nullopt;
    if (end == bytes.npos) break;
    bytes.remove_prefix(end + 1);
    finish_line(std::exchange(line_, {}), events);
  }
  return events;
}

void event_parser::finish_line(std::string_view line, std::vector<server_event>& events) {
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (line.empty()) {
    auto event = std::exchange(event_, {});
    if (event.data.empty()) return;
    event.data.pop_back();
    return events.push_back(std::move(event));
  }
  const auto field = line.substr(0, line.find(':'));
  line.remove_prefix(std::min(line.size(), field.size() + 1));
  if (line.starts_with(' ')) line.remove_prefix(1);
  if (field == "id") event_.id = line;
  if (field == "event") event_.name = line;
  if (field == "data") event_.data.append(line) += '\n';
}

}  // namespace understudy::outside
