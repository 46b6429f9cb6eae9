#include "actors/replication/replica/requests/replies.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <span>

namespace understudy {

namespace {

void fill_reply(message::Reply::Builder reply, const request_reply& from) {
  reply.setSequence(from.sequence.value);
  reply.setOutcome(from.outcome);
  reply.setReason(from.reason);
  if (!from.text.empty()) reply.setText(from.text);
  if (!from.bytes().empty()) reply.setBody(data_of(from.bytes()));
  reply.setEtag(from.etag);
  reply.setIsFinal(from.is_final);
}

/// Replies beyond this size are split into several frames, so that a large reply does not delay
/// small replies.
constexpr std::size_t message_bytes_max = 256u << 10;

std::size_t encoded_size(const request_reply& reply) {
  return 88 + reply.text.size() + reply.bytes().size();
}

frame encode_reply_batch(const address& replica, const sender& to, understudy::epoch epoch,
                         const reply_batch_header& header,
                         std::span<const request_reply* const> replies, std::size_t bytes) {
  return make_frame<message::ReplyBatch>(
      {0, replica, to.actor, epoch, true},
      [&](message::ReplyBatch::Builder reply) {
        reply.setSession(header.session.value);
        reply.setIndex(header.index.value);
        if (!header.seen_vector.empty()) reply.setSeenVector(data_of(header.seen_vector));
        reply.setAcksRequired(static_cast<std::uint16_t>(header.awaited.acks_required));
        reply.setEntryOrigin(header.awaited.origin);
        reply.setEntryNumber(header.awaited.number);
        reply.setStalenessKnown(header.age.has_value());
        if (header.age)
          reply.setStalenessMicros(static_cast<std::uint64_t>(
              std::chrono::ceil<std::chrono::microseconds>(std::max(*header.age, duration{0}))
                  .count()));
        auto list = reply.initReplies(static_cast<unsigned>(replies.size()));
        for (unsigned i = 0; i < replies.size(); ++i) fill_reply(list[i], *replies[i]);
      },
      22 + (bytes + header.seen_vector.size()) / 8);
}

}  // namespace

std::string replica_acks_text(std::size_t acks, std::size_t needed) {
  return std::to_string(acks) + " of " + std::to_string(needed) + " replicas have stored the write";
}

std::vector<frame> encode_replies(const address& replica, const sender& to, understudy::epoch epoch,
                                  const reply_batch_header& header,
                                  const std::vector<request_reply>& replies,
                                  std::size_t bytes_max) {
  bytes_max = std::min(bytes_max, message_bytes_max);
  std::vector<const request_reply*> order;
  order.reserve(replies.size());
  std::size_t bytes = 0;
  for (const auto& reply : replies) {
    order.push_back(&reply);
    bytes += encoded_size(reply);
  }
  if (bytes > bytes_max)
    std::stable_partition(order.begin(), order.end(), [](const auto* reply) {
      return reply->outcome != message::Outcome::DONE;
    });
  std::vector<frame> frames;
  std::size_t begin = 0;
  std::size_t frame_bytes = 0;
  for (std::size_t i = 0; i < order.size(); ++i) {
    const auto reply_bytes = encoded_size(*order[i]);
    const bool done = order[i]->outcome == message::Outcome::DONE;
    if (done && i > begin && frame_bytes + reply_bytes > bytes_max) {
      frames.push_back(encode_reply_batch(replica, to, epoch, header,
                                          std::span{order}.subspan(begin, i - begin), frame_bytes));
      begin = i;
      frame_bytes = 0;
    }
    frame_bytes += reply_bytes;
  }
  frames.push_back(
      encode_reply_batch(replica, to, epoch, header, std::span{order}.subspan(begin), frame_bytes));
  return frames;
}

}  // namespace understudy
