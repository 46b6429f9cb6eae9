#include "tests/actors/replication/multi_writer/crdt/vectors/timeline.hpp"

#include "tests/actors/replication/multi_writer/crdt/vectors/replica.hpp"
#include "tests/actors/replication/multi_writer/crdt/vectors/timeline_types.hpp"
#include "tests/actors/replication/multi_writer/crdt/vectors/words.hpp"

#include <algorithm>
#include <charconv>
#include <functional>
#include <map>
#include <optional>

namespace understudy::test::vectors {
namespace {

namespace versions = understudy::crdt;

/// Parses a non-negative time of any unit. Returns nullopt if the text is invalid or out of range.
std::optional<std::int64_t> time_in(const std::string& text) {
  constexpr std::int64_t time_max = 1'000'000'000'000;
  std::int64_t time = 0;
  const auto* end = text.data() + text.size();
  const auto [at, error] = std::from_chars(text.data(), end, time);
  if (error != std::errc{} || at != end || time < 0 || time > time_max) return std::nullopt;
  return time;
}

/// Extracts the expected values, "r=v" or "r=v ttl=5", from `text`. All other words are commentary.
std::vector<std::string> values_in(const std::string& text) {
  std::vector<std::string> all;
  for (auto word : words_of(text)) {
    while (word.ends_with(',') || word.ends_with(';') || word.ends_with(':')) word.pop_back();
    const auto equals = word.find('=');
    if (equals == std::string::npos || equals == 0) continue;
    if (word.starts_with("ttl=") && !all.empty())
      all.back() += " " + word;
    else
      all.push_back(word);
  }
  return all;
}

struct leader {
  explicit leader(char name) : state(std::string(1, name), {static_cast<std::uint64_t>(name)}) {}

  replica state;
  std::int64_t waited_ms = 0;
};

class timeline_run {
 public:
  timeline_run(const timeline& of, timeline_type type) : type_(std::move(type)) {
    for (const char name : {'A', 'B', 'C', 'D'})
      if (name <= 'B' || named(of.steps, name)) leaders_.emplace(name, leader{name});
  }

  /// Runs one step. Returns a failure message, or an empty string on success.
  std::string step(const std::string& text) {
    const auto words = words_of(text);
    if (words.empty()) return {};
    if (words.size() == 1 && words[0] == "sync") return sync();
    if (words.size() == 3 && words[1].starts_with("wait")) return wait(words);
    if (words.size() == 2 && words[0].size() == 2 && words[0][1] == '?' && known(words[0]))
      return check_value(words[1], {leaders_.at(words[0][0])});
    if (words.size() == 1 && text.size() == 3 && known(text) && known(text.substr(2)) &&
        (text[1] == '>' || text[1] == '~')) {
      leaders_.at(text[2]).state.sync_from(leaders_.at(text[0]).state, text[1] == '~');
      return {};
    }
    if (words.size() >= 3 && words[0].size() == 1 && known(words[0])) return write(words);
    return invalid_step(text);
  }

  std::string sync() {
    for (std::size_t i = 0; i < leaders_.size(); ++i)
      for (auto& [from, one] : leaders_)
        for (auto& [to, other] : leaders_)
          if (from != to) other.state.sync_from(one.state);
    return {};
  }

  /// Checks that every leader has the expected values. Returns a failure message, or an empty
  /// string on success.
  std::string check_final_values(const std::vector<std::string>& wanted) {
    std::vector<std::reference_wrapper<leader>> all;
    for (auto& [name, one] : leaders_) all.emplace_back(one);
    for (const auto& each : wanted)
      if (auto wrong = check_value(each, all); !wrong.empty()) return wrong;
    return wanted.empty() ? "the timeline has no expected values" : "";
  }

 private:
  static bool named(const std::string& steps, char name) {
    for (std::size_t at = 0; (at = steps.find(name, at)) != std::string::npos; ++at)
      if ((at == 0 || std::isalnum(static_cast<unsigned char>(steps[at - 1])) == 0) &&
          (at + 1 == steps.size() || std::isalnum(static_cast<unsigned char>(steps[at + 1])) == 0))
        return true;
    return false;
  }
  static std::string invalid_step(const std::string& step) { return "cannot be run: " + step; }
  bool known(const std::string& text) const { return leaders_.contains(text[0]); }

  std::string wait(const std::vector<std::string>& words) {
    const auto seconds = time_in(words[2]);
    if (!seconds || (words[0] != "all" && !known(words[0])))
      return invalid_step(words[0] + " waits");
    for (auto& [name, one] : leaders_)
      if (words[0] == "all" || words[0][0] == name) one.waited_ms += *seconds * second_ms;
    return {};
  }

  std::string write(std::vector<std::string> words) {
    auto& at = leaders_.at(words[0][0]);
    auto time = last_time_ + 1;
    if (words.back().starts_with('@')) {
      const auto parsed = time_in(words.back().substr(1));
      if (!parsed) return invalid_step(words.back());
      time = *parsed;
      words.pop_back();
    }
    last_time_ = time;
    words.erase(words.begin());
    if (words.size() < 2) return invalid_step(words.empty() ? "nothing" : words[0] + " of nothing");
    versions::request_view view{at.state.records(), at.waited_ms, {}, type_.plans};
    if (!type_.write(view, words)) return invalid_step(words[0] + " of " + words[1]);
    if (view.has_changes()) at.state.write(view, at.waited_ms + time);
    return {};
  }

  /// Checks that the given leaders return the value in `want` ("r=v"). Returns a failure message,
  /// or an empty string on success.
  std::string check_value(const std::string& want,
                          const std::vector<std::reference_wrapper<leader>>& asked) const {
    const auto equals = want.find('=');
    if (equals == std::string::npos) return invalid_step(want);
    const auto key = want.substr(0, equals);
    for (leader& one : asked) {
      versions::request_view view{one.state.records(), one.waited_ms, {}, type_.plans};
      auto got = key + "=" + type_.show(view, key);
      if (want.find(" ttl=") == std::string::npos)
        got.resize(std::min(got.size(), got.find(" ttl=")));
      if (got != ordered(want)) return "want " + want + ", got " + got + " at " + one.state.name();
    }
    return {};
  }
  /// Sorts the elements of an expected set, to match the order of show().
  static std::string ordered(const std::string& want) {
    const auto begin = want.find('{');
    if (begin == std::string::npos || want.back() != '}' || begin + 2 == want.size()) return want;
    auto parts = split_at(want.substr(begin + 1, want.size() - begin - 2), ",");
    std::ranges::sort(parts);
    std::string text;
    for (const auto& each : parts) text += (text.empty() ? "" : ",") + each;
    return want.substr(0, begin + 1) + text + "}";
  }

  timeline_type type_;
  std::map<char, leader> leaders_;
  std::int64_t last_time_ = 0;
};

}  // namespace

std::vector<std::string> expected_values(const std::string& expect, const std::string& ours) {
  const auto right = values_in(ours.substr(0, ours.find(':')));
  return right.empty() ? values_in(expect) : right;
}

bool has_type(const std::string& type) {
  return make_timeline_type(type).has_value();
}

std::string run_timeline(const timeline& of) {
  try {
    timeline_run run{of, make_timeline_type(of.type).value()};
    for (const auto& step : split_at(of.steps, "; "))
      if (auto wrong = run.step(step); !wrong.empty()) return wrong;
    run.sync();
    return run.check_final_values(of.want);
  } catch (const std::exception& e) {
    return e.what();
  }
}

}  // namespace understudy::test::vectors
