// A peer can have an address from each of four *sources*: the configuration file, the cluster view,
// a Raft log, and what the peer has said about itself. `entry::dialed` selects the source for the
// next dial. A new address takes that place, and a failed dial passes it on to the next source.

#include "runtime/live/net/links/peer_directory.hpp"

#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/live/net/links/link_hello.hpp"

#include <algorithm>

namespace understudy {

peer_directory::peer_directory(const cluster_config& cluster, node_id self,
                               std::shared_ptr<const distrusted_addresses> distrusted)
    : cluster_(cluster.name),
      self_(self),
      distrusted_(std::move(distrusted)),
      view_(std::make_shared<const cluster_view>()) {
  // A joined node has received its configuration from the cluster. The nodes in it only repeat an
  // earlier view, so they do not count as addresses from the operator's file.
  if (cluster.is_received()) return;
  for (const auto& each : cluster.nodes) configured_[each.name] = each;
}

bool peer_directory::follow(const view_ptr& view) {
  if (view == view_) return false;
  view_ = view;

  // Remove the peers that the view lacks. A guest stays until this node has the view that the guest
  // has announced, and a Raft member stays until the cluster has removed it.
  const auto version = committed_version_of(*view);
  std::erase_if(peers_, [&](const auto& item) {
    const auto& [id, known] = item;
    if (view->find(id) != nullptr || known.guest_until > version) return false;
    return !known.addresses[from_log] ||
           std::ranges::count(view->removed_nodes, known.identity.name) > 0;
  });

  // Add or update the nodes of the view, which are no guests any more.
  for (const auto& each : view->nodes) {
    if (each.id == self_) continue;
    auto& known = add(each.name);
    known.identity = each;
    known.guest_until = 0;
    known.is_committed = version != 0;
    set_address(known, from_view, each.address);
  }
  return true;
}

void peer_directory::add_member(const std::string& name, const std::string& address) {
  if (node_id_of(name) != self_ && std::ranges::count(view_->removed_nodes, name) == 0)
    set_address(add(name), from_log, address);
}

void peer_directory::add_guest(const std::string& name, const std::string& address,
                               std::uint64_t view_version) {
  auto& guest = add(name);
  guest.guest_until = view_version;
  set_address(guest, from_peer, address);
}

void peer_directory::learn(node_id node, const std::string& address) {
  if (const auto found = peers_.find(node); found != peers_.end())
    set_address(found->second, from_peer, address);
}

peer_directory::entry& peer_directory::add(const std::string& name) {
  const auto id = node_id_of(name);
  const auto [position, is_new] = peers_.try_emplace(id, entry{{id, name}});
  // A new peer starts with the address from the configuration file, if the file lists the peer.
  if (const auto found = configured_.find(name); is_new && found != configured_.end())
    position->second.addresses[from_file] = found->second.address;
  return position->second;
}

/// Records the address that the source `origin` gives for a peer. If the address is news, the next
/// dial uses it. The first address from the view or the log is no news if the file has given one.
void peer_directory::set_address(entry& of, source origin, const std::string& text) {
  const auto parsed = parse_endpoint(text);
  if (!parsed || of.addresses[origin] == *parsed) return;

  // The address is news if it comes from the peer, replaces an earlier address of its source, or is
  // the only one to dial.
  const bool is_news = origin == from_peer || of.addresses[origin] || !of.addresses[of.dialed];
  const bool is_dialed = of.addresses[of.dialed] == *parsed;
  of.addresses[origin] = *parsed;
  if (!is_news || is_dialed) return;
  of.dialed = origin;
  of.is_changed = true;
}

void peer_directory::try_next_address(node_id node) {
  auto& known = peers_.at(node);
  const auto begin = known.addresses.begin();
  for (std::size_t step = 1; step < source_count; ++step) {
    const auto next = static_cast<source>((known.dialed + step) % source_count);
    const auto& address = known.addresses[next];
    if (!address || address == known.addresses[known.dialed]) continue;

    // Only the first source of each distinct address takes part in the rotation.
    const bool is_duplicate = std::find(begin, begin + next, address) != begin + next;
    if (is_duplicate) continue;
    known.dialed = next;
    return;
  }
}

std::vector<peer> peer_directory::take_changed() {
  std::vector<peer> changed;
  for (auto& [id, known] : peers_) {
    if (known.is_changed) changed.push_back(known.identity);
    known.is_changed = false;
  }
  return changed;
}

const peer_directory::entry* peer_directory::find(node_id node) const {
  const auto found = peers_.find(node);
  return found == peers_.end() ? nullptr : &found->second;
}

endpoint peer_directory::dial_address(node_id node) const {
  const auto& known = peers_.at(node);

  // Take the first trusted address, starting at the current source.
  for (std::size_t step = 0; step < source_count; ++step) {
    const auto origin = (known.dialed + step) % source_count;
    const auto& address = known.addresses[origin];
    // Distrusted addresses mean that this node may run on a copy of another cluster's data. Its log
    // may then name further nodes of that cluster, which must not be dialed either.
    if (!address || (origin == from_log && !distrusted_->empty())) continue;
    // The operator has written the file for this cluster, so its addresses are always trusted.
    if (origin == from_file || !distrusted_->contains(to_string(*address))) return *address;
  }
  return {};
}

const endpoint* peer_directory::expected_address(node_id node, const std::string& announced) const {
  const auto* known = find(node);
  if (known == nullptr) return nullptr;

  // Accept any configured address that matches. What a peer has said about itself is no evidence.
  if (const auto claimed = parse_endpoint(announced)) {
    for (const auto origin : {from_view, from_file, from_log}) {
      const auto& address = known->addresses[origin];
      if (address && may_be_same_endpoint(*claimed, *address)) return &*address;
    }
  }

  // Otherwise, expect the address from the most reliable source.
  for (const auto origin : {from_view, from_log, from_file, from_peer})
    if (const auto& address = known->addresses[origin]) return &*address;
  return nullptr;
}

std::string peer_directory::certificate_name_of(const std::string& name) const {
  // The configuration file overrides the view, and the view overrides the default name.
  if (const auto found = configured_.find(name);
      found != configured_.end() && !found->second.certificate_name.empty())
    return found->second.certificate_name;
  const auto* known = find(node_id_of(name));
  return known != nullptr && !known->identity.certificate_name.empty()
             ? known->identity.certificate_name
             : node_certificate_name(cluster_, name);
}

}  // namespace understudy
