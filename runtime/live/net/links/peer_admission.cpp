// check() applies the rules to a Hello, and the functions after it are its single rules. The rest
// of the file reports rejections. The rules know these kinds of senders:
// - A *former member* has been removed from the cluster or replaced, and is rejected.
// - A *guest* is missing in this node's view, but announces a newer view. It has probably joined
//   while this node was away, and is admitted, so that this node can fetch that view.
// - A *clone* has the name of a linked peer, but is another process in another place.
// - A *foreign* node belongs to another cluster of the same name.

#include "runtime/live/net/links/peer_admission.hpp"

#include "runtime/config_file/node_validator.hpp"
#include "runtime/live/net/join/frame_stream.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace understudy {

namespace {

/// How long a node must announce an unexpected address before tolerates_address() accepts it.
constexpr std::chrono::seconds unexpected_address_delay{3};

bool announces_address(const hello& received, const endpoint& expected) {
  const auto announced = parse_endpoint(received.address);
  return announced && may_be_same_endpoint(*announced, expected);
}

}  // namespace

peer_admission::peer_admission(node_ptr node, const peer_directory& directory)
    : node_(std::move(node)),
      directory_(directory),
      rejections_(node_->metrics->make_counter(
          "understudy_links_rejected_total",
          "Connections that were rejected or failed the link handshake")) {}

std::optional<link_rejection> peer_admission::check(hello received,
                                                    const std::string& remote_address,
                                                    std::string_view dialed,
                                                    const tls_channel* tls) {
  // With TLS, the certificate must prove the name in the Hello.
  if (tls != nullptr)
    if (const auto name = directory_.certificate_name_of(received.node); !tls->peer_has_name(name))
      return link_rejection{
          fmt::format("node '{}' needs a certificate for {}, but presented one for [{}]; set "
                      "that node's key tls to the directory of its own certificate",
                      received.node, name, fmt::join(tls->peer_names(), ", "))};

  // Reject a former member. However, a removed name may have joined again, in a view that this node
  // lacks.
  const auto sender = node_id_of(received.node);
  if (auto former = check_former_member(*node_, received); former && !may_be_guest(received))
    return former;

  // A replaced node still has a certificate for its name, but not the key that the view pins.
  if (tls != nullptr && has_wrong_key(sender, *tls))
    return link_rejection{
        "node '" + received.node +
        "' has a key that was revoked, or is not the key with which that name has joined; stop "
        "a node that was "
        "replaced, or issue a new certificate with `certs node`"};

  // Admit an unknown node with a newer view as a guest, at the address that it announces.
  const auto* expected = directory_.expected_address(sender, received.address);
  if (expected == nullptr && may_be_guest(received)) {
    const auto own_address = parse_endpoint(received.address);
    if (own_address && (tls == nullptr || is_accepted_by(*node_->view(), *tls)))
      return check_hello(*node_, received, dialed, &*own_address);
    if (tls != nullptr && has_pinned_key(tls->peer_names()))
      return link_rejection{
          "node '" + received.node + "' has joined with a token that " + node_->name +
          " has not heard of; start a node that both know, or copy the file cluster-view from "
          "a current node to the stopped " +
          node_->name};
  }

  // Compare the Hello with the peer's earlier ones, to detect a clone. If an unexpected address is
  // tolerated, clear it, so that check_hello() does not reject it.
  const auto entry = peers_.find(sender);
  auto* history = entry == peers_.end() ? nullptr : &entry->second;
  const auto host = host_of(remote_address);
  const bool is_linked = history != nullptr && history->linked_host;
  const bool cloned = expected != nullptr && is_linked &&
                      is_clone(*history, received, host, *directory_.expected_address(sender));
  const auto announced = received.address;
  if (history != nullptr && tolerates_address(*history, received)) received.address.clear();

  // The stateless rules go first, so a clone is reported only if its Hello is otherwise valid.
  if (auto rejection = check_hello(*node_, received, dialed, expected)) return rejection;
  if (!cloned) return std::nullopt;
  return link_rejection{
      "node '" + received.node + "' is already connected from " + *history->linked_host +
          " with the address " + history->last_hello.address +
          ": a second node with the same name is connecting from " + host + " with the address " +
          announced + ", and only one of them may run" +
          (announced == history->last_hello.address
               ? "; a node that has moved is admitted once its previous link times out"
               : ""),
      sender};
}

bool peer_admission::is_replaced(node_id peer) const {
  const auto* holder = directory_.find(peer);
  const auto version = peers_.at(peer).last_hello.view_version;

  // A name can pass to a new node, which then joins in some version of the view. If the linked
  // process has announced an older view than that, it is the previous owner of the name.
  return holder != nullptr && version != 0 && version < holder->identity.joined_at;
}

bool peer_admission::has_wrong_key(node_id peer, const tls_channel& tls) const {
  const auto* known = directory_.find(peer);
  if (known == nullptr) return false;
  if (!is_accepted_by(*node_->view(), tls)) return true;

  // Only a committed view pins a key. If either the view or the certificate expects a pin, the keys
  // must match.
  if (!known->is_committed) return false;
  const auto& pinned = known->identity.key_hash;
  return (!pinned.empty() || has_pinned_key(tls.peer_names())) && pinned != tls.peer_key_hash();
}

