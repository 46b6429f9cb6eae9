#pragma once
/// Executes each attempt from another node at most once, and keeps its reply for the case that the
/// reply is lost. The table has no clock and sends nothing.
///
/// This is the slot table of NFSv4.1 (RFC 8881, 2.10.6). A caller's proxy keeps each pending call
/// in a slot, and numbers its attempts. A higher number in a slot proves that the previous attempt
/// has ended for the caller, so the table needs one entry per slot. A window of sequence numbers
/// would instead stop all calls behind one call that waits for minutes.
///
/// The table must not outlive its knowledge. Suppose that node b executes an attempt of node a and
/// restarts, and that a duplicate then arrives. Each request therefore names the table's start(),
/// and a table never executes the requests for another start.

#include "actors/application/calls/actor_request.hpp"
#include "runtime/core/time.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <map>
#include <unordered_map>
#include <utility>

namespace understudy {

class execution_table {
 public:
  /// The number of remembered starts of other proxies at which the table starts over.
  static constexpr std::size_t origins_max = 1024;

  enum class attempt_state {
    unseen,     ///< The caller must execute the attempt, which is running from now on.
    running,    ///< The attempt has no reply yet.
    replied,    ///< See repeat_reply().
    forgotten,  ///< The attempt may have been executed, but its reply is gone.
  };

  /// Creates a table with the random id `start`, whose replies count in `account`.
  execution_table(std::uint64_t start, std::shared_ptr<memory_account> account)
      : start_(start), memory_(std::move(account), memory_use::replies) {}

  std::uint64_t start() const { return start_; }
  /// Returns the state of `attempt`, which is addressed to the table `start`. The caller stops
  /// waiting at `deadline`.
  attempt_state admit(const attempt_id& attempt, std::uint64_t start, time_point deadline);
  /// Returns the place for the request of an attempt that admit() has just found unseen or running.
  std::weak_ptr<actor_request>& request_of(const attempt_id& attempt) {
    return find(attempt)->request;
  }
  /// Stores the reply to a running attempt, which was sent at `now`, if there is room.
  void complete(const attempt_id& attempt, frame reply, time_point now);
  /// Returns the reply to an attempt in the state `replied`, to be sent again. Returns an empty
  /// frame while the previous copy of a large reply may still be on its way.
  frame repeat_reply(const attempt_id& attempt, time_point now);
  /// Drops the replies whose deadline has passed.
  void expire(time_point now);
  bool has_replies() const { return memory_.bytes() > 0; }

 private:
  struct slot {
    std::uint64_t number = 0;
    attempt_state state = attempt_state::forgotten;
    time_point deadline;
    frame reply = {};
    time_point sent_at = {};
    std::weak_ptr<actor_request> request = {};  ///< Only for the call of an outside client.
  };
  /// One start of another node's proxy.
  struct origin {
    std::uint64_t forgotten_until = 0;  ///< The highest attempt in the slots that were dropped.
    std::unordered_map<std::uint32_t, slot> slots;
  };

  origin& origin_of(const attempt_id& attempt);
  slot* find(const attempt_id& attempt);
  void drop_reply(slot& of);

  std::uint64_t start_;
  std::map<std::pair<node_id, std::uint64_t>, origin> origins_;
  memory_claim memory_;
};

}  // namespace understudy
