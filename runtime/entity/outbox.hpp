#pragma once
/// The transactional outbox of one partition, during one request: reads and writes the hidden
/// records (hidden_keys.hpp) through the request's record_view, so that they are committed with the
/// request's other changes.
///
/// A channel is a FIFO queue from this partition to one receiving partition. Messages are numbered
/// from 1. Only the channel's writer changes the tail, and only the relay changes the head, so
/// concurrent replicas never assign one number twice.

#include "runtime/entity/entity_host.hpp"
#include "runtime/entity/stored_record.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy::entities {

/// Returns true if the message `sent` was sent after the message at `last`.
///
/// The comparison uses the time before the number. A sender that was restored from an older backup
/// reuses numbers, but its clock has moved on, so its new messages do not look like duplicates.
bool is_after(message::StoredMessage::Reader sent, message::ChannelPosition::Reader last);

class outbox {
 public:
  /// Sets all fields of a message except its number, creation time and offset.
  using message_filler = std::function<void(message::StoredMessage::Builder)>;

  outbox(const entity_host& host, const hosted_service& owner, record_view& records)
      : host_(host), owner_(owner), records_(records), partition_(records.partition().index) {}

  record_bytes get(section part, std::string_view name) const;
  void put(section part, std::string_view name, std::string value);
  void erase(section part, std::string_view name);
  /// Returns the total size of the records that this object has written.
  std::size_t written_bytes() const { return written_bytes_; }

  /// Appends a message to the channel to partition `to` of `to_service`.
  void send(const std::string& to_service, std::uint32_t to, const message_filler& fill);
  /// Stores a message for the effect `destination`, which is `SERVICE/EFFECT`.
  void start_effect(const std::string& destination, const message_filler& fill);
  /// Stores a copy of `failed` as the dead letter of `work`.
  /// @returns the dead letter's id.
  std::string add_dead_letter(work_id work, message::StoredMessage::Reader failed,
                              std::string_view failure);

  /// Returns the oldest messages of `channel`, up to `count_max` and the size of one batch.
  std::vector<record_bytes> oldest_messages(std::string_view channel, std::size_t count_max) const;
  /// Erases the messages of `channel` that are not after `through`.
  void acknowledge(std::string_view channel, message::ChannelPosition::Reader through);

 private:
  /// Advances the position `name` in the section `part` for a new message, and returns the
  /// serialized message.
  std::string next_message(section part, const std::string& name, const message_filler& fill);

  const entity_host& host_;
  const hosted_service& owner_;
  record_view& records_;
  std::uint32_t partition_;
  std::size_t written_bytes_ = 0;
};

/// Returns the partition that stores the dead letter `id`, or nullopt if `id` is malformed.
std::optional<std::uint32_t> partition_of_dead_letter(std::string_view id);

}  // namespace understudy::entities
