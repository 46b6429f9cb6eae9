#pragma once
/// Builds a history from the events that the parsers in event_format.hpp read from a file.
///
/// The builder matches each completion with the pending invocation of the same process. The builder
/// rejects a completion without an invocation, concurrent operations of one process, decreasing
/// timestamps, and values that do not fit the operation. An error message is one line of the form
/// "field: problem".

#include "runtime/simulation/checkers/history/history.hpp"
#include "runtime/simulation/checkers/models/object_model.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::checkers {

enum class event_type { invoke, ok, fail, info };
std::optional<event_type> parse_event_type(std::string_view name);

/// One line of a history file, independent of the file format.
struct history_event {
  std::size_t line = 0;
  std::int64_t process = 0;
  event_type type = event_type::invoke;
  std::string f;
  /// The key that the operation accesses. A completion event may omit the key, but must not name a
  /// different key than the invocation.
  std::optional<std::string> key;
  /// True if the event's value is a list, such as the [old, new] of a compare-and-set.
  bool is_pair = false;
  /// Empty if the event has no value. Holds one element for a scalar and two for a pair.
  std::vector<history_value> value;
  std::optional<std::int64_t> time_ns;
  std::uint64_t version = 0;
};

class history_builder {
 public:
  explicit history_builder(object_model model) : model_(model) {}

  /// Adds `event` to the history. Returns an error message if the event is invalid, or nullopt on
  /// success.
  std::optional<std::string> add(const history_event& event);

  /// Moves the history out of the builder. Operations without a completion event keep the outcome
  /// `open` (unknown).
  history build() { return std::move(history_); }

 private:
  std::optional<std::string> validate(const history_event& event);
  std::optional<std::string> invoke(const history_event& event);
  std::optional<std::string> complete(const history_event& event);

  object_model model_;
  history history_;
  std::map<std::int64_t, history::index> pending_;
  std::optional<std::int64_t> latest_ns_;
  bool has_keys_ = false;  ///< True if the first event has a key.
};

}  // namespace understudy::checkers
