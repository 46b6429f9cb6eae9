#pragma once
/// Generates random histories of concurrent clients from a seed, with one object per key. A
/// generated history is linearizable by construction, because each operation takes effect at one
/// instant between invocation and completion. A mutation can then introduce a violation.

#include "runtime/simulation/checkers/history/history.hpp"
#include "runtime/simulation/checkers/models/object_model.hpp"

#include <cstdint>

namespace understudy::checkers::test {

struct history_shape {
  object_model model = object_model::cas_register;
  std::size_t clients = 3;
  std::size_t operations = 8;
  std::size_t keys = 1;
  std::uint64_t values = 3;  ///< The number of distinct values. 0 makes every value unique.
  std::uint64_t open_percent = 10;
  std::uint64_t cas_percent = 20;  ///< The percentage of register operations that are CAS.
};

history random_history(const history_shape& shape, std::uint64_t seed);

/// Returns a copy of `h` in which one completed read returns the output of a random read of the
/// same key. The copy may still be linearizable.
history with_one_wrong_read(const history& h, std::uint64_t seed);

}  // namespace understudy::checkers::test
