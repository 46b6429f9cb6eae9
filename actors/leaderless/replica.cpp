#include "actors/leaderless/replica.hpp"

#include "actors/client/service_client.hpp"
#include "actors/leaderless/placement.hpp"
#include "actors/multi_writer/reporting.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

namespace us::leaderless {

namespace {

using namespace std::chrono_literals;

constexpr duration proxy_tick_interval = 1s;
/// By then the requests that were under way have their answers, unless another fault strikes.
constexpr duration yields_for = 1s;
constexpr const char* no_replica_text = "no owner of it takes requests now";

/// Early: when the next owner goes on by mistake, each still sees what the other one executes.
void watch_nodes(node_actor& self) {
  if (const auto monitor = self.node().directory->find(monitor_key()))
    post(monitor, us::watch_nodes{self.handle(), true});
}

/// Whom its client has named, of all owners that it was sent to; none: it was sent to one.
node_id executor_named_by(const frame& f) {
  if (f.type() != capnp::typeId<message::SubmitBatch>()) return {};
  opened_frame opened{f};
  return {opened.body<message::SubmitBatch>().getExecutor()};
}

std::vector<node_id> sent_by_clients_of(const multi_writer::group& of, const replica_tracker& there) {
  return of.clients_coordinate ? there.answering() : std::vector<node_id>{};
}

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, multi_writer::group of,
                      std::size_t replicas) {
  std::vector<node_id> nodes;
  std::vector<std::string> names;
  for (const auto& each : node->nodes) {
    nodes.push_back(each.id);
    names.push_back(each.name);
  }
  of.replicas = replicas_of(of.partition, nodes, replicas);
  of.strict = true;
  of.table = digest(make_table(std::move(names), replicas, of.partition.count));
  if (std::ranges::find(of.replicas, node->id) == of.replicas.end())
    return system.spawn<proxy>(node, std::move(of));
  return system.spawn<replica>(node, std::move(of));
}

// -- an owner

replica::replica(caf::actor_config& config, node_ptr node, multi_writer::group with)
    : multi_writer::replica_base(config, std::move(node), std::move(with)),
      tracker_(*this, of().replicas, of().table, [this] { executor_changed(); }),
      misdirected_(of().limits.unanswered_bytes),
      copies_(of().limits.unanswered_bytes) {}

caf::behavior replica::make_behavior() {
  watch_nodes(*this);
  return multi_writer::replica_base::make_behavior();
}

void replica::on_exit() {
  tracker_.leave();  // the node may live on, and nobody shall wait for its answers
  asking_.reset();
  asking_every_.reset();
  multi_writer::replica_base::on_exit();
}

std::vector<typed_handler> replica::more_frames() {
  return {on<message::ReplicaAvailability>([this](auto state, const us::sender& from) {
            const bool executes = state.getAbility() == replica_tracker::ability::EXECUTES;
            if (state.getEnded())
              lost(from.node);
            else if (executes && state.getTable() == of().table)
              expect(from.node);
            tracker_.heard(state, from);
            advance_quorums();
          }),
          on<message::WatchReplica>([this](auto watch, const us::sender& from) {
            tracker_.tell(from.where());
            if (watch.getLeaves() && !mutant(bug::leaving_node_executed_for))
              misdirected_.left(from.node);
            if (!watch.getReconnected() || !asking_) return;
            if (watch.getExecutes()) expect(from.node);
            asking_->ask_all();
          }),
          on<message::ExecuteCopy>([this](auto which, const us::sender&) {
            const auto copy = copies_.find({which.getSession()}, {which.getFirst()});
            if (!copy.batch.empty()) take_here(copy.batch, copy.from);
          })};
}

local_handlers replica::more_handlers() {
  return {[this](const node_status_changed& change) {
    // `unknown`: it may be dead, so the next owner goes on, and yet it counts as one that is
    // reached.
    if (change.state == node_state::suspected) lost(change.node);
    if (change.state == node_state::unknown) doubt(change.node);
    tracker_.heard(change);
    advance_quorums();
  }};
}

void replica::take_request(const frame& f, const us::sender& from) {
  tracker_.used();
  const auto named = executor_named_by(f);
  if (named.none() || named == node().id) return take_here(f, from);
  if (!takes_requests()) return;
  // Its entries may have come before it.
  if (copies_.keep(f, from, now(), own().requests())) execute(f, from, {.entries_only = true});
}

/// Tells clients whose requests others have executed that the entries are on this disk, too.
void replica::tell_of_copies() {
  const auto executed = take_executed();
  if (!takes_requests()) return;
  for (const auto& each : copies_.with(executed))
    execute(each.batch, each.from, {.entries_only = true});
}

std::vector<node_id> replica::sent_by_clients() const {
  return sent_by_clients_of(of(), tracker_);
}

/// Clients ask again for what nobody takes now.
void replica::take_here(const frame& f, const us::sender& from) {
  misdirected_.asked_by(from.node);
  if (takes_requests()) {
    const auto by = route_of(f);
    if (by == answerer::this_one) return execute(f, from);
    if (by == answerer::this_one_with_all) return asking_every().take(f, from);
  }
  const auto to = tracker_.executor();
  if (from.node == node().id && to != node().id) {
    if (!to.none()) (void)node().send(to, f);
    return;
  }
  if (!takes_requests()) return;
  if (to == node().id || !misdirected_.hold(f, from, now())) asking().take(f, from);
}

/// The other owner may have executed some of them meanwhile.
void replica::take_strays() {
  if (!takes_requests()) return;
  auto next = misdirected_.take(now(), executes_);
  if (!next.request.empty()) asking().ask_all();
  for (; !next.request.empty(); next = misdirected_.take(now(), executes_))
    asking().take(next.request, next.from);
}

/// This owner: opening a session, and reads that ask for no more than what it has. What their
/// client has seen elsewhere is on a majority's disks: whoever executes requests knows it.
replica::answerer replica::route_of(const frame& f) const {
  if (f.type() != capnp::typeId<message::SubmitBatch>()) return answerer::this_one;
  opened_frame opened{f};
  auto batch = opened.body<message::SubmitBatch>();
  (void)batch.getRequests();  // malformed ones end here, and not when others wait beside them
  auto bytes = text_of(batch.getSeen());
  const auto reads = batch.getReads();
  if (reads == message::Reads::LEADER) return answerer::executor;
  if (reads == message::Reads::ALL) return answerer::this_one_with_all;
  const auto seen = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  if (!own().records().applied().covers(seen)) return answerer::executor;
  if (reads == message::Reads::LOCAL) return answerer::this_one;
  const auto age = others().age();
  // It is executed a moment later, and judged once more.
  const bool fresh = age && *age + 1ms <= std::chrono::microseconds{batch.getStaleMicros()};
  return fresh ? answerer::this_one : answerer::executor;
}

std::unique_ptr<leaderless::asking> replica::make_asking(bool every) {
  return std::make_unique<leaderless::asking>(
      *this, of(), every, others(),
      [this](const frame& f, const us::sender& from, const std::optional<rejection>& instead) {
        if (takes_requests()) execute(f, from, {instead, !instead});
      });
}

leaderless::asking& replica::asking() {
  if (!asking_) asking_ = make_asking(false);
  return *asking_;
}

leaderless::asking& replica::asking_every() {
  if (!asking_every_) asking_every_ = make_asking(true);
  return *asking_every_;
}

void replica::advance_quorums() {
  for (auto* each : {asking_.get(), asking_every_.get()})
    if (each != nullptr) each->heard();
}

/// One that lost its disk may have been one of the majority that has a write: what the others have
/// is all only if so many of them are asked that one of each majority is left among them. One that
/// has its disk begins when the others would have noticed that it is an older one; or alone, and
/// then it can only say so.
bool replica::may_begin(const multi_writer::exchange::standing& known, duration waited) const {
  if (others().doubted() || !tail_settled_) return false;
  if (!own().begun() && known.begun == 0 && !tracker_.table_agreed()) return false;
  if (!own().begun())
    return known.every || known.serve >= of().majority() || mutant(bug::lost_disk_trusted);
  const bool patient = waited >= duration{node().timing.heartbeat_silence_max};
  // Others that begin at the same time are heard within a few heartbeats: both would execute.
  const bool alone = !known.every && waited < 3 * duration{node().timing.heartbeat};
  if (others().judged()) return known.current && ((tracker_.complete() && !alone) || patient);
  return others().heard() + 1 < of().majority() && patient;
}

std::string replica::not_serving_reason() const {
  if (own().begun()) return {};
  if (const auto other = tracker_.of_another_table(); !other.none())
    return "the configuration files of " + node().name + " and " + node().name_of(other) +
           " name other nodes, replicas or partitions";
  const auto known = others().judge();
  if (!known.every || known.begun > 0 || tracker_.table_agreed()) return {};
  return "a new cluster begins once a majority of all nodes has the same nodes, replicas and "
         "partitions in its configuration";
}

/// Where nobody takes requests, nobody has gone on. For others it waits as long as one that lives
/// may be silent.
void replica::look_at_tail() {
  if (tail_settled_) return;
  if (opened_ == time_point{}) opened_ = now();
  const auto all = others().all_have();
  const auto known = others().judge();
  if (!all) {
    tail_settled_ = own().tail().last.none() || (known.every && known.serve == 0) ||
                    now() - opened_ >= duration{node().timing.heartbeat_silence_max};
    return;
  }
  const auto first = first_unshared(own().contents(), own().tail(), *all);
  if (!first.none())
    cut_log(first, "the other owners have gone on without its last entries");
  else
    tail_settled_ = true;
}

void replica::heard() {
  if (others().doubted() && own().begun()) doubt_disk();
  look_at_tail();
  if (tail_settled_) others().give();
  tell_of_copies();
  advance_quorums();
}

void replica::disk_has_more() {
  advance_quorums();
}

/// It cannot tell whether a request that is under way was executed, so that one would end unknown.
void replica::took_records() {
  if (!mutant(bug::executes_right_after_records)) yields_until_ = now() + yields_for;
  changed();
}

void replica::beaten() {
  if (!own().begun()) tracker_.seek_agreement();
  look_at_tail();
  if (tail_settled_) others().give();
  tracker_.tick();
  changed();
  take_strays();
  tell_of_copies();
  copies_.forget_before(now() - 2 * duration{node().timing.request_timeout});
  for (auto* each : {asking_.get(), asking_every_.get()})
    if (each != nullptr) each->tick();
}

void replica::changed() {
  tracker_.become(able());
}

replica_tracker::ability replica::able() const {
  if (!takes_requests()) return replica_tracker::ability::NONE;
  // It cannot take what it lacks, and without that it answers nothing: the next owner can.
  if (own().log().full() && others().behind()) return replica_tracker::ability::NONE;
  // While it lacks what the others had when it heard them again, the next owner is faster.
  const bool current =
      own().records().applied().covers(others().had_apart()) && now() >= yields_until_;
  const bool can = current && others().serving() + 1 >= of().majority() && !own().log().full();
  return can ? replica_tracker::ability::EXECUTES : replica_tracker::ability::REJECTING;
}

std::string replica::rejection_reason() const {
  const auto reached = others().serving() + 1;
  return reached < of().majority() ? too_few_text(of().majority(), of(), reached) : std::string{};
}

void replica::executor_changed() {
  const bool executes = leader() == node().id;
  if (std::exchange(executes_, executes) != executes) {
    misdirected_.forget_insistence();
    if (executes) {
      asking().ask_all();
      take_strays();
    } else if (asking_) {
      for (const auto& each : asking_->drop())
        if (!misdirected_.hold(each.request, each.from, now()))
          asking_->take(each.request, each.from);
    }
  }
  tell_watchers(tracker_.former_lives());
}

// -- a node that is no owner

proxy::proxy(caf::actor_config& config, node_ptr node, multi_writer::group of)
    : node_actor(config, std::move(node)),
      group_(std::move(of)),
      tracker_(*this, group_.replicas, group_.table, [this] { watchers_.tell(leading()); }) {}

caf::behavior proxy::make_behavior() {
  listen_as(replica_key(group_.service.name(), group_.partition));
  watch_nodes(*this);
  after(proxy_tick_interval, [this] { tick(); });
  const auto pass = [this](const frame& f, const us::sender& from) { pass_on(f, from); };
  return serve(
      dispatch_table{
          {on_frame<message::SubmitBatch>(pass), on_frame<message::OpenSession>(pass),
           on<message::ReplicaAvailability>(
               [this](auto state, const us::sender& from) { tracker_.heard(state, from); }),
           on<message::WatchReplica>(
               [this](auto, const us::sender& from) { tracker_.tell(from.where()); }),
           on<message::WatchLeader>([this](auto, const us::sender& from) {
             tracker_.used();  // a client that waits asks now and then
             watchers_.add(from, leading());
           }),
           on<message::StatusRequest>([this](auto, const us::sender& from) { report(from); })}},
      {[this](const node_status_changed& change) { tracker_.heard(change); }});
}

known_leader proxy::leading() const {
  const auto executes = tracker_.executor();
  return {.leader = executes,
          .reason = executes.none() ? no_replica_text : "",
          .unharmed = tracker_.former_lives(),
          .replicas = sent_by_clients_of(group_, tracker_)};
}

void proxy::tick() {
  tracker_.tick();
  after(proxy_tick_interval, [this] { tick(); });
}

/// Another node's requests come here only if the configurations differ: they are dropped.
void proxy::pass_on(const frame& f, const us::sender& from) {
  if (from.node != node().id) return;
  tracker_.used();
  if (const auto to = tracker_.executor(); !to.none()) (void)node().send(to, f);
}

void proxy::report(const us::sender& to) {
  (void)send_frame<message::ServiceStatus>(
      to.where(), {},
      [this](message::ServiceStatus::Builder status) {
        multi_writer::fill_settings(status, node(), group_);
        status.setRole("no owner");
        const auto now = tracker_.executor();
        if (now.none())
          status.setReason(no_replica_text);
        else
          status.setLeader(node().name_of(now));
      },
      64);
}

}  // namespace us::leaderless
