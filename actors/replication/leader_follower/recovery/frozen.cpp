// The role polls the partition's *assignment*, its row in the cluster view, once per heartbeat
// interval. follow_assignment() then takes one of three steps:
//
// | the assignment | the replica |
// |---|---|
// | is frozen | reports where its log ends (report_log_end()) |
// | names this directory as `surviving_disk` | takes over the group (become_only_member()) |
// | says anything else | ends the role |
#include "actors/replication/leader_follower/recovery/frozen.hpp"

#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "runtime/node/controller_client.hpp"

namespace understudy::raft {

namespace {

/// The new epoch lies beyond the next multiple of this number, far above the epochs that the former
/// members have reached. Their entries can then never be mistaken for entries of the recovered
/// group.
///
/// A random offset keeps two recoveries apart. Suppose that node a recovers, writes entries, and
/// sets its damaged log aside. A second recovery starts from an empty log, and would otherwise
/// reuse the epoch. Its entries would then seem to replace those files (quarantine_release.hpp).
constexpr std::uint64_t recovered_epoch_step = 1'000'000;

void redirect_while_frozen(frozen_actor* self, const frame& f, const sender& from);
void poll_assignment(frozen_actor* self);

}  // namespace

caf::behavior frozen(frozen_actor* self) {
  const auto reason = self->group().name + " is being recovered";
  self->attach_log();
  self->announce_leader({}, reason);

  dispatch_table table{{
      on_frame<message::SubmitBatch>(std::bind_front(redirect_while_frozen, self)),
      on_frame<message::OpenSession>(std::bind_front(redirect_while_frozen, self)),
  }};
  const auto add_reason = [reason](message::ServiceStatus::Builder status) {
    status.setReason(reason);
  };
  auto behavior = self->serve_role(std::move(table), {.on_status = add_reason});

  // The first poll may end the role at once, so it comes last.
  poll_assignment(self);
  return behavior;
}

namespace {

void follow_assignment(frozen_actor* self);
void report_log_end(frozen_actor* self, const assignment& row);
void become_only_member(frozen_actor* self, const assignment& row);

void redirect_while_frozen(frozen_actor* self, const frame& f, const sender& from) {
  redirect(*self, f, from, {});
}

void poll_assignment(frozen_actor* self) {
  follow_assignment(self);
  self->after(duration{self->node().timing.leader_heartbeat}, [self] { poll_assignment(self); });
}

/// Does what the current assignment asks of this replica.
void follow_assignment(frozen_actor* self) {
  if (self->is_ending() || self->state.is_forcing) return;

  // Another replica's log was chosen.
  if (!must_freeze(self->group(), self->store())) {
    const bool is_fresh = self->store().recovery.kind == recovery_kind::fresh;
    return self->transition_to(is_fresh ? role::bootstrap : role::follower,
                               "the group was recovered on another node");
  }

  // Either the choice is still open, or this replica was chosen.
  const auto row = self->group().current_assignment();
  if (row->step == move_phase::frozen)
    report_log_end(self, *row);
  else
    become_only_member(self, *row);
}

/// Tells the controller where this replica's log ends, so that it can choose the best log.
void report_log_end(frozen_actor* self, const assignment& row) {
  // The disk id 0 excludes a replica whose records are missing or incomplete.
  const auto& store = self->store();
  const bool is_witness = store.recovery.witness || self->group().is_witness(self->node().id);
  const bool is_usable = !is_witness && store.log->last_index() >= store.consistent_index;
  report_move(self->node(), {.group = self->group().service.name(),
                             .partition = self->group().partition.index,
                             .assignment_version = row.version,
                             .is_done = true,
                             .disk_id = is_usable ? store.recovery.disk_id : 0,
                             .progress = store.log->last_index().value,
                             .last_epoch = store.log->last_epoch()});
}

/// Returns the first epoch of the recovered group.
epoch recovered_epoch(const replica_store& store, std::uint64_t random) {
  const auto highest = std::max(store.epoch(), store.log->last_epoch()).value;
  const auto next_multiple = (highest / recovered_epoch_step + 1) * recovered_epoch_step;
  return {next_multiple + random % (recovered_epoch_step / 2)};
}

/// Makes this replica the only member of the group, and then a follower that can elect itself.
///
/// The assignment chooses a directory by its id, and not a node. Otherwise, if the node lost its
/// disk now, an empty log would become the group's log, and would replace the logs of the others.
/// The last step here gives the directory a new id. So the replica repeats these steps after a
/// crash, but never after they have succeeded.
void become_only_member(frozen_actor* self, const assignment& row) {
  self->state.is_forcing = true;
  auto& store = self->store();
  const auto& node = self->node();
  const auto last = store.log->last_index();
  const auto random = node.ports.random->next();
  const auto next = recovered_epoch(store, random);

  // Append the new configuration, as if this node were the leader of the new epoch.
  entry_content content;
  content.members = {{node.id, node.name, member_kind::voter}};
  content.assignment_version = row.version;
  // Reuse the time of the last entry. The clock of this machine may be ahead, and the group's clock
  // would never go back again.
  content.created_ms = self->entry_time_ms(last).value_or(self->group_time_ms());
  content.leader = node.id;
  store.salvaged.reset();
  self->store_vote({next, node.id}, [] {});
  store.append(encode_entry(last.next(), next, content));

  // From now on, the replica counts for the quorum, whatever it has lost before.
  const recovery_state member{
      .disk_id = random | 1, .initial_members = {}, .boot_id = store.recovery.boot_id};
  persist_recovery_state(self, member, [self, last] {
    self->node().ports.log->write(self->group().partition_event_severity(),
                                  self->group().name + " continues with the log of " +
                                      self->node().name + " up to entry " +
                                      std::to_string(last.value));
    self->transition_to(role::follower, "the group was recovered");
  });
}

}  // namespace

bool must_freeze(const group& spec, const replica_store& store) {
  const auto row = spec.current_assignment();
  if (!row) return false;
  if (row->step == move_phase::frozen) return true;

  // The chosen replica stays frozen until become_only_member() has given its directory a new id.
  return row->surviving_disk != 0 && row->surviving_disk == store.recovery.disk_id;
}

bool awaits_kept_replica(const group& spec, const replica_store& store, node_id node) {
  const auto row = spec.current_assignment();
  if (!row || row->surviving_disk == 0) return false;
  if (!rules::is_joining(*row, node) && !rules::is_retiring(*row, node)) return false;

  // The chosen replica's configuration carries the assignment's version. An older version means
  // that this log has not been replaced by that replica's yet.
  return store.configurations.latest().assignment_version() < row->version;
}

}  // namespace understudy::raft
