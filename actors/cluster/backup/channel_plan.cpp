#include "actors/cluster/backup/channel_plan.hpp"

#include "runtime/core/records/partition.hpp"

#include <algorithm>

namespace understudy::backup {

static_assert(partitions_max <= UINT16_MAX && sizeof(planned_message) == 40);

void channel_plan::add_message(const channel_ends& channel, const planned_message& waiting) {
  channels_[channel].messages.push_back(waiting);
}

void channel_plan::set_head(const channel_ends& channel,
                            message::ChannelPosition::Reader position) {
  channels_[channel].head = position.getNumber();
}

void channel_plan::set_inbox(const channel_ends& channel,
                             message::ChannelPosition::Reader position) {
  channels_[channel].inbox = entities::inbox{position};
}

void channel_plan::assign_numbers() {
  for (auto& [ends, old] : channels_) {
    // The backup has the messages in any order, and find() searches them by their old number.
    std::ranges::sort(old.messages, {}, &planned_message::old_number);
    for (auto& each : old.messages) {
      // A message that the sender has erased, or that the receiver has handled, is dropped.
      const bool is_delivered =
          each.old_number <= old.head ||
          old.inbox.is_duplicate(each.process, each.created_ms, each.old_number);
      if (is_delivered) continue;

      // The others are appended to the channel between their new partitions.
      auto& last = tails_[{ends.from_service, each.from, ends.to_service, each.to, ends.writer}];
      ++last.number;
      each.number = static_cast<std::uint32_t>(last.number);
      each.offset = last.bytes;
      last.bytes += each.bytes;
      last.created_ms = each.created_ms;
    }
  }
}

const planned_message* channel_plan::find(const channel_ends& channel,
                                          std::uint64_t old_number) const {
  const auto old = channels_.find(channel);
  if (old == channels_.end()) return nullptr;
  const auto& messages = old->second.messages;
  const auto found =
      std::ranges::lower_bound(messages, old_number, {}, &planned_message::old_number);
  return found != messages.end() && found->old_number == old_number ? &*found : nullptr;
}

}  // namespace understudy::backup
