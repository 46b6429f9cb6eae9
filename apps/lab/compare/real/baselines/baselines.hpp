#pragma once
/// Other systems, which a real comparison shows beside the combinations where they are installed.
/// They run no service: they keep the body of a write under its key, with its mark.

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/real/system_under_test.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy::compare {

struct baseline {
  /// As a row shows it: with the settings that its figures depend on.
  combination combo;
  std::string program;  ///< that has to be installed
  std::string package;  ///< of Debian, which has it
  std::unique_ptr<system_under_test> (*make)(const std::string& program, const combination& combo,
                                             bool track_writes);
};

const std::vector<baseline>& baselines();
/// nullptr: it is a combination of this framework.
const baseline* find_baseline(const combination& combo);
/// The path of a program, as a shell finds it; empty: there is none.
std::string find_program(const std::string& name);

/// `program`: its path. `marks`: writes leave theirs, and what is asked tells them.
std::unique_ptr<system_under_test> make_etcd(const std::string& program, const combination& combo,
                                             bool track_writes);
std::unique_ptr<system_under_test> make_redis(const std::string& program, const combination& combo,
                                              bool track_writes);

}  // namespace understudy::compare
