#include "runtime/simulation/faults/foreign_cluster.hpp"

#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/former_member.hpp"
#include "runtime/simulation/world.hpp"

namespace understudy::sim {

namespace {

/// Returns a unique address for a node, derived from the node's name in the simulation.
endpoint address_of(const std::string& name) {
  return {name, 1};
}

/// Returns true if the view of `acceptor` excludes `dialer`, which then stops, as in production.
bool rejects_former_member(const node_context& acceptor, const node_context& dialer) {
  // Only a newer view can exclude the dialer.
  const auto view = acceptor.view();
  if (view->version <= dialer.view()->version) return false;

  // The view has either removed the node, or has given it another data directory.
  const bool is_removed = excluding_version(*view, dialer.name, 0) != 0;
  if (!is_removed && !names_newer_directory(*view, dialer.id, dialer.identity->directory_id()))
    return false;
  stop_as_former_member(dialer, is_removed ? exclusion::node : exclusion::directory);
  return true;
}

/// Returns true if a real link would reject `other`, which is not in the view of `node`, and has no
/// newer view. Applies only to nodes that have started from a file, because tests add client nodes.
bool rejects_unknown_node(const node_context& node, const node_context& other) {
  if (!node.access.settings || node.has_node(other.id)) return false;
  return other.view()->generation() == 0 || other.view()->version <= node.view()->version;
}

/// Returns true if the views of two nodes of the same cluster allow a link between them.
bool views_allow_link(const node_context& acceptor, const node_context& dialer) {
  if (rejects_former_member(acceptor, dialer)) return false;
  if (names_newer_directory(*dialer.view(), acceptor.id, acceptor.identity->directory_id()))
    return false;
  return !rejects_unknown_node(acceptor, dialer) && !rejects_unknown_node(dialer, acceptor);
}

/// Returns true if `acceptor` accepts a link from `dialer`. A real node dials from the configured
/// address, and a foreign node dials from a different address. On rejection, both nodes record the
/// reason, as in production.
bool accepts_handshake(const node& acceptor, const node& dialer) {
  const auto& acceptor_context = acceptor.context();
  const auto& dialer_context = dialer.context();
  if (!acceptor_context || !dialer_context) return true;  // A node that is down rejects nobody.

  // The cluster ids tell whether the nodes belong together. Until both have one, a real node
  // passes.
  const auto acceptor_cluster = acceptor_context->identity->id();
  const auto dialer_cluster = dialer_context->identity->id();
  const bool both_ids_known = !acceptor_cluster.is_none() && !dialer_cluster.is_none();
  const bool is_same_cluster =
      both_ids_known ? acceptor_cluster == dialer_cluster : !dialer.foreign();
  if (is_same_cluster) return views_allow_link(*acceptor_context, *dialer_context);

  // Any other pair is judged by the rule of production, which also gives the reason.
  const auto same = rules::check_same_cluster(
      acceptor_context->cluster, {acceptor_context->name, acceptor_cluster, {}},
      {dialer_context->name, dialer_cluster, to_string(address_of(dialer.name()))},
      address_of(dialer_context->name));
  if (same) return true;
  const auto& reason = same.error().text;
  acceptor_context->identity->record_foreign_node(dialer_context->id, reason,
                                                  acceptor_context->ports.clock->now());
  dialer_context->identity->record_foreign_node(acceptor_context->id, reason,
                                                dialer_context->ports.clock->now(), true);
  return false;
}

}  // namespace

void foreign_cluster::start(const node& target) {
  world_.log_event("a foreign cluster has the address of " + target.name());
  for (const auto& name : std::vector{world_.names()}) {
    if (name == target.name()) continue;
    auto* foreign_node = find_node(node_id_of(name), target);
    if (foreign_node == nullptr) {
      foreign_node = &world_.add_foreign_node("strange-" + name + "-to-" + target.name(),
                                              world_.find(name).program(), {name, target.name()});
      nodes_.push_back(foreign_node);
    }
    foreign_node->start();
  }
}

void foreign_cluster::stop() {
  for (auto* each : nodes_) each->kill();
}

node* foreign_cluster::find_node(node_id id, const node& target) const {
  for (auto* each : nodes_)
    if (each->id() == id && each->foreign()->target_node == target.name()) return each;
  return nullptr;
}

/// Returns the foreign node that has taken over the link between `acceptor` and the node `id`, or
/// null if no foreign node has.
node* foreign_cluster::accepted_node(const node& acceptor, node_id id) const {
  auto* other = find_node(id, acceptor);
  if (other == nullptr || !other->running() || !acceptor.running()) return nullptr;
  return accepts_handshake(acceptor, *other) ? other : nullptr;
}

node* foreign_cluster::resolve_receiver(const node& from, node_id to) const {
  auto* member = world_.find(to);
  if (member == nullptr) return nullptr;
  if (nodes_.empty()) return accepts_handshake(*member, from) ? member : nullptr;

  // A real node sends to a foreign node that has taken over its link. If one has taken over the
  // sender's link at the receiver, the sender has no link.
  if (!from.foreign()) {
    if (auto* foreign_node = accepted_node(from, to)) return foreign_node;
    if (accepted_node(*member, from.id()) != nullptr) return nullptr;
    return accepts_handshake(*member, from) ? member : nullptr;
  }

  // A foreign node reaches its target only if the target accepts it. Any other id means a node of
  // its own cluster.
  if (member->name() == from.foreign()->target_node)
    return accepted_node(*member, from.id()) != nullptr ? member : nullptr;
  return find_node(to, world_.find(from.foreign()->target_node));
}

}  // namespace understudy::sim
