#pragma once
/// The nodes that this node links with, and the addresses at which these nodes may listen. The
/// class performs no I/O.
///
/// The peers are the nodes of the cluster view, the members that a Raft log names, and guests. A
/// guest is a node that is missing in this node's view, but has announced a newer view.
///
/// Addresses are hints. A peer can have four: from the configuration file, from the view, from a
/// Raft log, and from the peer's own Hello or a seed. After a failed attempt, the next one is
/// dialed. Distrusted addresses (distrusted_addresses.hpp) are skipped.

#include <understudy/config.hpp>

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/distrusted_addresses.hpp"

#include <array>
#include <map>
#include <optional>
#include <string>

namespace understudy {

class peer_directory {
 public:
  /// Where this node has learned an address.
  enum source : std::size_t { from_file, from_view, from_log, from_peer, source_count };

  struct entry {
    peer identity;
    std::array<std::optional<endpoint>, source_count> addresses = {};
    source dialed = from_file;
    /// For a guest, the view version that the guest has announced. Otherwise 0.
    std::uint64_t guest_until = 0;
    bool is_committed = false;  ///< True if a committed view lists the peer.
    bool is_changed = true;     ///< True until take_changed() has returned the peer.
  };

  /// Creates an empty directory for the node `self` of `cluster`.
  peer_directory(const cluster_config& cluster, node_id self,
                 std::shared_ptr<const distrusted_addresses> distrusted =
                     std::make_shared<distrusted_addresses>());

  /// Adds, updates and removes peers according to `view`. Returns false if `view` is not new.
  bool follow(const view_ptr& view);
  /// Adds the Raft member `name` or records its address, unless the cluster has removed the node.
  void add_member(const std::string& name, const std::string& address);
  /// Adds the guest `name`, which stays until this node has a view of version `view_version`.
  void add_guest(const std::string& name, const std::string& address, std::uint64_t view_version);
  /// Records that the peer `node` probably listens at `address`. Ignores an unknown node, a
  /// malformed address and a repeated report.
  void learn(node_id node, const std::string& address);
  /// Makes dial_address() return the peer's next address.
  void try_next_address(node_id node);
  /// Returns the peers that are new or have a new address since the last call.
  std::vector<peer> take_changed();

  /// Returns the peer `node`, or null.
  const entry* find(node_id node) const;
  std::size_t size() const { return peers_.size(); }
  /// Returns the address at which to dial `node`. The port is 0 if no trusted address is known.
  endpoint dial_address(node_id node) const;
  /// Returns the address that `node` should announce, or null if the node is no peer. If several
  /// sources disagree, prefers a configured address that matches `announced`, and then the view.
  const endpoint* expected_address(node_id node, const std::string& announced = {}) const;
  /// Returns the DNS name that the certificate of the node `name` must contain.
  std::string certificate_name_of(const std::string& name) const;

 private:
  entry& add(const std::string& name);
  static void set_address(entry& of, source origin, const std::string& text);

  std::string cluster_;
  node_id self_;
  std::shared_ptr<const distrusted_addresses> distrusted_;
  std::map<std::string, node_config> configured_;  ///< By node name.
  view_ptr view_;
  std::map<node_id, entry> peers_;
};

}  // namespace understudy
