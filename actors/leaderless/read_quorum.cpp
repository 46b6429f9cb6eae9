#include "actors/leaderless/read_quorum.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace understudy::leaderless {

std::string quorum_unavailable_text(std::size_t needed, const multi_writer::group& replica_group,
                                    std::size_t reached) {
  return std::to_string(needed) + " of " + std::to_string(replica_group.replicas.size()) +
         " replicas needed, " + std::to_string(reached) + " reachable";
}

read_quorum::read_quorum(node_actor& self, const multi_writer::group& replica_group,
                         bool all_replicas, multi_writer::anti_entropy& peers,
                         execute_callback execute)
    : self_(self),
      group_(replica_group),
      all_replicas_(all_replicas),
      quorum_size_(all_replicas ? replica_group.replicas.size() : replica_group.majority()),
      anti_entropy_(peers),
      execute_(std::move(execute)),
      last_active_at_(self.now()),
      last_quorum_at_(last_active_at_) {}

void read_quorum::submit(const frame& request, const sender& from) {
  if (bytes_ + request.size() > group_.limits.pending_request_bytes)
    return execute_(request, from,
                    rejection{message::Reason::OVERLOADED,
                              "too many requests are waiting for a read quorum, try again"});
  if (const auto reason = check_quorum()) return execute_(request, from, reason);
  bytes_ += request.size();
  queue_.push_back({request, from, self_.now()});
  if (std::exchange(lingering_, true)) return;
  if (last_round_wrote_) return linger_until(self_.now() + linger_remote);
  self_.defer([this] { end_linger(); });
}

/// The loop reads only some of its sockets at a time. A part of what waits there would cost each
/// owner a frame and a sync of its own, and the rest would wait for these.
void read_quorum::linger_until(time_point until) {
  self_.after_poll([this, until, before = queue_.size()] {
    const bool more = queue_.size() > before && bytes_ < linger_bytes && self_.now() < until;
    more ? linger_until(until) : end_linger();
  });
}

void read_quorum::end_linger() {
  lingering_ = false;
  start_round();
}

/// Asks for all that wait, unless more are to gather first.
void read_quorum::start_round() {
  if (queue_.empty() || should_linger()) return;
  round_started_at_ = self_.now();
  if (rounds_.empty()) last_active_at_ = round_started_at_;
  rounds_.push_back({0, pop_next_chunk()});
  execute_completed_rounds();
  if (rounds_.empty() && !anti_entropy_.leases_need_renewal()) return;
  const auto number = anti_entropy_.start_round(all_replicas_);
  if (!rounds_.empty() && rounds_.back().number == 0) rounds_.back().number = number;
  execute_completed_rounds();  // a single owner needs no answer
}

/// Removes and returns the requests for the next round, normally all queued requests. Under leases,
/// returns one chunk at a time: the event loop sends the entries of one chunk before executing the
/// next chunk, so the peers work in parallel.
read_quorum::request_queue read_quorum::pop_next_chunk() {
  if (!rounds_.empty() || !has_lease_quorum()) return std::exchange(queue_, {});
  request_queue chunk;
  for (std::size_t bytes = 0; !queue_.empty() && bytes < chunk_bytes; queue_.pop_front()) {
    bytes += queue_.front().request.size();
    chunk.push_back(std::move(queue_.front()));
  }
  // Not at the end of the turn: that comes before the links have had theirs.
  if (!queue_.empty()) self_.after_poll([this] { start_round(); });
  return chunk;
}

/// Nobody else executes requests, as far as a majority knows.
bool read_quorum::has_lease_quorum() const {
  return !all_replicas_ && anti_entropy_.active_lease_count() + 1 >= quorum_size_;
}

bool read_quorum::should_linger() {
  if (lingering_ && bytes_ < linger_bytes) return true;
  const auto waited = self_.now() - round_started_at_;
  if (rounds_.empty() && !anti_entropy_.has_unacknowledged_writes()) {
    if (waited < linger_remote) linger_max_ = linger_local;
    return false;
  }
  if (rounds_.empty() && bytes_ >= linger_bytes) return false;
  const auto left = linger_max_ - waited;
  if (left <= duration{0}) {
    linger_max_ = linger_remote;
    return false;
  }
  if (!std::exchange(timer_armed_, true))
    self_.after(left, [this] {
      timer_armed_ = false;
      start_round();
    });
  return true;
}

