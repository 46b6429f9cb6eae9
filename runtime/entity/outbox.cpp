#include "runtime/entity/outbox.hpp"

#include "runtime/mutants.hpp"
#include "runtime/storage/state/records_digest.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

namespace understudy::entities {

bool is_after(message::StoredMessage::Reader sent, message::ChannelPosition::Reader last) {
  if (mutant(bug::restored_sender_ignored)) return sent.getNumber() > last.getNumber();
  return std::pair{sent.getCreatedMillis(), sent.getNumber()} >
         std::pair{last.getCreatedMillis(), last.getNumber()};
}

record_bytes outbox::get(section part, std::string_view name) const {
  return records_.get(hidden_key{partition_, part, name}.stored());
}

void outbox::put(section part, std::string_view name, std::string value) {
  written_bytes_ += name.size() + value.size();
  records_.overwrite(hidden_key{partition_, part, name}.stored(), std::move(value));
}

void outbox::erase(section part, std::string_view name) {
  written_bytes_ += name.size();
  records_.erase(hidden_key{partition_, part, name}.stored());
}

std::string outbox::next_message(section part, const std::string& name,
                                 const message_filler& fill) {
  const stored_position last{get(part, name)};
  const auto number = last->getNumber() + 1;
  const auto created_ms = std::max(records_.now_ms(), last->getCreatedMillis());
  const auto offset = last->getBytes();
  auto bytes = serialize<message::StoredMessage>([&](auto sent) {
    sent.setNumber(number);
    sent.setCreatedMillis(created_ms);
    sent.setOffset(offset);
    fill(sent);
  });
  put(part, name, serialize<message::ChannelPosition>([&](auto position) {
        position.setNumber(number);
        position.setCreatedMillis(created_ms);
        position.setBytes(offset + bytes.size());
      }));
  return bytes;
}

void outbox::send(const std::string& to_service, std::uint32_t to, const message_filler& fill) {
  const auto channel = channel_name{to_service, to, host_.writer_of(owner_, partition_)}.text();
  auto bytes = next_message(section::tail, channel, fill);
  const auto number = stored_message(bytes)->getNumber();
  put(section::message, message_name(channel, number), std::move(bytes));
}

void outbox::start_effect(const std::string& destination, const message_filler& fill) {
  const auto writer = host_.writer_of(owner_, partition_);
  std::string serial;
  auto bytes = next_message(section::serial, std::to_string(writer), [&](auto sent) {
    serial = fmt::format("{:013}-{:08}-{:x}", sent.getCreatedMillis(), sent.getNumber(), writer);
    fill(sent);
    // A replayed dead letter keeps its id.
    if (!sent.hasEffectId())
      sent.setEffectId(fmt::format("{}-{}-{}", owner_.name(), partition_, serial));
  });
  put(section::effect, destination + '/' + serial, std::move(bytes));
}

std::string outbox::add_dead_letter(work_id work, message::StoredMessage::Reader failed,
                                    std::string_view failure) {
  small_message_builder copy;
  copy.setRoot(failed);
  auto letter = copy.getRoot<message::StoredMessage>();
  letter.setFailure(std::string{failure});
  letter.setFailedMillis(records_.now_ms());
  auto id = fmt::format("{}-{:016x}", partition_, work);
  // A client can choose entity keys whose work ids are equal. Keep the letters of both.
  const auto key = text_of(failed.getReceiver().getKey());
  const auto body = text_of(failed.getBody());
  if (const stored_message other{get(section::dead, id)};
      other.exists() &&
      (text_of(other->getReceiver().getKey()) != key || text_of(other->getBody()) != body)) {
    records_digest digest;
    digest.add(id, key);
    digest.add(id, body);
    id = fmt::format("{}-{:016x}", partition_, digest.value());
  }
  put(section::dead, id, to_bytes(copy));
  return id;
}

// With several writers, two relays can erase concurrently, and the lower head can win. The messages
// after the head are then missing, and both loops below skip them.

std::vector<record_bytes> outbox::oldest_messages(std::string_view channel,
                                                  std::size_t count_max) const {
  const auto last = stored_position(get(section::tail, channel))->getNumber();
  std::vector<record_bytes> messages;
  std::size_t bytes = 0;
  for (auto number = stored_position(get(section::head, channel))->getNumber() + 1;
       number <= last && messages.size() < count_max && bytes < host_.batch_bytes(); ++number)
    if (auto stored = get(section::message, message_name(channel, number))) {
      bytes += stored->size();
      messages.push_back(std::move(stored));
    }
  return messages;
}

void outbox::acknowledge(std::string_view channel, message::ChannelPosition::Reader through) {
  const auto last = stored_position(get(section::tail, channel))->getNumber();
  const auto old_head = stored_position(get(section::head, channel))->getNumber();
  auto head = old_head;
  for (; head < last; ++head) {
    const auto name = message_name(channel, head + 1);
    const stored_message oldest{get(section::message, name)};
    if (!oldest.exists()) continue;
    if (is_after(*oldest, through)) break;
    erase(section::message, name);
  }
  if (head == old_head) return;
  put(section::head, channel,
      serialize<message::ChannelPosition>([head](auto position) { position.setNumber(head); }));
}

std::optional<std::uint32_t> partition_of_dead_letter(std::string_view id) {
  std::uint32_t partition = 0;
  const auto* end = id.data() + id.size();
  const auto [rest, error] = std::from_chars(id.data(), end, partition);
  return error == std::errc{} && rest != end && *rest == '-' ? std::optional{partition}
                                                             : std::nullopt;
}

}  // namespace understudy::entities
