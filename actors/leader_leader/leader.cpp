#include "actors/leader_leader/leader.hpp"

#include <caf/actor_system.hpp>

#include <utility>

namespace us::leader_leader {

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, multi_writer::group of) {
  for (const auto& each : node->nodes) of.replicas.push_back(each.id);
  return system.spawn<leader>(node, std::move(of));
}

/// Clients ask again for what comes before this node may lead.
void leader::take_request(const frame& f, const us::sender& from) {
  if (!takes_requests()) return;
  if (f.type() != capnp::typeId<message::SubmitBatch>()) return execute(f, from);
  if (!holding_)
    holding_ = std::make_unique<holding>(
        *this, of(), own(), others(),
        [this](const frame& request, const us::sender& who, const std::optional<rejection>& instead) {
          if (takes_requests()) execute(request, who, {.instead = instead});
        });
  holding_->take(f, from);
}

void leader::heard() {
  if (holding_) holding_->look();
}

void leader::beaten() {
  check_for_foreign_nodes();
  heard();
}

/// Until it has met a node of its own cluster, one that refuses it is reason enough not to begin.
/// While it takes requests, a majority has to: a single one may itself be wrong.
void leader::check_for_foreign_nodes() {
  const auto unmet = others().unmet();
  if (unmet.size() + 1 < of().replicas.size()) return apart_.clear();
  std::size_t foreign_nodes = 0;
  std::string reason;
  for (const auto each : unmet) {
    auto one = node().identity->foreign_reason(each, now());
    if (one.empty()) continue;
    ++foreign_nodes;
    reason = std::move(one);
  }
  if (foreign_nodes == 0) return apart_.clear();
  if (!apart_.empty() || foreign_nodes < (takes_requests() ? of().majority() : 1)) return;
  apart_ = std::move(reason);
  if (takes_requests()) step_back();
}

void leader::on_exit() {
  holding_.reset();
  multi_writer::replica_base::on_exit();
}

node_id leader::leader() const {
  return takes_requests() ? node().id : node_id{};
}

bool leader::may_begin(const multi_writer::exchange::standing& others, duration waited) const {
  return apart_.empty() && (waited >= begin_max || (others.caught_up && others.every));
}

bool leader::keeps_up() const {
  return others().first_of_heard();
}

}  // namespace us::leader_leader
