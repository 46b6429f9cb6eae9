#include "actors/leaderless/asking.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace us::leaderless {

std::string too_few_text(std::size_t needed, const multi_writer::group& of, std::size_t reached) {
  return std::to_string(needed) + " of " + std::to_string(of.replicas.size()) + " owners needed, " +
         std::to_string(reached) + " reachable";
}

asking::asking(node_actor& self, const multi_writer::group& of, bool every,
               multi_writer::exchange& others, run execute)
    : self_(self),
      group_(of),
      every_(every),
      needed_(every ? of.replicas.size() : of.majority()),
      others_(others),
      execute_(std::move(execute)),
      awake_(self.now()),
      served_(awake_) {}

void asking::take(const frame& request, const sender& from) {
  if (bytes_ + request.size() > group_.limits.unanswered_bytes)
    return execute_(request, from,
                    rejection{message::Reason::OVERLOADED,
                            "too many requests wait for the other owners, try again"});
  if (const auto reason = too_few()) return execute_(request, from, reason);
  bytes_ += request.size();
  next_.push_back({request, from, self_.now()});
  if (std::exchange(collects_, true)) return;
  if (wrote_) return poll_on(self_.now() + linger_remote);
  self_.defer([this] { collected(); });
}

/// The loop reads only some of its sockets at a time. A part of what waits there would cost each
/// owner a frame and a sync of its own, and the rest would wait for these.
void asking::poll_on(time_point until) {
  self_.after_poll([this, until, before = next_.size()] {
    const bool more = next_.size() > before && bytes_ < linger_bytes && self_.now() < until;
    more ? poll_on(until) : collected();
  });
}

void asking::collected() {
  collects_ = false;
  start_round();
}

/// Asks for all that wait, unless more are to gather first.
void asking::start_round() {
  if (next_.empty() || gathers()) return;
  asked_at_ = self_.now();
  if (asked_.empty()) awake_ = asked_at_;
  asked_.push_back({0, take_next()});
  execute_completed_rounds();
  if (asked_.empty() && !others_.leases_due()) return;
  const auto number = others_.ask(every_);
  if (!asked_.empty() && asked_.back().number == 0) asked_.back().number = number;
  execute_completed_rounds();  // a single owner needs no answer
}

/// A question serves all requests that wait. Under leases they go in portions: the loop sends the
/// entries of one before it executes the next, so the other owners work at the same time.
asking::row asking::take_next() {
  if (!asked_.empty() || !leased()) return std::exchange(next_, {});
  row chunk;
  for (std::size_t bytes = 0; !next_.empty() && bytes < chunk_bytes; next_.pop_front()) {
    bytes += next_.front().request.size();
    chunk.push_back(std::move(next_.front()));
  }
  // Not at the end of the turn: that comes before the links have had theirs.
  if (!next_.empty()) self_.after_poll([this] { start_round(); });
  return chunk;
}

/// Nobody else executes requests, as far as a majority knows.
bool asking::leased() const {
  return !every_ && others_.leases() + 1 >= needed_;
}

bool asking::gathers() {
  if (collects_ && bytes_ < linger_bytes) return true;
  const auto waited = self_.now() - asked_at_;
  if (asked_.empty() && !others_.writing()) {
    if (waited < linger_remote) linger_max_ = linger_local;
    return false;
  }
  if (asked_.empty() && bytes_ >= linger_bytes) return false;
  const auto left = linger_max_ - waited;
  if (left <= duration{0}) {
    linger_max_ = linger_remote;
    return false;
  }
  if (!std::exchange(timer_, true))
    self_.after(left, [this] {
      timer_ = false;
      start_round();
    });
  return true;
}

void asking::ask_all() {
  barrier_round_ = others_.ask(true);
}

void asking::heard() {
  execute_completed_rounds();
  start_round();
}

/// This process stood still for so long that the next owner may have gone on. What waits here is
/// executed there then, and the answers that came meanwhile are from before: executed once more, an
/// old write would replace all that its client has written since.
void asking::restart_rounds_after_pause() {
  const auto now = self_.now();
  const auto since = now - std::exchange(awake_, now);
  if (since <= 2 * duration{self_.node().timing.leader_heartbeat} || asked_.empty()) return;
  ask_all();
  for (auto& each : asked_) each.number = barrier_round_;
}

/// The process may stand still between any two of them.
void asking::execute_completed_rounds() {
  for (restart_rounds_after_pause(); !asked_.empty() && over(asked_.front()); restart_rounds_after_pause()) {
    auto& requests = asked_.front().requests;
    if (requests.empty()) {
      asked_.pop_front();
      continue;
    }
    const auto next = std::move(requests.front());
    requests.pop_front();
    end(next, std::nullopt);
  }
}

bool asking::over(const question& of) {
  if (barrier_round_ != 0 && others_.all_replied(barrier_round_)) barrier_round_ = 0;
  if (barrier_round_ != 0) return false;
  return leased() || (of.number != 0 && others_.reply_count(of.number) + 1 >= needed_);
}

void asking::tick() {
  restart_rounds_after_pause();
  const auto now = self_.now();
  // Who has asked so long ago has given up: the outcome is unknown to it.
  const auto given_up = now - 2 * duration{self_.node().timing.request_timeout};
  const auto forget = [&](row& all) {
    std::erase_if(all, [&](const waiting& each) {
      if (each.since >= given_up) return false;
      bytes_ -= each.request.size();
      return true;
    });
  };
  for (auto& each : asked_) forget(each.requests);
  forget(next_);
  if (others_.serving() + 1 >= needed_) served_ = now;
  const auto reason = too_few();
  if (!reason) return heard();  // an owner that had to answer may have fallen silent
  for (const auto& question : std::exchange(asked_, {}))
    for (const auto& each : question.requests) end(each, reason);
  for (const auto& each : std::exchange(next_, {})) end(each, reason);
}

std::vector<asking::waiting> asking::drop() {
  std::vector<waiting> all;
  for (auto& each : std::exchange(asked_, {}))
    std::ranges::move(each.requests, std::back_inserter(all));
  std::ranges::move(std::exchange(next_, {}), std::back_inserter(all));
  std::erase_if(all, [this](const waiting& each) { return each.from.node == self_.node().id; });
  bytes_ = 0;
  return all;
}

/// Right after a start others may live that were not heard yet, and those that are silent for a
/// moment, or begin to take requests, are there in the next.
std::optional<rejection> asking::too_few() const {
  const auto reached = others_.serving() + 1;
  const duration timeout = self_.node().timing.heartbeat_silence_max;
  if (reached >= needed_ || self_.now() - served_ < timeout) return std::nullopt;
  return rejection{message::Reason::UNREACHABLE, too_few_text(needed_, group_, reached)};
}

void asking::end(const waiting& one, const std::optional<rejection>& instead) {
  bytes_ -= one.request.size();
  execute_(one.request, one.from, instead);
  wrote_ = others_.writing();
}

}  // namespace us::leaderless