/// Returns true if the unknown sender of `received` may have joined in a view that this node lacks.
/// With TLS, a removed node cannot undo its revocation by announcing a newer view.
bool peer_admission::may_be_guest(const hello& received) const {
  const auto view = node_->view();
  const bool has_newer_view =
      !received.id.is_none() && received.view_version > committed_version_of(*view);
  if (!has_newer_view || !is_valid_node_name(received.node)) return false;

  // Each guest gets a send queue and a metric, so their number is bounded.
  if (directory_.size() >= 2 * cluster_nodes_max) return false;
  return !node_->access.uses_tls() || std::ranges::count(view->removed_nodes, received.node) == 0;
}

/// Returns true if `received` comes from a second process that runs on a copy of the linked peer's
/// data directory, and therefore has the same cluster id. A node that has restarted at another
/// address is admitted as soon as its previous link is down.
bool peer_admission::is_clone(const peer_history& linked, const hello& received,
                              const std::string& host, const endpoint& expected) {
  const auto& current = linked.last_hello;

  // The same process has dialed again, or the node has restarted in the same place.
  if (received.incarnation == current.incarnation) return false;
  if (received.address == current.address && host == *linked.linked_host) return false;

  // The newcomer wins only if it has the expected address, and the linked process does not.
  return !announces_address(received, expected) || announces_address(current, expected);
}

/// Returns true if a node without a cluster id may announce an address that differs from the
/// configured address.
bool peer_admission::tolerates_address(peer_history& history, const hello& received) {
  if (received.address == history.last_hello.address) return true;

  // A new address is tolerated only at the first contact, before either node has a cluster id.
  const bool has_cluster_id = !received.id.is_none() || !node_->identity->id().is_none();
  const bool was_linked = !history.last_hello.node.empty();
  if (has_cluster_id || was_linked) return false;

  // Behind NAT, every node announces an unexpected address. The delay lets a node with the expected
  // address connect first.
  const auto now = node_->ports.clock->now();
  if (!history.unexpected_address_since) history.unexpected_address_since = now;
  return now - *history.unexpected_address_since >= unexpected_address_delay;
}

void peer_admission::on_link_up(node_id peer, const hello& accepted,
                                const std::string& remote_address) {
  auto& history = peers_.at(peer);
  history.last_hello = accepted;
  history.linked_host = host_of(remote_address);

  // A node that has lost its disk knows only the users of its configuration file, which may allow
  // anybody in. If the peer says that the cluster needs logins, refuse all clients until the
  // cluster's users have arrived.
  if (accepted.restricts_clients && accepted.view_version != 0 && node_->access.settings)
    node_->access.users->await_cluster(user_role::none);

  // Withdraw an earlier report, such as for a node that has returned with another IP address. A
  // foreign node that is still running renews the report within a second.
  node_->identity->record_foreign_node(peer, {}, node_->ports.clock->now());
}

bool peer_admission::revoke_if_foreign(node_id peer) {
  auto& last_hello = peers_.at(peer).last_hello;
  if (last_hello.id.is_none() || last_hello.id == node_->identity->id()) return false;
  last_hello = {};
  return true;
}

void peer_admission::report_rejection(const std::string& remote, std::string_view dialed,
                                      const link_rejection& reason) {
  count_rejection();
  const auto own_cluster = node_->identity->id();

  // If the peer says that this node was removed, stop, but only if the claim is reliable:
  // - This node has dialed the peer. An inbound connection may come from a test cluster that was
  //   recovered from a copy of a data directory, and so has the same cluster id.
  // - The removal is newer than this node's view. Otherwise, the name may have joined again since.
  if (!dialed.empty() && reason.peer_cluster == own_cluster &&
      reason.removed_by_view > committed_version_of(*node_->view()))
    stop_as_former_member(*node_, reason.excluded);

  // Make a node of another cluster visible in the status, whether or not the view has its name.
  const bool foreign = !reason.foreign_node.is_none();
  const auto now = node_->ports.clock->now();
  if (foreign && node_->has_node(reason.foreign_node))
    node_->identity->record_foreign_node(reason.foreign_node, reason.reason, now, !dialed.empty());
  else if (!reason.foreign_name.empty())
    node_->notices->replace(
        "foreign node", {findings::foreign_node({node_->name}, reason.foreign_name, reason.reason)},
        now + foreign_contact_ttl);

  // A rejected node keeps dialing, so the log is rate-limited.
  if (!should_log(std::string{dialed} + reason.reason)) return;
  if (foreign)
    node_->ports.log->write(severity::event,
                            node_->name + " is not linked with " + remote + ": " + reason.reason);
  else
    node_->ports.log->write(severity::warning, "link_rejected",
                            {{"peer", remote}, {"reason", reason.reason}});
}

void peer_admission::report_tls_failure(const std::string& remote_address, std::string_view dialed,
                                        const std::string& reason) {
  count_rejection();

  // Limit the log by host and by the kind of error, because each attempt has another port.
  const auto remote = dialed.empty() ? host_of(remote_address) : std::string{dialed};
  if (should_log(remote + log_limiter::without_digits(reason)))
    node_->ports.log->write(
        severity::warning, "link_rejected",
        {{"peer", dialed.empty() ? remote_address : remote}, {"reason", reason}});
}

void peer_admission::report_malformed_frame(const std::string& peer_name) {
  if (should_log("malformed " + peer_name))
    node_->ports.log->write(severity::warning, "frame_malformed", {{"peer", peer_name}});
}

bool peer_admission::should_log(std::string kind) {
  return limiter_.should_log(std::move(kind), node_->ports.clock->now());
}

}  // namespace understudy
