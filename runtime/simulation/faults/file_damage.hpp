#pragma once
/// Damages a stored file of a simulated disk, as bit rot, a broken file system or a careless
/// operator would. The damage is durable, and a running process sees it through its open files,
/// except that a deleted file stays readable until it is closed.

#include "runtime/simulation/machine/sim_disk.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace understudy::sim {

/// Describes the damage to one file.
struct file_damage {
  enum class kind {
    flipped,  ///< One bit of the byte at `offset` has changed.
    cut,      ///< The file ends at `offset`.
    zeroed,   ///< A run of bytes from `offset` on reads as zeros.
    deleted,
  };
  kind how;
  std::string path;
  std::uint64_t offset = 0;
};
/// Formats `damage` for the timeline, as in "kv/MANIFEST is cut at byte 12".
std::string to_string(const file_damage& damage);

/// Damages one random file of `disk` in a random way. Returns nullopt if the disk has no files.
std::optional<file_damage> damage_random_file(disk_image& disk, random_stream& random);

}  // namespace understudy::sim