void read_quorum::query_all_replicas() {
  barrier_round_ = anti_entropy_.start_round(true);
}

void read_quorum::on_progress() {
  execute_completed_rounds();
  start_round();
}

/// This process stood still for so long that the next owner may have gone on. What waits here is
/// executed there then, and the answers that came meanwhile are from before: executed once more, an
/// old write would replace all that its client has written since.
void read_quorum::restart_rounds_after_pause() {
  const auto now = self_.now();
  const auto since = now - std::exchange(last_active_at_, now);
  if (since <= 2 * duration{self_.node().timing.leader_heartbeat} || rounds_.empty()) return;
  query_all_replicas();
  for (auto& each : rounds_) each.number = barrier_round_;
}

/// The process may stand still between any two of them.
void read_quorum::execute_completed_rounds() {
  for (restart_rounds_after_pause(); !rounds_.empty() && is_complete(rounds_.front());
       restart_rounds_after_pause()) {
    auto& requests = rounds_.front().requests;
    if (requests.empty()) {
      rounds_.pop_front();
      continue;
    }
    const auto next = std::move(requests.front());
    requests.pop_front();
    dispatch(next, std::nullopt);
  }
}

bool read_quorum::is_complete(const round& pending) {
  if (barrier_round_ != 0 && anti_entropy_.all_replied(barrier_round_)) barrier_round_ = 0;
  if (barrier_round_ != 0) return false;
  return has_lease_quorum() ||
         (pending.number != 0 && anti_entropy_.reply_count(pending.number) + 1 >= quorum_size_);
}

void read_quorum::tick() {
  restart_rounds_after_pause();
  const auto now = self_.now();
  // Who has asked so long ago has given up: the outcome is unknown to it.
  const auto given_up = now - 2 * duration{self_.node().timing.request_timeout};
  const auto evict_expired = [&](request_queue& all) {
    std::erase_if(all, [&](const queued_request& each) {
      if (each.queued_at >= given_up) return false;
      bytes_ -= each.request.size();
      return true;
    });
  };
  for (auto& each : rounds_) evict_expired(each.requests);
  evict_expired(queue_);
  if (anti_entropy_.serving_count() + 1 >= quorum_size_) last_quorum_at_ = now;
  const auto reason = check_quorum();
  if (!reason) return on_progress();  // an owner that had to answer may have fallen silent
  for (const auto& pending : std::exchange(rounds_, {}))
    for (const auto& each : pending.requests) dispatch(each, reason);
  for (const auto& each : std::exchange(queue_, {})) dispatch(each, reason);
}

std::vector<read_quorum::queued_request> read_quorum::release_all() {
  std::vector<queued_request> all;
  for (auto& each : std::exchange(rounds_, {}))
    std::ranges::move(each.requests, std::back_inserter(all));
  std::ranges::move(std::exchange(queue_, {}), std::back_inserter(all));
  std::erase_if(all,
                [this](const queued_request& each) { return each.from.node == self_.node().id; });
  bytes_ = 0;
  return all;
}

/// Right after a start others may live that were not heard yet, and those that are silent for a
/// moment, or begin to take requests, are there in the next.
std::optional<rejection> read_quorum::check_quorum() const {
  const auto reached = anti_entropy_.serving_count() + 1;
  const duration timeout = self_.node().timing.heartbeat_timeout;
  if (reached >= quorum_size_ || self_.now() - last_quorum_at_ < timeout) return std::nullopt;
  return rejection{message::Reason::UNREACHABLE,
                   quorum_unavailable_text(quorum_size_, group_, reached)};
}

void read_quorum::dispatch(const queued_request& queued,
                           const std::optional<rejection>& rejection_reason) {
  bytes_ -= queued.request.size();
  execute_(queued.request, queued.from, rejection_reason);
  last_round_wrote_ = anti_entropy_.has_unacknowledged_writes();
}

}  // namespace understudy::leaderless
