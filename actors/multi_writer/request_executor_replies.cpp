// When clients are answered: once enough disks have what their requests changed and saw.
#include "actors/multi_writer/request_executor.hpp"
#include "actors/replica/replies.hpp"
#include "actors/replica/transfer_time.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

/// A little before its client does.
time_point request_executor::reply_deadline(message::SubmitBatch::Reader batch,
                                            std::size_t bytes) const {
  const std::chrono::milliseconds timeout{batch.getTimeoutMillis()};
  const auto usual = self_.node().timing.request_timeout;
  return self_.now() + (timeout.count() > 0 ? timeout : usual) * 9 / 10 + transfer_time(bytes);
}

void request_executor::flush_batch() {
  (void)store_.flush_batch();
  const auto wanted = std::exchange(batch_ack_level_, acknowledgement::async);
  if (std::exchange(flushed_index_, store_.log().last_index()) != store_.log().last_index())
    anti_entropy_.replicate_new_entries(wanted);
  if (wanted != acknowledgement::async && group_.strict) anti_entropy_.relay_now();
}

void request_executor::defer_reply(pending_reply pending) {
  for (const auto& each : pending.frames) pending.bytes += each.size();
  pending_bytes_ += pending.bytes;
  const bool of_others = !pending.written.none() && pending.ack_level != acknowledgement::async;
  if (!of_others && !pending.needs_majority)
    return awaiting_local_disk_[pending.required_index].push_back(std::move(pending));
  batch_ack_level_ = std::max({batch_ack_level_, pending.ack_level, acknowledgement::quorum});
  awaiting_peers_.push_back(std::move(pending));
}

bool request_executor::has_enough_acks(const pending_reply& pending) const {
  if (mutant(bug::replied_before_write_quorum)) return true;
  if (pending.counted) return anti_entropy_.local_disk_counts(pending.written);
  if (pending.needs_majority && pending.required_index > majority_index_) return false;
  if (pending.written.none()) return true;
  const auto have = ack_count(pending.written, pending.required_index);
  if (have < group_.majority()) return false;
  if (pending.ack_level == acknowledgement::quorum) return true;
  return group_.strict ? have == group_.replicas.size()
                       : pending.required_index <= store_.log().durable_index() &&
                             anti_entropy_.lagging_peer_count(pending.written) == 0;
}

/// Whoever has an entry on its disk has all that the entry had seen.
std::size_t request_executor::ack_count(const crdt::dot& written, log_index required_index) const {
  return anti_entropy_.durable_copy_count(written, required_index <= store_.log().durable_index());
}

void request_executor::send_ready_replies() {
  if (group_.strict) store_.set_majority_index(majority_index_ = anti_entropy_.majority_index());
  const auto here = store_.log().durable_index();
  while (!awaiting_local_disk_.empty() && awaiting_local_disk_.begin()->first <= here) {
    for (auto& each : awaiting_local_disk_.begin()->second)
      if (!each.counted || anti_entropy_.local_disk_counts(each.written))
        send(each);
      else
        awaiting_peers_.push_back(std::move(each));
    awaiting_local_disk_.erase(awaiting_local_disk_.begin());
  }
  const auto now = self_.now();
  std::erase_if(awaiting_peers_, [&](const pending_reply& each) {
    const bool ready = has_enough_acks(each);
    if (!ready && now < each.deadline) return false;
    ready ? send(each) : time_out(each);
    return true;
  });
}

/// Too few disks have what its requests changed, and it stays where it is: the outcome is unknown.
/// Leaderless: its client is told how many have it.
void request_executor::time_out(const pending_reply& pending) {
  pending_bytes_ -= pending.bytes;
  if (!group_.strict || pending.written.none()) return;
  const auto reason = replica_acks_text(ack_count(pending.written, pending.required_index),
                                        group_.required_acks(pending.ack_level));
  for (const auto& each : pending.frames) {
    opened_frame opened{each};
    const auto batch = opened.body<message::ReplyBatch>();
    std::vector<request_reply> open;
    for (const auto reply : batch.getReplies())
      open.push_back({.sequence = {reply.getSequence()},
                      .outcome = message::Outcome::UNKNOWN,
                      .reason = message::Reason::TIMED_OUT,
                      .text = reason,
                      .body = {}});
    const sender client{pending.to.node, pending.to.actor, {}};
    for (const auto& frame :
         encode_replies({self_.node().id, self_.key()}, client, {}, {{batch.getSession()}, {}, {}},
                        open, group_.limits.frame_bytes / 4))
      (void)self_.node().send(client.node, frame);
  }
}

void request_executor::send(const pending_reply& pending) {
  for (const auto& each : pending.frames) (void)self_.node().send(pending.to.node, each);
  pending_bytes_ -= pending.bytes;
}

}  // namespace understudy::multi_writer
