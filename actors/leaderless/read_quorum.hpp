#pragma once
/// Holds requests until this owner has everything that a majority of the owners had when the
/// requests came. A request that is executed then sees every write that was acknowledged by a
/// majority before. Reads may ask for every owner instead (read_policy::all): they see what only
/// one of them has, too.
///
/// Why: a write is acknowledged once a majority has it. The question is sent after the request
/// came, so of each majority at least one owner has answered it, or is this one; and whoever had
/// the write when it was acknowledged had it when it answered later. What an owner had when it
/// answered is here before the request is executed. Answers are cumulative: who answers a question
/// has answered all before it.
///
/// With its answer an owner grants a lease (multi_writer/leases.hpp). While those of a majority
/// run, requests are executed at once, as if the question had been answered again.
///
/// Part of a seat's actor. One question serves all requests that came before it. It costs every
/// owner the same, however many requests wait for it, so those that come while others are on their
/// way gather for the next one; on distant links for gathered_far, and then several
/// questions are under way. Writes also gather while each look at the sockets brings more; the loop
/// never sleeps for that. When too few owners are heard, the requests are refused before anything
/// is executed. Source: research on quorum reads (ABD 1995), with one vector for the whole
/// partition instead of one version for each record.

#include "actors/multi_writer/anti_entropy.hpp"
#include "runtime/service/execute.hpp"

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy::leaderless {

/// "2 of 3 owners needed, 1 reachable"
std::string quorum_unavailable_text(std::size_t needed, const multi_writer::group& replica_group,
                                    std::size_t reached);

class read_quorum {
 public:
  /// How long requests gather at most. The other owners count as near once they have answered
  /// within gathered_far. When they are late then, processors are busy, and more frames would add
  /// to that.
  static constexpr duration linger_remote = std::chrono::milliseconds{2};
  static constexpr duration linger_local = std::chrono::milliseconds{8};
  /// Of requests that are executed together.
  static constexpr std::size_t chunk_bytes = 40u << 10;
  /// So much is worth a frame and a sync. With more, all clients would wait for the same sync.
  static constexpr std::size_t linger_bytes = chunk_bytes / 2;

  /// Executes the request, or refuses it for the given reason.
  using execute_callback =
      std::function<void(const frame&, const sender&, const std::optional<rejection>&)>;

  /// `every`: asks every owner, not only a majority.
  read_quorum(node_actor& self, const multi_writer::group& replica_group, bool all_replicas,
              multi_writer::anti_entropy& peers, execute_callback execute);

  void submit(const frame& request, const sender& from);
  /// Another owner may have executed requests until now. It has heard of this one before it hears
  /// the question that is asked now, so it executes none after its answer. Nothing is executed here
  /// before all that are heard have answered.
  void query_all_replicas();
  /// More is here, on this disk, or known of the other owners.
  void on_progress();
  /// Each leader_beat: refuses and forgets what has waited for too long.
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
