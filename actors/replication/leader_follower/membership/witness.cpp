#include "actors/replication/leader_follower/membership/witness.hpp"

#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "runtime/core/coverage.hpp"

#include <utility>

namespace understudy::raft::witness {

namespace {

/// Resubmits the queued follower reads to this node, so that the reads are forwarded to the leader.
/// A witness would otherwise appear up to date and serve the reads from an empty state.
void resubmit_pending_reads(follower_actor* self) {
  std::vector<frame> waiting;
  self->state.reads.drain(waiting);
  for (const auto& read : waiting) (void)self->node().send(self->node().id, read);
}

void persist_witness_flag(follower_actor* self, bool for_witness) {
  // The leader repeats its messages during the write, and one write is enough.
  if (self->state.witness_flag_pending) return;
  self->state.witness_flag_pending = true;

  auto next = self->store().recovery;
  next.witness = for_witness;
  persist_recovery_state(self, std::move(next), [self] {
    self->state.witness_flag_pending = false;
    resubmit_pending_reads(self);
  });
}

void report_mismatch(follower_actor* self) {
  if (self->state.witness_mismatch_reported) return;
  self->state.witness_mismatch_reported = true;

  coverage_mark(coverage_point::witness_directory_mismatch);
  const auto& node = self->node();
  node.ports.log->write(severity::event,
                        node.name + " is not a witness of " + self->group().name +
                            ", but has the data directory of a witness, which holds no records: "
                            "stop the node, empty the directory, and start the node again");
}

}  // namespace

bool check_directory_kind(follower_actor* self, bool for_witness) {
  const auto& store = self->store();
  if (store.recovery.witness == for_witness) return true;

  // Any replica can do without records from now on. But only an empty witness can become a full
  // replica, because the entries of a witness lack their records.
  const bool empty = store.log->last_index().is_none() && store.commit.is_none();
  if (for_witness || empty)
    persist_witness_flag(self, for_witness);
  else
    report_mismatch(self);
  return false;
}

}  // namespace understudy::raft::witness
