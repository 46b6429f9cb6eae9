#include "actors/service_api/responses.hpp"

#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/strings.hpp"

#include <capnp/schema.h>

#include <algorithm>

namespace understudy {

namespace {

/// Returns the name of `reason` in the schema, or its number if only a newer version knows it.
std::string name_of(message::Reason reason) {
  auto enumerants = capnp::Schema::from<message::Reason>().getEnumerants();
  auto index = static_cast<unsigned>(reason);
  return index < enumerants.size() ? enumerants[index].getProto().getName().cStr()
                                   : std::to_string(index);
}

}  // namespace

std::string format_etag(std::uint64_t digest) {
  return '"' + std::to_string(digest) + '"';
}

std::optional<std::uint64_t> parse_etag(std::string_view text) {
  const bool is_quoted = text.size() >= 3 && text.front() == '"' && text.back() == '"';
  if (!is_quoted) return std::nullopt;
  return parse_number<std::uint64_t>(text.substr(1, text.size() - 2));
}

http_response no_caller_response() {
  return http_error(400,
                    "only a request to an entity or a plain actor has a caller; omit "
                    "Understudy-Caller, --as or on_behalf_of");
}

http_response conflict_response(std::string_view text) {
  return http_failure(409, "rejected", "rejected", text);
}

http_response conflict_response(const failure& error) {
  return http_failure(409, "rejected", "rejected", error.text, to_string(error.code));
}

http_response rejected_response(message::Reason reason, std::string_view text,
                                const std::string& code) {
  auto response = http_failure(http_status_of(outcome_kind::rejected, reason), "rejected",
                               name_of(reason), text, code);
  response.has_application_text = reason == message::Reason::UNAVAILABLE;
  return response;
}

http_response unknown_response(std::string_view text, message::Reason reason,
                               const std::string& code) {
  auto response = http_failure(http_status_of(outcome_kind::unknown, reason), "unknown",
                               name_of(reason), text, code);
  response.has_application_text = is_rejection_after_write(outcome_kind::unknown, reason);
  return response;
}

}  // namespace understudy
