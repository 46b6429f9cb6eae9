#include "runtime/health/heartbeat_monitor.hpp"

#include "runtime/health/clock_watch.hpp"
#include "runtime/health/node_learnt.hpp"
#include "runtime/health/phi_accrual.hpp"
#include "runtime/node/node_actor.hpp"

#include <algorithm>

#include "messages/link.capnp.h"

namespace us {

namespace {

using std::chrono::milliseconds;

/// Those who watch early are told when a silence is so unusual, and longer than a busy machine's
/// scheduler may take.
constexpr double early_phi = 3;
constexpr milliseconds early_silence_min{100};

struct monitored_node {
  monitored_node(peer other, phi_accrual::options how) : who(std::move(other)), rhythm(how) {}

  peer who;
  phi_accrual rhythm;
  node_state state = node_state::unknown;
  std::uint64_t version = 0;
  std::string reason;
  std::uint64_t incarnation = 0;  ///< 0: never heard
  std::uint64_t gone = 0;         ///< the incarnation that ended
  time_point gone_until;          ///< so long its beats are taken for late ones
  std::optional<time_point> last_heard;
  bool doubted = false;  ///< alive, but suspected by those who watch early
  metrics::gauge alive;
};

struct status_watcher {
  caf::actor who;
  bool early;
};

class heartbeat_monitor final : public node_actor {
 public:
  heartbeat_monitor(caf::actor_config& config, node_ptr with, std::shared_ptr<node_status_table> table);

 protected:
  caf::behavior make_behavior() override;

 private:
  void add(const peer& other);
  void tick();
  void look_at_clocks(time_point at);
  void send_heartbeats();
  void doubt(time_point now);
  void judge(monitored_node& m, time_point now);
  void heard(monitored_node& m, std::uint64_t incarnation);
  void said_goodbye(node_id from, std::uint64_t incarnation);
  void ended(monitored_node& m, time_point at);
  void change(monitored_node& m, node_state state, std::string reason, bool process_ended = false);
  void lost_link(const link_down& down);
  void tell_early(const monitored_node& m, node_state state, const char* reason,
                  bool process_ended = false);
  void publish(const monitored_node& m);
  void watched_by(const watch_nodes& watch);
  void say_goodbye();
  monitored_node* find(node_id id);

