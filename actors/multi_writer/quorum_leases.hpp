#pragma once
/// Quorum leases (Moraru et al. 2014), which let the executing leaderless replica skip the read
/// quorum round (leaderless/read_quorum.hpp). Tracks both the leases that a replica grants and the
/// leases that it requests. Pure: no actor, no clock.
///
/// A replica can grant a lease in its reply to a round. For `length`, the grantor's disk then does
/// not count toward the write quorum of any entry that the holder lacks. Every write quorum
/// includes a grantor or the holder, so a holder with leases from a majority has all acknowledged
/// writes.
///
/// While two replicas request leases, no lease is granted, because the two would block each other.
/// Times come from monotonic clocks. The holder measures a lease from the start of its round, and
/// subtracts 10% for clock drift.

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
