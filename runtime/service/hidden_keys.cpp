#include "runtime/service/hidden_keys.hpp"

#include "runtime/core/records/key_range.hpp"
#include "runtime/core/records/record_kinds.hpp"
#include "runtime/core/strings.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>

namespace understudy::entities {

namespace {

/// In the order of the enum `section`.
constexpr std::array<std::string_view, 21> section_names{
    "tail",    "head",  "message", "inbox", "serial",  "effect",  "dead",
    "barrier", "pause", "log",     "park",  "summary", "reply",   "ticket",
    "timer",   "sent",  "request", "row",   "job",     "awaited", "aside"};

std::string_view hidden_prefix(bool is_ordered) {
  // Never destroyed, so that it stays valid while the process exits.
  static const auto& prefix = *new std::string(kind_prefix(hidden_kind));
  return is_ordered ? ordered_key_prefix : prefix;
}

/// Removes the text up to and including the first '/' from `text`, and returns the part before the
/// '/'.
std::string_view take_component(std::string_view& text) {
  const auto component = text.substr(0, text.find('/'));
  text.remove_prefix(std::min(text.size(), component.size() + 1));
  return component;
}

}  // namespace

std::string channel_name::group() const {
  return service + '/' + std::to_string(partition);
}

std::string channel_name::text() const {
  return group() + '/' + std::to_string(writer);
}

channel_name channel_name::parse(std::string_view text) {
  channel_name name{std::string{take_component(text)}};
  name.partition = leading_number<std::uint32_t>(take_component(text));
  name.writer = leading_number<std::uint64_t>(text);
  return name;
}

std::string hidden_key::stored() const {
  // PREFIX PARTITION/SECTION/NAME, built with one allocation.
  const bool is_ordered = section >= section::timer;  // See the table in the header.
  const auto prefix = hidden_prefix(is_ordered);
  std::string key;
  key.reserve(prefix.size() + 16 + name.size());
  key += prefix;
  key += std::to_string(partition);
  key += '/';
  key += section_names[static_cast<std::size_t>(section)];
  key += '/';
  key += name;
  return key;
}

std::optional<hidden_key> hidden_key::parse(std::string_view stored_key) {
  // A hidden key begins with the prefix of one of the two namespaces.
  const auto prefix = hidden_prefix(stored_key.starts_with(ordered_key_prefix));
  if (!stored_key.starts_with(prefix)) return std::nullopt;

  // The name is all that follows the section, and may contain further slashes.
  auto rest = stored_key.substr(prefix.size());
  const auto index = leading_number<std::uint32_t>(take_component(rest));
  const auto found = std::ranges::find(section_names, take_component(rest));
  if (found == section_names.end()) return std::nullopt;
  return hidden_key{index, static_cast<entities::section>(found - section_names.begin()), rest};
}

std::uint32_t partition_of_hidden_key(std::string_view key) {
  return leading_number<std::uint32_t>(key);
}

std::string message_name(std::string_view channel, std::uint64_t number) {
  return std::string{channel} + '/' + std::to_string(number);
}

std::string_view effect_destination(std::string_view name) {
  return name.substr(0, name.rfind('/'));
}

std::string owner_name(std::string_view entity, std::string_view key) {
  std::string name{entity};
  name += '\0';
  name += key;
  name += '\0';
  return name;
}

std::string sortable_hex(std::uint64_t number) {
  return fmt::format("{:016x}", number);
}

}  // namespace understudy::entities
