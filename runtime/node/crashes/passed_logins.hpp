#pragma once
/// The credentials that app::authenticate has lately accepted, which it still gets to see while it
/// is parked. The hook runs before the end user is known, and behind a proxy, all clients have one
/// address. Two malformed tokens that crash it would otherwise lock out everybody.
///
/// This is a direct-mapped cache of the credentials' hashes. The crash ends the process, so a file
/// keeps a copy. That file needs no sync and no checksum, because a lost or wrong hash only keeps a
/// client waiting until the pause ends. Thread-safe.

#include "runtime/ports/disk.hpp"
#include "runtime/ports/executor.hpp"

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

namespace understudy {

class passed_logins {
 public:
  /// Reads the file from `storage`, which blocks.
  passed_logins(std::shared_ptr<disk> storage, std::shared_ptr<executor> writer);

  bool contains(std::uint64_t hash) const { return slots_[hash % slot_count] == hash; }
  /// Remembers `hash` in place of at most one other. Writes the file in the background.
  void add(std::uint64_t hash);

 private:
  /// An active end user restores its slot with each request, so few of them are ever missing.
  static constexpr std::size_t slot_count = 65'536;
  /// Bounds the memory while the disk stalls.
  static constexpr long queued_writes_max = 1024;

  std::vector<std::atomic<std::uint64_t>> slots_;
  std::shared_ptr<disk> disk_;
  std::shared_ptr<executor> executor_;
  std::shared_ptr<std::atomic<long>> queued_writes_ = std::make_shared<std::atomic<long>>(0);
};

}  // namespace understudy
