#pragma once
/// Checks the reads and writes of one counter, under any pattern and any mix of levels.
///
/// The i-th write adds 4^i, so the i-th digit of a value in base 4 says how often that write was
/// executed. Counters merge under every pattern, so each reply shows exactly which writes it has
/// seen, and the check needs no search.

#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/calls/read_policy.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/time.hpp"
#include "tests/swarm/excuses.hpp"
#include "tests/swarm/statistics.hpp"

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
  std::string request = {};  ///< As journal_reader::lists() expects it.
  std::uint64_t idempotency_key = 0;
  bool is_forgotten = false;  ///< True if the service no longer knew the first attempt's outcome.
};

/// What a partition still promises after the faults of a run.
struct tally_promises {
  replication_pattern pattern = replication_pattern::leader_follower;
  std::string group;
  const excuses* excused = nullptr;
  std::function<bool(const std::string& request)> is_journaled = {};
  bool has_dropped_losses = false;  ///< True if a loss journal has overflowed.
  bool has_fresh_reads = true;      ///< False if the clocks have drifted more than a lease allows.
  duration key_lifetime = duration::max();  ///< The shortest lifetime of an idempotency key.
  bool has_true_ages = true;                ///< False if a retry may be older than it states.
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

  /// Returns a write with an idempotency key that was done before `time`, or null.
  const tally_operation* find_keyed_write(duration time) const;

  /// Returns the first violation among the operations, or an empty string.
  std::string check(const tally_promises& promised) const;
  /// Checks the counter's last `value`, and adds the fate of each acknowledged write to `stats`.
  std::string check_final(std::int64_t value, const tally_promises& promised,
                          statistics& stats) const;
  /// Checks the `value` in a backup that has started at `time`.
  std::string check_backup(std::int64_t value, duration time, const tally_promises& promised) const;

 private:
  write_span span_of(const tally_operation& write, const tally_promises& promised) const;
  std::int64_t missable_digits(acknowledgement level, const tally_promises& promised) const;
  write_fate fate_of(const tally_operation& write, std::int64_t value,
                     const tally_promises& promised) const;
  std::string check_values_read(const tally_operation& last, const tally_promises& promised) const;
  std::string check_executions(const tally_operation& reader, const tally_promises& promised) const;
  std::string check_retry(const tally_operation& retry, const tally_promises& promised) const;
  bool is_deduplicated(int digit, const tally_promises& promised) const;
  bool is_retried(const tally_operation& write) const;

  std::deque<tally_operation> operations_;
  int digits_ = 0;
};

}  // namespace understudy::swarm
