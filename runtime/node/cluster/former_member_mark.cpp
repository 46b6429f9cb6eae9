#include "runtime/node/cluster/former_member_mark.hpp"

#include "runtime/node/cluster/node_files.hpp"

#include <algorithm>

namespace understudy {

namespace {

constexpr std::size_t mark_bytes_max = 4096;

/// The random half of an id has an upper and a lower part of this many bits. A copy of a directory
/// takes the lower part of its original as its upper part, and so can be recognized.
constexpr unsigned id_part_bits = 16;
constexpr std::uint64_t id_part_mask = (1u << id_part_bits) - 1;

/// Returns true if `id` belongs to the directory `named`, or to a copy of it, in any generation.
bool descends_from_directory(std::uint64_t id, std::uint64_t named) {
  const bool is_same = static_cast<std::uint32_t>(id) == static_cast<std::uint32_t>(named);
  const bool is_copy = ((id >> id_part_bits) & id_part_mask) == (named & id_part_mask);
  return is_same || is_copy;
}

}  // namespace

std::uint64_t excluding_version(const cluster_view& view, const std::string& name,
                                std::uint64_t own_version) {
  if (std::ranges::count(view.removed_nodes, name) > 0) return view.version;
  const auto* holder = view.find(node_id_of(name));
  if (holder == nullptr || own_version == 0) return 0;
  // The current holder of the name has had the view of its join from its start.
  return own_version < holder->joined_at ? holder->joined_at : 0;
}

bool is_replaced_in(const cluster_view& next, const cluster_view& own, node_id node) {
  const auto* holder = next.find(node);
  return holder != nullptr && own.generation() > 0 && own.version < holder->joined_at;
}

bool names_newer_directory(const cluster_view& view, node_id node, std::uint64_t id) {
  const auto* holder = view.find(node);
  return id != 0 && holder != nullptr && !descends_from_directory(id, holder->directory_id) &&
         directory_generation(holder->directory_id) >= directory_generation(id);
}

bool has_replaced_directory(const peer& node, std::uint64_t id) {
  const auto known = node.directory_id;
  return known != 0 && id != known && !descends_from_directory(id, known);
}

std::uint64_t load_directory_id(disk& storage) {
  auto stored = read_manifest(storage, node_file::directory_id, message::Manifest::DIRECTORY_ID);
  return stored ? stored->content.getDirectoryId() : 0;
}

bool is_copied_directory(disk& storage) {
  auto stored = read_manifest(storage, node_file::directory_id, message::Manifest::DIRECTORY_ID);
  return stored && stored->is_copy;
}

result<std::uint64_t> renew_directory_id(disk& storage, std::uint64_t previous,
                                         std::uint64_t random) {
  const auto id = ((directory_generation(previous) + 1) << 32) | static_cast<std::uint32_t>(random);
  const auto stored = node_file::store(storage, node_file::directory_id,
                                       [id](auto content) { content.setDirectoryId(id); });
  if (!stored) return stored.error();
  return id;
}

std::uint64_t open_directory_id(disk& storage, random_source& random) {
  auto stored = read_manifest(storage, node_file::directory_id, message::Manifest::DIRECTORY_ID);
  if (!stored) return 0;
  // A node with a full disk must still start, so a failure only keeps the original's id.
  if (stored->is_copy) {
    const auto original = stored->content.getDirectoryId();
    // The new id repeats a part of the original's, by which descends_from_directory() knows it.
    (void)renew_directory_id(storage, original,
                             (original << id_part_bits) | (random.next() & id_part_mask));
  }
  return load_directory_id(storage);
}

std::string former_member_text(const std::string& node, exclusion what) {
  if (what == exclusion::directory)
    return "the data directory of " + node +
           " is outdated, because the node has since run on a newer one: move all its files "
           "into a new folder " +
           outdated_files_directory +
           " within it, and start the node, which "
           "then lists the writes that the cluster lacks for the command losses; see \"An "
           "outdated directory\" in docs/operate/recovery.md";
  return node +
         " was removed from the cluster, or replaced by another process: to add this machine "
         "again, empty its data directory and start the node with `run --join`";
}

status mark_former_member(disk& storage, const std::string& text) {
  return node_file::store(storage, node_file::former_member, text);
}

status check_membership(disk& storage) {
  auto text = read_whole_file(storage, node_file::former_member, mark_bytes_max);
  if (text) return failure{errc::wrong_owner, std::move(*text)};
  return text.error().code == errc::not_found ? status{done{}} : text.error();
}

}  // namespace understudy
