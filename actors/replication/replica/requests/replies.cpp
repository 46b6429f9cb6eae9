#include "actors/replication/replica/requests/replies.hpp"

#include "messages/text.hpp"

#include <algorithm>
#include <span>

namespace understudy {

namespace {

/// Returns true if a frame should refer to the body of `reply` instead of copying the body. Each
/// such body is a segment of the frame, whose number is limited.
bool has_large_body(const request_reply& reply) {
  constexpr std::size_t bytes_min = 16u << 10;
  return reply.outcome == message::Outcome::DONE && reply.body_ref == nullptr &&
         reply.body.size() >= bytes_min && reply.body.size() % sizeof(capnp::word) == 0;
}

/// Encodes `from`. Adds to `owners` the buffers that the frame refers to, and must keep alive.
void fill_reply(message::Reply::Builder reply, request_reply& from,
                std::vector<std::shared_ptr<const void>>& owners) {
  reply.setSequence(from.sequence.value);
  reply.setOutcome(from.outcome);
  reply.setReason(from.reason);
  if (!from.text.empty()) reply.setText(from.text);
  reply.setEtag(from.etag);
  reply.setIsFinal(from.is_final);
  if (from.bytes().empty()) return;

  // A tail and a large body become segments of the frame, which saves copying them.
  const auto orphanage = capnp::Orphanage::getForMessageContaining(reply);
  if (from.tail.owner) {
    reply.adoptBodyTail(orphanage.referenceExternalData(data_of(from.tail.bytes)));
    owners.push_back(from.tail.owner);
  }
  if (has_large_body(from)) {
    const auto body = std::make_shared<std::string>(std::move(from.body));
    reply.adoptBody(orphanage.referenceExternalData(data_of(*body)));
    owners.push_back(body);
  } else {
    reply.setBody(data_of(from.bytes()));
  }
}

/// Replies beyond this size are split into several frames, so that a large reply does not delay
/// small replies.
constexpr std::size_t message_bytes_max = 256u << 10;

/// Returns an upper bound on the bytes that `reply` adds to a frame.
std::size_t encoded_size(const request_reply& reply) {
  constexpr std::size_t fixed_fields_bytes = 96;
  return fixed_fields_bytes + reply.text.size() + reply.size();
}

frame encode_reply_batch(const address& replica, const sender& to, understudy::epoch epoch,
                         const reply_batch_header& header, std::span<request_reply> replies) {
  // Size the first segment for everything that is copied into it.
  constexpr std::size_t header_words = 22;
  auto bytes = header.seen_vector.size();
  for (const auto& each : replies) {
    bytes += encoded_size(each) - each.tail.bytes.size();
    if (has_large_body(each)) bytes -= each.body.size();
  }
  frame_builder builder{
      {capnp::typeId<message::ReplyBatch>(), replica, to.actor, epoch, /*overtakes=*/true},
      header_words + bytes / sizeof(capnp::word)};

  auto reply = builder.body<message::ReplyBatch>();
  reply.setSession(header.session.value);
  reply.setIndex(header.index.value);
  if (!header.seen_vector.empty()) reply.setSeenVector(data_of(header.seen_vector));
  reply.setAcksRequired(static_cast<std::uint16_t>(header.awaited.acks_required));
  reply.setEntryOrigin(header.awaited.origin);
  reply.setEntryNumber(header.awaited.number);
  reply.setStalenessKnown(header.age.has_value());
  // Round the age up, so that the reply never claims to be more recent than it is.
  if (header.age)
    reply.setStalenessMicros(static_cast<std::uint64_t>(
        std::chrono::ceil<std::chrono::microseconds>(std::max(*header.age, duration{0})).count()));

  auto list = reply.initReplies(static_cast<unsigned>(replies.size()));
  std::vector<std::shared_ptr<const void>> owners;
  for (unsigned i = 0; i < replies.size(); ++i) fill_reply(list[i], replies[i], owners);
  return builder.finish(std::move(owners));
}

}  // namespace

std::string replica_acks_text(std::size_t acks, std::size_t needed) {
  return std::to_string(acks) + " of " + std::to_string(needed) + " replicas have stored the write";
}

std::vector<frame> encode_replies(const address& replica, const sender& to, understudy::epoch epoch,
                                  const reply_batch_header& header,
                                  std::vector<request_reply> replies, std::size_t bytes_max) {
  bytes_max = std::min(bytes_max, message_bytes_max);

  // If several frames are needed, the rejections go to the front, and thus into the first frame.
  const auto is_not_done = [](const auto& each) { return each.outcome != message::Outcome::DONE; };
  std::size_t bytes = 0;
  for (const auto& each : replies) bytes += encoded_size(each);
  if (bytes > bytes_max) std::stable_partition(replies.begin(), replies.end(), is_not_done);

  // Begin a new frame before a successful reply that would not fit.
  std::vector<frame> frames;
  auto begin = replies.begin();
  std::size_t frame_bytes = 0;
  for (auto next = begin; next != replies.end(); ++next) {
    const bool may_split = next != begin && !is_not_done(*next);
    if (may_split && frame_bytes + encoded_size(*next) > bytes_max) {
      frames.push_back(encode_reply_batch(replica, to, epoch, header, {begin, next}));
      begin = next;
      frame_bytes = 0;
    }
    frame_bytes += encoded_size(*next);
  }
  frames.push_back(encode_reply_batch(replica, to, epoch, header, {begin, replies.end()}));
  return frames;
}

}  // namespace understudy
