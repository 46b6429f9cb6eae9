#include "runtime/live/links/frame_stager.hpp"

#include <algorithm>
#include <utility>

namespace us {

void frame_stager::add(frame next) {
  const auto to_same = [&next](const staged& earlier) {
    return earlier.what.head().to == next.head().to;
  };
  const bool behind = !next.head().overtakes && std::ranges::any_of(large_, to_same);
  auto& queue = behind || next.size() > fragment_bytes ? large_ : small_;
  queue.push_back({std::move(next), ++added_});
}

void frame_stager::add_first(frame next) {
  small_.push_front({std::move(next), small_.empty() ? ++added_ : small_.front().number});
}

void frame_stager::clear() {
  small_.clear();
  large_.clear();
  at_ = 0;
}

void frame_stager::fill(std::vector<char>& into, std::size_t bytes_max) {
  while (!small_.empty() && into.size() < bytes_max) {
    append_frame(into, small_.front().what);
    small_.pop_front();
  }
  if (large_.empty()) return;
  // A large one that overtook what was sent to the same actor before it would be refused there.
  const bool older_first = !small_.empty() && small_.front().number < large_.front().number;
  if (at_ == 0 && older_first) return;
  do append_large(into);
  while (!large_.empty() && small_.empty() && into.size() < bytes_max);
}

void frame_stager::append_large(std::vector<char>& into) {
  const auto& first = large_.front().what;
  if (first.size() > fragment_bytes) {
    at_ = append_fragment(into, first, at_, fragment_bytes);
    if (at_ < first.size()) return;
  } else {
    append_frame(into, first);
  }
  large_.pop_front();
  at_ = 0;
}

}  // namespace us
