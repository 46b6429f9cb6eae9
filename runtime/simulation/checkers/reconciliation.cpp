#include "runtime/simulation/checkers/reconciliation.hpp"

#include "runtime/simulation/checkers/history/history_value.hpp"

#include <algorithm>

namespace understudy::checkers {

namespace {

/// An explanation lists at most this many requests of each kind.
constexpr std::size_t listed_max = 20;

std::string format_value(const std::string& text) {
  return to_text(history_value{text});
}

/// Returns a line such as `2 LABEL: "x" "y"`, or an empty string if there are no names.
std::string format_list(const char* label, const std::vector<std::string>& names) {
  if (names.empty()) return {};
  auto line = std::to_string(names.size()) + " " + label + ":";
  for (std::size_t i = 0; i < std::min(names.size(), listed_max); ++i)
    line += " " + format_value(names[i]);
  return line + (names.size() > listed_max ? " ...\n" : "\n");
}

std::string describe_value(const replica_contents& contents, const std::string& key) {
  const auto found = contents.find(key);
  return found == contents.end() ? "nothing" : format_value(found->second);
}

/// Returns the first key on which the two replicas differ, or nullptr if the replicas are equal.
const std::string* first_difference(const replica_contents& a, const replica_contents& b) {
  const auto [in_a, in_b] = std::ranges::mismatch(a, b);
  if (in_a == a.end() && in_b == b.end()) return nullptr;
  if (in_a == a.end()) return &in_b->first;
  if (in_b == b.end()) return &in_a->first;

  // Either the values of one key differ, or the smaller key is missing from the other replica.
  return in_b->first < in_a->first ? &in_b->first : &in_a->first;
}

}  // namespace

reconciliation_result reconcile(const request_outcomes& outcomes,
                                const std::vector<std::string>& applied) {
  std::map<std::string, std::size_t> apply_counts;
  for (const auto& name : applied) ++apply_counts[name];

  // Each acknowledged request must have been applied.
  reconciliation_result result;
  for (const auto& name : outcomes.acknowledged)
    if (!apply_counts.contains(name)) result.lost.push_back(name);

  // Each applied request must have been applied once, and must not have been rejected.
  for (const auto& [name, count] : apply_counts) {
    if (count > 1) result.duplicated.push_back(name);
    if (!outcomes.acknowledged.contains(name) && !outcomes.unknown.contains(name))
      result.unexpected.push_back(name);
  }
  result.explanation = format_list("acknowledged and lost", result.lost) +
                       format_list("applied more than once", result.duplicated) +
                       format_list("applied and never acknowledged or open", result.unexpected);
  return result;
}

convergence_result check_convergence(const std::map<std::string, replica_contents>& replicas) {
  if (replicas.empty()) return {};

  // Equality is transitive, so compare each replica with the first one only.
  const auto& [first, contents] = *replicas.begin();
  for (const auto& [name, other] : replicas) {
    const auto* key = first_difference(contents, other);
    if (key == nullptr) continue;
    return {false, first, name, *key,
            "key " + format_value(*key) + ": replica " + first + " has " +
                describe_value(contents, *key) + ", replica " + name + " has " +
                describe_value(other, *key) + "\n"};
  }
  return {};
}

convergence_result check_convergence(const std::map<std::string, std::string>& digests) {
  for (const auto& [name, digest] : digests) {
    const auto& [first, expected] = *digests.begin();
    if (digest == expected) continue;
    return {false, first, name, "",
            "replica " + first + " has digest " + format_value(expected) + ", replica " + name +
                " has " + format_value(digest) + "\n"};
  }
  return {};
}

}  // namespace understudy::checkers
