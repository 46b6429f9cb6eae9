// Tests that threads can trim the allocator at the same time.
#include "runtime/live/memory/allocator.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <thread>
#include <vector>

namespace understudy {
namespace {

// mimalloc 2.0 crashes here unless retain_freed_memory() works around its race. The memory of an
// ended thread is abandoned, and each trim walks the list of such memory.
TEST(Allocator, SurvivesTrimsWhileTheMemoryOfEndedThreadsIsFreed) {
  retain_freed_memory(true);
  std::vector<std::jthread> trimmers;
  for (int i = 0; i < 4; ++i)
    trimmers.emplace_back([] {
      for (int round = 0; round < 500; ++round) {
        std::unique_ptr<int> block;
        std::jthread{[&block] { block = std::make_unique<int>(); }}.join();
        trim_allocator();
        block.reset();
        trim_allocator();
      }
    });
}

}  // namespace
}  // namespace understudy
