#include "actors/replication/leader_follower/recovery/recovery_state.hpp"

#include "actors/replication/leader_follower/role_actor.hpp"
#include "runtime/storage/manifest.hpp"

#include <stdexcept>

namespace understudy::raft {

namespace {

/// Decodes the fields that a RecoveryStateReply and a manifest have in common. Returns nullopt if
/// the kind is unknown.
template <class Reader>
std::optional<recovery_state> read_bootstrap_fields(Reader from) {
  const auto kind = from.getKind();
  const bool is_known = kind >= static_cast<std::uint8_t>(recovery_kind::fresh) &&
                        kind <= static_cast<std::uint8_t>(recovery_kind::member);
  if (!is_known) return std::nullopt;
  return recovery_state{static_cast<recovery_kind>(kind), from.getDiskId(),
                        read_initial_members(from)};
}

/// Encodes the fields that a RecoveryStateReply and a manifest have in common.
template <class Builder>
void write_bootstrap_fields(Builder to, const recovery_state& recovery) {
  to.setKind(static_cast<std::uint8_t>(recovery.kind));
  to.setDiskId(recovery.disk_id);
  write_initial_members(to, recovery.initial_members);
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
    auto local_state = self->store().recovery;
    // A requester with an old view may not know that the group exists, and must not create it.
    if (local_state.kind == recovery_kind::fresh &&
        self->group().assignment_or_all_nodes().is_bootstrapped)
      local_state.kind = recovery_kind::recovering;
    self->send_to<message::RecoveryStateReply>(from.node,
                                               [&](message::RecoveryStateReply::Builder reply) {
                                                 reply.setRequesterDiskId(request.getDiskId());
                                                 write_bootstrap_fields(reply, local_state);
                                               });
  });
}

void persist_recovery_state(role_base* self, recovery_state next, std::function<void()> on_done) {
  // The write has two steps. First store the vote again, which makes sure that the log is not
  // empty. An empty log beside this state then proves to the next start that the log was lost.
  self->log().store_vote(self->log().vote(), [self, next, on_done = std::move(on_done)] {
    if (self->is_ending()) return;

    // Then write the file, off the event loop. Keep the role from ending until the copy in memory
    // has been updated too.
    self->hold_store();
    self->run_on_lane(
        lane::bulk,
        [next, storage = self->node().ports.disk, path = self->store().recovery_path] {
          return store_recovery_state(*storage, path, next);
        },
        [self, next, on_done](const status& stored) {
          // The replica cannot act on a state that is not on disk, so the role ends.
          if (!stored) throw std::runtime_error{stored.error().text};
          self->store().recovery = next;
          on_done();
          self->release_store();
        });
  });
}

}  // namespace understudy::raft
