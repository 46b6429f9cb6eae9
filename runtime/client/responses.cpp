#include "runtime/client/responses.hpp"

#include <understudy/record.hpp>

#include "runtime/core/calls/read_policy.hpp"
#include "runtime/core/json/json.hpp"

#include <nlohmann/json.hpp>

#include <charconv>

namespace understudy::outside {

namespace {

message::Reason reason_named(const std::string& name, message::Reason fallback) {
  for (const auto each : capnp::Schema::from<message::Reason>().getEnumerants())
    if (each.getProto().getName() == name.c_str())
      return static_cast<message::Reason>(each.getOrdinal());
  return fallback;
}

bool is_json(const http_response& response) {
  return response.content_type.starts_with("application/json");
}

bool reports_absent_entity(const http_response& response) {
  return response.status == 404 && member_of(parse_json(response.body), "exists").is_boolean();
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

nlohmann::json parse_json(std::string_view text) {
  return nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
}

const nlohmann::json& member_of(const nlohmann::json& object, const char* name) {
  static const auto& absent = *new nlohmann::json{};
  const auto found = object.find(name);
  return found == object.end() ? absent : *found;
}

std::string string_of(const nlohmann::json& value) {
  return value.is_string() ? value.get<std::string>() : "";
}

result<std::string> decode_message(std::string_view json, capnp::StructSchema schema) {
  capnp::MallocMessageBuilder decoded{64};
  decoded.getRoot<capnp::AnyPointer>();
  if (json == "null") return to_bytes(decoded);
  const auto parsed =
      from_json(json, decoded.initRoot<capnp::DynamicStruct>(schema), unknown_fields::skip);
  if (parsed) return to_bytes(decoded);
  return failure{errc::invalid_input, std::string{"the node's JSON is not a valid "} +
                                          schema.getShortDisplayName().cStr() + ": " +
                                          parsed.error().text};
}

attempt_result final_rejection(message::Reason reason, std::string text) {
  return {{outcome_kind::rejected, reason, std::move(text)}};
}

attempt_result interpret_failure(const http_response& response) {
  using message::Reason;
  const auto body = parse_json(response.body);
  const auto status = response.status;
  auto text = string_of(member_of(body, "text")) + string_of(member_of(body, "error"));
  if (!member_of(body, "outcome").is_string() && !member_of(body, "error").is_string())
    return {{outcome_kind::unknown, Reason::UNREACHABLE,
             "the response with HTTP status " + std::to_string(status) +
                 " is not from a node; check the admin address"},
            true};
  auto code = string_of(member_of(body, "code"));
  const auto reason_or = [&](Reason fallback) {
    return reason_named(string_of(member_of(body, "reason")), fallback);
  };
  if (status == 410 && string_of(member_of(body, "outcome")) == "cancelled")
    return {{.kind = outcome_kind::cancelled, .text = std::move(text), .code = std::move(code)}};
  const bool is_rejected = string_of(member_of(body, "outcome")) == "rejected";
  // 408: the request arrived too slowly. 421: another node has the address. 429: too many requests.
  if (status == 408 || status == 421 || status == 429 || (status == 503 && is_rejected)) {
    const auto reason = reason_or(Reason::UNREACHABLE);
    return {{outcome_kind::rejected, reason, std::move(text)},
            reason != Reason::UNKNOWN_TYPE && reason != Reason::UNKNOWN_FIELD};
  }
  if (reason_or(Reason::NONE) == Reason::INTERNAL_ERROR)  // Every node has the same bug.
    return {{is_rejected ? outcome_kind::rejected : outcome_kind::unknown, Reason::INTERNAL_ERROR,
             std::move(text)}};
  if ((status == 403 || status == 412) && string_of(member_of(body, "outcome")) == "unknown")
    return {{outcome_kind::unknown, reason_or(Reason::UNREACHABLE), std::move(text)}};
  if ((status >= 400 && status < 500) || (status == 507 && is_rejected))
    return {
        call_outcome::rejected(reason_or(status == 404 ? Reason::UNKNOWN_TYPE : Reason::MALFORMED),
                               std::move(text), std::move(code))};
  return {{outcome_kind::unknown, reason_or(Reason::UNREACHABLE), std::move(text)}, true};
}

attempt_result interpret_response(const http_response& response, capnp::StructSchema reply) {
  if (response.status == 202)
    if (auto id = string_of(member_of(parse_json(response.body), "id")); !id.empty())
      return {call_outcome::accepted(std::move(id))};
  const bool has_reply = response.status == 200 && is_json(response);
  if (!has_reply && !reports_absent_entity(response)) return interpret_failure(response);
  auto decoded = decode_message(has_reply ? std::string_view{response.body} : "null", reply);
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
