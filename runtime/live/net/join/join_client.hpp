#pragma once
/// The side of a new node in a join (join_server.hpp has the other side). All functions block, and
/// run before the node starts.
///
/// Each error is one sentence for the operator. The code `unreachable` means that a later attempt
/// may succeed.

#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/node_room.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The description and the credentials of a new node.
struct join_request {
  std::string cluster;  ///< The expected name of the cluster, or empty.
  peer node;
  unsigned priority = 1;
  endpoint listen = {};  ///< The local endpoint at which the cluster dials the node back.
  bool replaces = false;
  std::uint64_t attempt_id = 0;
  tls_credentials_ptr credentials = {};  ///< Null for a join without TLS.
  std::string token_secret = {};         ///< Empty unless the node joins with a token.
  std::string signing_request = {};      ///< Required with a token.
  std::vector<std::string> hosts = {};   ///< The hosts for the certificate.
  /// Set if the node is a member that starts again: the node's stored view, or an empty view. A
  /// seed whose key this view does not accept is not believed.
  view_ptr known = {};
  node_room room = {};  ///< Lets the cluster refuse a node that is too small.
  std::vector<std::string> revoked_suffixes = {};  ///< See token_parts.
};

/// The reply of the cluster.
struct joined_cluster {
  std::string name;
  cluster_id id;
  cluster_view view;
  std::string certificates;  ///< See sign_request(). Empty unless the node joins with a token.
};

/// Fetches the committed view from the node at `seed`, and changes nothing.
result<joined_cluster> preview_join(const endpoint& seed, const join_request& request,
                                    std::chrono::steady_clock::time_point deadline);
/// Makes the node a member of the cluster of the node at `seed`.
result<joined_cluster> commit_join(const endpoint& seed, const join_request& request,
                                   std::chrono::steady_clock::time_point deadline);

/// Claims `storage` for the node `name`, and stores the cluster id and then the view. The node then
/// starts like a node that has lost its replicas.
status store_membership(live_disk& storage, const std::string& name, const joined_cluster& cluster);

/// Fetches the current view for a member, so that the node starts with the current settings and
/// users. Asks `seeds` and then the trusted addresses of `stored`, for about 3 s at most.
/// @returns the newer view, which is then in `storage`, or else `stored`.
cluster_view refresh_view(live_disk& storage, cluster_view stored, join_request request,
                          std::vector<endpoint> seeds);

/// Like refresh_view(), for a node of a configuration file that has no stored view. Stores nothing.
/// @returns a committed view that lists the node with its address, or nullopt.
std::optional<cluster_view> find_view(join_request request, const std::vector<endpoint>& seeds);

/// Keeps `auto_init` from creating a second cluster after the only node of a file has lost its
/// disk. If the data directory is new, listens for 2 s for a node that has joined in the meantime,
/// and stores that node's view. Returns early if the descriptor `cancel` is readable.
status find_grown_cluster(const cluster_config& config, const node_config& node, int cancel);

}  // namespace understudy
