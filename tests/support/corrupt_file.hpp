#pragma once
/// Damages and removes single files on the disk of a simulated node.

#include "runtime/ports/disk.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <string>
#include <vector>

namespace understudy::test {

/// Overwrites the first KiB of the file `path`. Fails if the file does not exist.
inline status corrupt_file(sim::disk_image& disk, const std::string& path) {
  const auto port = sim::make_disk_port(std::make_shared<sim::disk_access>(disk));
  auto file = port->open(path, open_mode::read_write);
  if (!file) return file.error();
  return (*file)->write_at(0, std::vector(1024, std::byte{0xa5}));
}

inline status remove_file(sim::disk_image& disk, const std::string& path) {
  return sim::make_disk_port(std::make_shared<sim::disk_access>(disk))->remove(path);
}

}  // namespace understudy::test
