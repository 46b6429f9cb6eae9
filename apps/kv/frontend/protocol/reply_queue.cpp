#include "apps/kv/frontend/protocol/reply_queue.hpp"

#include <algorithm>
#include <utility>

namespace kv {

void reply_queue::add_pending(reply_context context) {
  large_reply_count_ += context.may_be_large;
  if (context.executed) slot_bytes_ += context.executed->bytes();
  add_slot({std::move(context)});
}

void reply_queue::add_slot(slot added) {
  if (!slots_.empty()) slot_bytes_ += slots_.back().reply.size();
  slots_.push_back(std::move(added));
}

std::string& reply_queue::buffer_for_immediate_reply() {
  if (!has_pending()) return output_;
  add_slot({.context = {}, .complete = true});
  return slots_.back().reply;
}

void reply_queue::complete(std::uint32_t index, const std::function<void(resp_writer&)>& write) {
  const auto length = write_slot(index, write);
  if (context(index).may_be_large) largest_reply_bytes_ = std::max(largest_reply_bytes_, length);
  flush_completed();
}

void reply_queue::fail(std::uint32_t index, std::string_view error) {
  (void)write_slot(index, [&](resp_writer& writer) { writer.error(error); });
  flush_completed();
}

void reply_queue::append_chunk(std::uint32_t index,
                               const std::function<bool(resp_writer&)>& write) {
  auto& target = slots_.at(index);
  const auto size_before = output_.size();
  resp_writer writer{output_, target.context.resp3};
  bool more = write(writer);
  if (target.context.suppressed) {
    // No socket write will trigger the next chunk, so all chunks are consumed now.
    while (more) more = write(writer);
    output_.resize(size_before);
  }
  target.complete = !more;
  flush_completed();
}

/// Returns the length of the reply. The oldest pending reply goes directly to the output.
std::size_t reply_queue::write_slot(std::uint32_t index,
                                    const std::function<void(resp_writer&)>& write) {
  auto& target = slots_.at(index);
  auto& buffer = index == oldest_pending_ ? output_ : target.reply;
  const auto size_before = buffer.size();
  resp_writer writer{buffer, target.context.resp3};
  write(writer);
  target.complete = true;
  const auto length = buffer.size() - size_before;
  if (target.context.suppressed) buffer.resize(size_before);
  if (index + 1 < size()) slot_bytes_ += target.reply.size();
  return length;
}

/// Moves the completed prefix of the slots to the output.
void reply_queue::flush_completed() {
  for (; has_pending() && slots_[oldest_pending_].complete; ++oldest_pending_)
    output_.append(slots_[oldest_pending_].reply);
  if (has_pending()) return;
  slots_.clear();
  oldest_pending_ = slot_bytes_ = 0;
  // A batch in which all commands failed leaves the estimate unchanged.
  if (large_reply_count_ > 0 && largest_reply_bytes_ > 0) {
    large_reply_estimate_ = std::max(largest_reply_bytes_, large_reply_estimate_ / 4);
    largest_reply_bytes_ = 0;
  }
  large_reply_count_ = 0;
}

std::size_t reply_queue::allocated_bytes() const {
  return std::min(output_.capacity(), output_.size() + (1u << 20)) +
         slots_.capacity() * sizeof(slot) + slot_bytes();
}

void reply_queue::shrink() {
  if (output_.empty()) output_.shrink_to_fit();
  if (slots_.empty()) slots_.shrink_to_fit();
}

}  // namespace kv
