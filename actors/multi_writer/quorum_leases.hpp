#pragma once
/// Leases, by which an owner that executes requests need not ask the others before each of them.
///
/// It asks others what they have (leaderless/asking.hpp). With its answer each can grant a lease:
/// for `length` from then on its disk counts for no entry of another owner that the holder lacks.
/// A write is acknowledged once the disks of a majority count for it, and each majority has one
/// that has granted a lease, or the holder. So while a majority's leases run, the holder has all
/// that was acknowledged, as if it had asked just now.
///
/// Several owners that execute at once would hold each other up: while two want leases, nobody
/// grants any, and each of them asks. Time: monotonic clocks; who holds a lease counts from its
/// question on, and a tenth less, as clocks run at different speeds. Pure: an owner has one of
/// these for what it grants and for what it asked. Source: quorum leases (Moraru et al. 2014).

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <deque>
#include <map>

namespace understudy::multi_writer {

class quorum_leases {
 public:
  /// Stands for a holder that a former run may have had.
  static constexpr node_id unknown_holder{~std::uint64_t{0}};

  /// `length`: of those that it grants; longer than a question and its answer take.
  quorum_leases(node_id self, duration length, time_point opened)
      : self_(self), length_(length), granted_until_(opened + length) {}
  duration length() const { return length_; }

  // -- that this owner grants
  /// `by` wants one; whether it gets it.
  bool grant(node_id by, time_point now);
  /// Who holds it: until it ends this disk counts only for what that one has. None: nobody.
  node_id holder(time_point now) const { return now < granted_until_ ? holder_ : node_id{}; }
  time_point granted_until() const { return granted_until_; }

  // -- that it holds
  /// Its question of that number wants them.
  void request(std::uint64_t round, time_point now);
  bool is_requested(std::uint64_t round) const {
    return !requests_.empty() && requests_.back().round == round;
  }
  /// Of one that was granted for so long with the answer to that question; the clock's epoch: of
  /// none.
  time_point expiry(std::uint64_t round, duration granted) const;
  /// It is time to ask for the next ones.
  bool needs_renewal(time_point now) const {
    return requests_.empty() || now - requests_.back().at >= length_ / 2;
  }
  /// Whether another owner may be executing requests, too.
  bool is_contended(time_point now) const { return is_contended(self_, now); }

 private:
  struct lease_request {
    std::uint64_t round;
    time_point at;
  };
  bool is_contended(node_id for_whom, time_point now) const;

  node_id self_;
  duration length_;
  node_id holder_ = unknown_holder;
  time_point granted_until_;
  std::map<node_id, time_point> wanted_;  ///< last, by each owner
  std::deque<lease_request> requests_;    ///< of late
};

}  // namespace understudy::multi_writer
