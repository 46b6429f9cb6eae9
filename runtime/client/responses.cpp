#include "runtime/client/responses.hpp"

#include <understudy/record.hpp>

#include "runtime/core/calls/read_policy.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/transport/capnp_body.hpp"

#include "messages/http.capnp.h"

namespace understudy::outside {

namespace {

/// Returns true if `response` says that the entity has no state, which is no error.
bool reports_absent_entity(const http_response& response) {
  capnp::MallocMessageBuilder arena{64};
  auto body = arena.initRoot<message::MissingEntity>();
  body.setExists(true);  // Remains if the body is another error.
  return response.status == 404 && from_json(response.body, body, unknown_fields::skip) &&
         !body.getExists();
}

/// Returns the number that starts at `offset` in the header `name`, or nullopt.
template <class Number>
std::optional<Number> number_in_header(const http_headers& headers, const char* name,
                                       std::size_t offset) {
  const auto header = headers.find(name);
  if (header == headers.end() || header->second.size() <= offset) return std::nullopt;
  auto digits = std::string_view{header->second}.substr(offset);
  return take_number<Number>(digits);
}

/// Copies the position, the staleness and the version of a reply from `headers` to `out`.
void read_reply_headers(const http_headers& headers, call_outcome& out) {
  read_policy token;
  if (const auto index = headers.find("Understudy-Index");
      index != headers.end() && apply_read_token(index->second, token)) {
    out.index = token.min_index;
    out.session_token = std::move(token.min_vector);
  }

  if (const auto age_ms = number_in_header<std::uint32_t>(headers, "Understudy-Age-Ms", 0))
    out.age = std::chrono::milliseconds{*age_ms};
  // The offset skips the opening quote.
  out.etag = number_in_header<std::uint64_t>(headers, "ETag", 1).value_or(out.etag);
}

/// Returns the reason that `body` names, or `fallback` if this version does not know the name.
message::Reason reason_in(message::HttpOutcome::Reader body, message::Reason fallback) {
  KJ_IF_MAYBE (named, capnp::Schema::from<message::Reason>().findEnumerantByName(body.getReason()))
    return static_cast<message::Reason>(named->getOrdinal());
  return fallback;
}

/// Returns true if a node has refused the request with `status` before any handler has run, and for
/// a cause that may pass.
bool is_temporary_refusal(int status, bool is_rejected) {
  switch (status) {
    case 408:               // The request arrived too slowly.
    case 421:               // Another node has the address.
    case 429: return true;  // Too many requests.
    case 503: return is_rejected;
    default: return false;
  }
}

/// Returns an attempt after which another node or a later attempt may succeed.
attempt_result retryable(call_outcome outcome) {
  return {std::move(outcome), /*is_retryable=*/true};
}

}  // namespace

result<std::string> decode_message(std::optional<std::string_view> bytes,
                                   capnp::StructSchema schema) try {
  // A serialized message with one segment of one word, which is the null root.
  if (!bytes) return std::string{"\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0", 16};

  // Copying visits every field, so a malformed reply fails here and not in the caller's code.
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

/// The cases below answer two questions: may the request have been executed (unknown or rejected),
/// and may another attempt succeed (is_retryable)? The first case that applies decides.
attempt_result interpret_failure(const http_response& response) {
  using message::Reason;

  // A node answers with an HttpOutcome if it has submitted the request, and else with an HttpError.
  capnp::MallocMessageBuilder arena{64}, error_arena{64};
  const auto body = read_json<message::HttpOutcome>(response.body, arena);
  const auto error = read_json<message::HttpError>(response.body, error_arena);
  const auto status = response.status;

  // Any other body is from a proxy or a wrong server, and proves nothing.
  if (!body.hasOutcome() && !error.hasError())
    return retryable({outcome_kind::unknown, Reason::UNREACHABLE,
                      "the response with HTTP status " + std::to_string(status) +
                          " is not from a node; check the admin address"});

  auto text = std::string{body.getText()} + std::string{error.getError()};
  std::string code = body.getCode();
  const bool is_rejected = body.getOutcome() == "rejected";

  // The request was executed, but has ended without a reply.
  if (status == 410 && body.getOutcome() == "cancelled")
    return {{.kind = outcome_kind::cancelled, .text = std::move(text), .code = std::move(code)}};

  // Another attempt may pass, unless the cluster's program is too old for the request. A handler
  // that is unavailable has run, and only the node knows whether it may run again.
  if (is_temporary_refusal(status, is_rejected)) {
    const auto reason = reason_in(body, Reason::UNREACHABLE);
    const bool needs_upgrade = reason == Reason::UNKNOWN_TYPE || reason == Reason::UNKNOWN_FIELD;
    const bool is_retryable = !needs_upgrade && reason != Reason::UNAVAILABLE;
    return {{outcome_kind::rejected, reason, std::move(text)}, is_retryable};
  }

  // A bug in the handler would only strike again.
  if (const auto reason = reason_in(body, Reason::NONE); is_handler_bug(reason)) {
    const auto kind = is_rejected ? outcome_kind::rejected : outcome_kind::unknown;
    return {{kind, reason, std::move(text)}};
  }

  // The handler has decided, so its node works, and another attempt would only repeat its write.
  if (const auto reason = reason_in(body, Reason::NONE);
      body.getOutcome() == "unknown" && is_rejection_after_write(outcome_kind::unknown, reason))
    return {{.kind = outcome_kind::unknown,
             .reason = reason,
             .text = std::move(text),
             .code = std::move(code)}};

  // These statuses usually mean a rejection, but the node says that an attempt may have run.
  if ((status == 403 || status == 412) && body.getOutcome() == "unknown")
    return {{outcome_kind::unknown, reason_in(body, Reason::UNREACHABLE), std::move(text)}};

  // The request itself is at fault, or the cluster has no room for it (507).
  const bool is_client_error = status >= 400 && status < 500;
  if (is_client_error || (status == 507 && is_rejected)) {
    const auto reason = reason_in(body, status == 404 ? Reason::UNKNOWN_TYPE : Reason::MALFORMED);
    return {call_outcome::rejected(reason, std::move(text), std::move(code))};
  }

  // Any other failure, such as a timeout, leaves the outcome open.
  return retryable({outcome_kind::unknown, reason_in(body, Reason::UNREACHABLE), std::move(text)});
}

attempt_result interpret_response(const http_response& response, capnp::StructSchema reply) {
  // 202: the request is open, and its reply can be fetched with the id.
  if (response.status == 202) {
    capnp::MallocMessageBuilder arena{64};
    std::string id = read_json<message::AcceptedRequest>(response.body, arena).getId();
    if (!id.empty()) return {call_outcome::accepted(std::move(id))};
  }

  const bool has_reply = response.status == 200 && response.content_type == capnp_content_type;
  if (!has_reply && !reports_absent_entity(response)) return interpret_failure(response);

  // The request was executed, so a reply that cannot be read must not look like a rejection.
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
    // A line may span several reads, so `line_` keeps the unfinished one.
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

  // An empty line ends the event. One without data, such as a keep-alive comment, is dropped.
  if (line.empty()) {
    auto event = std::exchange(event_, {});
    if (event.data.empty()) return;
    event.data.pop_back();  // The newline after the last line of data.
    events.push_back(std::move(event));
    return;
  }

  // Any other line is `field: value`, where the space is optional.
  const auto field = line.substr(0, line.find(':'));
  auto value = line.substr(std::min(line.size(), field.size() + 1));
  if (value.starts_with(' ')) value.remove_prefix(1);

  if (field == "id") {
    event_.id = value;
  } else if (field == "event") {
    event_.name = value;
  } else if (field == "data") {
    event_.data += value;
    event_.data += '\n';
  }
}

}  // namespace understudy::outside
