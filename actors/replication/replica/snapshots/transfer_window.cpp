#include "actors/replication/replica/snapshots/transfer_window.hpp"

#include <algorithm>

namespace understudy {

bool transfer_window::is_open(std::size_t inflight_bytes) const {
  return inflight_bytes == 0 || inflight_bytes < bytes_;
}

void transfer_window::on_acknowledged(std::size_t bytes, time_point sent_at, time_point now) {
  // The shortest delay so far is the round trip without any queue.
  const duration delay = std::max<duration>(now - sent_at, duration{0});
  round_trip_min_ = std::min(round_trip_min_, delay);

  // The window is what was acknowledged within the last one and a half round trips.
  recent_.push_back({now, bytes});
  while (now - recent_.front().at > round_trip_min_ * 3 / 2) recent_.pop_front();

  // Allow one more chunk, which keeps the link busy while a reply travels. Leave it out if a chunk
  // takes four round trips or more: the link is then busy for most of the time anyway, and the
  // extra chunk would only delay other frames.
  bytes_ = delay < 4 * round_trip_min_ ? bytes : 0;
  for (const auto& each : recent_) bytes_ += each.bytes;
}

void transfer_window::on_loss() {
  recent_.clear();
  bytes_ = 0;
}

bool has_room_for_chunk(const memory_claim& claim) {
  const auto& account = claim.account();
  const auto available = std::min(claim.bound(), account.left_for(memory_use::links));
  return claim.bytes() == 0 || account.held(memory_use::links) < available / 2;
}

}  // namespace understudy
