#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/storage/manifest.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Returns the refusal of a directory. `found` describes the directory, and `expected` the node.
failure wrong_owner_error(const live_disk& storage, const std::string& found,
                          const std::string& expected) {
  return {errc::wrong_owner,
          "data directory " + storage.directory() + " " + found + ", so " + expected +
              " cannot use it; set 'data' to another directory, or move this directory away"};
}

/// Like wrong_owner_error(), for a directory that may be this node's after all.
failure unknown_owner_error(const live_disk& storage, const std::string& found,
                            const std::string& expected) {
  auto error = wrong_owner_error(storage, found, expected);
  error.text += ". If the directory holds this node's data, see docs/operate/recovery.md";
  return error;
}

/// Returns true for files that may exist in an unclaimed data directory: files that the file system
/// creates, and leftovers of an interrupted claim.
bool is_ignorable_file(const std::string& name) {
  return name == "lock" || name == "MANIFEST.new" || name == "lost+found" || name == "cluster_id" ||
         name == outdated_files_directory;
}

std::string describe_owner(const std::string& cluster, const std::string& node) {
  return "node " + node + " of cluster " + cluster;
}

}  // namespace

status check_claimable(live_disk& storage, const std::string& cluster, const std::string& node) {
  const auto requester = describe_owner(cluster, node);

  // If the directory has a manifest, it must name this node.
  auto stored = read_manifest(storage, manifest_path(""), message::Manifest::OWNER);
  if (stored) {
    const auto owner = stored->content.getOwner();
    const auto found = describe_owner(owner.getCluster(), owner.getNode());
    if (found == requester) return done{};
    return wrong_owner_error(storage, "belongs to " + found, requester);
  }

  // A manifest that exists but cannot be read may belong to anybody.
  const auto& error = stored.error();
  if (error.code == errc::corrupted)
    return unknown_owner_error(storage, "has an unreadable MANIFEST file", requester);
  if (error.code != errc::not_found)
    return failure{error.code, "data directory " + storage.directory() + ": " + error.text};

  // Without a manifest, the directory must be empty, so that a wrong path destroys no files.
  auto names = storage.list("");
  if (!names) return names.error();
  if (!std::all_of(names->begin(), names->end(), is_ignorable_file))
    return unknown_owner_error(storage, "holds other files but no MANIFEST", requester);
  return done{};
}

status claim_directory(live_disk& storage, const std::string& cluster, const std::string& node) {
  if (auto claimable = check_claimable(storage, cluster, node); !claimable) return claimable;

  // A readable manifest has passed the check, so it already names this node.
  if (read_manifest(storage, manifest_path(""), message::Manifest::OWNER)) return done{};
  return write_manifest(storage, manifest_path(""), [&](message::Manifest::Builder content) {
    auto owner = content.initOwner();
    owner.setCluster(cluster);
    owner.setNode(node);
  });
}

}  // namespace understudy
