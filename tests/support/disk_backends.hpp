#pragma once
/// The disk implementations that the disk contract tests run against: POSIX files in a temporary
/// directory, and the simulated disk.

#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <memory>
#include <string>

namespace understudy::test {

/// Owns a disk and the resources behind the disk.
class disk_backend {
 public:
  virtual ~disk_backend() = default;
  virtual disk& port() = 0;
};

enum class disk_kind { simulated, live };
std::string disk_kind_name(disk_kind kind);

std::unique_ptr<disk_backend> make_disk(disk_kind kind);
/// Creates a disk with a capacity of about `bytes`. Returns null and stores the reason in the last
/// argument if the test cannot mount a tmpfs on this machine.
std::unique_ptr<disk_backend> make_small_disk(disk_kind kind, std::uint64_t bytes,
                                              std::string& skip_reason);

}  // namespace understudy::test
