#include "actors/replication/replica/leader_tracker.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The time without a request after which a tracker becomes idle.
constexpr duration tracker_idle_after = std::chrono::seconds{5};
constexpr duration tracker_renewal_interval = proxy_subscription_time / 5;
constexpr std::size_t tracker_hints_max = 8;

bool needs_leader(const frame& request) {
  if (request.type() != capnp::typeId<message::SubmitBatch>()) return true;
  opened_frame opened{request};
  return opened.body<message::SubmitBatch>().getReads() != message::ReadMode::LOCAL;
}

}  // namespace

// -- Forwarding

void leader_tracker::forward(const frame& request, const sender& client) {
  activate();
  if (is_confirmed_ && !needs_leader(request) && send_to_nearer_follower(request, client)) return;
  if (!leader_.is_none()) {
    const auto sent = self_.node().send(leader_, request);
    if (sent == errc::none) return;
    if (sent == errc::unreachable) set_leader({}, epoch_, /*may_have_crashed=*/true);
  }
  if (needs_leader(request) || !send_to_next_replica(request))
    redirect_batch(self_, request, client, {.epoch = epoch_});
}

/// A follower that is recovering lets reads wait. Once a client repeats a read, which its sequence
/// number reveals, all reads therefore go to the leader for a while.
bool leader_tracker::send_to_nearer_follower(const frame& request, const sender& client) {
  const auto nearest = nearest_replica();
  opened_frame opened{request};
  const auto reads = opened.body<message::SubmitBatch>().getRequests();
  if (nearest == leader_ || reads.size() == 0) return false;
  const auto sequence = reads[0].getSequence();
  if (std::exchange(next_read_of_[client.actor], sequence + 1) > sequence)
    avoids_followers_until_ = self_.now() + self_.node().timing.request_timeout;
  return self_.now() >= avoids_followers_until_ &&
         self_.node().send(nearest, request) == errc::none;
}

/// Prefers the leader among equally near replicas, because its records are the newest.
node_id leader_tracker::nearest_replica() const {
  const auto& node = self_.node();
  const auto view = node.view();
  const auto* assigned = view->find_assignment(service_, partition_);
  if (assigned == nullptr || assigned->is_moving()) return leader_;
  std::vector<node_id> serving{leader_};
  for (const auto& [replica, named] : leader_named_by_)
    if (const auto* host = view->find(replica);
        host != nullptr && !host->is_witness && named == leader_ &&
        assigned->has_replica(replica) && node.observed->links.is_running(replica))
      serving.push_back(replica);
  return node.observed->speeds.fastest_of(std::move(serving)).front();
}

bool leader_tracker::send_to_next_replica(const frame& request) {
  const auto replicas = assigned_nodes();
  for (std::size_t i = 0; i < replicas.size(); ++i)
    if (self_.node().send(replicas[turn_++ % replicas.size()], request) == errc::none) return true;
  return false;
}

std::vector<node_id> leader_tracker::assigned_nodes() const {
  const auto view = self_.node().view();
  const auto* assigned = view->find_assignment(service_, partition_);
  auto nodes = assigned ? assigned->involved_nodes() : view->replicas_of(service_, partition_);
  std::erase(nodes, self_.node().id);
  return nodes;
}

// -- The subscription

void leader_tracker::activate() {
  if (std::exchange(last_used_at_, self_.now())) return;
  // Clients that wait for a leader send nothing, so an outage outlasts short idle periods.
  if (!leader_.is_none() || self_.now() - asked_at_ >= tracker_idle_after) led_at_ = self_.now();
  ask_all();
}

void leader_tracker::reset(node_id leader, understudy::epoch epoch) {
  leader_ = leader == self_.node().id ? node_id{} : leader;
  epoch_ = epoch;
  is_confirmed_ = false;
  leader_named_by_.clear();
  next_read_of_.clear();
  last_used_at_ = unanswered_since_ = next_tick_ = std::nullopt;
}

