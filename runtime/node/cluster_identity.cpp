#include "runtime/node/cluster_identity.hpp"

#include "runtime/mutants.hpp"
#include "runtime/ports/whole_file.hpp"

#include <charconv>
#include <cstdio>
#include <string_view>

namespace us {

namespace {

constexpr const char* id_file = "cluster_id";
constexpr std::size_t id_digits = 16;
/// A stranger dials again after a second at most.
constexpr std::chrono::seconds remembered{10};

cluster_id read_cluster_id(disk& where) {
  auto text = read_whole(where, id_file, id_digits);
  if (!text || text->size() < id_digits) return {};
  const auto* end = text->data() + id_digits;
  cluster_id found;
  const auto [stopped, wrong] = std::from_chars(text->data(), end, found.value, 16);
  return wrong == std::errc{} && stopped == end ? found : cluster_id{};
}

}  // namespace

void cluster_identity::record_foreign_node(node_id node, std::string reason, time_point when) {
  std::lock_guard lock{mutex_};
  foreign_nodes_[node] = {std::move(reason), when};
}

std::string cluster_identity::foreign_reason(node_id node, time_point now) const {
  std::lock_guard lock{mutex_};
  const auto at = foreign_nodes_.find(node);
  if (at == foreign_nodes_.end() || now - at->second.when > remembered) return {};
  return at->second.reason;
}

cluster_id load_cluster_id(disk& where) {
  const auto id = read_cluster_id(where);
  return read_cluster_id(where) == id ? id : cluster_id{};
}

status store_cluster_id(disk& where, cluster_id id) {
  return replace_file(where, id_file, shown(id) + "\n");
}

std::string shown(cluster_id id) {
  char text[id_digits + 1];
  std::snprintf(text, sizeof text, "%016llx", static_cast<unsigned long long>(id.value));
  return text;
}

namespace rules {

std::string check_same_cluster(const std::string& cluster, const introduction& self,
                     const introduction& other, const endpoint& known_at) {
  if (mutant(bug::foreign_nodes_linked)) return {};
  if (!self.id.none() && !other.id.none()) {
    if (self.id == other.id) return {};
    return "node '" + other.name + "' (cluster id " + shown(other.id) + ") and node '" + self.name +
           "' (" + shown(self.id) + ") belong to two clusters that are both named '" + cluster +
           "': correct the address in the configuration file of one of them, or the data "
           "directory if it was taken from the other cluster";
  }
  if (other.address.empty()) return {};
  const auto said = parse_endpoint(other.address);
  if (said && may_be_same(*said, known_at)) return {};
  return "node '" + other.name + "' is at " + other.address +
         " by its own configuration file and at " + to_string(known_at) + " by that of node '" +
         self.name + "': they belong to two clusters named '" + cluster +
         "', or the files have to be made the same";
}

}  // namespace rules
}  // namespace us
