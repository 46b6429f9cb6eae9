#include "runtime/cluster/recovery_marks.hpp"

#include "runtime/cluster/cluster_identity.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

namespace understudy {

namespace {

constexpr std::size_t mark_bytes_max = 4096;

std::string path_of(recovery_mark mark) {
  return std::string{cluster_id_directory} +
         (mark == recovery_mark::unfinished ? "/RECOVERING" : "/FORMER_MEMBER");
}

}  // namespace

status set_recovery_mark(disk& storage, recovery_mark mark, const std::string& text) {
  if (auto created = make_log_directory(storage, cluster_id_directory); !created) return created;
  return replace_file(storage, path_of(mark), text);
}

status clear_recovery_mark(disk& storage, recovery_mark mark) {
  if (auto removed = storage.remove(path_of(mark));
      !removed && removed.error().code != errc::not_found)
    return removed;
  return storage.sync_directory(cluster_id_directory);
}

result<std::optional<std::string>> read_recovery_mark(disk& storage, recovery_mark mark) {
  auto text = read_whole_file(storage, path_of(mark), mark_bytes_max);
  if (text) return std::optional{std::move(*text)};
  if (text.error().code == errc::not_found) return std::optional<std::string>{};
  return text.error();
}

status check_recovery_marks(disk& storage) {
  for (const auto mark : {recovery_mark::unfinished, recovery_mark::former_member}) {
    const auto text = read_recovery_mark(storage, mark);
    if (!text) return text.error();
    if (*text) return failure{errc::wrong_owner, **text};
  }
  return done{};
}

std::string former_member_text(const std::string& node, const std::string& successor) {
  return node + " is a former member: the cluster was recovered without " + node +
         " and continues on " + successor + ". To use " + node +
         " again, move its data directory away, and start the node as docs/operate/recovery.md "
         "describes";
}

std::string removed_node_text(const std::string& node) {
  return node +
         " was removed from the cluster: to add this machine again, empty its data directory and "
         "start the node with `run --join`";
}

}  // namespace understudy
