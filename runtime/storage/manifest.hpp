#pragma once
/// Reads and writes manifests. A manifest is the small file `MANIFEST` that states whose data a
/// directory holds. messages/manifest.capnp lists the kinds of manifest.
///
/// A directory has at most one manifest, and a manifest has one writer, which always replaces the
/// whole content. No manifest therefore needs a lock.
///
/// File layout: magic u64, format version u32, file id u32 (file_id_of()), the Cap'n Proto message,
/// and the XXH3 hash of all preceding bytes, u64. All functions block.

#include "runtime/ports/disk.hpp"

#include <capnp/message.h>

#include <functional>
#include <memory>
#include <string>

#include "messages/manifest.capnp.h"

namespace understudy {

/// A manifest that was read from a disk.
struct manifest {
  std::unique_ptr<capnp::MallocMessageBuilder> arena;  ///< Owns the memory of `content`.
  message::Manifest::Reader content;
  bool is_copy = false;  ///< True if the file is a copy of the original, as from a backup.
};

/// Returns the path of the manifest of `directory`. The empty string denotes the data directory.
inline std::string manifest_path(const std::string& directory) {
  return directory.empty() ? "MANIFEST" : directory + "/MANIFEST";
}

/// Returns the error for a manifest whose content is invalid.
inline failure corrupted_manifest(const std::string& path) {
  return {errc::corrupted, path + ": is damaged"};
}

/// Reads the manifest at `path`, which must be of the given `kind`. Reports corruption only if a
/// second read confirms the corruption. Errors: not_found, corrupted, newer_format, disk errors.
result<manifest> read_manifest(disk& storage, const std::string& path,
                               message::Manifest::Which kind);

/// Atomically replaces the manifest at `path` with the content that `fill` sets. The directory must
/// exist. The new content is durable when the function succeeds.
status write_manifest(disk& storage, const std::string& path,
                      const std::function<void(message::Manifest::Builder)>& fill);

}  // namespace understudy
