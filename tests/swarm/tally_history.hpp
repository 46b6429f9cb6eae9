#pragma once
/// Checks the reads and writes of one counter, under any pattern and any mix of levels.
///
/// The i-th write adds 4^i, so the i-th digit of a value in base 4 says how often that write was
/// executed. Counters merge under every pattern, so each reply shows exactly which writes it has
/// seen, and the check needs no search.

#include "runtime/config/patterns.hpp"
#include "runtime/ports/time.hpp"
#include "runtime/service/acknowledgement.hpp"
#include "runtime/service/outcome.hpp"
#include "runtime/service/read_policy.hpp"

#include <deque>
#include <optional>
#include <string>

namespace understudy::swarm {

/// One request. A retry under an idempotency key is a further operation with the same digit.
struct tally_operation {
  std::string node;
  std::optional<int> digit;  ///< nullopt for a read.
  acknowledgement acknowledge = acknowledgement::quorum;
  read_policy reads = {};
  /// The earlier operation whose session token the request has passed, or null.
  const tally_operation* follows = nullptr;
  duration invoked_at{};
  duration completed_at = duration::max();
  outcome_kind outcome = outcome_kind::unknown;
  std::int64_t value = 0;
  log_index index = {};
  std::string session_token = {};
  std::string error = {};
};

/// What a service still promises after the faults of a run.
struct tally_promises {
  replication_pattern pattern = replication_pattern::leader_follower;
  bool keeps_commits = true;
  bool keeps_async_writes = true;
  bool has_fresh_reads = true;  ///< False if the clocks have drifted more than a lease allows.
  bool keeps_keys = true;       ///< False if an idempotency key may be forgotten before its retry.
  bool has_true_ages = true;    ///< False if a retry may be older than it states.
};

class tally_history {
 public:
  static constexpr int digits_max = 30;
  static std::int64_t amount_of(int digit) { return std::int64_t{1} << (2 * digit); }

  bool is_full() const { return digits_ == digits_max; }
  int next_digit() { return digits_++; }
  /// Returns a reference that stays valid.
  tally_operation& add(tally_operation started) {
    return operations_.emplace_back(std::move(started));
  }
  /// Returns the newest operation that is done, or null.
  const tally_operation* last_done() const;

  /// Returns the first violation among the operations, or an empty string.
  std::string check(const tally_promises& promised) const;
  /// Checks a `value` that must have all writes that were acknowledged before `time`.
  std::string check_final(std::int64_t value, duration time, const tally_promises& promised) const;

 private:
  std::string check_executions(const tally_operation& reader, const tally_promises& promised) const;
  bool is_deduplicated(int digit, const tally_promises& promised) const;
  bool is_retried(const tally_operation& write) const;

  std::deque<tally_operation> operations_;
  int digits_ = 0;
};

}  // namespace understudy::swarm
