#pragma once
/// Records a history of list-append requests and checks linearizability, durability of acknowledged
/// appends and at-most-once execution.
///
/// Every reply contains the whole list, so list lengths order the requests on a key and the check
/// is exact. All observed lists must be prefixes of one list. A request that starts after another
/// request ended must observe at least as many items.
///
/// Reads with a weaker policy are checked against their own guarantees. Such a read must respect
/// its staleness bound, the age that its reply reports, and its min_index.

#include "actors/client/service_client.hpp"
#include "runtime/ports/clock.hpp"

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test {

struct operation {
  std::string key;
  std::uint64_t item = 0;    ///< 0 means a read.
  bool conditional = false;  ///< Appends only if the list has even length.
  bool is_async = false;     ///< May be acknowledged before the commit.
  read_policy reads = {};    ///< Policy, if the operation is a read.
  duration began{};
  std::optional<duration> ended;
  std::optional<outcome_kind> outcome;
  std::vector<std::uint64_t> seen;
  std::string reason;  ///< Error text of a rejected or unknown outcome.
  log_index index;
  std::optional<duration> age;
};

class list_history {
 public:
  std::size_t begin(std::string key, std::uint64_t item, bool conditional, duration now,
                    bool is_async = false, const read_policy& reads = {});
  void end(std::size_t operation, duration now, const understudy::outcome& result,
           std::vector<std::uint64_t> seen);

  /// Returns a description of the first violation, or nullopt if the history is valid.
  std::optional<std::string> check() const;
  std::size_t count(outcome_kind outcome) const;
  std::size_t pending_count() const;
  const std::deque<operation>& operations() const { return operations_; }

 private:
  static std::optional<std::string> check_key(const std::string& key,
                                              const std::vector<const operation*>& operations);
  static std::optional<std::string> check_stale(const operation& read,
                                                const std::vector<const operation*>& done);
  static std::optional<std::string> check_index(const operation& read,
                                                const std::vector<const operation*>& answered);

  std::deque<operation> operations_;     ///< A deque avoids moves in long runs.
  std::array<std::size_t, 3> counts_{};  ///< Indexed by outcome_kind.
};

}  // namespace understudy::test
