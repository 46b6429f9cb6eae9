#include "actors/replication/leaderless/read_quorum.hpp"

#include <algorithm>

namespace understudy::leaderless {

namespace {

/// Beyond this number, a peer's newest answer replaces the previous answer.
constexpr std::size_t pending_answers_max = 64;

}  // namespace

void read_quorum::update(const multi_writer::replication_progress& progress, time_point now) {
  peers_.resize(progress.peers.size());
  for (std::size_t i = 0; i < peers_.size(); ++i) {
    const auto& reported = progress.peers[i];
    auto& answers = peers_[i];
    // A restarted peer may have lost the entries that its pending answers name.
    if (answers.incarnation != reported.incarnation) answers = {reported.incarnation};
    answers.reachable = reported.reachable;

    // Queue a new answer. It must not simply replace the older ones: under constant writes, the
    // newest answer always names an entry that is still on its way.
    if (reported.answered_round > answers.received_round) {
      answers.received_round = reported.answered_round;
      if (answers.pending.size() == pending_answers_max) answers.pending.pop_back();
      answers.pending.push_back({reported.answered_round, reported.answer, now});
    }

    // Count the answers whose entries have arrived.
    while (!answers.pending.empty() && progress.applied.covers(answers.pending.front().durable)) {
      answers.counted_round = answers.pending.front().round;
      answers.pending.pop_front();
    }
  }
}

std::size_t read_quorum::confirmed(std::uint64_t round) const {
  return 1 +
         static_cast<std::size_t>(std::ranges::count_if(
             peers_, [round](const peer_answers& each) { return each.counted_round >= round; }));
}

std::size_t read_quorum::peers_ahead_since(time_point limit) const {
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [limit](const peer_answers& each) {
    return each.reachable && !each.pending.empty() && each.pending.front().received_at < limit;
  }));
}

}  // namespace understudy::leaderless
