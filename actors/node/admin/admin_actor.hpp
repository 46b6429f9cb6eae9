#pragma once
/// Gathers what a node knows of itself, for its HTTP threads.
///
/// An actor per node, listed under admin_key(). Receives collect_view from any thread and calls
/// what it brings, in its own context; sends StatusRequest to the node's seats and takes their
/// ServiceStatus. Questions that come while one is being answered share the answer. Takes
/// ask_leader, sends TransferRequest and WatchLeader and takes TransferAnswer and LeaderChanged.
/// Receives change_members, and has a members_client ask for it. Time: a seat that does not answer
/// within half a second is left out.

#include <understudy/actor.hpp>

#include "actors/client/members_client.hpp"
#include "runtime/cluster/node_status.hpp"

#include <caf/actor.hpp>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

/// A service whose seats tell their status.
struct reported_service {
  std::string name;
  std::uint32_t partitions = 1;
};

/// message::ServiceStatus of a service's seats that answered, by partition.
using service_view = std::map<std::uint32_t, frame>;

/// A node at one moment.
struct node_view {
  std::vector<node_status> peers;                ///< the others
  std::map<std::string, service_view> services;  ///< of which a seat answered
  time_point now{};
  duration uptime{};
};

/// Each of these questions has a function for the answer. When the actor ends first, the function
/// is dropped without a call.
struct node_view_query {
  std::function<void(const std::shared_ptr<const node_view>&)> callback;
};

struct members_change_command {
  members_client::change_request change;
  std::chrono::milliseconds timeout{0};
  std::function<void(const change_outcome&)> callback;
};

/// Asks this node's leader of a group to let another node lead. Done: that does, as this one has
/// heard; refused: it was certainly not begun; unknown: it may yet.
struct leader_transfer_command {
  std::string service;
  partition_id partition;
  peer target;  ///< one that the configuration may not have: it was added to the group
  std::chrono::milliseconds timeout{0};
  std::function<void(const change_outcome&)> callback;
};

actor_key admin_key();

caf::actor spawn_admin(caf::actor_system& system, node_ptr node,
                       std::vector<reported_service> services,
                       std::shared_ptr<const node_status_table> node_table);

}  // namespace understudy
