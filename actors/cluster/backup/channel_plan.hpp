#pragma once
/// Assigns the waiting messages of a backup to the channels between the new partitions.
///
/// A channel connects two partitions, so more partitions split each channel into several. Suppose
/// that a channel has the messages 5 to 8, and that the receiver has handled message 5. If 6 and 8
/// belong to one new channel, they become its messages 1 and 2. Message 5 is dropped, and so the
/// new channels need neither a head nor an inbox position. All messages from one entity to another
/// share a new channel, and keep their order.
///
/// A backup has its records in no useful order. The plan therefore first learns all messages and
/// positions, and takes 40 bytes of memory for each message.

#include "actors/entity/work/inbox.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "messages/entity.capnp.h"

namespace understudy::backup {

/// Both ends of a channel. See entities::channel_name.
struct channel_ends {
  std::string from_service;
  std::uint32_t from = 0;
  std::string to_service;
  std::uint32_t to = 0;
  std::uint64_t writer = 0;

  /// Returns the name under which the sending partition stores the channel.
  std::string name() const { return entities::channel_name{to_service, to, writer}.text(); }
  friend auto operator<=>(const channel_ends&, const channel_ends&) = default;
};

struct planned_message {
  std::uint64_t old_number = 0;
  std::int64_t created_ms = 0;
  std::uint32_t process = 0;
  std::uint32_t bytes = 0;
  std::uint16_t from = 0;    ///< The new sending partition.
  std::uint16_t to = 0;      ///< The new receiving partition.
  std::uint32_t number = 0;  ///< The number in the new channel, or 0 if the message is dropped.
  std::uint64_t offset = 0;  ///< See message::StoredMessage.offset.
};

class channel_plan {
 public:
  /// The values of a new channel's message::ChannelPosition in the section `tail`.
  struct tail {
    std::uint64_t number = 0;
    std::int64_t created_ms = 0;
    std::uint64_t bytes = 0;
  };

  // These functions take the old channel.
  void add_message(const channel_ends& channel, const planned_message& waiting);
  void set_head(const channel_ends& channel, message::ChannelPosition::Reader position);
  void set_inbox(const channel_ends& channel, message::ChannelPosition::Reader position);

  /// Sets the number and the offset of each message. Call once, after the functions above.
  void assign_numbers();

  /// Returns the message `old_number` of the old `channel`, or null if it was never added.
  const planned_message* find(const channel_ends& channel, std::uint64_t old_number) const;
  /// Returns the new channels that have messages.
  const std::map<channel_ends, tail>& tails() const { return tails_; }

 private:
  struct old_channel {
    std::uint64_t head = 0;
    entities::inbox inbox;
    std::vector<planned_message> messages = {};
  };

  std::map<channel_ends, old_channel> channels_;
  std::map<channel_ends, tail> tails_;
};

}  // namespace understudy::backup
