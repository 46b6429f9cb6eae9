#pragma once
/// Deduplicates the messages of one channel at the receiving partition. No I/O.
///
/// A channel is a FIFO queue, so the position of the last handled message would suffice if senders
/// never lost data. But suppose that node a sends message 7 at 12:00, and node b handles it. Node a
/// loses that commit in a power failure, and starts with its clock at 11:00. Its next message has
/// the number 7 and an earlier time, and would pass for a duplicate.
///
/// Data is lost only between two processes. Each message therefore names the process that has sent
/// it, and the inbox keeps a position for each of the last few processes. The second message 7 is
/// the first of its process, and is handled. All earlier processes share one position.

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "messages/entity.capnp.h"

namespace understudy::entities {

class inbox {
 public:
  /// How many sending processes have a position of their own. A new message is mistaken for a
  /// duplicate only if the sender's clock is behind that of a process before these.
  static constexpr std::size_t processes_max = 4;

  /// Continues from `stored`, the channel's record in the section `inbox`.
  explicit inbox(message::ChannelPosition::Reader stored = {});

  /// Returns true if the message with these fields of message::StoredMessage has been handled.
  bool is_duplicate(std::uint32_t process, std::int64_t created_ms, std::uint64_t number) const;
  /// Records that `sent` has been handled.
  void advance(message::StoredMessage::Reader sent);
  /// Returns the number of the last handled message, or 0.
  std::uint64_t last_number() const { return last_.second; }
  /// Returns the record to store.
  std::string to_record() const;

 private:
  /// The time and the number of a message. See is_after() for the order.
  using position = std::pair<std::int64_t, std::uint64_t>;
  struct sender {
    std::uint32_t process = 0;
    position last;
  };

  position last_;
  std::uint64_t handled_count_;
  /// The most recent process is last. The first element has the process 0, and stands for all
  /// processes that are not listed.
  std::vector<sender> senders_;
};

}  // namespace understudy::entities
