// Formats the counterexample of a non-linearizable history: the longest linearization found, and
// the operations that could not be linearized.
#include "runtime/simulation/checkers/linearizability.hpp"

#include <algorithm>

namespace understudy::checkers {

namespace {

/// An explanation shows the last linearized operations, and the first ones that found no place.
constexpr std::size_t linearized_shown_max = 6;
constexpr std::size_t unplaced_shown_max = 12;

/// Formats the operations `indices[from]` to `indices[to - 1]`, one on each line.
std::string format_operations(const history& hist, const std::vector<std::size_t>& indices,
                              std::size_t from, std::size_t to) {
  std::string text;
  for (auto i = from; i < to; ++i) text += "    " + to_text_with_location(hist[indices[i]]) + "\n";
  return text;
}

std::string key_name(const std::string& key) {
  return key.empty() ? "the only key" : "key " + to_text(history_value{key});
}

std::string unplaced_lines(const history& hist, const search_result& search) {
  const auto shown = std::min(search.unplaced.size(), unplaced_shown_max);
  auto text = format_operations(hist, search.unplaced, 0, shown);
  if (shown < search.unplaced.size())
    text += "    and " + std::to_string(search.unplaced.size() - shown) + " more\n";
  return text;
}

}  // namespace

std::string explain(const history& hist, const std::string& key, const search_result& search) {
  auto text = key_name(key) + ": ";
  if (search.verdict == verdict::undecided)
    return text + "undecided: " + search.undecided_reason + " reached\n";
  text += "no sequential order of the operations matches their results\n";

  // Show how far the search has come, and then where it got stuck.
  const auto total = search.linearized.size();
  const auto shown = std::min(total, linearized_shown_max);
  text += "  the longest linearization found has " + std::to_string(total) + " operations" +
          (total == 0 ? "\n" : ", ending with:\n");
  text += format_operations(hist, search.linearized, total - shown, total);
  if (search.blocked != search_result::none)
    text += "  this operation then completed but could not be linearized:\n    " +
            to_text_with_location(hist[search.blocked]) + "\n";
  if (search.unplaced.size() > 1)
    text += "  invoked by then but not linearized:\n" + unplaced_lines(hist, search);
  return text;
}

}  // namespace understudy::checkers
