#include "runtime/entity/invocation.hpp"

#include <understudy/service.hpp>

namespace understudy::detail {

void check_entity_key(std::string_view key) {
  if (key.empty()) throw rejected{"the key of an entity must not be empty"};
  if (key.size() > entity_key_bytes_max)
    throw rejected{"the key of an entity has " + std::to_string(key.size()) +
                   " bytes; the maximum is " + std::to_string(entity_key_bytes_max)};
}

void check_timer(const receiver_info& entity, const outgoing_message& timer) {
  if (entity.find(timer.type.getProto().getId()) == nullptr)
    throw rejected{entity.name + " uses a timer for " + timer.type.getShortDisplayName().cStr() +
                   ", but does not list that type in `messages`"};
  constexpr std::int64_t plausible_ms_min = 100'000'000'000;  // In the year 1973.
  if (timer.body && timer.due_ms < plausible_ms_min)
    throw rejected{entity.name + " sets a timer for the time " + std::to_string(timer.due_ms) +
                   ", which lies decades in the past: pass a time of now_ms(), or a delay such as "
                   "std::chrono::seconds{5}"};
  if (timer.key.size() > entity_key_bytes_max)
    throw rejected{"the name of a timer has more than " + std::to_string(entity_key_bytes_max) +
                   " bytes"};
}

capnp::AnyPointer::Reader staged_state::read() {
  if (edited_) return edited_->getRoot<capnp::AnyPointer>().asReader();
  return stored_ ? stored_->getRoot<capnp::AnyPointer>() : capnp::AnyPointer::Reader{};
}

capnp::AnyPointer::Builder staged_state::edit() {
  if (edited_) return edited_->getRoot<capnp::AnyPointer>();
  auto root = edited_.emplace().getRoot<capnp::AnyPointer>();
  if (stored_) root.set(stored_->getRoot<capnp::AnyPointer>());
  return root;
}

void staged_state::erase() {
  stored_.reset();
  edited_.reset();
  was_erased_ = true;
}

std::optional<std::string> staged_state::edited_bytes() {
  return edited_ ? std::optional{to_bytes(*edited_)} : std::nullopt;
}

capnp::AnyPointer::Builder invocation::add_outgoing(outgoing_message message) {
  constexpr unsigned first_segment_words = 32;
  message.body = std::make_unique<capnp::MallocMessageBuilder>(first_segment_words);
  return outgoing.emplace_back(std::move(message)).body->getRoot<capnp::AnyPointer>();
}

}  // namespace understudy::detail
