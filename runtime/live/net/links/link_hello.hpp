#pragma once
/// The handshake of the links between nodes: builds, parses and validates the first frame of a
/// connection. The module performs no I/O.
///
/// The connecting node sends a Hello message and waits. The accepting node either replies with
/// Hello, or sends HelloRejected and closes the connection. No other frame is accepted before a
/// valid Hello, except for the request of a joining node (runtime/live/net/join/join_server.hpp).

#include <understudy/config.hpp>

#include "messages/frame.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/context.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The version of the link protocol. A node rejects a peer that has a lower version.
constexpr std::uint32_t link_version = 1;

/// The maximum size in bytes of a Hello or HelloRejected frame.
constexpr std::size_t hello_bytes_max = 4096;

/// The parsed contents of a Hello frame.
struct hello {
  std::uint32_t version = 0;
  std::string cluster;
  std::string node;
  std::string expected_node;
  std::uint64_t incarnation = 0;
  cluster_id id;
  /// The sender's network address according to the sender's own configuration file. A caller that
  /// has already verified where the sender runs clears this field, so that check_hello() skips the
  /// address comparison.
  std::string address;
  std::uint64_t view_version = 0;  ///< The version of the sender's committed view, or 0.
  bool wants_addresses = false;    ///< True if the sender asks for PeerAddresses instead of a link.
  bool restricts_clients = false;  ///< True if the sender's anonymous clients lack a right.
  std::uint64_t directory_id = 0;  ///< See cluster_identity::directory_id().
};

/// Why a handshake is rejected, with the details on which the two nodes act.
struct link_rejection {
  std::string reason;
  node_id foreign_node =
      {};  ///< Set if the rejected node appears to belong to another cluster with the same name.
  cluster_id peer_cluster = {};  ///< The other node's cluster id, if known.
  /// The version of a view that has removed or replaced the rejected node, or 0.
  std::uint64_t removed_by_view = 0;
  exclusion excluded = exclusion::node;  ///< What that view excludes.
  std::string foreign_name = {};         ///< The name of `foreign_node`, which the view may lack.
};

/// Returns the version of `view` if the metadata group has committed the view, and otherwise 0.
inline std::uint64_t committed_version_of(const cluster_view& view) {
  return view.is_provisional || view.generation() == 0 ? 0 : view.version;
}

/// Builds this node's Hello. `address` is this node's own address, and `expected_node` is the name
/// of the dialed node. With `wants_addresses`, the Hello asks any node for its peers' addresses.
frame make_hello(const node_context& self, const endpoint& address, std::string_view expected_node,
                 bool wants_addresses = false);
frame make_rejection(const node_context& self, const link_rejection& rejection);

/// Returns nullopt if the frame is not a Hello, is malformed or lacks the sender's address.
std::optional<hello> read_hello(const frame& f);
/// Returns the contents of a HelloRejected frame, or nullopt for any other or malformed frame.
std::optional<link_rejection> read_rejection(const frame& f);

/// Rejects the sender of `handshake` if this node's view has removed or replaced it, or its
/// data directory. Otherwise returns nullopt.
std::optional<link_rejection> check_former_member(const node_context& self, const hello& handshake);

/// Validates a received Hello, the first message of a connection between two nodes.
/// @param dialed The name of the node that this node connected to. Empty for an inbound connection.
/// @param expected_address The address at which this node expects the Hello's sender. Null if the
///   cluster has no node with the sender's name.
/// @returns the rejection, or nullopt if the Hello is valid.
std::optional<link_rejection> check_hello(const node_context& self, const hello& handshake,
                                          std::string_view dialed,
                                          const endpoint* expected_address);

}  // namespace understudy
