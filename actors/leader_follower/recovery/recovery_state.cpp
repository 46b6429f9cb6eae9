#include "actors/leader_follower/recovery/recovery_state.hpp"

#include "actors/leader_follower/role_actor.hpp"
#include "runtime/mutants.hpp"
#include "runtime/storage/manifest.hpp"

#include <algorithm>
#include <stdexcept>

namespace understudy::raft {

namespace {

/// Decodes the fields that a RecoveryStateReply and a manifest have in common. Returns nullopt if
/// the kind is unknown.
template <class Reader>
std::optional<recovery_state> read_bootstrap_fields(Reader from) {
  const auto kind = from.getKind();
  if (kind < 1 || kind > 3) return std::nullopt;
  recovery_state found{static_cast<recovery_kind>(kind), from.getDiskId(), {}};
  for (auto member : from.getInitialMembers())
    found.initial_members.push_back({{member.getNode()}, member.getDiskId()});
  return found;
}

/// Encodes the fields that a RecoveryStateReply and a manifest have in common.
template <class Builder>
void write_bootstrap_fields(Builder to, const recovery_state& recovery) {
  to.setKind(static_cast<std::uint8_t>(recovery.kind));
  to.setDiskId(recovery.disk_id);
  auto list = to.initInitialMembers(static_cast<unsigned>(recovery.initial_members.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setNode(recovery.initial_members[i].node.value);
    list[i].setDiskId(recovery.initial_members[i].disk_id);
  }
}

}  // namespace

result<recovery_state> load_recovery_state(disk& storage, const std::string& path) {
  auto stored = read_manifest(storage, path, message::Manifest::RECOVERY);
  if (!stored) return stored.error();
  const auto from = stored->content.getRecovery();
  auto found = read_bootstrap_fields(from);
  if (!found) return corrupted_manifest(path);
  found->boot_id = from.getBootId();
  found->votes_intact = from.getVotesIntact();
  found->rolled_back = from.getRolledBack();
  found->diverged = from.getDiverged();
  found->witness = from.getWitness();
  found->is_copy = stored->is_copy;
  return *found;
}

status store_recovery_state(disk& storage, const std::string& path,
                            const recovery_state& recovery) {
  return write_manifest(storage, path, [&](message::Manifest::Builder content) {
    auto to = content.initRecovery();
    write_bootstrap_fields(to, recovery);
    to.setBootId(recovery.boot_id);
    to.setVotesIntact(recovery.votes_intact);
    to.setRolledBack(recovery.rolled_back);
    to.setDiverged(recovery.diverged);
    to.setWitness(recovery.witness);
  });
}

std::optional<recovery_state> read_recovery_state(message::RecoveryStateReply::Reader reply) {
  return read_bootstrap_fields(reply);
}

typed_handler recovery_state_handler(role_base* self) {
  return on<message::RecoveryStateRequest>([self](auto request, const sender& from) {
    if (self->is_ending()) return;
    const auto& local_state = self->store().recovery;
    self->send_to<message::RecoveryStateReply>(from.node,
                                               [&](message::RecoveryStateReply::Builder reply) {
                                                 reply.setRequesterDiskId(request.getDiskId());
                                                 write_bootstrap_fields(reply, local_state);
                                               });
  });
}

void persist_recovery_state(role_base* self, recovery_state next, std::function<void()> on_done) {
  // Write a log record first, so that the log is not empty. If only the log is lost later, the next
  // start can detect the loss.
  self->log().store_vote(self->log().vote(), [self, next, on_done = std::move(on_done)] {
    if (self->is_ending()) return;
    self->hold_store();
    self->run_job(
        lane::bulk,
        [next, storage = self->node().ports.disk, path = self->store().recovery_path] {
          return store_recovery_state(*storage, path, next);
        },
        [self, next, on_done](const status& stored) {
          if (!stored) throw std::runtime_error{stored.error().text};
          self->store().recovery = next;
          on_done();
          self->release_store();
        });
  });
}

namespace rules {

std::vector<initial_member> find_initial_members(
    node_id self, const recovery_state& local_state,
    const std::map<node_id, recovery_state>& peer_states) {
  const initial_member local_member{self, local_state.disk_id};
  for (const auto& [node, peer_state] : peer_states) {
    const auto& members = peer_state.initial_members;
    // The list also counts if the peer is recovering, as after a power failure during the first
    // start.
    if (std::find(members.begin(), members.end(), local_member) != members.end()) return members;
  }
  return {};
}

bootstrap_decision decide_bootstrap(node_id self, const recovery_state& local_state,
                                    const std::map<node_id, recovery_state>& peer_states,
                                    std::size_t member_count) {
  if (!find_initial_members(self, local_state, peer_states).empty())
    return bootstrap_decision::join;
  const bool exists = std::any_of(peer_states.begin(), peer_states.end(), [](const auto& each) {
    return each.second.kind != recovery_kind::fresh;
  });
  // A recovering peer does not know the initial members, among which this replica may be.
  const bool is_excluded =
      std::ranges::any_of(peer_states, [](const auto& each) { return each.second.can_vote(); });
  const bool have_all_replied = peer_states.size() + 1 >= member_count;
  if (is_excluded || (exists && have_all_replied))
    return mutant(bug::votes_after_disk_loss) ? bootstrap_decision::bootstrap
                                              : bootstrap_decision::recover;
  return have_all_replied ? bootstrap_decision::bootstrap : bootstrap_decision::wait;
}

}  // namespace rules
}  // namespace understudy::raft
