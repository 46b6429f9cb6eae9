#include "runtime/cluster/former_member_mark.hpp"

#include "runtime/cluster/cluster_identity.hpp"
#include "runtime/mutants.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <algorithm>

namespace understudy {

namespace {

constexpr std::size_t mark_bytes_max = 4096;

std::string former_member_file() {
  return std::string{cluster_id_directory} + "/FORMER_MEMBER";
}

}  // namespace

std::uint64_t excluding_version(const cluster_view& view, const std::string& name,
                                std::uint64_t own_version) {
  if (mutant(bug::former_member_accepted)) return 0;
  if (std::ranges::count(view.removed_nodes, name) > 0) return view.version;
  const auto* holder = view.find(node_id_of(name));
  return holder != nullptr && own_version != 0 && own_version < holder->joined_at
             ? holder->joined_at
             : 0;
}

bool is_replaced_in(const cluster_view& next, const cluster_view& own, node_id node) {
  const auto* holder = next.find(node);
  return holder != nullptr && own.generation() > 0 && own.version < holder->joined_at;
}

std::string former_member_text(const std::string& node) {
  return node +
         " was removed from the cluster, or replaced by another process: to add this machine "
         "again, empty its data directory and start the node with `run --join`";
}

status mark_former_member(disk& storage, const std::string& node) {
  if (auto created = make_log_directory(storage, cluster_id_directory); !created) return created;
  return replace_file(storage, former_member_file(), former_member_text(node));
}

status check_membership(disk& storage) {
  auto text = read_whole_file(storage, former_member_file(), mark_bytes_max);
  if (text) return failure{errc::wrong_owner, std::move(*text)};
  return text.error().code == errc::not_found ? status{done{}} : text.error();
}

}  // namespace understudy
