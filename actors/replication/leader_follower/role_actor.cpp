// A role ends in two steps. transition_to() marks it as *ending*, after which it handles no more
// messages. finish_when_idle() hands the store to the supervisor once all disk writes have
// completed:
//
// | phase | is_ending() | `transition_` | a frame that arrives |
// |---|---|---|---|
// | running | false | empty | is handled |
// | waiting for the disk | true | names the next role | goes to on_late_message() |
// | ended | true | empty | is dropped |
//
// A replica that has lost data does not *count* toward quorums until the leader admits it again
// (recovery_state.hpp).
#include "actors/replication/leader_follower/role_actor.hpp"

#include "actors/replication/leader_follower/election/leadership_transfer.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "actors/replication/leader_follower/recovery/frozen.hpp"
#include "actors/replication/replica/leader_tracker.hpp"
#include "actors/replication/replica/replica_position.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/state/slot_table.hpp"

#include <algorithm>
#include <array>
#include <stdexcept>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"
#include "messages/snapshot.capnp.h"

namespace understudy::raft {

namespace {

/// The election timeout is extended by this multiple of the time needed to persist a vote.
constexpr int vote_latency_factor = 4;

/// The expected size of a status reply, in words.
constexpr std::size_t role_status_words = 128;

/// Returns the group's initial members as recorded at bootstrap. Without such a record, returns the
/// initial replicas of the assignment.
group_configuration initial_configuration(const node_context& node, const group& spec,
                                          const recovery_state& recovery) {
  std::vector<group_member> members;
  const auto add = [&](node_id id) {
    members.push_back(
        {id, node.name_of(id), spec.is_witness(id) ? member_kind::witness : member_kind::voter});
  };
  if (recovery.initial_members.empty())
    for (const auto each : rules::initial_replicas(spec.assignment_or_all_nodes())) add(each);
  else
    for (const auto& each : recovery.initial_members) add(each.node);
  return {/*index=*/log_index{}, std::move(members)};
}

/// Returns true if `type` is a message type that the members of a Raft group exchange.
bool is_group_message(std::uint64_t type) {
  static constexpr std::array types{
      capnp::typeId<message::VoteRequest>(),        capnp::typeId<message::VoteReply>(),
      capnp::typeId<message::AppendRequest>(),      capnp::typeId<message::AppendReply>(),
      capnp::typeId<message::SnapshotChunk>(),      capnp::typeId<message::SnapshotReply>(),
      capnp::typeId<message::TimeoutNow>(),         capnp::typeId<message::Admitted>(),
      capnp::typeId<message::ReadIndex>(),          capnp::typeId<message::ReadIndexReply>(),
      capnp::typeId<message::RecoveryStateReply>(), capnp::typeId<message::OpenSession>()};
  return std::ranges::find(types, type) != types.end();
}

}  // namespace

role_base::role_base(caf::actor_config& config, role_args args, role kind)
    : supervised_role(config, args.node, args.supervisor, args.group->replica),
      role_(kind),
      args_(std::move(args)),
      group_(args_.group),
      store_(std::move(*args_.store)) {
  ensure(store_ != nullptr);
  store_->configurations.set_initial(initial_configuration(node(), *group_, store_->recovery));
  if (!store_->leaderless_since) store_->leaderless_since = now();
  start_inspection(*this);
}

role_base::~role_base() {
  stop_inspection(*this);
}

void role_base::on_exit() {
  supervised_role::on_exit();
  stop_inspection(*this);
  // Stop the registry from delivering the replica's frames directly to this actor. For an ending
  // role, transition_to() has done so already. Such a role may also have lost its last reference,
  // in which case handle() must not be called.
  if (group_ && !is_ending()) node().registry->cancel_redirect(group_->replica, handle());
  store_.reset();
  args_ = {};
  group_.reset();
}

// -- The handlers that all roles share

caf::behavior role_base::serve_role(dispatch_table table, role_hooks hooks) {
  // The store outlives the roles, so its parts must learn which actor now receives their events.
  if (store_->snapshots)
    store_->snapshots->attach(handle(), *store_, group_->limits, node().disk_space);
  publish_size();
  attach_loss_journal();
  store_->open_feed(shared_node(), *group_);
  store_->memory = memory_account_of(&node());
  store_->sessions.keys().charge_to(store_->memory);
  watch_progress(*this, key(), "log writes",
                 [this] { return store_ ? write_progress_of(log()) : std::nullopt; });

  // Frames addressed to the supervisor are delivered directly to the role. Pass back the frames
  // that the supervisor handles.
  const auto pass_back = [this](const frame& f, const understudy::sender&) {
    post(supervisor(), f);
  };
  table.add(on_frame<message::WatchLeader>(pass_back));
  table.add(on_frame<message::LeaderChanged>(pass_back));

  // Add the handlers that all roles share.
  table.add(recovery_state_handler(this));
  table.add(transfer_rejection_handler(this));  // Has no effect if the role has its own handler.
  table.add(on<message::StatusRequest>(
      [this, hooks](auto, const understudy::sender& from) { send_status(hooks, from); }));

  return serve(std::move(table),
               {[on_node_status = std::move(hooks.on_node_status)](const node_status_changed& m) {
                  if (on_node_status) on_node_status(m);
                },
                [this](const export_snapshot& request) { run_export_step(request); },
                [this, hook = std::move(hooks.on_view_changed)](const view_changed&) {
                  on_view_changed();
                  if (hook && !is_ending()) hook();
                },
                [this, on_stop = std::move(hooks.on_stop)](stop_request) {
                  if (on_stop)
                    on_stop();
                  else
                    transition_to(role::follower, "the node is shutting down");
                }},
               [this](const frame& f) {
                 if (!is_group_message(f.type())) report_dropped(node(), f, "unknown_type");
               });
}

void role_base::send_status(const role_hooks& hooks, const understudy::sender& to) {
  auto facts = collect_facts();
  if (hooks.add_facts) hooks.add_facts(facts);
  (void)send_frame<message::ServiceStatus>(
      to.reply_address(), epoch(),
      [&](message::ServiceStatus::Builder status) {
        fill_status(status, facts);
        if (hooks.on_status) hooks.on_status(status);
      },
      role_status_words);
}

void role_base::on_view_changed() {
  if (role_ != role::frozen && must_freeze(*group_, *store_))
    transition_to(role::frozen, "an operator recovers the group");
  else
    maintain_state();
}

void role_base::run_export_step(const export_snapshot& request) {
  const bool has_all_records = store_->recovery.counts_for_quorum() && !store_->recovery.witness;
  // A removed replica starts no export, but finishes the export that has begun before the removal.
  const bool may_export = has_all_records && (!is_retired() || store_->feed->is_exporting());
  if (may_export)
    request.completion->finish(request.step(*store_->feed, {store_->applied}));
  else
    request.completion->finish(
        failure{errc::unreachable, "the replica has no complete copy of the records"});
}

// -- The end of a role

void role_base::transition_to(role next, std::string reason, frame pending, bool transfer) {
  if (is_ending()) return;
  begin_ending();

  // Collect the frames that the next role must handle.
  transition_ = role_ended{next, std::move(reason), transfer, /*pending=*/{}, /*store=*/nullptr};
  if (!pending.empty()) transition_->pending.push_back(std::move(pending));
  drain_pending(transition_->pending);

  // From now on, the log's progress only brings the end closer, and frames go to the supervisor.
  attach_log([this] { finish_when_idle(); });
  node().registry->cancel_redirect(group_->replica, handle());
  finish_when_idle();
}

void role_base::on_late_message(const local_message& msg) {
  // The next role subscribes to the heartbeat monitor itself, and no role follows a stop request.
  if (msg.get<node_status_changed>() != nullptr || msg.get<stop_request>() != nullptr) return;
  const auto* f = msg.get<frame>();
  if (f == nullptr) return defer_to_next_role(msg);
  if (!transition_) return;

  // A leader whose disk is stalled cannot end, because its writes never complete. It has announced
  // that it no longer leads, and the supervisor forwards the requests of local clients to the new
  // leader.
  if (is_stranded_request(*f)) {
    const auto head = f->head();
    post(supervisor(), proxied_request{*f, {head.from.node, head.from.actor, head.epoch}});
    return;
  }

  // Drop most other frames; their senders will retry. A queued request could wait for as long as
  // the disk takes, and then be executed long after the client has had it executed elsewhere.
  const auto from = f->head().from;
  const bool asks_for_vote =
      f->type() == capnp::typeId<message::VoteRequest>() && transition_->next == role::follower;
  const bool asks_for_status =
      f->type() == capnp::typeId<message::StatusRequest>() && from.node == node().id;
  if (!asks_for_vote && !asks_for_status) return report_dropped(node(), *f, "no_actor");

  // Keep each sender's latest request for the next role. A candidate would retry only after a
  // timeout, during which the group would have no leader. And the node's status would report a
  // healthy replica as unknown.
  std::erase_if(transition_->pending, [&](const frame& older) {
    const auto older_from = older.head().from;
    const bool is_same_sender =
        older_from.node == from.node && (asks_for_vote || older_from.actor == from.actor);
    return older.type() == f->type() && is_same_sender;
  });
  transition_->pending.push_back(*f);
}

bool role_base::is_stranded_request(const frame& f) const {
  const bool has_withdrawn = role_ == role::leader && !is_leader();
  const bool is_request = f.type() == capnp::typeId<message::SubmitBatch>() ||
                          f.type() == capnp::typeId<message::OpenSession>();
  return has_withdrawn && is_request && f.head().from.node == node().id;
}

void role_base::release_store() {
  ensure(store_holds_ > 0);
  --store_holds_;
  finish_when_idle();
}

void role_base::finish_when_idle() {
  if (!transition_ || store_holds_ > 0) return;
  // A log on a full disk never becomes idle. In that case the role ends without returning the
  // store, and reopening the log discards the pending writes.
  if (!log().is_idle() && !log().is_full()) return;

  auto ended = std::move(*transition_);
  transition_.reset();
  stop_inspection(*this);  // Must precede the move: an inspected role needs its store.
  if (log().is_idle())
    ended.store = std::make_shared<std::unique_ptr<replica_store>>(std::move(store_));
  hand_over(local_message{std::move(ended)});
}

// -- Elections

bool role_base::has_granted_lease() const {
  return now() < store_->lease_granted_until;
}

duration role_base::election_timeout() {
  // Draw a time between the minimum and twice that, so that two candidates rarely start together.
  const auto min = static_cast<std::uint64_t>(duration{node().timing.election_timeout_min}.count());
  const duration base_timeout{
      static_cast<duration::rep>(node().ports.random->between(min, 2 * min))};

  // Wait longer after each failed election, and on a disk that is slow to store a vote.
  return rules::election_backoff(epoch(), store_->last_leader_epoch) * base_timeout +
         vote_latency_factor * store_->vote_sync_latency;
}

void role_base::store_vote(const vote& new_vote, std::function<void()> on_done) {
  // The election backoff grows with the distance between the current epoch and `last_leader_epoch`.
  // A jump over several epochs is one election, so move `last_leader_epoch` along by the rest.
  if (new_vote.epoch > epoch())
    store_->last_leader_epoch.value += new_vote.epoch.value - epoch().next().value;
  log().store_vote(new_vote, [this, started_at = now(), on_done = std::move(on_done)] {
    // Measure the write for election_timeout(). Limit the result, because a disk that hung for an
    // hour would otherwise delay the next campaign for hours.
    if (leader_.is_none())
      store_->vote_sync_latency =
          std::min<duration>(now() - started_at, node().timing.request_timeout);
    on_done();
  });
}

void role_base::announce_leader(node_id leader, std::string reason) {
  leader_ = leader;
  if (!leader.is_none()) {
    // The election is over, so the next election timeout starts without backoff.
    store_->last_leader_epoch = epoch();
    store_->vote_sync_latency = {};
    store_->leaderless_since.reset();
  } else if (!store_->leaderless_since) {
    store_->leaderless_since = now();
  }
  post(supervisor(), leader_update{leader, epoch(), std::move(reason)});
}

// -- The store

void role_base::attach_log(std::function<void()> on_durable) {
  if (!store_->backlog) store_->backlog = std::make_unique<log_backlog>(node());
  // Durable entries leave the backlog before the role reacts, so that the role sees the freed
  // memory.
  const auto release_and_notify = [store = &*store_,
                                   on_durable = std::move(on_durable)](log_index durable) {
    store->backlog->release(durable, store->log->last_index());
    on_durable();
  };
  log().attach(handle(),
               {release_and_notify, [](const failure& f) { throw std::runtime_error{f.text}; }});
}

void role_base::attach_loss_journal() {
  if (!store_->losses) return;
  store_->losses->attach(handle(),
                         [node = shared_node(), group = group_](const loss_journal& losses) {
                           if (node->metrics)
                             update_loss_metrics(*node->metrics, group->labels(), losses);
                         });
}

void role_base::maintain_state() {
  publish_size();
  if (store_->snapshots) store_->snapshots->advance();
  if (!store_->quarantines.empty()) release_quarantines(*this);
  // Free cleared records on a background thread, because freeing millions of records is slow.
  if (auto cleared = store_->state->release_cleared())
    node().ports.executor->run(
        lane::idle, [cleared = std::move(cleared)]() mutable { cleared.reset(); }, handle(),
        task{});
}

/// Tells the node how much memory and disk space the replica takes.
void role_base::publish_size() {
  if (!store_->snapshots) return;
  const auto& records = *store_->state;
  const bool is_in_memory = store_->state->persistence() == nullptr;
  const auto* snapshot = store_->snapshots->newest();

  // Records in memory reach the disk only as a snapshot.
  const std::uint64_t snapshot_bytes = snapshot == nullptr ? 0 : snapshot->bytes;
  const std::uint64_t record_disk_bytes = is_in_memory ? snapshot_bytes : records.bytes();
  const auto records_in_memory = is_in_memory ? records.size() : 0;
  node().disk_space->set_replica_size(group_->replica, records.bytes(), records_in_memory,
                                      record_disk_bytes + log().disk_bytes());
}

std::int64_t role_base::group_time_ms() {
  const auto now_ms = store_->clock.now_ms(*node().ports.clock, node().observed->clocks);
  if (const auto step_ms = store_->clock.take_step_ms(); step_ms > 0)
    node().ports.log->write(severity::event,
                            "the time of " + group_->name + " has jumped " +
                                std::to_string(step_ms / 1000) +
                                " s ahead with the clocks of most nodes, so timers and expiry "
                                "times are due that much earlier");
  return now_ms;
}

// -- Membership and status

bool role_base::is_retired() const {
  return store_->recovery.counts_for_quorum() &&
         store_->configurations.is_removed(node().id, store_->commit);
}

bool role_base::is_joining() const {
  // The log of a recovering replica may be outdated, so only the leader knows whether it votes.
  const bool is_voter = store_->recovery.counts_for_quorum()
                            ? configuration().is_voter(node().id)
                            : store_->is_named_voter.value_or(false);
  if (is_voter) return false;

  const auto assigned = group_->current_assignment();
  return assigned && rules::is_joining(*assigned, node().id);
}

std::string role_base::name_of(node_id id) const {
  const auto* member = configuration().find(id);
  return member != nullptr ? member->name : node().name_of(id);
}

/// Returns whether the group counts on this replica's vote. During a move, the replica's own log
/// may be outdated, so the leader's list of voters (`is_named_voter`) takes precedence.
membership role_base::current_membership() const {
  const bool counts = store_->recovery.counts_for_quorum();
  // The leader's word on whether this replica votes. It is unset until a leader has said so.
  const bool has_heard_leader = store_->is_named_voter.has_value();
  const bool is_named_voter = store_->is_named_voter.value_or(false);

  // A move adds the replica. It is a voter as soon as the leader names it as one, even if the entry
  // that promotes it has not arrived yet.
  const bool is_promoted = is_named_voter && counts;
  if (is_joining() && !is_promoted)
    return counts || has_heard_leader ? membership::non_voter : membership::in_doubt;

  // A move has removed the replica.
  const bool leads_or_campaigns = role_ == role::leader || role_ == role::candidate;
  if (!leads_or_campaigns && is_retired()) return membership::non_voter;

  // Otherwise the replica is a voter, with one exception. If it has lost its data and a move is
  // removing it, only the leader knows whether the removal has happened.
  if (counts || is_named_voter) return membership::voter;
  if (!rules::is_retiring(group_->assignment_or_all_nodes(), node().id)) return membership::voter;
  return has_heard_leader ? membership::non_voter : membership::in_doubt;
}

/// Returns why this replica does not take part in the group as a member, or an empty string.
std::string role_base::describe_membership() const {
  const auto& name = node().name;
  const auto& current = configuration();
  if (is_joining())
    return leader_.is_none() ? name + " waits for the leader to start the move" : std::string{};
  const auto assigned = group_->assignment_or_all_nodes();
  const bool is_recovering = !store_->recovery.counts_for_quorum();
  if (rules::is_retiring(assigned, node().id) || is_retired()) return {};

  // A replica that has lost data can get it back only from another replica, through a leader.
  const bool is_only_replica = assigned.involved_nodes().size() == 1;
  if (is_recovering && !store_->recovery.can_vote() && is_only_replica)
    return name + " has lost data of " + group_->name + ", which has no other replica" +
           (store_->quarantines.empty()
                ? ""
                : "; the damaged files are in " + store_->quarantines.back().files.pattern()) +
           ": restore the data directory or a backup, or see what `recover` would keep";
  if (is_recovering && (current.index().is_none() || leader_.is_none()))
    return name + " has lost data and needs a leader to recover: start any node that is stopped";
  return {};
}

replica_facts role_base::collect_facts() const {
  const auto assigned = group_->assignment_or_all_nodes();
  const bool has_stuck_leader =
      role_ == role::follower && !leader_.is_none() && store_->leader_cannot_commit;
  replica_facts facts{
      .role = role_,
      .membership = current_membership(),
      .is_retiring = rules::is_retiring(assigned, node().id) || is_retired(),
      .has_lost_data = !store_->recovery.counts_for_quorum(),
      .is_caught_up = store_->catch_up.is_caught_up(),
      .is_disk_full = store_->log->is_full(),
      .marker = marker_cause(store_->state->get(restore_marker_key)),
      .quorum_problem = has_stuck_leader ? condition_cause::CANNOT_COMMIT : condition_cause::NONE};
  if (leader_.is_none()) facts.leaderless_for = now() - store_->leaderless_since.value_or(now());

  // Find out whether the group's only replica has lost its data. An empty replica without peers
  // creates its group at once. If it stays in the bootstrap role, the group must have existed
  // before.
  if (assigned.involved_nodes().size() == 1) {
    if (role_ == role::bootstrap)
      facts.is_only_copy_lost = facts.leaderless_for >= election_grace(node().timing);
    else
      facts.is_only_copy_lost = facts.has_lost_data && !store_->recovery.can_vote();
  }
  return facts;
}

/// Returns the role that an operator sees, which tells the kinds of follower apart.
message::Role role_base::status_role(const replica_facts& facts) const {
  if (role_ == role::frozen) return message::Role::FROZEN;
  if (facts.membership != membership::voter && is_joining()) return message::Role::JOINING;
  if (role_ == role::candidate && facts.has_lost_data) return message::Role::RECOVERING;
  if (role_ != role::follower) return static_cast<message::Role>(role_);
  if (facts.membership == membership::non_voter) return message::Role::RETIRING;
  if (facts.has_lost_data) return message::Role::RECOVERING;
  return store_->recovery.witness ? message::Role::WITNESS : message::Role::FOLLOWER;
}

void role_base::fill_status(message::ServiceStatus::Builder status, const replica_facts& facts) {
  const auto grace = election_grace(node().timing);
  write_condition(status, condition_of(facts, grace));
  fill_settings(status, group_->service.name(), group_->partition, group_->acknowledge.mode,
                group_->limits.log.sync_interval);
  fill_storage(status, log(), store_->losses.get(), store_->sessions.keys(), group_time_ms());

  // The replica's place in the group.
  status.setRole(status_role(facts));
  status.setEpoch(epoch().value);
  if (!facts.leaderless_for) status.setLeader(name_of(leader_));
  fill_members(status);

  fill_health(status, facts);

  // How far the replica has come.
  status.setCommitIndex(store_->commit.value);
  status.setAppliedIndex(store_->applied.value);
  status.setRecords(store_->state->size());
  if (store_->snapshots && store_->snapshots->newest() != nullptr)
    status.setSnapshotIndex(store_->snapshots->newest()->id.index.value);
}

/// Says why the replica is not healthy. The first reason that is set wins, except that the marker
/// of a backup or a restore replaces any other. Call after the role has been set.
void role_base::fill_health(message::ServiceStatus::Builder status, const replica_facts& facts) {
  status.setCaughtUp(facts.is_caught_up && !facts.has_lost_data);
  if (!status.getCaughtUp() && !status.hasReason() && !leader_.is_none())
    status.setReason(catching_up_text(node().name, name_of(leader_), store_->applied.value,
                                      store_->catch_up.target().value_or(log_index{}).value));
  // A replica that does not vote has nothing to catch up on, once the leader has confirmed that.
  if (status.getRole() == message::Role::JOINING)
    status.setCaughtUp(facts.membership == membership::non_voter);
  if (role_ == role::follower && !leader_.is_none() && store_->leader_cannot_commit) {
    status.setCannotCommit(true);
    if (!status.hasReason()) status.setReason("the leader " + name_of(leader_) + " cannot commit");
  }
  status.setElecting(facts.leaderless_for && *facts.leaderless_for < election_grace(node().timing));
  status.setLastEpoch(log().last_epoch().value);
  status.setIncomplete(log().last_index() < store_->consistent_index);
  if (const auto* reason = marker_reason(store_->state->get(restore_marker_key)))
    status.setReason(reason);
}

void role_base::fill_members(message::ServiceStatus::Builder status) const {
  const auto& current = configuration();
  const auto cluster = node().view();
  auto list = status.initMembers(static_cast<unsigned>(current.members().size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& member = current.members()[i];
    list[i].setName(member.name);
    list[i].setKind(std::string{raft::name_of(member.kind)});
    if (const auto* known = cluster->find(member.node)) list[i].setAddress(known->address);
    list[i].setPriority(group_->priority(member.node));
  }
  status.setMembersCommitted(current.index() <= store_->commit);
  if (const auto reason = describe_membership(); !reason.empty()) status.setReason(reason);
}

// -- Inspection by the simulator

inspected_replica role_base::view() const {
  // A role that is ending serves no requests, however long the role waits for the disk.
  const auto shown_role = is_ending() ? "ending" : role_name(static_cast<message::Role>(role_));
  const auto& members = configuration();
  const bool leads_after_lossy_election =
      !is_ending() && role_ == role::leader && store_->lossy_election_epoch == store_->epoch();
  return {group_->name,
          shown_role,
          store_->epoch(),
          leader_,
          store_->commit,
          store_->applied,
          store_->log->last_index(),
          members.nodes(),
          members.voter_count(),
          store_->opened_at,
          leads_after_lossy_election,
          store_->recovery.witness};
}

std::optional<std::uint64_t> role_base::entry_digest(log_index index) const {
  const auto found = store_->log->read_cached(index, /*bytes_max=*/1);
  if (found.empty() || store_->recovery.witness) return std::nullopt;
  return key_hash(*found.front().bytes) + found.front().epoch.value;
}

std::optional<std::int64_t> role_base::entry_time_ms(log_index index) const {
  const auto found = store_->log->read_cached(index, /*bytes_max=*/1);
  if (found.empty()) return std::nullopt;
  return created_ms_of(found.front());
}

std::uint64_t role_base::state_digest() const {
  std::uint64_t sum = 0;
  // Only simulations call this function, so a full scan is acceptable.
  scan_budget unlimited{SIZE_MAX};
  store_->state->scan(0, unlimited, [&sum](std::string_view key, std::string_view value) {
    // A sum does not depend on the order of the scan, which may differ between replicas.
    sum += key_hash(key) * 31 ^ key_hash(value);
  });
  return sum;
}

std::uint64_t role_base::record_bytes() const {
  std::uint64_t sum = 0;
  scan_budget unlimited{SIZE_MAX};
  store_->state->scan(0, unlimited, [&sum](std::string_view key, std::string_view value) {
    sum += key.size() + value.size();
  });
  return sum;
}

}  // namespace understudy::raft
