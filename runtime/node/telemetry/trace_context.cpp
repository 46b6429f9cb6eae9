#include "runtime/node/telemetry/trace_context.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/records/key_hash.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>

namespace understudy {

trace_context trace_context::deeper() const {
  if (!*this || depth >= depth_max) return {};
  return {trace_high, trace_low, span, static_cast<std::uint8_t>(depth + 1)};
}

trace_context trace_context::child(std::string_view name) const {
  auto next = deeper();
  // The lowest bit keeps the id from being 0, which stands for no span.
  if (next) next.span = key_hash(encode().append(name)) | 1;
  return next;
}

std::string trace_context::trace_id() const {
  return fmt::format("{:016x}{:016x}", trace_high, trace_low);
}

std::string trace_context::span_id() const {
  return span == 0 ? std::string{} : fmt::format("{:016x}", span);
}

std::string trace_context::traceparent() const {
  return fmt::format("00-{}-{}-01", trace_id(), span_id());
}

std::string trace_context::encode() const {
  std::string bytes;
  for (const auto word : {trace_high, trace_low, span}) put_u64(bytes, word);
  bytes += static_cast<char>(depth);
  bytes += static_cast<char>(is_link);
  return bytes;
}

trace_context trace_context::decode(std::string_view bytes) {
  // Three words of 8 bytes are followed by the depth and the flag.
  constexpr std::size_t encoded_bytes = 3 * 8 + 2;
  if (bytes.size() < encoded_bytes) return {};
  return {get_u64(&bytes[0]), get_u64(&bytes[8]), get_u64(&bytes[16]),
          static_cast<std::uint8_t>(bytes[24]), bytes[25] != 0};
}

std::optional<remote_parent> parse_traceparent(std::string_view text) {
  // The fields are the version, the trace's id, the parent span's id and the flags.
  constexpr std::string_view form = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";
  constexpr std::size_t word_digits = 16;
  constexpr std::size_t trace_at = 3;
  constexpr std::size_t span_at = trace_at + 2 * word_digits + 1;
  constexpr std::size_t flags_at = span_at + word_digits + 1;

  // The version ff is invalid. Only a later version than 00 may append further fields.
  if (text.size() < form.size() || text.starts_with("ff")) return std::nullopt;
  if (text.size() > form.size() && (text.starts_with("00") || text[form.size()] != '-'))
    return std::nullopt;
  for (std::size_t i = 0; i < form.size(); ++i) {
    const std::string_view allowed = form[i] == '-' ? "-" : "0123456789abcdef";
    if (allowed.find(text[i]) == allowed.npos) return std::nullopt;
  }

  // An id of all zeros is invalid.
  const auto word_at = [text](std::size_t at) {
    return leading_number<std::uint64_t, 16>(text.substr(at, word_digits));
  };
  const trace_context parent{word_at(trace_at), word_at(trace_at + word_digits), word_at(span_at)};
  if (!parent || parent.span == 0) return std::nullopt;
  const bool is_sampled = (leading_number<std::uint64_t, 16>(text.substr(flags_at, 2)) & 1) != 0;
  return remote_parent{parent, is_sampled};
}

span make_span(const trace_context& own, const trace_context& parent, std::string name,
               std::string_view work, std::string_view outcome) {
  span made{own.trace_id(), own.span_id(), parent.span_id(), std::move(name)};
  made.is_error = outcome != "done" && outcome != "accepted";
  made.attributes = {{"understudy.work", std::string{work}},
                     {"understudy.outcome", std::string{outcome}}};
  if (made.is_error) made.attributes["error.type"] = std::string{outcome};
  // A span at the depth limit has no children, which the reader of the trace should know.
  if (!own.deeper()) made.attributes["understudy.truncated"] = "depth";
  return made;
}

std::size_t footprint_of(const span& finished) {
  constexpr std::size_t id_bytes = 128;
  constexpr std::size_t attribute_bytes = 144;  // A node of the map, and the attribute's name.
  auto bytes = sizeof finished + id_bytes + finished.name.size();
  for (const auto& [name, value] : finished.attributes)
    bytes += attribute_bytes + (value.index() == 0 ? std::get<0>(value).size() : 0);
  return bytes;
}

}  // namespace understudy
