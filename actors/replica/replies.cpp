#include "actors/replica/replies.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <span>

namespace us {

namespace {

void fill(message::Reply::Builder reply, const request_reply& from) {
  reply.setSequence(from.sequence.value);
  reply.setOutcome(from.outcome);
  reply.setReason(from.reason);
  if (!from.text.empty()) reply.setText(from.text);
  if (!from.bytes().empty()) reply.setBody(data_of(from.bytes()));
  reply.setRecordsAre(from.records_are);
  reply.setEntry(from.entry);
}

/// More than so much goes in messages of its own: small answers do not wait until a large one is
/// through.
constexpr std::size_t message_bytes_max = 256u << 10;

std::size_t bytes_of(const request_reply& a) {
  return 88 + a.text.size() + a.bytes().size();
}

frame encode(const address& replica, const sender& to, us::epoch epoch, const reply_batch_header& batch,
             std::span<const request_reply* const> replies, std::size_t bytes) {
  return make_frame<message::ReplyBatch>(
      {0, replica, to.actor, epoch, true},
      [&](message::ReplyBatch::Builder reply) {
        reply.setSession(batch.session.value);
        reply.setIndex(batch.index.value);
        if (!batch.seen.empty()) reply.setSeen(data_of(batch.seen));
        reply.setDisks(static_cast<std::uint16_t>(batch.disks));
        reply.setAgeKnown(batch.age.has_value());
        if (batch.age)
          reply.setAgeMicros(static_cast<std::uint64_t>(
              std::chrono::ceil<std::chrono::microseconds>(std::max(*batch.age, duration{0}))
                  .count()));
        auto replies = reply.initReplies(static_cast<unsigned>(replies.size()));
        for (unsigned i = 0; i < replies.size(); ++i) fill(replies[i], *replies[i]);
      },
      20 + (bytes + batch.seen.size()) / 8);
}

}  // namespace

std::string replica_acks_text(std::size_t have, std::size_t needed) {
  return std::to_string(have) + " of " + std::to_string(needed) + " owners have it on their disks";
}

std::vector<frame> encode_replies(const address& replica, const sender& to, us::epoch epoch,
                                  const reply_batch_header& batch,
                                  const std::vector<request_reply>& replies,
                                  std::size_t bytes_max) {
  bytes_max = std::min(bytes_max, message_bytes_max);
  std::vector<const request_reply*> order;
  order.reserve(replies.size());
  std::size_t bytes = 0;
  for (const auto& a : replies) {
    order.push_back(&a);
    bytes += bytes_of(a);
  }
  if (bytes > bytes_max)
    std::stable_partition(order.begin(), order.end(),
                          [](const auto* a) { return a->outcome != message::Outcome::DONE; });
  std::vector<frame> frames;
  std::size_t begin = 0;
  std::size_t frame_bytes = 0;
  for (std::size_t i = 0; i < order.size(); ++i) {
    const auto more = bytes_of(*order[i]);
    const bool done = order[i]->outcome == message::Outcome::DONE;
    if (done && i > begin && frame_bytes + more > bytes_max) {
      frames.push_back(
          encode(replica, to, epoch, batch, std::span{order}.subspan(begin, i - begin), frame_bytes));
      begin = i;
      frame_bytes = 0;
    }
    frame_bytes += more;
  }
  frames.push_back(encode(replica, to, epoch, batch, std::span{order}.subspan(begin), frame_bytes));
  return frames;
}

}  // namespace us