  std::shared_ptr<node_status_table> table_;
  phi_accrual::options rhythm_;
  std::vector<monitored_node> nodes_;
  std::vector<status_watcher> watchers_;
  std::uint64_t versions_ = 0;
  std::uint64_t sequence_ = 0;
  time_point tick_due_;
  time_point punctual_since_;  ///< this node's own ticks come on time
  time_point doubts_until_;
  metrics::counter doubts_;
  clock_watch clocks_;
  time_point clocks_due_;
};

heartbeat_monitor::heartbeat_monitor(caf::actor_config& config, node_ptr with,
                                     std::shared_ptr<node_status_table> table)
    : node_actor(config, std::move(with)), table_(std::move(table)), clocks_(node()) {
  const auto& timing = node().timing;
  // At the profiles' ratios phi 8 then is about 9 intervals of silence.
  rhythm_ = {timing.heartbeat, timing.heartbeat * 3 / 2};
  for (const auto& other : node().nodes) add(other);
  doubts_ = node().metrics->make_counter("understudy_heartbeat_doubts_total",
                                         "Times this node was itself not scheduled");
  listen_as(monitor_key());
}

void heartbeat_monitor::add(const peer& other) {
  if (other.id == node().id || find(other.id) != nullptr) return;
  nodes_.emplace_back(other, rhythm_);
  nodes_.back().alive = node().metrics->make_gauge(
      "understudy_member_alive", "1 while its heartbeats come", {{"member", other.name}});
  publish(nodes_.back());
}

caf::behavior heartbeat_monitor::make_behavior() {
  set_down_handler([this](const caf::down_msg& down) {
    std::erase_if(watchers_,
                  [&](const status_watcher& w) { return w.who.address() == down.source; });
  });
  set_exit_handler([this](const caf::exit_msg& end) {
    if (!end.reason) return;
    if (end.reason == caf::exit_reason::user_shutdown) say_goodbye();
    quit(end.reason);
  });
  tick_due_ = doubts_until_ = punctual_since_ = now();
  tick();
  dispatch_table table{{
      on<message::Heartbeat>([this](message::Heartbeat::Reader heartbeat, const us::sender& from) {
        auto* other = find(from.node);
        if (other == nullptr) return;
        heard(*other, heartbeat.getIncarnation());
        node().clocks->heard(from.node, heartbeat.getWallMillis(), now());
      }),
      on<message::Goodbye>([this](message::Goodbye::Reader goodbye, const us::sender& from) {
        said_goodbye(from.node, goodbye.getIncarnation());
      }),
  }};
  return serve(std::move(table), {[this](const watch_nodes& watch) { watched_by(watch); },
                                  [this](const link_down& down) { lost_link(down); },
                                  [this](const link_up&) { send_heartbeats(); },
                                  [this](const node_learnt& learnt) {
                                    add({learnt.node, learnt.name});
                                  }});
}

void heartbeat_monitor::tick() {
  const auto at = now();
  node().ports.busy_heartbeat->on_loop_iteration();
  const auto late = at - tick_due_;
  if (late > node().timing.heartbeat_silence_max / 4) doubt(at);
  if (late > node().timing.heartbeat / 2) punctual_since_ = at;
  send_heartbeats();
  if (at >= doubts_until_)
    for (auto& m : nodes_) judge(m, at);
  if (at >= clocks_due_) look_at_clocks(at);
  tick_due_ = at + node().timing.heartbeat;
  after(node().timing.heartbeat, [this] { tick(); });
}

void heartbeat_monitor::look_at_clocks(time_point at) {
  clocks_due_ = at + clock_watch::interval;
  clocks_.look({node().id, node().name});
  for (const auto& m : nodes_) clocks_.look(m.who);
}

void heartbeat_monitor::send_heartbeats() {
  auto heartbeat = make_frame<message::Heartbeat>({0, {node().id, key()}, key(), {}},
                                             [this](message::Heartbeat::Builder builder) {
                                               builder.setSequence(++sequence_);
                                               builder.setIncarnation(node().incarnation);
                                               builder.setWallMillis(node().ports.clock->wall_ms());
                                             });
  for (const auto& m : nodes_) (void)node().send(m.who.id, heartbeat);
}

// This node was stopped or starved. What it did not hear in that time says nothing.
void heartbeat_monitor::doubt(time_point at) {
  doubts_.add();
  doubts_until_ = at + node().timing.heartbeat_silence_max;
  for (auto& m : nodes_) m.rhythm.listen_from(at);
  auto late = std::chrono::duration_cast<milliseconds>(at - tick_due_);
  node().ports.log->write(severity::warning, "heartbeat_late", {{"late_ms", late.count()}});
}

void heartbeat_monitor::judge(monitored_node& m, time_point at) {
  // Before the next beat is due nothing can be unusual.
  if (m.state != node_state::alive || m.rhythm.silence(at) < node().timing.heartbeat) return;
  // Who is at work cannot beat: that is no silence.
  const auto at_work = node().ports.busy_heartbeat->last_busy_at(m.who.id);
  if (at - at_work < m.rhythm.silence(at)) m.rhythm.listen_from(at_work);
  const auto silence = m.rhythm.silence(at);
  const auto phi = m.rhythm.phi(at);
  if (silence < node().timing.heartbeat_silence_max && phi < node().timing.phi_threshold) {
    // Where machines are busy, others are scheduled as late as this node.
    const bool unusual = silence >= early_silence_min && phi >= early_phi;
    if (unusual && punctual_since_ <= at - silence && !std::exchange(m.doubted, true))
      tell_early(m, node_state::unknown, "misses its heartbeats");
    return;
  }
  auto since = m.last_heard ? at - *m.last_heard : silence;
  auto ms = std::chrono::duration_cast<milliseconds>(since).count();
  change(m, node_state::suspected, "was not heard for " + std::to_string(ms) + " ms");
}

void heartbeat_monitor::heard(monitored_node& m, std::uint64_t incarnation) {
  const auto at = now();
  if (incarnation == 0) return;
  if (incarnation == m.gone && at < m.gone_until) return;
  const bool restarted = m.incarnation != 0 && m.incarnation != incarnation;
  if (restarted) ended(m, at);
  if (restarted || m.state != node_state::alive) {
    m.rhythm.restart(at);
    node().ports.busy_heartbeat->believe(m.who.id, incarnation);
  }
  m.incarnation = incarnation;
  m.rhythm.heard(at);
  m.last_heard = at;
  if (table_) table_->heard(m.who.id, at);
  const bool doubted = std::exchange(m.doubted, false);
  if (restarted)
    change(m, node_state::alive, "was restarted", true);
  else if (m.state == node_state::unknown)
    change(m, node_state::alive, "is heard");
  else if (m.state == node_state::suspected)
    change(m, node_state::alive, "is heard again");
  else if (doubted)
    tell_early(m, node_state::alive, "is heard again");
}

void heartbeat_monitor::said_goodbye(node_id from, std::uint64_t incarnation) {
  auto* m = find(from);
  if (m == nullptr || incarnation == 0 || m->incarnation != incarnation) return;
  ended(*m, now());
  if (m->state == node_state::alive) change(*m, node_state::suspected, "said goodbye");
}

// Beats of the ended incarnation may still be under way, but not for ever: should it live
// after all, it is heard again.
void heartbeat_monitor::ended(monitored_node& m, time_point at) {
  m.gone = m.incarnation;
  m.gone_until = at + node().timing.heartbeat_silence_max;
  node().ports.busy_heartbeat->believe(m.who.id, 0);
}

void heartbeat_monitor::change(monitored_node& m, node_state state, std::string reason,
                               bool process_ended) {
  m.state = state;
  m.doubted = false;
  m.reason = std::move(reason);
  m.version = ++versions_;
  m.alive.set(state == node_state::alive ? 1 : 0);
  publish(m);
  node().ports.log->write(severity::event,
                          m.who.name + " " + m.reason + " (seen from " + node().name + ")");
  for (const auto& each : watchers_)
    post(each.who, node_status_changed{m.who.id, m.state, m.version, m.reason, process_ended});
}

/// The kernel closes a dead process's connections first. Its port may refuse others only after a
/// second, when the disk is busy.
void heartbeat_monitor::lost_link(const link_down& down) {
  auto* m = find(down.node);
  if (m == nullptr || m->state != node_state::alive) return;
  if (down.refused)
    change(*m, node_state::suspected, "is gone (its port refuses connections)", true);
  else if (!std::exchange(m->doubted, true))
    tell_early(*m, node_state::unknown, "has closed its connection", true);
}

void heartbeat_monitor::tell_early(const monitored_node& m, node_state state, const char* reason,
                                   bool process_ended) {
  node().ports.log->write(severity::info, "member_told_early",
                          {{"member", m.who.name}, {"state", to_string(state)}, {"why", reason}});
  for (const auto& each : watchers_)
    if (each.early) post(each.who, node_status_changed{m.who.id, state, m.version, reason, process_ended});
}

void heartbeat_monitor::publish(const monitored_node& m) {
  if (table_) table_->put({m.who.id, m.who.name, m.state, m.version, m.reason, m.last_heard});
}

void heartbeat_monitor::watched_by(const watch_nodes& watch) {
  const auto& watcher = watch.watcher;
  if (!watcher) return;
  if (std::ranges::find(watchers_, watcher, &status_watcher::who) == watchers_.end()) {
    watchers_.push_back({watcher, watch.early});
    monitor(watcher);
  }
  for (const auto& m : nodes_) post(watcher, node_status_changed{m.who.id, m.state, m.version, m.reason});
}

void heartbeat_monitor::say_goodbye() {
  for (const auto& m : nodes_)
    (void)send_frame<message::Goodbye>(
        {m.who.id, key()}, {},
        [this](message::Goodbye::Builder goodbye) { goodbye.setIncarnation(node().incarnation); });
}

monitored_node* heartbeat_monitor::find(node_id id) {
  for (auto& m : nodes_)
    if (m.who.id == id) return &m;
  return nullptr;
}

}  // namespace

caf::actor spawn_heartbeat_monitor(caf::actor_system& system, node_ptr node,
                                   std::shared_ptr<node_status_table> table) {
  return system.spawn<heartbeat_monitor>(std::move(node), std::move(table));
}

}  // namespace us
