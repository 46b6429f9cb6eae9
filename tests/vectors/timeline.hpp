#pragma once
/// Recorded timelines: what was done at which leader, who heard of whom when, and what all of them
/// must answer in the end. Run on the product's own records (runtime/crdt), without nodes.
///
/// Steps are parted by "; ":
///   A op record ... @t   done at leader A at the time t; without it one more than the step before
///   sync                 every leader gets all that any has
///   A>B, B~C             B gets all that A has; C gets only what B itself wrote
///   A? r=v               what A answers now
///   A waits 5, all wait  seconds pass
/// In a file `expect` is what all answer by the source. `ours` is the right value, a colon, and
/// why; when it names no value, `expect` is right.

#include <string>
#include <vector>

namespace understudy::test::vectors {

struct timeline {
  std::string type;
  std::string steps;
  std::vector<std::string> want;  ///< what every leader answers in the end: "r=v", "r=v ttl=5"
};

/// By the columns `expect` and `ours`.
std::vector<std::string> wanted_in(const std::string& expect, const std::string& ours);

/// Whether there are records of that type.
bool has_type(const std::string& type);

/// What went wrong: "want r=v, got r=w at A", or which step cannot be run. Empty: nothing.
std::string run_timeline(const timeline& of);

}  // namespace understudy::test::vectors
