#pragma once
/// Writes the seed corpus of a fuzz target to a directory, with one file per input.

#include <cstddef>
#include <filesystem>
#include <fstream>
#include <span>
#include <string>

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
  }
  /// Returns false if any write() has failed.
  bool complete() const { return complete_; }

 private:
  std::filesystem::path directory_;
  mutable bool complete_ = true;
};

}  // namespace understudy::fuzz
