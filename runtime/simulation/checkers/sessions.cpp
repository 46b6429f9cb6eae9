#include "runtime/simulation/checkers/sessions.hpp"

#include <map>
#include <utility>

namespace understudy::checkers {

namespace {

using guarantee = enum session_violation::guarantee;

/// The explanation describes at most this many violations.
constexpr std::size_t explained_max = 10;

/// The read and the write with the highest version, for one session and one key.
struct session_state {
  std::optional<history::index> last_read;
  std::optional<history::index> last_write;
};

std::string format_violation(const history& hist, const session_violation& v) {
  const auto& later = hist[v.later];
  const auto& earlier = hist[v.earlier];
  const auto* name =
      v.guarantee == guarantee::monotonic_reads ? "monotonic reads: " : "read-your-writes: ";
  return name + to_text_with_location(later) + " on key " + to_text(history_value{later.key}) +
         " saw version " + std::to_string(later.version) + ", after " + to_text(earlier) +
         " of version " + std::to_string(earlier.version) + "\n";
}

/// Walks through the history once, and compares each read with the newest versions that its session
/// has read and written before.
class session_checker {
 public:
  explicit session_checker(const history& hist) : history_(hist) {}

  session_result run() {
    // A session has one pending operation at a time, so invocation order is the session's order.
    for (history::index i = 0; i < history_.size(); ++i) {
      const auto& op = history_[i];
      if (op.outcome != operation_outcome::done || op.version == 0) continue;
      auto& state = sessions_[{op.process, op.key}];
      if (is_read_function(op.f))
        check_read(i, state);
      else
        keep_newest(state.last_write, i);
    }
    return std::move(result_);
  }

 private:
  void check_read(history::index i, session_state& state) {
    check_order(guarantee::monotonic_reads, state.last_read, i);
    check_order(guarantee::read_your_writes, state.last_write, i);
    keep_newest(state.last_read, i);
  }

  /// Records a violation of `kind` if the read `later` has returned an older version than
  /// `earlier`.
  void check_order(guarantee kind, std::optional<history::index> earlier, history::index later) {
    if (!earlier || history_[*earlier].version <= history_[later].version) return;
    result_.violations.push_back({kind, *earlier, later});
    if (result_.violations.size() <= explained_max)
      result_.explanation += format_violation(history_, result_.violations.back());
  }

  void keep_newest(std::optional<history::index>& newest, history::index i) {
    if (!newest || history_[*newest].version < history_[i].version) newest = i;
  }

  const history& history_;
  std::map<std::pair<std::int64_t, std::string>, session_state> sessions_;
  session_result result_;
};

}  // namespace

session_result check_sessions(const history& hist) {
  return session_checker{hist}.run();
}

}  // namespace understudy::checkers
