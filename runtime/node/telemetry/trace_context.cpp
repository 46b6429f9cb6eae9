#include "runtime/node/telemetry/trace_context.hpp"

#include "runtime/core/bytes.hpp"
#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>

#include <charconv>

namespace understudy {

namespace {

/// Returns the value of up to 16 lowercase hexadecimal `digits`.
std::uint64_t value_of_hex(std::string_view digits) {
  std::uint64_t value = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), value, 16);
  return value;
}

}  // namespace

trace_context trace_context::deeper() const {
  if (!*this || depth >= depth_max) return {};
  return {trace_high, trace_low, span, static_cast<std::uint8_t>(depth + 1)};
}

trace_context trace_context::child(std::string_view name) const {
  auto next = deeper();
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
  return bytes += {static_cast<char>(depth), static_cast<char>(is_link)};
}

trace_context trace_context::decode(std::string_view bytes) {
  if (bytes.size() < 26) return {};
  return {get_u64(&bytes[0]), get_u64(&bytes[8]), get_u64(&bytes[16]),
          static_cast<std::uint8_t>(bytes[24]), bytes[25] != 0};
}

std::optional<remote_parent> parse_traceparent(std::string_view text) {
  constexpr std::string_view form = "xx-xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx-xxxxxxxxxxxxxxxx-xx";
  if (text.size() < form.size() || text.starts_with("ff")) return std::nullopt;
  if (text.size() > form.size() && (text.starts_with("00") || text[form.size()] != '-'))
    return std::nullopt;
  for (std::size_t i = 0; i < form.size(); ++i)
    if (std::string_view{form[i] == '-' ? "-" : "0123456789abcdef"}.find(text[i]) == text.npos)
      return std::nullopt;
  const trace_context parent{value_of_hex(text.substr(3, 16)), value_of_hex(text.substr(19, 16)),
                             value_of_hex(text.substr(36, 16))};
  if (!parent || parent.span == 0) return std::nullopt;
  return remote_parent{parent, (value_of_hex(text.substr(53, 2)) & 1) != 0};
}

span make_span(const trace_context& own, const trace_context& parent, std::string name,
               std::string_view work, std::string_view outcome) {
  span made{own.trace_id(), own.span_id(), parent.span_id(), std::move(name)};
  made.is_error = outcome != "done" && outcome != "accepted";
  made.attributes = {{"understudy.work", std::string{work}},
                     {"understudy.outcome", std::string{outcome}}};
  if (made.is_error) made.attributes["error.type"] = std::string{outcome};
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
