#include "runtime/live/posix/live_disk.hpp"
#include "runtime/storage/manifest.hpp"

#include <algorithm>

namespace understudy {

namespace {

failure wrong_owner_error(const live_disk& storage, const std::string& found,
                          const std::string& expected) {
  return {errc::wrong_owner,
          "data directory " + storage.directory() + " " + found + ", so " + expected +
              " cannot use it; set 'data' to another directory, or move this directory away"};
}

failure unknown_owner_error(const live_disk& storage, const std::string& found,
                            const std::string& expected) {
  auto error = wrong_owner_error(storage, found, expected);
  error.text += ". If the directory holds this node's data, see docs/operate/recovery.md";
  return error;
}

// Returns true for files that may exist in an unclaimed data directory: files that the file system
// creates, and leftovers of an interrupted claim.
bool is_ignorable_file(const std::string& name) {
  return name == "lock" || name == "MANIFEST.new" || name == "lost+found" || name == "cluster_id";
}

std::string describe_owner(const std::string& cluster, const std::string& node) {
  return "node " + node + " of cluster " + cluster;
}

}  // namespace

status check_claimable(live_disk& storage, const std::string& cluster, const std::string& node) {
  const auto requester = describe_owner(cluster, node);
  auto stored = read_manifest(storage, manifest_path(""), message::Manifest::OWNER);
  if (stored) {
    const auto owner = stored->content.getOwner();
    const auto found = describe_owner(owner.getCluster(), owner.getNode());
    if (found == requester) return done{};
    return wrong_owner_error(storage, "belongs to " + found, requester);
  }
  const auto& error = stored.error();
  if (error.code == errc::corrupted)
    return unknown_owner_error(storage, "has an unreadable MANIFEST file", requester);
  if (error.code != errc::not_found)
    return failure{error.code, "data directory " + storage.directory() + ": " + error.text};
  auto names = storage.list("");
  if (!names) return names.error();
  if (!std::all_of(names->begin(), names->end(), is_ignorable_file))
    return unknown_owner_error(storage, "holds other files but no MANIFEST", requester);
  return done{};
}

status claim_directory(live_disk& storage, const std::string& cluster, const std::string& node) {
  if (auto claimable = check_claimable(storage, cluster, node); !claimable) return claimable;
  if (read_manifest(storage, manifest_path(""), message::Manifest::OWNER)) return done{};
  return write_manifest(storage, manifest_path(""), [&](message::Manifest::Builder content) {
    auto owner = content.initOwner();
    owner.setCluster(cluster);
    owner.setNode(node);
  });
}

}  // namespace understudy
