#pragma once
/// A doubly linked list of the invocations and completions of a set of operations, in history
/// order. The Wing-Gong search removes ("lifts") an operation when linearizing the operation, and
/// reinserts operations in LIFO order when backtracking.
///
/// Entries are integer indexes, and entry 0 is a sentinel before the first event. An operation with
/// an unknown outcome has no completion entry.
///
/// Source: Wing and Gong 1993; Lowe 2017, section 3.

#include "runtime/simulation/checkers/history/history.hpp"

#include <vector>

namespace understudy::checkers {

class entry_list {
 public:
  using entry = std::uint32_t;
  static constexpr entry head = 0;
  static constexpr entry tail = static_cast<entry>(-1);

  /// Builds the list of invocations and completions for the operations of `hist` with the indexes
  /// `subset`. Omits each completion at or after the history position `until`, so that the
  /// operation's outcome counts as unknown.
  entry_list(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);

  entry next(entry e) const { return nodes_[e].next; }
  /// Returns the operation to which the list entry `e` belongs, as an index into the constructor's
  /// `subset` argument.
  std::uint32_t operation_of(entry e) const { return nodes_[e].operation; }
  bool is_invocation(entry e) const { return nodes_[e].is_invocation; }

  /// Removes the invocation `call` and the matching completion from the list.
  void lift(entry call);
  /// Reinserts the invocation `call` and the matching completion into the list of events. The most
  /// recent lift() must have removed `call`.
  void unlift(entry call);

 private:
  struct node {
    entry previous = head;
    entry next = tail;
    /// For an invocation, the list entry of the matching completion, or `head` if the operation
    /// never completes.
    entry match = head;
    std::uint32_t operation = 0;
    bool is_invocation = false;
  };
  void unlink(entry e);
  void relink(entry e);

  std::vector<node> nodes_;
};

}  // namespace understudy::checkers
