// The tracker is in one of three states:
//
// | state | meaning | left by |
// |---|---|---|
// | idle | no subscription and no timer | activate(), on a client's request |
// | searching | it asks all replicas who leads | on_notice(), when a node names itself |
// | confirmed | the leader has answered | set_leader(), when the leader is lost |
//
// tick() renews the subscription, and returns to idle after a time without requests.
//
// The argument of `on_change_` is `graceful`. It is false if the previous leader may have crashed.
// Clients then suspect their pending requests of having caused the crash, and limit their resends.
#include "actors/replication/replica/leader_tracker.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The time without a request after which a tracker becomes idle.
constexpr duration tracker_idle_after = std::chrono::seconds{5};
/// Several renewals fit into one subscription, so that a lost one does no harm.
constexpr duration tracker_renewal_interval = proxy_subscription_time / 5;
/// The most nodes that are asked on a hint between two renewals.
constexpr std::size_t tracker_hints_max = 8;

/// Returns false for a batch of local reads, which any replica can serve.
bool needs_leader(const frame& request) {
  if (request.type() != capnp::typeId<message::SubmitBatch>()) return true;
  opened_frame opened{request};
  return opened.body<message::SubmitBatch>().getReads() != message::ReadMode::LOCAL;
}

}  // namespace

void leader_tracker::forward(const frame& request, const sender& client) {
  activate();
  if (is_confirmed_ && !needs_leader(request) && send_to_nearer_follower(request, client)) return;

  // Try the leader. A leader whose node is unreachable is forgotten at once.
  if (!leader_.is_none()) {
    const auto sent = self_.node().send(leader_, request);
    if (sent == errc::none) return;
    if (sent == errc::unreachable) set_leader({}, epoch_, /*may_have_crashed=*/true);
  }

  // Without a leader, any replica may serve local reads. Other requests go back to the client.
  if (needs_leader(request) || !send_to_next_replica(request))
    redirect_batch(self_, request, client, {.epoch = epoch_});
}

/// Sends a batch of local reads to a follower that is nearer than the leader. Returns false if the
/// batch must go to the leader instead.
///
/// A follower that is recovering lets reads wait until the client repeats them. A repetition shows
/// in a sequence number that was seen before, and makes all reads go to the leader for a while.
bool leader_tracker::send_to_nearer_follower(const frame& request, const sender& client) {
  const auto nearest = nearest_replica();
  opened_frame opened{request};
  const auto reads = opened.body<message::SubmitBatch>().getRequests();
  if (nearest == leader_ || reads.size() == 0) return false;

  const auto sequence = reads[0].getSequence();
  auto& next_read = next_read_of_[client.actor];
  const bool is_repeated = sequence < next_read;
  next_read = sequence + 1;
  if (is_repeated) avoids_followers_until_ = self_.now() + self_.node().timing.request_timeout;

  if (self_.now() < avoids_followers_until_) return false;
  return self_.node().send(nearest, request) == errc::none;
}

/// Prefers the leader among equally near replicas, because its records are the newest.
node_id leader_tracker::nearest_replica() const {
  const auto& node = self_.node();
  const auto view = node.view();
  const auto* assigned = view->find_assignment(service_, partition_);
  if (assigned == nullptr || assigned->is_moving()) return leader_;

  // A follower qualifies if it stores records, runs, and follows the same leader.
  std::vector<node_id> serving{leader_};
  for (const auto& [replica, named] : leader_named_by_) {
    const auto* host = view->find(replica);
    const bool has_records = host != nullptr && !host->is_witness && assigned->has_replica(replica);
    if (has_records && named == leader_ && node.observed->links.is_running(replica))
      serving.push_back(replica);
  }
  return node.observed->speeds.fastest_of(std::move(serving)).front();
}

/// Sends `request` to the replicas in turn. Returns false if none is reachable.
bool leader_tracker::send_to_next_replica(const frame& request) {
  const auto replicas = assigned_nodes();
  for (std::size_t i = 0; i < replicas.size(); ++i) {
    const auto replica = replicas[turn_ % replicas.size()];
    ++turn_;
    if (self_.node().send(replica, request) == errc::none) return true;
  }
  return false;
}

std::vector<node_id> leader_tracker::assigned_nodes() const {
  auto nodes = self_.node().view()->assignment_of(service_, partition_).involved_nodes();
  std::erase(nodes, self_.node().id);
  return nodes;
}

void leader_tracker::activate() {
  const bool was_active = is_active();
  last_used_at_ = self_.now();
  if (was_active) return;

  // `led_at_` is the start of the current outage. Keep it if the tracker was idle only briefly and
  // knows no leader: clients that wait for a leader send nothing, so the outage has probably gone
  // on.
  if (!leader_.is_none() || self_.now() - asked_at_ >= tracker_idle_after) led_at_ = self_.now();
  ask_all();
}

void leader_tracker::reset(node_id leader, understudy::epoch epoch) {
  leader_ = leader == self_.node().id ? node_id{} : leader;
  epoch_ = epoch;
  is_confirmed_ = false;
  leader_named_by_.clear();
  next_read_of_.clear();
  last_used_at_.reset();
  unanswered_since_.reset();
  next_tick_.cancel();
}

