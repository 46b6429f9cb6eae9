#pragma once
/// Counts the answers to read quorum rounds. Pure: no actor, no clock.
///
/// In a round, each peer reports its durable version vector. An answer counts once the local
/// replica has applied all entries that the answer names. If R + W > N, the local replica and R - 1
/// counted peers intersect every write quorum, so the local replica then has every write that was
/// acknowledged before the round started. An answer also counts for all earlier rounds.
///
/// Source: ABD (Attiya, Bar-Noy, Dolev 1995), with one version vector per partition instead of one
/// version per record.

#include "actors/replication/multi_writer/log_exchange/replication_progress.hpp"

#include <deque>
#include <vector>

namespace understudy::leaderless {

class read_quorum {
 public:
  /// Records the new answers in `progress`, and counts the answers whose entries are now applied.
  void update(const multi_writer::replication_progress& progress, time_point now);

  /// Returns the number of replicas, including the local replica, that count for `round`.
  std::size_t confirmed(std::uint64_t round) const;
  /// Returns the number of reachable peers with an answer from before `limit` that does not count
  /// yet. The local replica is far behind these peers.
  std::size_t peers_ahead_since(time_point limit) const;

 private:
  struct answer {
    std::uint64_t round = 0;
    crdt::version_vector durable;
    time_point received_at;
  };
  struct peer_answers {
    std::uint64_t incarnation = 0;
    bool reachable = false;
    std::uint64_t received_round = 0;
    std::uint64_t counted_round = 0;
    std::deque<answer> pending = {};  ///< The answers that name missing entries, oldest first.
  };

  std::vector<peer_answers> peers_;  ///< In the order of replication_progress::peers.
};

}  // namespace understudy::leaderless
