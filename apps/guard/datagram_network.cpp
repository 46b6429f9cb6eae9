#include "apps/guard/datagram_network.hpp"

#include "apps/guard/key_exchange.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/node/node_actor.hpp"

#include <algorithm>
#include <utility>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

constexpr std::chrono::seconds hello_interval{1};

}  // namespace

result<std::shared_ptr<datagram_network>> datagram_network::open(
    const std::vector<datagram_path>& paths, std::shared_ptr<key_exchange> keys) {
  std::shared_ptr<datagram_network> created{new datagram_network};
  if (keys) created->transport_.authenticate_with(keys->keyring());
  created->keys_ = std::move(keys);
  for (const auto& each : paths)
    if (auto added = created->add(each); !added) return added.error();
  return created;
}

status datagram_network::add(const datagram_path& from) {
  if (auto bound = transport_.bind(from.local); !bound) return bound;
  auto& added = paths_.emplace_back(path{from.local, {}});
  for (const auto& [node, address] : from.peers) {
    if (auto resolved = addresses_.add(address); !resolved) return resolved;
    added.peers[node] = {address};
  }
  return done{};
}

void datagram_network::start(const node_ptr& node, refused_callback on_refused) {
  node_ = node;
  transport_.start(
      {.on_frame = [this](std::size_t socket, const resolved_address& from,
                          const frame& f) { deliver(paths_[socket], from, f); },
       .on_dropped =
           [this](std::size_t socket, const resolved_address& from, std::string_view reason) {
             count_dropped(reason);
             if (keys_) keys_->on_datagram(sender_of(paths_[socket], from), false);
           },
       .on_refused =
           [this, notify = std::move(on_refused)](std::size_t socket, const resolved_address& to) {
             const auto refusing = sender_of(paths_[socket], to);
             if (refusing.is_none()) return;
             const bool do_all_refuse = record_refusal(paths_[socket], refusing);
             if (do_all_refuse && notify) notify(refusing);
           }});
}

void datagram_network::stop() {
  transport_.stop();
  node_.reset();
}

errc datagram_network::send(node_id to, const frame& f) {
  auto outcome = errc::unreachable;
  for (std::size_t i = 0; i < paths_.size(); ++i) {
    const auto it = paths_[i].peers.find(to);
    if (it == paths_[i].peers.end()) continue;
    const auto candidates = addresses_.find(it->second.address);
    const auto address = std::ranges::find_if(
        candidates, [&](const resolved_address& each) { return transport_.can_send(i, each); });
    if (address == candidates.end()) continue;
    send_hello(i, to, it->second, *address);
    const auto sent = transport_.send(i, to, *address, f);
    if (sent != errc::unreachable) outcome = sent;
  }
  return outcome;
}

void datagram_network::send_hello(std::size_t path_index, node_id to, target& destination,
                                  const resolved_address& address) {
  if (!node_) return;
  const auto now = node_->ports.clock->now();
  {
    std::lock_guard lock{hello_mutex_};
    if (destination.hello_sent_at && now - *destination.hello_sent_at < hello_interval) return;
    destination.hello_sent_at = now;
  }
  (void)transport_.send(path_index, to, address,
                        make_hello(*node_, paths_[path_index].local, node_->name_of(to)));
}

void datagram_network::deliver(path& from, const resolved_address& source, const frame& f) {
  const auto sender = sender_of(from, source);
  const bool is_hello = f.type() == capnp::typeId<message::Hello>() && f.head().to.is_none();
  if (sender.is_none()) {
    if (is_hello) on_hello_from_unknown_address(f, from, source);
    return count_dropped("unknown_sender");
  }
  if (f.head().from.node != sender) return count_dropped("wrong_sender");
  if (keys_) keys_->on_datagram(sender, true);
  for (auto& each : paths_)
    if (each.peers.contains(sender)) each.peers.at(sender).has_refused = false;
  auto& origin = from.peers.at(sender);
  if (is_hello) return on_hello(f, sender, origin);
  if (origin.is_foreign) return count_dropped("foreign_node");
  if (!node_->registry->deliver(f)) report_dropped(*node_, f, "no_actor");
}

/// Records a "port unreachable" on `route`. Returns true if all paths to `peer` have refused.
bool datagram_network::record_refusal(path& route, node_id peer) {
  route.peers.at(peer).has_refused = true;
  return std::ranges::all_of(paths_, [peer](const path& each) {
    return !each.peers.contains(peer) || each.peers.at(peer).has_refused;
  });
}

void datagram_network::on_hello(const frame& hello, node_id source, target& from) {
  auto handshake = read_hello(hello);
  if (!handshake) return;
  handshake->address.clear();  // The datagram's source address has already been verified.
  const auto rejection = check_hello(*node_, *handshake, "", &from.address);
  const bool already_logged = std::exchange(from.is_foreign, rejection.has_value());
  if (rejection)
    report_foreign_node(source, to_string(from.address), rejection->reason, !already_logged);
}

/// Reports a Hello from an unconfigured address. The sender is either a node of another cluster
/// whose configuration contains this node's address, or a peer that has moved.
void datagram_network::on_hello_from_unknown_address(const frame& hello, path& route,
                                                     const resolved_address& source) {
  const auto handshake = read_hello(hello);
  const auto it = route.peers.find(hello.head().from.node);
  if (!handshake || it == route.peers.end()) return;
  const bool already_logged = std::exchange(it->second.wrong_address_logged, true);
  report_foreign_node(it->first, address_text(source.storage),
                      "the sender claims to be node '" + handshake->node + "', whose address is " +
                          to_string(it->second.address) + " in the configuration file",
                      !already_logged);
}

void datagram_network::report_foreign_node(node_id node, const std::string& from,
                                           const std::string& reason, bool should_log) {
  node_->identity->record_foreign_node(node, reason, node_->ports.clock->now());
  if (should_log)
    node_->ports.log->write(severity::event,
                            node_->name + " ignores datagrams from " + from + ": " + reason);
}

node_id datagram_network::sender_of(const path& from, const resolved_address& source) const {
  for (const auto& [node, other] : from.peers)
    if (std::ranges::count(addresses_.find(other.address), source) > 0) return node;
  return {};
}

}  // namespace understudy
