// Runs a fuzz target without libFuzzer, so that builds without clang also cover the target. The
// inputs are the seeds: complete, truncated and corrupted.
#include <gtest/gtest.h>

#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);

namespace understudy::fuzz {
namespace {

using input = std::vector<std::uint8_t>;

std::vector<input> read_seeds() {
  const char* directory = std::getenv("FUZZ_SEEDS");
  std::vector<input> found;
  for (const auto& each : std::filesystem::directory_iterator{directory ? directory : ""}) {
    std::ifstream file{each.path(), std::ios::binary};
    found.emplace_back(std::istreambuf_iterator<char>{file}, std::istreambuf_iterator<char>{});
  }
  EXPECT_FALSE(found.empty());
  return found;
}

TEST(FuzzReplay, ReplaysEveryPrefixOfEachSeed) {
  for (const auto& each : read_seeds())
    for (std::size_t size = 0; size <= each.size(); ++size)
      LLVMFuzzerTestOneInput(each.data(), size);
}

TEST(FuzzReplay, ReplaysTheSeedsWithEachByteCorrupted) {
  for (auto each : read_seeds())
    for (auto& byte : each)
      for (unsigned change : {0x01u, 0x80u, 0xffu}) {
        byte = static_cast<std::uint8_t>(byte ^ change);
        LLVMFuzzerTestOneInput(each.data(), each.size());
        byte = static_cast<std::uint8_t>(byte ^ change);
      }
}

}  // namespace
}  // namespace understudy::fuzz
