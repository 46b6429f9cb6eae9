#pragma once
/// Fails a simulated run after an exception in the application's code or the exit of a node, unless
/// the test has allowed that failure. Supervision would otherwise hide the bug from the test.
///
/// A failure is judged after the next event and not at once, because an actor's start() runs within
/// the constructor of the cluster, before the test can allow anything.

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

class failure_checker {
 public:
  /// Allows the failures whose description contains `text`.
  void allow(std::string text) { allowed_.push_back(std::move(text)); }
  void record(std::string description) { recorded_.push_back(std::move(description)); }

  /// Describes the first failure since the last call that is not allowed, or returns nullopt.
  std::optional<std::string> take_violation() {
    for (const auto& each : std::exchange(recorded_, {}))
      if (std::ranges::none_of(allowed_,
                               [&](const auto& text) { return each.find(text) != each.npos; }))
        return each + "\nif the test intends this failure, call allow_failure() on the cluster";
    return std::nullopt;
  }

 private:
  std::vector<std::string> allowed_;
  std::vector<std::string> recorded_;
};

}  // namespace understudy
