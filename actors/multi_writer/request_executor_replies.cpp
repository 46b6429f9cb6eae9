// When clients are answered: once enough disks have what their requests changed and saw.
#include "actors/multi_writer/requests.hpp"
#include "actors/replica/replies.hpp"
#include "actors/replica/time_to_carry.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

/// A little before its client does.
time_point requests::gives_up_at(message::SubmitBatch::Reader batch, std::size_t bytes) const {
  const std::chrono::milliseconds timeout{batch.getTimeoutMillis()};
  const auto usual = self_.node().timing.request_timeout;
  return self_.now() + (timeout.count() > 0 ? timeout : usual) * 9 / 10 + time_to_carry(bytes);
}

void requests::flush_batch() {
  (void)store_.flush_batch();
  const auto wanted = std::exchange(batch_ack_level_, acknowledgement::async);
  if (std::exchange(ended_, store_.log().last_index()) != store_.log().last_index())
    others_.send_new(wanted);
  if (wanted != acknowledgement::async && group_.strict) others_.pass_on_now();
}

void requests::hold(held pending) {
  for (const auto& each : pending.frames) pending.bytes += each.size();
  held_bytes_ += pending.bytes;
  const bool of_others = !pending.wrote.none() && pending.when != acknowledgement::async;
  if (!of_others && !pending.of_majority)
    return held_here_[pending.needs].push_back(std::move(pending));
  batch_ack_level_ = std::max({batch_ack_level_, pending.when, acknowledgement::quorum});
  held_for_others_.push_back(std::move(pending));
}

bool requests::enough_have(const held& what) const {
  if (mutant(bug::replied_before_write_quorum)) return true;
  if (what.counted) return others_.counts_here(what.wrote);
  if (what.of_majority && what.needs > on_majority_) return false;
  if (what.wrote.none()) return true;
  const auto have = holders(what.wrote, what.needs);
  if (have < group_.majority()) return false;
  if (what.when == acknowledgement::quorum) return true;
  return group_.strict
             ? have == group_.replicas.size()
             : what.needs <= store_.log().durable_index() && others_.awaited(what.wrote) == 0;
}

/// Whoever has an entry on its disk has all that the entry had seen.
std::size_t requests::holders(const crdt::dot& wrote, log_index needs) const {
  return others_.holders(wrote, needs <= store_.log().durable_index());
}

void requests::send_ready_replies() {
  if (group_.strict) store_.on_majority(on_majority_ = others_.on_majority());
  const auto here = store_.log().durable_index();
  while (!held_here_.empty() && held_here_.begin()->first <= here) {
    for (auto& each : held_here_.begin()->second)
      if (!each.counted || others_.counts_here(each.wrote))
        send(each);
      else
        held_for_others_.push_back(std::move(each));
    held_here_.erase(held_here_.begin());
  }
  const auto now = self_.now();
  std::erase_if(held_for_others_, [&](const held& each) {
    const bool ready = enough_have(each);
    if (!ready && now < each.until) return false;
    ready ? send(each) : give_up(each);
    return true;
  });
}

/// Too few disks have what its requests changed, and it stays where it is: the outcome is unknown.
/// Leaderless: its client is told how many have it.
void requests::give_up(const held& what) {
  held_bytes_ -= what.bytes;
  if (!group_.strict || what.wrote.none()) return;
  const auto reason = replica_acks_text(holders(what.wrote, what.needs), group_.disks(what.when));
  for (const auto& each : what.frames) {
    opened_frame opened{each};
    const auto batch = opened.body<message::ReplyBatch>();
    std::vector<request_reply> open;
    for (const auto reply : batch.getReplies())
      open.push_back({.sequence = {reply.getSequence()},
                      .outcome = message::Outcome::UNKNOWN,
                      .reason = message::Reason::TIMED_OUT,
                      .text = reason,
                      .body = {}});
    const sender client{what.to.node, what.to.actor, {}};
    for (const auto& frame :
         encode_replies({self_.node().id, self_.key()}, client, {}, {{batch.getSession()}, {}, {}},
                        open, group_.limits.frame_bytes / 4))
      (void)self_.node().send(client.node, frame);
  }
}

void requests::send(const held& what) {
  for (const auto& each : what.frames) (void)self_.node().send(what.to.node, each);
  held_bytes_ -= what.bytes;
}

}  // namespace us::multi_writer
