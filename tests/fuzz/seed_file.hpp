#pragma once
/// Writes the seed corpus of a fuzz target to a directory, with one file per input. Also replays
/// each input, truncated and corrupted, so that builds without libFuzzer cover the target too.

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <span>
#include <string>
#include <vector>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size);

namespace understudy::fuzz {

class seed_directory {
 public:
  explicit seed_directory(std::filesystem::path where) : directory_(std::move(where)) {
    std::filesystem::create_directories(directory_);
  }

  void write(const std::string& name, std::span<const std::byte> bytes) const {
    std::ofstream out{directory_ / name, std::ios::binary};
    out.write(reinterpret_cast<const char*>(bytes.data()),
              static_cast<std::streamsize>(bytes.size()));
    complete_ = complete_ && out.flush().good();
    replay({reinterpret_cast<const std::uint8_t*>(bytes.data()),
            reinterpret_cast<const std::uint8_t*>(bytes.data() + bytes.size())});
  }
  /// Returns false if any write() has failed.
  bool complete() const { return complete_; }

 private:
  /// Runs the target on every prefix of `input`, and on `input` with each byte corrupted.
  static void replay(std::vector<std::uint8_t> input) {
    for (std::size_t size = 0; size <= input.size(); ++size)
      LLVMFuzzerTestOneInput(input.data(), size);
    for (auto& byte : input)
      for (unsigned change : {0x01u, 0x80u, 0xffu}) {
        byte = static_cast<std::uint8_t>(byte ^ change);
        LLVMFuzzerTestOneInput(input.data(), input.size());
        byte = static_cast<std::uint8_t>(byte ^ change);
      }
  }

  std::filesystem::path directory_;
  mutable bool complete_ = true;
};

}  // namespace understudy::fuzz
