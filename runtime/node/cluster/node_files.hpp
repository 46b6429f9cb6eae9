#pragma once
/// The small files in which a node keeps what it knows about itself, and the way to replace them.
///
/// They lie in the folder `cluster_id` of the data directory, because anything else would keep the
/// node from claiming that directory as an empty one.

#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/manifest.hpp"

namespace understudy::node_file {

inline constexpr auto folder = "cluster_id";
inline constexpr auto cluster_id = "cluster_id/MANIFEST";          ///< See cluster_identity.hpp.
inline constexpr auto origin = "cluster_id/ORIGIN";                ///< Likewise.
inline constexpr auto directory_id = "cluster_id/DIRECTORY";       ///< See former_member_mark.hpp.
inline constexpr auto former_member = "cluster_id/FORMER_MEMBER";  ///< Likewise.
inline constexpr auto distrusted = "cluster_id/DISTRUSTED";  ///< See distrusted_addresses.hpp.
inline constexpr auto start = "cluster_id/START";            ///< See start_record.hpp.
inline constexpr auto last_good = "cluster_id/SETTINGS";     ///< Of the last good start.
inline constexpr auto settled = "cluster_id/FILES";          ///< See edited_access::settled.
inline constexpr auto pending = "cluster_id/EDITS";          ///< See edited_access::pending.
/// Holds the private key of an unfinished join, which identifies the attempt.
inline constexpr auto join_key = "cluster_id/JOINING";
/// Has a line "SERVICE BUILD" for each service that has passed validate_partitioning().
inline constexpr auto partitioning = "cluster_id/PARTITIONING";
/// An empty file, which exists from a start without keys until key_checks::are_settled().
inline constexpr auto awaits_keys = "cluster_id/AWAITS_KEYS";

/// Creates the folder, and durably replaces the file `path` by `text`. Blocks.
inline status store(disk& storage, const char* path, std::string_view text) {
  const auto created = make_log_directory(storage, folder);
  return created ? replace_file(storage, path, text) : created;
}

/// Likewise, for a file that has the format of a manifest.
inline status store(disk& storage, const char* path,
                    const std::function<void(message::Manifest::Builder)>& fill) {
  const auto created = make_log_directory(storage, folder);
  return created ? write_manifest(storage, path, fill) : created;
}

}  // namespace understudy::node_file
