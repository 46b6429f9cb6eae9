#pragma once
/// Implements the read quorum of leaderless replication. Holds each request until this replica has
/// applied all entries that a majority of the replicas had when the request arrived. The request
/// then sees every write that a majority acknowledged earlier. With read_policy::all, the quorum
/// consists of all replicas. Runs inside the replica's actor.
///
/// A round of status queries starts after the request arrives. The replicas that reply, together
/// with this replica, intersect every write quorum, so at least one reply covers each acknowledged
/// write. Replies are cumulative: a reply to one round also completes all earlier rounds.
///
/// A reply can grant a lease (multi_writer/quorum_leases.hpp). While this replica holds leases from
/// a majority, requests execute without a round.
///
/// One round serves all requests that arrived before the round started, so requests linger while an
/// earlier round is in flight. On slow links they linger for `linger_remote`, and several rounds
/// overlap. Writes also linger while each poll of the sockets delivers more requests; the event
/// loop never sleeps for that purpose. If too few replicas are reachable, requests are rejected
/// without being executed.
///
/// Source: ABD (Attiya, Bar-Noy, Dolev 1995), with one version vector per partition instead of one
/// version per record.

#include "actors/multi_writer/anti_entropy.hpp"
#include "runtime/service/execute.hpp"

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy::leaderless {

/// Returns a message such as "2 of 3 replicas needed, 1 reachable".
std::string quorum_unavailable_text(std::size_t needed, const multi_writer::group& replica_group,
                                    std::size_t reached);

class read_quorum {
 public:
  /// The maximum time for which requests linger before a round starts. The peers count as local
  /// once they have replied within `linger_remote`. A late reply from a local peer indicates busy
  /// processors, and more frames would add to the load.
  static constexpr duration linger_remote = std::chrono::milliseconds{2};
  static constexpr duration linger_local = std::chrono::milliseconds{8};
  /// Of requests that are executed together.
  static constexpr std::size_t chunk_bytes = 40u << 10;
  /// So much is worth a frame and a sync. With more, all clients would wait for the same sync.
  static constexpr std::size_t linger_bytes = chunk_bytes / 2;

  /// Executes the request, or refuses it for the given reason.
  using execute_callback =
      std::function<void(const frame&, const sender&, const std::optional<rejection>&)>;

  /// If `all_replicas` is true, the quorum consists of all replicas instead of a majority.
  read_quorum(node_actor& self, const multi_writer::group& replica_group, bool all_replicas,
              multi_writer::anti_entropy& peers, execute_callback execute);

  void submit(const frame& request, const sender& from);
  /// Another owner may have executed requests until now. It has heard of this one before it hears
  /// the question that is asked now, so it executes none after its answer. Nothing is executed here
  /// before all that are heard have answered.
  void query_all_replicas();
  /// More is here, on this disk, or known of the other owners.
  void on_progress();
  /// Drops expired requests, and rejects all waiting requests if no quorum is reachable. Called on
  /// each heartbeat.
  void tick();
  struct queued_request {
    frame request;
    sender from;
    time_point queued_at;
  };
  /// Another owner executes them from now on. Clients on this node are told so, and send theirs
  /// there. The others' are given back: their nodes may not have heard so.
  std::vector<queued_request> release_all();

 private:
  using request_queue = std::deque<queued_request>;
  struct round {
    std::uint64_t number;  ///< 0: it was not asked
    request_queue requests;
  };
  void linger_until(time_point until);
  void end_linger();
  void start_round();
  request_queue pop_next_chunk();
  bool should_linger();
  void execute_completed_rounds();
  void restart_rounds_after_pause();
  bool is_complete(const round& pending);
  bool has_lease_quorum() const;
  void dispatch(const queued_request& queued, const std::optional<rejection>& rejection_reason);
  std::optional<rejection> check_quorum() const;

  node_actor& self_;
  const multi_writer::group& group_;
  bool all_replicas_;
  std::size_t quorum_size_;  ///< owners, with this one
  multi_writer::anti_entropy& anti_entropy_;
  execute_callback execute_;
  time_point last_active_at_;        ///< last
  time_point last_quorum_at_;        ///< last when not waiting for others to take requests
  request_queue queue_;              ///< wait for the next question
  std::deque<round> rounds_;         ///< under way, the oldest first
  time_point round_started_at_{};    ///< the newest
  std::uint64_t barrier_round_ = 0;  ///< this one, before anything is executed; 0: none
  std::size_t bytes_ = 0;            ///< of all that wait
  duration linger_max_ = linger_remote;
  bool lingering_ = false;  ///< more requests may be in the mailbox, or in the sockets
  bool last_round_wrote_ =
      false;  ///< the last ones did; reads cost no sync, and gain nothing by waiting
  bool timer_armed_ = false;
};

}  // namespace understudy::leaderless
