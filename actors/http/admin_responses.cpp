#include "actors/http/admin_responses.hpp"

#include <capnp/schema.h>

#include <algorithm>
#include <charconv>

namespace understudy {

namespace {

std::string name_of(message::Reason reason) {
  auto enumerants = capnp::Schema::from<message::Reason>().getEnumerants();
  auto index = static_cast<unsigned>(reason);
  return index < enumerants.size() ? enumerants[index].getProto().getName().cStr()
                                   : std::to_string(index);
}

int http_status_of(message::Reason reason) {
  switch (reason) {
    case message::Reason::FAILED: return 422;
    case message::Reason::FORBIDDEN: return 403;
    case message::Reason::INTERNAL_ERROR: return 500;
    case message::Reason::MALFORMED:
    case message::Reason::NOT_READ_ONLY: return 400;
    case message::Reason::PRECONDITION_FAILED: return 412;
    case message::Reason::OUT_OF_MEMORY: return 507;
    default: return 503;
  }
}

}  // namespace

std::string format_etag(std::uint64_t digest) {
  return '"' + std::to_string(digest) + '"';
}

std::optional<std::uint64_t> parse_etag(std::string_view text) {
  if (text.size() < 3 || text.front() != '"' || text.back() != '"') return std::nullopt;
  std::uint64_t digest = 0;
  const auto [end, error] = std::from_chars(text.data() + 1, &text.back(), digest);
  if (error != std::errc{} || end != &text.back()) return std::nullopt;
  return digest;
}

http_response conflict_response(std::string_view text) {
  return http_failure(409, "rejected", "rejected", text);
}

http_response rejected_response(message::Reason reason, std::string_view text) {
  return http_failure(http_status_of(reason), "rejected", name_of(reason), text);
}

http_response unknown_response(std::string_view text, message::Reason reason) {
  if (reason == message::Reason::INTERNAL_ERROR)
    return http_failure(http_status_of(reason), "unknown", name_of(reason), text);
  return http_failure(504, "unknown", "timedOut", text);
}

}  // namespace understudy
