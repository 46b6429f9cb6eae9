#include "actors/leader_leader/leader.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace understudy::leader_leader {

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group) {
  for (const auto& each : node->nodes) replica_group.replicas.push_back(each.id);
  return system.spawn<leader>(node, std::move(replica_group));
}

/// Clients ask again for what comes before this node may lead.
void leader::handle_request(const frame& request_frame, const understudy::sender& from) {
  if (!is_serving()) return;
  if (request_frame.type() != capnp::typeId<message::SubmitBatch>())
    return execute(request_frame, from);
  if (!session_barrier_)
    session_barrier_ = std::make_unique<session_barrier>(
        *this, group_config(), local_store(), replication(),
        [this](const frame& request, const understudy::sender& client,
               const std::optional<rejection>& rejection_reason) {
          if (is_serving()) execute(request, client, {.reject_with = rejection_reason});
        });
  session_barrier_->submit(request_frame, from);
}

void leader::on_peer_progress() {
  if (session_barrier_) session_barrier_->release_ready();
}

void leader::on_tick() {
  check_for_foreign_nodes();
  on_peer_progress();
}

/// Until it has met a node of its own cluster, one that refuses it is reason enough not to begin.
/// While it takes requests, a majority has to: a single one may itself be wrong.
void leader::check_for_foreign_nodes() {
  const auto unmet = replication().uncontacted_peers();
  if (unmet.size() + 1 < group_config().replicas.size()) return foreign_cluster_reason_.clear();
  std::size_t foreign_nodes = 0;
  std::string reason;
  for (const auto each : unmet) {
    auto one = node().identity->foreign_reason(each, now());
    if (one.empty()) continue;
    ++foreign_nodes;
    reason = std::move(one);
  }
  if (foreign_nodes == 0) return foreign_cluster_reason_.clear();
  if (!foreign_cluster_reason_.empty() ||
      foreign_nodes < (is_serving() ? group_config().majority() : 1))
    return;
  foreign_cluster_reason_ = std::move(reason);
  if (is_serving()) stop_serving();
}

void leader::on_exit() {
  session_barrier_.reset();
  multi_writer::replica_base::on_exit();
}

node_id leader::current_leader() const {
  return is_serving() ? node().id : node_id{};
}

bool leader::can_start_serving(const multi_writer::anti_entropy::peer_summary& peers,
                               duration waited) const {
  return foreign_cluster_reason_.empty() &&
         (waited >= catch_up_timeout || (peers.caught_up && peers.all_contacted));
}

bool leader::runs_periodic_tasks() const {
  return replication().is_first_reachable();
}

}  // namespace understudy::leader_leader
