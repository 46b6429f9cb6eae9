#include "runtime/entity/invocation.hpp"

#include <understudy/service.hpp>

#include "runtime/service/request_budget.hpp"

#include <kj/encoding.h>

#include <algorithm>
#include <stdexcept>

namespace understudy::detail {

void check_entity_key(std::string_view key) {
  if (key.empty()) throw rejected{"the key of an entity must not be empty"};
  if (key.size() > entity_key_bytes_max)
    throw rejected{"the key of an entity has " + std::to_string(key.size()) +
                   " bytes; the maximum is " + std::to_string(entity_key_bytes_max)};
  // Handlers copy keys into Text fields, which end at a zero byte and must hold UTF-8.
  const bool is_ascii = std::ranges::all_of(key, [](char c) { return (c & 0x80) == 0; });
  if (key.find('\0') != std::string_view::npos ||
      (!is_ascii && kj::encodeUtf32({key.data(), key.size()}).hadErrors))
    throw rejected{"the key of an entity must be UTF-8 text without a zero byte, but is " +
                   quote_key(key)};
}

void check_result_size(const handler_info& handler, invocation& run, std::size_t state_bytes,
                       const result_limits& limits) {
  // An upper bound for the bytes that the hidden records add to the body of one message.
  constexpr std::size_t overhead_bytes = 512;
  const auto check = [](const auto& describe, std::size_t bytes, std::size_t bytes_max) {
    if (bytes > bytes_max)
      throw rejected{describe() + std::to_string(bytes) + " bytes; the maximum is " +
                     std::to_string(bytes_max)};
  };
  auto total = state_bytes;
  for (const auto& each : run.outgoing) {
    const auto bytes = each.body ? size_in_bytes(*each.body) : 0;
    check(
        [&] {
          return std::string{"the message "} + each.type.getShortDisplayName().cStr() + " has ";
        },
        bytes, limits.message_bytes);
    total += bytes + 2 * (each.key.size() + run.key.size()) + overhead_bytes;
  }
  check(
      [&] { return "after " + handler.name() + ", the entity's state and its new messages have "; },
      total, limits.total_bytes);
}

void check_timer(const receiver_info& entity, const outgoing_message& timer) {
  if (entity.find(timer.type.getProto().getId()) == nullptr)
    throw std::logic_error{entity.name + " uses a timer for " +
                           timer.type.getShortDisplayName().cStr() +
                           ", but does not list that type in `messages`"};
  constexpr std::int64_t plausible_ms_min = 100'000'000'000;  // In the year 1973.
  if (timer.body && timer.due_ms < plausible_ms_min)
    throw std::logic_error{
        entity.name + " sets a timer for the time " + std::to_string(timer.due_ms) +
        ", which lies decades in the past: pass a time of now_ms(), or a delay such as "
        "std::chrono::seconds{5}"};
  if (timer.key.size() > entity_key_bytes_max)
    throw rejected{"the name of a timer has more than " + std::to_string(entity_key_bytes_max) +
                   " bytes"};
}

capnp::AnyPointer::Reader staged_state::read() {
  if (is_edited_) return edited_->getRoot<capnp::AnyPointer>().asReader();
  return exists() ? stored_->getRoot<capnp::AnyPointer>() : capnp::AnyPointer::Reader{};
}

capnp::AnyPointer::Builder staged_state::edit() {
  if (is_edited_) return edited_->getRoot<capnp::AnyPointer>();
  const auto current = read();
  auto root = replace();
  root.set(current);
  return root;
}

capnp::AnyPointer::Builder staged_state::replace() {
  auto root = (edited_ ? *edited_ : edited_.emplace()).getRoot<capnp::AnyPointer>();
  if (!root.isNull()) retired_.push_back(root.disown());
  is_edited_ = true;
  return root;
}

void staged_state::erase() {
  is_edited_ = false;
  was_erased_ = true;
}

std::optional<std::string> staged_state::edited_bytes() {
  retired_.clear();
  return is_edited_ ? std::optional{to_bytes(*edited_)} : std::nullopt;
}

capnp::AnyPointer::Builder invocation::add_outgoing(outgoing_message message) {
  constexpr unsigned first_segment_words = 32;
  if (auto* budget = request_budget::current())
    budget->charge_change(message.key.size() + sizeof(counted_message_builder));
  message.body = std::make_unique<counted_message_builder>(first_segment_words);
  return outgoing.emplace_back(std::move(message)).body->getRoot<capnp::AnyPointer>();
}

}  // namespace understudy::detail