void leader_tracker::on_view_changed() {
  if (is_active()) ask_all();
}

void leader_tracker::ask(node_id replica) {
  const auto no_fields = [](auto) {};
  (void)self_.send_frame<message::WatchLeader>({replica, self_.key()}, {}, no_fields, 4);
}

/// Subscribes to the leader and to all replicas. Only the leader's silence has consequences.
void leader_tracker::ask_all() {
  asked_at_ = self_.now();
  hinted_.clear();
  if (!leader_.is_none()) {
    ask(leader_);
    unanswered_since_ = unanswered_since_.value_or(asked_at_);
  }
  for (const auto each : assigned_nodes())
    if (each != leader_) ask(each);
  wake_at(asked_at_ + self_.node().timing.election_timeout_min);
}

/// Runs tick() no later than at `time`.
void leader_tracker::wake_at(time_point time) {
  if (next_tick_.bring_forward(time))
    self_.after(time - self_.now(), next_tick_.arm([this] { tick(); }));
}

void leader_tracker::tick() {
  const auto now = self_.now();

  // Without requests, let the subscription end.
  if (now - *last_used_at_ >= tracker_idle_after) {
    reset(leader_, epoch_);
    return on_change_(/*graceful=*/true);
  }

  // Forget a leader that has not answered in time.
  const auto& timing = self_.node().timing;
  const duration answer_timeout = timing.heartbeat_timeout + timing.election_timeout_min;
  if (unanswered_since_ && now - *unanswered_since_ >= answer_timeout)
    set_leader({}, epoch_, /*may_have_crashed=*/true);

  // Ask again at once while the leader is in doubt, and otherwise at the next renewal.
  const auto renewal = asked_at_ + tracker_renewal_interval;
  if (leader_.is_none() || unanswered_since_ || now >= renewal) return ask_all();
  wake_at(renewal);
}

void leader_tracker::on_notice(message::LeaderChanged::Reader notice, const sender& from) {
  if (!is_active() || from.node == self_.node().id) return;
  const node_id named{notice.getLeader()};
  if (self_.node().has_node(from.node)) leader_named_by_[from.node] = named;

  // A node that names itself is believed, unless the tracker knows of a leader that is as new.
  if (named == from.node) {
    const bool knows_other_leader = !leader_.is_none() && named != leader_;
    if (knows_other_leader && from.epoch <= epoch_) return;
    if (is_confirmed_ && from.epoch < epoch_) return;
    set_leader(named, from.epoch, /*may_have_crashed=*/true);
    is_confirmed_ = true;
    led_at_ = self_.now();
    reason_ = notice.getReason();
    unanswered_since_.reset();
    return;
  }

  // The sender does not lead. While a leader is confirmed, only that node's reason matters.
  const bool is_from_leader = from.node == leader_;
  const bool explains_no_leader = named.is_none() && notice.hasReason();
  if (explains_no_leader && (is_from_leader || !is_confirmed_)) reason_ = notice.getReason();
  if (is_from_leader) set_leader({}, epoch_, /*may_have_crashed=*/false);

  // Follow a hint at another node once, so that two nodes that name each other cause no loop.
  const bool is_hint = !named.is_none() && named != leader_ && named != self_.node().id;
  if (!is_hint || hinted_.contains(named) || hinted_.size() >= tracker_hints_max) return;
  hinted_.insert(named);
  ask(named);
}

/// Records `leader`, which may be none, and tells the owner. `may_have_crashed` refers to the
/// previous leader.
void leader_tracker::set_leader(node_id leader, understudy::epoch epoch, bool may_have_crashed) {
  const auto previous_epoch = std::exchange(epoch_, epoch);
  if (leader == leader_) {
    if (epoch == previous_epoch || !is_confirmed_) return;

    // The leader has been re-elected, and may have dropped requests in between. Reporting its loss
    // and its return makes the clients resend them.
    leader_ = {};
    on_change_(/*graceful=*/true);
    leader_ = leader;
    on_change_(/*graceful=*/true);
    return;
  }

  // Report a crash only of a leader that has answered, and only once per epoch.
  const bool crashed = is_confirmed_ && may_have_crashed && previous_epoch > crashed_epoch_;
  if (crashed) crashed_epoch_ = previous_epoch;

  leader_ = leader;
  unanswered_since_.reset();
  if (leader.is_none())
    wake_at(self_.now() + self_.node().timing.leader_heartbeat);
  else
    reason_.clear();
  is_confirmed_ = !leader.is_none();
  on_change_(/*graceful=*/!crashed);
}

std::string leader_tracker::obstacle() const {
  if (is_confirmed_) return reason_;

  // An idle tracker knows nothing, and a short time without a leader is an ordinary election.
  if (self_.now() - asked_at_ >= tracker_idle_after) return {};
  if (asked_at_ - led_at_ < election_grace(self_.node().timing)) return {};
  return reason_.empty() ? "no leader is known" : reason_;
}

leader_notice leader_tracker::notice(bool graceful) const {
  leader_notice current{.leader = leader_, .epoch = epoch_, .graceful = graceful};
  if (leader_.is_none()) current.reason = reason_;
  return current;
}

}  // namespace understudy
