#pragma once
/// The resource limits and the result type that all linearizability searches share.

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

namespace understudy::checkers {

/// The answer of a linearizability search.
enum class verdict {
  linearizable,      ///< A valid sequential order of the operations exists.
  not_linearizable,  ///< No valid order exists.
  undecided,         ///< The search reached its memory or time limit.
};

/// Bounds the memory and the time of a search. Deciding linearizability is NP-complete.
struct search_limits {
  /// The approximate memory limit of the search's data structures.
  std::size_t memory_bytes = std::size_t{1} << 30;
  /// Polled periodically. Returning true ends the search with `verdict::undecided`. An empty
  /// function means no time limit.
  std::function<bool()> should_stop;
};

/// The result of the search for one key. Operation indexes refer to the whole history.
struct search_result {
  /// Whether the operations on the key are linearizable.
  enum verdict verdict = verdict::undecided;
  std::string undecided_reason;  ///< "memory limit" or "time limit" if the verdict is `undecided`.
  std::vector<std::size_t> linearized;  ///< The longest linearization found, as operation indexes.
  /// The index of the operation at which the search got stuck: the operation completed before the
  /// search could linearize the operation.
  std::size_t blocked = none;
  /// The indexes of the operations that the search could not linearize: the operation `blocked`,
  /// and each operation that was invoked before `blocked` completed and is not in `linearized`.
  std::vector<std::size_t> unplaced;

  /// The value of `blocked` if the search did not get stuck at any operation.
  static constexpr std::size_t none = static_cast<std::size_t>(-1);
};

}  // namespace understudy::checkers