void leader_tracker::on_view_changed() {
  if (is_active()) ask_all();
}

void leader_tracker::ask(node_id replica) {
  (void)self_.send_frame<message::WatchLeader>(
      {replica, self_.key()}, {}, [](auto) {}, 4);
}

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

void leader_tracker::wake_at(time_point time) {
  if (next_tick_ && *next_tick_ <= time) return;
  next_tick_ = time;
  self_.after(time - self_.now(), [this, time] {
    if (next_tick_ == time) tick();
  });
}

void leader_tracker::tick() {
  next_tick_.reset();
  const auto now = self_.now();
  if (now - *last_used_at_ >= tracker_idle_after) {
    reset(leader_, epoch_);
    return on_change_(true);
  }
  const auto& timing = self_.node().timing;
  const duration answer_timeout = timing.heartbeat_timeout + timing.election_timeout_min;
  if (unanswered_since_ && now - *unanswered_since_ >= answer_timeout)
    set_leader({}, epoch_, /*may_have_crashed=*/true);
  const auto renewal = asked_at_ + tracker_renewal_interval;
  if (leader_.is_none() || unanswered_since_ || now >= renewal) return ask_all();
  wake_at(renewal);
}

// -- The leader

void leader_tracker::on_notice(message::LeaderChanged::Reader notice, const sender& from) {
  if (!is_active() || from.node == self_.node().id) return;
  const node_id named{notice.getLeader()};
  if (self_.node().has_node(from.node)) leader_named_by_[from.node] = named;
  if (named == from.node) {
    if (!leader_.is_none() && named != leader_ && from.epoch <= epoch_) return;
    if (is_confirmed_ && from.epoch < epoch_) return;
    set_leader(named, from.epoch, /*may_have_crashed=*/true);
    is_confirmed_ = true;
    led_at_ = self_.now();
    reason_ = notice.getReason();
    return unanswered_since_.reset();
  }
  if (named.is_none() && notice.hasReason() && (!is_confirmed_ || from.node == leader_))
    reason_ = notice.getReason();
  if (from.node == leader_) set_leader({}, epoch_, /*may_have_crashed=*/false);
  if (!named.is_none() && named != leader_ && named != self_.node().id &&
      hinted_.size() < tracker_hints_max && hinted_.insert(named).second)
    ask(named);
}

/// `may_have_crashed` refers to the previous leader.
void leader_tracker::set_leader(node_id leader, understudy::epoch epoch, bool may_have_crashed) {
  const auto previous_epoch = std::exchange(epoch_, epoch);
  if (std::exchange(leader_, leader) == leader) {
    // The leader has been re-elected, and may have dropped requests in between.
    if (epoch == previous_epoch || !is_confirmed_) return;
    leader_ = {};
    on_change_(true);
    leader_ = leader;
    return on_change_(true);
  }
  const bool crashed =
      std::exchange(is_confirmed_, false) && may_have_crashed && previous_epoch > crashed_epoch_;
  if (crashed) crashed_epoch_ = previous_epoch;
  unanswered_since_.reset();
  if (leader.is_none())
    wake_at(self_.now() + self_.node().timing.leader_heartbeat);
  else
    reason_.clear();
  is_confirmed_ = !leader.is_none();
  on_change_(!crashed);
}

std::string leader_tracker::obstacle() const {
  if (is_confirmed_) return reason_;
  if (self_.now() - asked_at_ >= tracker_idle_after ||
      asked_at_ - led_at_ < election_grace(self_.node().timing))
    return {};
  return reason_.empty() ? "no leader is known" : reason_;
}

leader_notice leader_tracker::notice(bool graceful) const {
  leader_notice current{.leader = leader_, .epoch = epoch_, .graceful = graceful};
  if (leader_.is_none()) current.reason = reason_;
  return current;
}

}  // namespace understudy
