#include "actors/leaderless/replica_tracker.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>
#include <utility>

namespace us::leaderless {

namespace {

constexpr duration ask_again_after = std::chrono::seconds{1};
constexpr duration seek_again_after = std::chrono::milliseconds{100};

}  // namespace

replica_tracker::replica_tracker(node_actor& self, const std::vector<node_id>& replicas,
                           std::uint64_t table, std::function<void()> changed)
    : self_(self), table_(table), changed_(std::move(changed)) {
  for (const auto each : replicas) replicas_.push_back({each});
}

replica_status* replica_tracker::find(node_id node) {
  const auto at = std::ranges::find(replicas_, node, &replica_status::node);
  return at == replicas_.end() ? nullptr : &*at;
}

bool replica_tracker::complete() const {
  return std::ranges::none_of(replicas_, [](const replica_status& each) { return each.lives && each.asked; });
}

/// Owners need not be counted where they are a majority: they hear each other only if they agree.
bool replica_tracker::table_agreed() const {
  const auto others = std::ranges::count_if(agrees_, [](const auto& each) { return each.second; });
  const auto nodes = std::ssize(self_.node().nodes);
  return 2 * std::max(others + 1, std::ssize(replicas_)) > nodes;
}

node_id replica_tracker::of_another_table() const {
  const auto at = std::ranges::find_if(agrees_, [](const auto& each) { return !each.second; });
  return at == agrees_.end() ? node_id{} : at->first;
}

void replica_tracker::seek_agreement() {
  if (table_agreed() || self_.now() - sought_ < seek_again_after) return;
  sought_ = self_.now();
  for (const auto& each : self_.node().nodes) {
    const auto said = agrees_.find(each.id);
    if (each.id != self_.node().id && (said == agrees_.end() || !said->second))
      (void)self_.send_frame<message::WatchReplica>(
          {each.id, self_.key()}, {}, [](auto) {}, 4);
  }
}

void replica_tracker::heard(const node_status_changed& change) {
  auto* of = find(change.node);
  if (of == nullptr) return;
  of->lives = change.state == node_state::alive;
  of->gone = change.state == node_state::suspected;
  of->reconnected = true;
  if (of->lives) ask(*of);
  // What it said before it fell silent, or was started anew, is over. What came since then stands.
  if (!of->lives || change.ended) learn(*of, ability::NONE, change.ended);
}

void replica_tracker::heard(message::ReplicaAvailability::Reader state, const sender& from) {
  if (from.node != self_.node().id && self_.node().has_node(from.node))
    agrees_[from.node] = state.getTable() == table_;
  auto* of = find(from.node);
  if (of == nullptr || of->gone) return;  // its first heartbeat may come later
  of->met = true;
  if (state.getIsReply()) of->asked = of->reconnected = false;
  // One that stops in order has said before that it takes no requests.
  if (state.getTable() == table_) return learn(*of, state.getAbility(), state.getEnded());
  learn(*of, ability::NONE);
  if (std::exchange(other_table_told_, true)) return;
  self_.node().ports.log->write(
      severity::event, self_.node().name + " asks nothing of " + self_.node().name_of(from.node) +
                           ": their configuration files name other nodes, replicas or partitions");
}

void replica_tracker::tick() {
  if (self_.now() - asked_ < ask_again_after) return;
  asked_ = self_.now();
  const bool all = std::exchange(used_, false);
  for (auto& each : replicas_)
    if (each.lives && (all || each.asked))
      ask(each);
    else if (!each.lives && each.node != self_.node().id)
      learn(each, ability::NONE);  // no heartbeat has followed what it said
}

void replica_tracker::ask(replica_status& of, bool leaves) {
  of.asked = true;
  (void)self_.send_frame<message::WatchReplica>(
      {of.node, self_.key()}, {},
      [&](message::WatchReplica::Builder watch) {
        watch.setLeaves(leaves);
        watch.setReconnected(of.reconnected);
        watch.setExecutes(own_ != ability::NONE);
      },
      4);
}

void replica_tracker::become(ability now) {
  if (std::exchange(own_, now) == now) return;
  say_to_all(false);
  learn(*find(self_.node().id), now);
}

void replica_tracker::leave() {
  own_ = ability::NONE;
  say_to_all(true);
}

void replica_tracker::say_to_all(bool ended) const {
  for (const auto& each : self_.node().nodes)
    if (each.id != self_.node().id) say({each.id, self_.key()}, ended);
}

void replica_tracker::say(const us::address& to, bool ended, bool is_reply) const {
  (void)self_.send_frame<message::ReplicaAvailability>(
      to, {},
      [this, ended, is_reply](message::ReplicaAvailability::Builder state) {
        state.setAbility(own_);
        state.setTable(table_);
        state.setEnded(ended);
        state.setIsReply(is_reply);
      },
      8);
}

void replica_tracker::learn(replica_status& of, ability now, bool died) {
  const bool was_responsive = std::exchange(of.able, now) != ability::NONE;
  const auto next = choose();
  const bool same = next == executor_;
  if (!same) former_lives_ = !(died && executor_ == of.node);
  if (auto* former = find(executor_); !same && former != nullptr && former->lives)
    ask(*former, true);
  executor_ = next;
  if (!same || was_responsive != (now != ability::NONE)) changed_();
}

node_id replica_tracker::choose() {
  const auto first = leaderless::executor(replicas_);
  const auto missed = [this](const replica_status& each) {
    return !each.met && !each.gone && each.node != self_.node().id &&
           !mutant(bug::starting_replica_skipped);
  };
  if (first.none() || std::none_of(replicas_.data(), find(first), missed)) return first;
  if (!std::exchange(waits_, true)) {
    self_.after(startup_timeout, [this] {
      for (auto& each : replicas_) each.met = true;
      learn(replicas_.front(), replicas_.front().able);
    });
  }
  return {};
}

std::vector<node_id> replica_tracker::answering() const {
  std::vector<node_id> found;
  for (const auto& each : replicas_)
    if (each.able != ability::NONE) found.push_back(each.node);
  return found;
}

}  // namespace us::leaderless
