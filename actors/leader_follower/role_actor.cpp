#include "actors/leader_follower/role_actor.hpp"

#include "actors/leader_follower/election/hand_over.hpp"
#include "runtime/ensure.hpp"
#include "runtime/health/node_learnt.hpp"
#include "runtime/mutants.hpp"
#include "runtime/state/slot_table.hpp"

#include <algorithm>
#include <array>
#include <stdexcept>

#include "messages/leader_follower.capnp.h"
#include "messages/members.capnp.h"
#include "messages/request.capnp.h"

namespace us {

std::string_view name_of(role r) {
  switch (r) {
    case role::bootstrap: return "newcomer";
    case role::follower: return "follower";
    case role::candidate: return "candidate";
    case role::leader: return "leader";
  }
  return "unknown";
}

namespace {

constexpr int slow_votes = 4;  ///< times of a vote's way to the disk that an election is given

/// Who began the group: as was written down then; else whom the configuration file names.
configuration initial_configuration(const node_context& node, const group& of, const standing& own) {
  std::vector<group_member> members;
  const auto add = [&](node_id who) {
    const bool witness = std::ranges::find(of.witnesses, who) != of.witnesses.end();
    members.push_back(
        {who, node.name_of(who), {}, witness ? member_kind::witness : member_kind::voter});
  };
  if (own.initial_members.empty())
    for (const auto& member : node.nodes) add(member.id);
  else
    for (const auto& each : own.initial_members) add(each.node);
  return {{}, std::move(members)};
}

/// Whether the members of a group send each other such messages.
bool is_of_group(std::uint64_t type) {
  static const std::array types{
      capnp::typeId<message::VoteRequest>(),   capnp::typeId<message::VoteReply>(),
      capnp::typeId<message::AppendRequest>(), capnp::typeId<message::AppendReply>(),
      capnp::typeId<message::SnapshotChunk>(), capnp::typeId<message::SnapshotReply>(),
      capnp::typeId<message::LeadNow>(),       capnp::typeId<message::Admitted>(),
      capnp::typeId<message::ReadPoint>(),     capnp::typeId<message::ReadPointReply>(),
      capnp::typeId<message::StandingReply>(), capnp::typeId<message::ConfChangeRequest>(),
      capnp::typeId<message::OpenSession>()};
  return std::ranges::find(types, type) != types.end();
}

}  // namespace

role_base::role_base(caf::actor_config& config, role_start start, role what)
    : node_actor(config, start.node),
      role_(what),
      start_(std::move(start)),
      group_(start_.group),
      store_(std::move(*start_.store)) {
  ensure(store_ != nullptr);
  store_->configurations.begin_with(initial_configuration(node(), *group_, store_->standing));
  speak_as(group_->replica);
  publish_member_addresses();
  show(*this);
}

role_base::~role_base() {
  hide(*this);
}

void role_base::on_exit() {
  node_actor::on_exit();
  hide(*this);
  if (group_) node().directory->restore(group_->replica, handle());
  store_.reset();
  start_ = {};
  group_.reset();
}

bool role_base::removed() const {
  return store_->standing.counts() && store_->configurations.removed(node().id, store_->commit);
}

std::string role_base::removed_text() const {
  return node().name + " was removed from " + group_->name +
         ": ask another node, and stop this one or add it again";
}

bool role_base::promised() const {
  return now() < store_->promised_until && !mutant(bug::promise_forgotten);
}

duration role_base::election_timeout() {
  const auto min = static_cast<std::uint64_t>(duration{node().timing.election_timeout_min}.count());
  const duration once{static_cast<duration::rep>(node().ports.random->between(min, 2 * min))};
  return rules::election_backoff(epoch(), store_->led) * once + slow_votes * store_->vote_took;
}

void role_base::attach_log(std::function<void()> durable) {
  log().attach(handle(), {[durable = std::move(durable)](log_index) { durable(); },
                          [](const failure& f) { throw std::runtime_error{f.text}; }});
}

void role_base::store_vote(const vote& v, std::function<void()> then) {
  // Epochs that a candidate skips are no elections in vain, after which everybody waits longer.
  if (v.epoch > epoch()) store_->led.value += v.epoch.value - epoch().next().value;
  log().store_vote(v, [this, began = now(), then = std::move(then)] {
    if (leader_.none()) store_->vote_took = now() - began;
    then();
  });
}

void role_base::retire(role next, std::string reason, frame pending, bool transfer) {
  if (ending_) return;
  ending_ = true;
  ending_as_ = retired{next, std::move(reason), transfer, {}, nullptr};
  if (!pending.empty()) ending_as_->pending.push_back(std::move(pending));
  hand_on(ending_as_->pending);
  attach_log([this] { finish_when_idle(); });
  node().directory->restore(group_->replica, handle());  // what is the seat's own goes there again
  // The rest comes from there and is dropped, and its client asks again: kept for as long as the
  // disk may take, a request could be executed after its answer had been given and lost.
  become(serve({}, {[](const node_status_changed&) {}, [](wind_down) {}}, [this](const frame& f) {
    // The rival would ask again, but only after a while, in which nobody leads.
    const bool asks_for_vote = f.type() == capnp::typeId<message::VoteRequest>();
    if (!asks_for_vote || !ending_as_ || ending_as_->next != role::follower)
      return report_dropped(node(), f, "no_actor");
    std::erase_if(ending_as_->pending, [&f](const frame& older) {
      return older.type() == f.type() && older.head().from.node == f.head().from.node;
    });
    ending_as_->pending.push_back(f);
  }));
  finish_when_idle();
}

void role_base::release_store() {
  --holds_;
  finish_when_idle();
}

void role_base::finish_when_idle() {
  if (!ending_as_ || holds_ > 0) return;
  // A full disk would make it wait for ever; what waits then is dropped by opening the log anew.
  if (!log().idle() && !log().full()) return;
  auto last = std::move(*ending_as_);
  ending_as_.reset();
  hide(*this);  // before the store goes: what is looked at has one
  if (log().idle())
    last.store = std::make_shared<std::unique_ptr<replica_store>>(std::move(store_));
  post(start_.supervisor, std::move(last));
  quit();
}

void role_base::maintain_state() {
  if (store_->snapshots) store_->snapshots->advance();
  // Freeing millions of records takes its time: not on this thread.
  if (auto cleared = store_->state->take_cleared())
    node().ports.executor->run(
        lane::idle, [cleared = std::move(cleared)]() mutable { cleared.reset(); }, handle(),
        task{});
}

void role_base::announce(node_id leader, std::string reason) {
  leader_ = leader;
  if (!leader.none()) {
    store_->led = epoch();
    store_->vote_took = {};
  }
  post(start_.supervisor, leads{leader, epoch(), std::move(reason)});
}

void role_base::attach_losses() {
  if (!store_->losses) return;
  store_->losses->attach(handle(),
                         [node = shared_node(), group = group_](const loss_journal& losses) {
                           if (node->metrics)
                             measure_losses(*node->metrics, group->labels(), losses);
                         });
}

caf::behavior role_base::serve_role(dispatch_table table, role_functions functions) {
  if (store_->snapshots) store_->snapshots->attach(handle(), *store_, group_->limits);
  attach_losses();
  // What is the seat's own goes back to it: frames for the seat come straight to its role.
  table.add(on_frame<message::WatchLeader>(
      [supervisor = start_.supervisor](const frame& f, const us::sender&) { post(supervisor, f); }));
  table.add(recovery_state_handler(this));
  table.add(transfer_rejection_handler(this));  // unless the role has taken it already
  table.add(on<message::StatusRequest>(
      [this, more = std::move(functions.on_status)](auto, const us::sender& from) {
        (void)send_frame<message::ServiceStatus>(
            from.where(), epoch(),
            [&](message::ServiceStatus::Builder status) {
              fill_status(status);
              if (more) more(status);
            },
            128);
      }));
  return serve(std::move(table),
               {[on_node_status = std::move(functions.on_node_status)](const node_status_changed& m) {
                  if (on_node_status) on_node_status(m);
                },
                [this, on_wind_down = std::move(functions.on_wind_down)](wind_down) {
                  if (on_wind_down) return on_wind_down();
                  retire(role::follower, "the node stops");
                }},
               [this](const frame& f) {
                 if (!is_of_group(f.type())) report_dropped(node(), f, "unknown_type");
               });
}

replica_view role_base::view() const {
  // One that ends answers nobody, however long it waits for its disk.
  const auto is = ending_ ? std::string_view{"ending"} : us::name_of(role_);
  const auto& members = configuration();
  return {group_->name,
          is,
          store_->epoch(),
          leader_,
          store_->commit,
          store_->applied,
          store_->log->last_index(),
          members.nodes(),
          members.voters(),
          store_->opened,
          !ending_ && store_->elected_after_loss == store_->epoch() && role_ == role::leader,
          store_->standing.witness};
}

std::optional<std::uint64_t> role_base::entry_digest(log_index index) const {
  const auto found = store_->log->cached(index, 1);
  if (found.empty() || store_->standing.witness) return std::nullopt;
  return key_hash(*found.front().bytes) + found.front().epoch.value;
}

std::optional<std::int64_t> role_base::entry_ms(log_index index) const {
  const auto found = store_->log->cached(index, 1);
  if (found.empty()) return std::nullopt;
  return made_ms(found.front());
}

std::uint64_t role_base::state_digest() const {
  std::uint64_t sum = 0;
  scan_budget all{SIZE_MAX};  // of a simulation: nobody waits
  store_->state->scan(0, all, [&sum](std::string_view key, std::string_view value) {
    sum += key_hash(key) * 31 ^ key_hash(value);
  });
  return sum;
}

std::uint64_t role_base::record_bytes() const {
  std::uint64_t sum = 0;
  scan_budget all{SIZE_MAX};
  store_->state->scan(0, all, [&sum](std::string_view key, std::string_view value) {
    sum += key.size() + value.size();
  });
  return sum;
}

void role_base::publish_member_addresses() {
  const auto& now = configuration();
  if (now.index() == std::exchange(published_conf_index_, now.index())) return;
  const auto links = node().directory->find(links_key());
  for (const auto& member : now.members()) {
    if (member.node == node().id || member.address.empty()) continue;
    for (const auto& who : {links, group_->monitor})
      if (who) post(who, node_learnt{member.node, member.name, member.address});
  }
}

std::string role_base::name_of(node_id which) const {
  const auto* member = configuration().find(which);
  return member != nullptr ? member->name : node().name_of(which);
}

void role_base::fill_members(message::ServiceStatus::Builder status) const {
  const auto& now = configuration();
  auto list = status.initMembers(static_cast<unsigned>(now.members().size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& member = now.members()[i];
    list[i].setName(member.name);
    list[i].setKind(std::string{us::name_of(member.kind)});
    list[i].setAddress(member.address);
    list[i].setPriority(group_->priority(member.node));
  }
  status.setMembersCommitted(now.index() <= store_->commit);
  const bool waits = !store_->standing.counts() && (now.index().none() || leader_.none());
  if (removed())
    status.setReason(removed_text());
  else if (now.find(node().id) == nullptr)
    status.setReason(node().name + " is no member of the group: add it with `members add`");
  else if (waits)
    status.setReason(now.index().none()
                      ? "no leader sends the log. If " + node().name +
                            " is new, add it with `members add`; else start the other nodes"
                      : "no leader sends " + node().name +
                            " what its disk has lost: start the other nodes");
}

void role_base::fill_status(message::ServiceStatus::Builder status) {
  fill_settings(status, group_->service.name(), group_->partition, group_->acknowledge.when,
                group_->limits.log.sync_interval);
  fill_disk(status, log(), store_->losses.get());
  const bool recovering = !store_->standing.counts() && role_ == role::follower;
  const bool witness = store_->standing.witness && role_ == role::follower;
  status.setRole(removed()    ? "removed"
                 : recovering ? "recovering"
                 : witness    ? "witness"
                              : to_string(role_));
  status.setEpoch(epoch().value);
  if (!leader_.none()) status.setLeader(name_of(leader_));
  fill_members(status);
  status.setCommitIndex(store_->commit.value);
  status.setAppliedIndex(store_->applied.value);
  status.setRecords(store_->state->size());
  if (store_->snapshots && store_->snapshots->newest() != nullptr)
    status.setSnapshotIndex(store_->snapshots->newest()->id.index.value);
}

}  // namespace us
