#include "runtime/simulation/faults/file_damage.hpp"

#include "runtime/ports/disk.hpp"
#include "runtime/simulation/machine/sim_file.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

namespace understudy::sim {

namespace {

struct damage_target {
  std::string path;
  /// The bytes up to the last one that is not zero. Damage to preallocated space rarely matters.
  std::uint64_t written_bytes;
};

std::uint64_t written_bytes_of(const stored_file& file) {
  std::vector<std::byte> bytes(file.current.size());
  (void)file.current.read(0, bytes);
  while (!bytes.empty() && bytes.back() == std::byte{0}) bytes.pop_back();
  return bytes.size();
}

/// Adds all files below `directory` to `found`.
void list_damage_targets(const disk_image& disk, const std::string& directory,
                         std::vector<damage_target>& found) {
  for (const auto& name : disk.list(directory)) {
    const auto path = directory.empty() ? name : directory + "/" + name;
    if (const auto file = disk.find(path))
      found.push_back({path, written_bytes_of(*file)});
    else
      list_damage_targets(disk, path, found);
  }
}

/// Picks a random file or, as often, the file of a random byte. The first way reaches the many
/// small manifests, and the second way the few files that hold the records.
damage_target pick_damage_target(const std::vector<damage_target>& files, random_stream& random) {
  std::uint64_t total = 0;
  for (const auto& each : files) total += each.written_bytes;
  if (total == 0 || random.bernoulli(0.5)) return files[random.between(0, files.size() - 1)];

  // Draw a byte, and walk through the files to the one that holds it.
  auto byte = random.between(0, total - 1);
  auto file = files.begin();
  while (byte >= file->written_bytes) {
    byte -= file->written_bytes;
    ++file;
  }
  return *file;
}

/// Changes both the cached and the durable bytes. Unsynced writes that reach the disk later may
/// repair the damage.
void overwrite_stored_bytes(stored_file& file, const file_damage& damage, std::uint64_t zeros) {
  for (auto* bytes : {&file.current, &file.durable}) {
    if (damage.offset >= bytes->size()) continue;
    if (damage.how == file_damage::kind::cut)
      bytes->resize(damage.offset);
    else
      bytes->zero(damage.offset, std::min(zeros, bytes->size() - damage.offset));
  }
}

}  // namespace

std::string to_string(const file_damage& damage) {
  if (damage.how == file_damage::kind::deleted) return damage.path + " is deleted";
  constexpr std::array verbs{"flipped", "cut", "zeroed"};
  return fmt::format("{} is {} at byte {}", damage.path,
                     verbs.at(static_cast<std::size_t>(damage.how)), damage.offset);
}

std::optional<file_damage> damage_random_file(disk_image& disk, random_stream& random) {
  using enum file_damage::kind;
  std::vector<damage_target> files;
  list_damage_targets(disk, "", files);
  if (files.empty()) return std::nullopt;

  // Draw the file and the kind of damage. A file without contents can only be deleted.
  const auto [path, written_bytes] = pick_damage_target(files, random);
  const auto how = std::array{flipped, cut, zeroed, deleted}.at(random.between(0, 3));
  if (how == deleted || written_bytes == 0) {
    (void)disk.remove(path);
    disk.sync_directory(parent_of(path));
    return file_damage{deleted, path};
  }

  // The end of a log is its most delicate part, because the fewest peers know what belongs there.
  // Usually, the offset therefore lies in the last half to the last 128th of the file.
  const auto last_byte = written_bytes - 1;
  const auto halvings = random.bernoulli(0.3) ? 0 : random.between(1, 7);
  const file_damage damage{how, path, last_byte - random.between(0, last_byte >> halvings)};

  auto& file = *disk.find(path);
  if (how == flipped) {
    (void)disk.corrupt_byte(path, damage.offset);
  } else {
    if (how == cut) (void)disk.truncate(file, damage.offset);  // Also frees the space.

    // A run of zeros covers one sector, or the rest of the file.
    constexpr std::uint64_t one_sector = 512;
    const auto zeros = random.bernoulli(0.5) ? one_sector : written_bytes;
    overwrite_stored_bytes(file, damage, zeros);
  }
  return damage;
}

}  // namespace understudy::sim
