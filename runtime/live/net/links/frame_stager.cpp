#include "runtime/live/net/links/frame_stager.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

void frame_stager::add(frame next) {
  // A small frame queues behind the large frames for the same actor, to keep their order.
  const auto has_same_receiver = [&next](const staged_frame& earlier) {
    return earlier.content.head().to == next.head().to;
  };
  const bool must_wait =
      !next.head().may_overtake && std::ranges::any_of(large_, has_same_receiver);
  auto& queue = must_wait || next.size() > fragment_bytes ? large_ : small_;
  queue.push_back({std::move(next), ++last_sequence_});
}

void frame_stager::add_urgent(frame next) {
  // The frame takes the sequence number of the frame that it displaces, so that the front of the
  // queue still tells fill() whether small frames older than a large frame wait.
  if (small_.empty()) ++last_sequence_;
  const auto sequence = small_.empty() ? last_sequence_ : small_.front().sequence;
  small_.push_front({std::move(next), sequence});
}

void frame_stager::clear() {
  small_.clear();
  large_.clear();
  sent_bytes_ = 0;
}

void frame_stager::fill(std::vector<char>& out, std::size_t bytes_max) {
  // Small frames go first, so that they never wait for more than one fragment.
  while (!small_.empty() && out.size() < bytes_max) {
    append_frame(out, small_.front().content);
    small_.pop_front();
  }
  if (large_.empty()) return;

  // A large frame must not overtake earlier frames. The receiving actor would reject a frame that
  // arrives out of order.
  const bool older_first = !small_.empty() && small_.front().sequence < large_.front().sequence;
  if (sent_bytes_ == 0 && older_first) return;

  // Append one fragment even if `out` is full, so that small frames cannot starve a large frame.
  do {
    append_large(out);
  } while (!large_.empty() && small_.empty() && out.size() < bytes_max);
}

/// Appends the next fragment of the first frame in `large_`, or the whole frame if it is small.
void frame_stager::append_large(std::vector<char>& out) {
  const auto& first = large_.front().content;
  if (first.size() > fragment_bytes) {
    sent_bytes_ = append_fragment(out, first, sent_bytes_, fragment_bytes);
    if (sent_bytes_ < first.size()) return;
  } else {
    append_frame(out, first);
  }
  large_.pop_front();
  sent_bytes_ = 0;
}

}  // namespace understudy
