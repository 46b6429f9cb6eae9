// What a replica takes of the others' entries.
#include "actors/multi_writer/anti_entropy.hpp"
#include "messages/text.hpp"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

namespace understudy::multi_writer {

bool anti_entropy::has_room_for(message::EntryBatches::Reader entries) const {
  if (!store_.log().is_full()) return true;
  std::size_t bytes = 0;
  for (auto batch : entries.getBatches()) bytes += batch.size() + 64;  // and its record's header
  return entries.getFreesSpace() && store_.has_room(bytes);
}

void anti_entropy::handle_entries(const frame& entries_frame, const sender& from) {
  opened_frame opened{entries_frame};
  const auto entries = opened.body<message::EntryBatches>();
  auto* peer = find(from.node);
  if (peer == nullptr || !has_room_for(entries)) return;
  if (entries.getIncarnation() != 0 && entries.getIncarnation() != peer->incarnation) return;
  (void)store_.flush_batch();  // what is appended from here on has come from the peer
  auto newest = store_.log().last_index();
  // A small part of a frame is copied: it would keep more memory than the log counts.
  for (auto batch : entries.getBatches())
    if (batch.size() > entries_frame.size() / 2)
      handle_entries({text_of(batch), std::make_shared<const frame>(entries_frame)});
    else
      handle_entries(std::make_shared<const std::string>(text_of(batch)));
  while (newest < store_.log().last_index()) {
    newest = newest.next();
    peer->unsynced_vector.advance_to(store_.directory().at(newest).last_dot());
  }
  drain_causal_buffer();
  for (auto& each : peers_) complete_rounds(each);
  for (const auto& each : std::exchange(conflicts_, {})) callbacks_.on_conflict(each);
  if (const auto reason = std::exchange(rejection_reason_, {}); !reason.empty())
    self_.node().ports.log->write(severity::error, "entries_rejected",
                                  {{"service", group_.name()},
                                   {"from", self_.node().name_of(from.node)},
                                   {"reason", reason}});
  if (entries.getAckRequested()) ack_requests_.emplace_back(from.node, store_.log().last_index());
  on_durable();
}

void anti_entropy::handle_entries(entry_bytes batch) {
  const auto outcome = store_.apply_remote_batch(batch, conflicts_);
  if (!outcome.error.empty()) rejection_reason_ = outcome.error;
  if (outcome.blocked_at.none()) return;
  const auto size = batch->size();
  // Some may wait for what nobody has any more. The others come again.
  if (causal_buffer_bytes_ + size > group_.limits.causal_buffer_bytes) clear_causal_buffer();
  if (causal_buffer_[outcome.blocked_at.origin]
          .emplace(outcome.blocked_at.number, std::move(batch))
          .second)
    causal_buffer_bytes_ += size;
}

void anti_entropy::clear_causal_buffer() {
  causal_buffer_.clear();
  causal_buffer_bytes_ = 0;
}

/// Those of one origin build on each other: only the first can have become possible.
void anti_entropy::drain_causal_buffer() {
  for (bool more = true; more;) {
    more = false;
    for (auto origin = causal_buffer_.begin(); origin != causal_buffer_.end();) {
      auto& waiting = origin->second;
      while (!waiting.empty()) {
        auto first = waiting.begin();
        const auto outcome = store_.apply_remote_batch(first->second, conflicts_);
        more = more || outcome.applied;
        if (outcome.blocked_at.number == first->first) break;
        auto batch = std::move(first->second);
        waiting.erase(first);
        if (outcome.blocked_at.none())
          causal_buffer_bytes_ -= batch->size();
        else if (!waiting.emplace(outcome.blocked_at.number, batch).second)
          causal_buffer_bytes_ -= batch->size();
      }
      origin = waiting.empty() ? causal_buffer_.erase(origin) : std::next(origin);
    }
  }
}

void anti_entropy::on_durable() {
  const auto synced = store_.log().durable_index();
  for (auto& each : peers_)
    if (std::erase_if(ack_requests_, [&](const auto& one) {
          return one.first == each.id && one.second <= synced;
        }) > 0)
      send_status(each);
}

}  // namespace understudy::multi_writer
