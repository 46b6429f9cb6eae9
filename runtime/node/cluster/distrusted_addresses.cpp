#include "runtime/node/cluster/distrusted_addresses.hpp"

#include "runtime/config_file/config_origin.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_files.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>

namespace understudy {

std::set<std::string> load_distrusted_addresses(disk& storage) {
  auto stored =
      read_manifest(storage, node_file::distrusted, message::Manifest::DISTRUSTED_ADDRESSES);
  if (!stored) return {};
  const auto addresses = read_names(stored->content.getDistrustedAddresses());
  return {addresses.begin(), addresses.end()};
}

distrusted_addresses::distrusted_addresses(disk& storage, const cluster_config& cluster,
                                           const std::string& self)
    : self_(node_id_of(self)), addresses_(load_distrusted_addresses(storage)) {
  for (const auto& each : cluster.nodes)
    if (each.name == self)
      own_address_ = to_string(each.address);
    else if (!cluster.is_received())  // The nodes of a received configuration come from the view.
      listed_[node_id_of(each.name)] = to_string(each.address);
  for (const auto& each : origin_of(cluster).seeds) seeds_.insert(to_string(each));
  is_sole_founder_ = !cluster.is_received() && listed_.empty() && !is_copied_directory(storage);
}

bool distrusted_addresses::has_moved_from(const cluster_view& view) const {
  const auto* own = view.find(self_);
  return own != nullptr && !own->address.empty() && own->address != own_address_;
}

bool distrusted_addresses::is_apart_from(const cluster_view& view) const {
  if (!has_moved_from(view) || is_sole_founder_) return false;
  return std::ranges::none_of(view.nodes, [this](const peer& each) {
    const auto listed = listed_.find(each.id);
    const bool is_listed_there = listed != listed_.end() && listed->second == each.address;
    return is_listed_there || seeds_.contains(each.address);
  });
}

/// Returns true if the node's own configuration confirms that it belongs to the cluster of `view`.
/// The configuration must name a node of the view at its address, and none at another address.
///
/// The founder of a cluster that has grown by joins has a file that names no other node. It must
/// still be able to change its address, unless its directory is a copy.
bool distrusted_addresses::agrees_with(const cluster_view& view) const {
  bool names_a_peer = is_sole_founder_;
  for (const auto& each : view.nodes) {
    const auto listed = listed_.find(each.id);
    if (listed != listed_.end() && listed->second != each.address) return false;
    if (listed != listed_.end() || seeds_.contains(each.address)) names_a_peer = true;
  }
  return names_a_peer;
}

status distrusted_addresses::follow(disk& storage, const cluster_view& view) {
  std::unique_lock lock{mutex_};

  // A node that may be a copy trusts only the addresses that its file or a peer has confirmed.
  if (has_moved_from(view) && !agrees_with(view))
    for (const auto& each : view.nodes) {
      const auto listed = listed_.find(each.id);
      const bool is_listed_there = listed != listed_.end() && listed->second == each.address;
      if (each.id == self_ || is_listed_there || confirmed_.contains(each.address)) continue;
      const bool is_new = addresses_.insert(each.address).second;
      if (is_new) has_unstored_ = true;
    }
  if (!has_unstored_) return done{};

  // Write without the mutex, so that contains() never waits for the disk.
  has_unstored_ = false;
  const std::vector<std::string> all{addresses_.begin(), addresses_.end()};
  lock.unlock();
  const auto stored = node_file::store(storage, node_file::distrusted, [&all](auto content) {
    write_names(all, content.initDistrustedAddresses(static_cast<unsigned>(all.size())));
  });
  lock.lock();
  if (!stored) has_unstored_ = true;
  return stored;
}

void distrusted_addresses::confirm(const std::string& address) {
  std::lock_guard lock{mutex_};
  if (addresses_.erase(address) == 0) return;
  confirmed_.insert(address);
  has_unstored_ = true;
}

bool distrusted_addresses::contains(const std::string& address) const {
  std::lock_guard lock{mutex_};
  return addresses_.contains(address);
}

bool distrusted_addresses::empty() const {
  std::lock_guard lock{mutex_};
  return addresses_.empty();
}

}  // namespace understudy
