// Unit test for the memory pool behind pool_allocate() and pool_free().
#include "messages/memory.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace understudy {
namespace {

// Later rounds reuse freed blocks. The pool must never return a block that is still in use.
TEST(MemoryPool, NeverReturnsABlockThatIsInUse) {
  constexpr std::size_t sizes[] = {100, 5u << 20, 5u << 20, 40u << 20, 100u << 20, 200u << 20};
  for (int round = 0; round < 3; ++round) {
    std::vector<char*> taken;
    for (const auto bytes : sizes) {
      auto* memory = static_cast<char*>(pool_allocate(bytes));
      const auto mark = static_cast<char>(taken.size() + 1);
      memory[0] = memory[bytes - 1] = mark;
      taken.push_back(memory);
    }
    for (std::size_t i = 0; i < taken.size(); ++i) {
      EXPECT_EQ(taken[i][0], static_cast<char>(i + 1));
      EXPECT_EQ(taken[i][sizes[i] - 1], static_cast<char>(i + 1));
    }
    for (auto* memory : taken) pool_free(memory);
  }
}

}  // namespace
}  // namespace understudy
