#pragma once
/// A history of client operations, which is the input of the consistency checkers (Herlihy and Wing
/// 1990, section 2).
///
/// A recorder calls history::invoke() when a client sends a request, and history::complete() when
/// the outcome is known. An operation that never completes stays open. An open operation may take
/// effect at any time after the invocation, or never.
///
/// Each invocation and completion has a position (0, 1, 2, ...), and only positions define the
/// order of events. Timestamps are kept for display and for files.
///
/// The caller must maintain three invariants, or ensure() throws: a process has at most one pending
/// operation, an operation completes at most once, and timestamps never decrease.

#include "runtime/simulation/checkers/history/history_value.hpp"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::checkers {

/// The outcome of an operation.
enum class operation_outcome {
  done,  ///< The operation took effect between the invocation and the completion.
  /// The operation had no effect. For a compare-and-set, the register did not hold the expected
  /// value.
  failed,
  open,  ///< The outcome is unknown. The operation may have taken effect, or may still take effect.
};

/// The start of an operation: the request that a client sends.
struct invocation {
  /// The ID of the client or session that invokes the operation. Each ID has at most one pending
  /// operation.
  std::int64_t process = 0;
  /// The function name: "read", "write", "cas", "get", "put", "append", or a function of a
  /// user-defined model.
  std::string f;
  std::string key;         ///< The object to access. Operations on different keys are independent.
  history_value input;     ///< The value to write, put or append.
  history_value expected;  ///< For a compare-and-set (cas), the value that the register must hold.
  /// The time of the invocation, in nanoseconds.
  std::int64_t time_ns = 0;
};

/// One client operation: the invocation, the outcome, and the positions of the invocation and the
/// completion in the history's sequence of events.
struct operation : invocation {
  /// The value of `completed_at` for an operation whose outcome is unknown.
  static constexpr std::size_t never = std::numeric_limits<std::size_t>::max();

  history_value output;  ///< The value that a read or get returned.
  /// The version (such as a log index) of the value that the operation read or wrote, or 0 if the
  /// system under test reports no versions.
  std::uint64_t version = 0;
  /// The outcome of the operation. Stays `open`, which means unknown, until the operation
  /// completes.
  operation_outcome outcome = operation_outcome::open;
  /// The position of the invocation in the history's sequence of events, counted from 0.
  std::size_t invoked_at = 0;
  /// The position of the completion in the history's sequence of events, or `never` if the
  /// operation's outcome is unknown.
  std::size_t completed_at = never;
  /// The time of the completion, in nanoseconds.
  std::int64_t completed_ns = 0;
  /// The line number of the invocation in the history file, or 0 if the history was not read from a
  /// file.
  std::size_t invocation_line = 0;
  /// The line number of the completion in the history file, or 0 if no such line exists.
  std::size_t completion_line = 0;
};

/// The end of an operation: the result that a client receives.
struct completion {
  /// The outcome of the operation.
  operation_outcome outcome = operation_outcome::done;
  /// The value that a read or get returned.
  history_value output{};
  /// The version (such as a log index) of the value that the operation read or wrote, or 0 if the
  /// system under test reports no versions.
  std::uint64_t version = 0;
  /// The time of the completion, in nanoseconds.
  std::int64_t time_ns = 0;
};

/// Records operations in invocation order, and assigns a position to each invocation and
/// completion.
class history {
 public:
  /// Identifies an operation. Indexes count from 0 in invocation order.
  using index = std::size_t;

  /// Records the invocation of an operation and returns the operation's index. `call.process` must
  /// have no pending operation.
  index invoke(invocation call);
  /// Records the completion of the pending operation `op_index`. If `result.outcome` is
  /// operation_outcome::open (unknown), the operation may still take effect at any later time, but
  /// the client may invoke another operation.
  void complete(index op_index, completion result);

  /// Returns all operations in invocation order.
  const std::vector<operation>& operations() const { return operations_; }
  /// Returns the operation at `op_index`, which must be less than size().
  const operation& operator[](index op_index) const { return operations_[op_index]; }
  /// Returns the number of operations.
  std::size_t size() const { return operations_.size(); }
  /// Returns true if the history has no operations.
  bool empty() const { return operations_.empty(); }
  /// Returns the number of recorded invocations and completions.
  std::size_t event_count() const { return event_count_; }

  /// Stores the line numbers of an operation that was read from a file, for use in explanations.
  void set_lines(index op_index, std::size_t invocation_line, std::size_t completion_line);

 private:
  std::vector<operation> operations_;
  std::map<std::int64_t, index> pending_;
  std::size_t event_count_ = 0;
  std::int64_t latest_ns_ = std::numeric_limits<std::int64_t>::min();
};

/// Formats an operation, such as "write(3)", "cas(1, 2)" or "read() -> null". Appends the outcome
/// if the operation failed or the outcome is unknown.
std::string to_text(const operation& op);

/// Returns true if the operation with the name `f` only observes the object.
inline bool is_read_function(std::string_view f) {
  return f == "read" || f == "get";
}

/// Formats an operation with the ID of the client process and any line numbers in the history file,
/// as in "process 4, lines 12-15: write(3)".
std::string to_text_with_location(const operation& op);

}  // namespace understudy::checkers
