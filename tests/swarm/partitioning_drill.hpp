#pragma once
/// Starts one node with an empty disk and another build, whose partition_by() may look for a stored
/// cart in another partition. The cart's own partition is large, and so arrives last. The drill
/// runs in a cluster of its own.

#include <understudy/config.hpp>

#include "tests/swarm/choices.hpp"

namespace understudy::swarm {

struct partitioning_plan {
  enum class mishap { none, starved_link, peer_restarts, peers_die, node_restarts };

  std::uint64_t seed = 1;
  replication_pattern replication = replication_pattern::leader_follower;
  bool moves_cart = true;  ///< False if the new build has the same function.
  mishap meanwhile = mishap::none;
};

partitioning_plan draw_partitioning_plan(choices& draw);

/// Returns a violation of these promises, or an empty string:
///
/// - No query at that node reports the cart as missing.
/// - If the new function moves the cart, the node ends with an error that names it.
/// - Otherwise the node serves in the end, and without a mishap, it refuses no query meanwhile.
std::string find_hidden_cart(const partitioning_plan& plan);

}  // namespace understudy::swarm
