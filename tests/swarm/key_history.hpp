#pragma once
/// Checks that each acknowledged write to one key of kv is present in the key's final state, was
/// overwritten, or is in a loss journal. Works under any pattern, and needs no search.
///
/// Each value has a token that names its write. A write counts as overwritten only if a write that
/// can undo it may have come later. With several writers, a write that merely wins a conflict does
/// not count, because the loser belongs into a journal.

#include "runtime/core/calls/outcome.hpp"
#include "tests/swarm/excuses.hpp"
#include "tests/swarm/statistics.hpp"

namespace understudy::swarm {

enum class key_effect {
  set,           ///< Stores the token for good.
  set_expiring,  ///< Stores the token, with an expiry time.
  move_in,       ///< Stores the value and the expiry time of another key.
  append,        ///< Adds the token to the value.
  increment,
  erase,
  expire,  ///< Sets an expiry time within the run.
  renew,   ///< Removes the expiry time, or puts it beyond the end of the run.
};

struct key_write {
  key_effect effect;
  std::uint64_t token = 0;
  std::string request = {};  ///< The command, as journal_reader::lists() expects it.
  /// Writes of the same pipeline share this number, and are added in the order of their execution.
  std::uint64_t pipeline = 0;
  write_span span = {};
  /// Is *rejected* also if the reply shows that the command has changed nothing.
  outcome_kind outcome = outcome_kind::unknown;
};

/// The final state of a key.
struct key_state {
  std::optional<std::string> value;
  bool expires = false;
};

/// What a service promises about its keys.
struct key_promises {
  const excuses& excused;
  bool has_leader = true;
  bool keeps_siblings = false;  ///< True if the loser of a conflict stays in the record.
  std::function<bool(const key_write&)> is_journaled;
  bool has_dropped_losses = false;  ///< True if a journal of the key's group has overflowed.
};

class key_history {
 public:
  /// Returns the value with `token` that INCR accepts, and the value that APPEND may extend.
  static std::string number_with(std::uint64_t token);
  static std::string item_with(std::uint64_t token);

  /// Returns a reference that stays valid.
  key_write& add(key_write started) { return writes_.emplace_back(std::move(started)); }
  const std::deque<key_write>& writes() const { return writes_; }

  /// Returns the fate of `write`, which must be a write of this history that is done.
  write_fate fate_of(const key_write& write, const key_state& last,
                     const key_promises& promised) const;
  /// Lists all writes and the final state, for a report.
  std::string describe(const key_state& last) const;

 private:
  bool has_ended_before(const key_write& first, const key_write& second) const;
  bool was_seen(const key_write& first, const key_write& second,
                const key_promises& promised) const;
  bool may_undo(const key_write& other, const key_write& write, const key_promises& promised) const;
  bool is_overwritten(const key_write& write, const key_promises& promised) const;
  bool is_present(const key_write& write, const key_state& last,
                  const key_promises& promised) const;

  std::deque<key_write> writes_;
};

}  // namespace understudy::swarm
