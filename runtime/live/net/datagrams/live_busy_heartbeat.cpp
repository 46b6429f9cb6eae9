// Two threads use this class, and `mutex_` guards the state of the peers:
// - The event loop reports what happens on the links, and asks which peers are busy.
// - The transport's thread runs send_heartbeats() on a timer, and receive() for each datagram.
//
// A node is *busy* while its event loop is held up, and its peers then keep it as alive. It is
// *stalled* once that has lasted too long or is caused by the disk, and then it stops sending.

#include "runtime/live/net/datagrams/live_busy_heartbeat.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/live/net/links/link_connection.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"

#include <algorithm>
#include <sys/socket.h>
#include <utility>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// An idle node sends one keepalive datagram per this many heartbeat intervals, so that the peers
/// know the node's address.
constexpr int keepalive_heartbeats = 12;
constexpr duration silence_warning_delay = 15s;
/// A link with at least this many queued bytes counts as congested, because a slow link needs
/// noticeable time to send the backlog.
constexpr std::size_t congested_bytes = 128u << 10;

}  // namespace

status live_busy_heartbeat::start(node_ptr node, const endpoint& local, sources inputs) {
  if (auto bound = transport_.bind(local); !bound) return bound;
  node_ = std::move(node);
  sources_ = std::move(inputs);
  if (node_->access.uses_tls()) transport_.authenticate_with(keyring_.emplace(node_->id));

  // The callbacks run on the transport's thread, and so also while the event loop is stalled.
  const auto on_frame = [this](std::size_t, const resolved_address& from, const frame& f) {
    receive(from, f);
  };
  const auto on_dropped = [this](std::size_t, const resolved_address&, std::string_view reason) {
    count_dropped_datagram(*node_->metrics, reason);
  };
  const auto on_timer = [this] {
    send_heartbeats();
    return std::min(node_->timing.heartbeat, stall_detector_.time_until_next_check());
  };
  transport_.start({.on_frame = on_frame, .on_dropped = on_dropped, .on_timer = on_timer});
  return done{};
}

void live_busy_heartbeat::stop() {
  transport_.stop();
  node_.reset();
  sources_ = {};
}

void live_busy_heartbeat::on_link_up(const peer& other, const link_connection& link) {
  if (keyring_)
    keyring_->add_session(other.id, export_datagram_keys(*link.tls, node_->name, other.name));
  on_link_data(other.id);

  // Only a dialed link leads to the peer's own port. An inbound link comes from a random one.
  if (link.dialed == nullptr) return;
  resolved_address address;
  if (::getpeername(link.descriptor, address.get(), &address.size) != 0) return;
  std::lock_guard lock{mutex_};
  peers_[other.id].address = address;
}

void live_busy_heartbeat::remove_peer(node_id node) {
  if (keyring_) keyring_->remove_sessions(node);
  std::lock_guard lock{mutex_};
  peers_.erase(node);
}

void live_busy_heartbeat::on_link_data(node_id node) {
  std::lock_guard lock{mutex_};
  peers_[node].link_data_at = monotonic_now();
}

void live_busy_heartbeat::set_incarnation(node_id node, std::uint64_t incarnation) {
  std::lock_guard lock{mutex_};
  auto& peer = peers_[node];
  if (peer.incarnation == incarnation) return;

  // The peer has restarted, so what its previous process has sent counts no more.
  peer.incarnation = incarnation;
  peer.last_busy_at = {};
  peer.has_contact = false;
  peer.silence_logged = false;
  peer.incarnation_since = monotonic_now();
}

time_point live_busy_heartbeat::last_busy_at(node_id node) const {
  std::lock_guard lock{mutex_};
  const auto it = peers_.find(node);
  return it == peers_.end() ? time_point{} : it->second.last_busy_at;
}

std::vector<blocking_handler> live_busy_heartbeat::blocking_handlers() const {
  std::vector<blocking_handler> found;
  if (!is_any_node_blocked_) return found;
  std::lock_guard lock{mutex_};
  for (const auto& [node, peer] : peers_)
    if (peer.blocked_by) found.push_back(*peer.blocked_by);
  return found;
}

milliseconds live_busy_heartbeat::check_stalls(const node_context& node) {
  const auto busy = stall_detector_.check(node);
  const auto now = node.ports.clock->now();

  // Update which handler blocks each node. A peer's report expires unless the peer repeats it.
  std::lock_guard lock{mutex_};
  const auto own = stall_detector_.find_blocking_handler(node);
  const bool has_returned = peers_[node.id].blocked_by && !own;
  for (auto& [id, peer] : peers_) {
    // The peers hold similar requests back, so they should not wait for the next keepalive.
    if (has_returned) peer.sent_at = {};
    if (now >= peer.blocked_until) peer.blocked_by.reset();
  }
  peers_[node.id].blocked_by = own;
  is_any_node_blocked_ = std::ranges::any_of(
      peers_, [](const auto& each) { return each.second.blocked_by.has_value(); });
  return busy;
}

/// Handles a received BusyHeartbeat or Leave. The incarnation check filters out foreign nodes,
/// because a peer discloses its incarnation over the established link.
void live_busy_heartbeat::receive(const resolved_address& from, const frame& f) {
  if (f.type() == capnp::typeId<message::Leave>()) return receive_leave(f);
  if (f.type() != capnp::typeId<message::BusyHeartbeat>()) return;
  opened_frame opened{f};
  const auto heartbeat = opened.body<message::BusyHeartbeat>();

  std::lock_guard lock{mutex_};
  const auto it = peers_.find(f.head().from.node);
  if (it == peers_.end() || heartbeat.getIncarnation() == 0) return;
  auto& peer = it->second;
  if (peer.incarnation != heartbeat.getIncarnation()) return;

  if (!peer.has_contact) peer.sent_at = {};  // The peer repeats itself until it gets a datagram.
  peer.has_contact = true;
  peer.address = from;
  record_work(it->first, peer, heartbeat);

  // A peer counts as busy only for a limited time after the last data on its link, so that
  // datagrams alone cannot prevent a failover.
  const milliseconds busy{heartbeat.getBusyMillis()};
  const auto now = node_->ports.clock->now();
  if (now - peer.link_data_at > node_->timing.stall_timeout) return;
  if (busy > 0ms || is_congested(it->first)) peer.last_busy_at = now;

  // A busy peer does not get to this node's regular heartbeats, so answer with a datagram.
  if (busy > 0ms && !stalled_) send(it->first, peer, 0ms);
}

/// Passes the Leave of a peer that has announced its crash to the heartbeat monitor, which checks
/// its incarnation.
void live_busy_heartbeat::receive_leave(const frame& leave) const {
  std::lock_guard lock{mutex_};
  const auto it = peers_.find(leave.head().from.node);
  if (it == peers_.end() || it->second.incarnation == 0) return;
  if (it->second.announced_crash == it->second.incarnation)
    post(node_->registry->find(monitor_key()), leave);
}

/// Takes note of the handler that blocks or ends `sender`. The caller holds the mutex.
void live_busy_heartbeat::record_work(node_id sender, peer_state& peer,
                                      message::BusyHeartbeat::Reader heartbeat) {
  const auto now = node_->ports.clock->now();
  if (heartbeat.getConfirmedCrash() == node_->incarnation) peer.has_confirmed_crash = true;
  if (heartbeat.hasCrash()) {
    accept_announced_crash(*node_, read_crash(heartbeat.getCrash(), now));
    // Only news gets an immediate reply, or two dying nodes would answer each other without end.
    const bool is_news = peer.announced_crash != peer.incarnation;
    peer.announced_crash = peer.incarnation;
    if (is_news) send(sender, peer, 0ms);
  }

  // Each datagram replaces the previous report, so one without work ends the block.
  peer.blocked_by.reset();
  if (!heartbeat.hasWork()) return;
  peer.blocked_by = {sender, read_handler(heartbeat.getWork()), read_subject(heartbeat.getWork()),
                     milliseconds{heartbeat.getWorkMillis()}};
  peer.blocked_until = now + node_->timing.heartbeat_timeout;
}

/// Sends this node's crash, if there is one, to the peers that have not confirmed it.
void live_busy_heartbeat::announce_crash() {
  const auto& time = *node_->ports.clock;
  const auto crash = recorder_->unconfirmed_crash(time);
  if (!crash) return;

  // The dying process waits until every peer with a known process has confirmed the crash.
  std::lock_guard lock{mutex_};
  bool is_confirmed = true;
  for (const auto& [node, peer] : peers_) {
    if (peer.incarnation == 0 || peer.has_confirmed_crash) continue;
    is_confirmed = false;
    if (peer.address) send(node, peer, 0ms);
  }

  // The failover must not start earlier, or it could carry the work to a peer that would run it.
  if (is_confirmed || time.now() - crash->at >= live_crash_recorder::announcement_time_max)
    send_leave();
  if (is_confirmed) recorder_->confirm();
}

/// Tells the peers that this process has ended. The caller holds the mutex.
void live_busy_heartbeat::send_leave() const {
  const auto f = make_frame<message::Leave>(
      {0, {node_->id, {}}, monitor_key(), {}},
      [&](message::Leave::Builder leave) { leave.setIncarnation(node_->incarnation); });
  for (const auto& [node, peer] : peers_)
    if (peer.address) (void)transport_.send(0, node, *peer.address, f);
}

bool live_busy_heartbeat::is_congested(node_id to) const {
  return sources_.queued_bytes(to) >= congested_bytes;
}

/// Sends one datagram to `peer`, whose address must be known. The caller holds the mutex.
void live_busy_heartbeat::send(node_id receiver, const peer_state& peer, milliseconds busy) const {
  const auto& time = *node_->ports.clock;
  const auto f = make_frame<message::BusyHeartbeat>(
      {0, {node_->id, {}}, {}, {}},
      [&](message::BusyHeartbeat::Builder heartbeat) {
        heartbeat.setIncarnation(node_->incarnation);
        heartbeat.setBusyMillis(static_cast<std::uint32_t>(busy.count()));
        heartbeat.setConfirmedCrash(peer.announced_crash);
        if (const auto crash = recorder_->unconfirmed_crash(time))
          write_crash(heartbeat.initCrash(), *crash, time.now());
        // A handler that has crashed must not count twice, although a sanitizer may hold it up.
        const auto blocking = stall_detector_.find_blocking_handler(*node_);
        if (!blocking || recorder_->has_crashed()) return;
        write_work(heartbeat.initWork(), blocking->handler, blocking->subject);
        heartbeat.setWorkMillis(static_cast<std::uint32_t>(blocking->length / 1ms));
      },
      16);
  (void)transport_.send(0, receiver, *peer.address, f);
}

void live_busy_heartbeat::send_heartbeats() {
  const auto now = node_->ports.clock->now();
  const auto busy = check_stalls(*node_);
  announce_crash();

  // A node that is stalled for too long, or by its disk, falls silent so that another takes over.
  // So does a node that has crashed, and only needs a moment to print its stack.
  const bool waits_for_disk = busy > 0ms && sources_.is_blocked_on_disk();
  stalled_ = busy > node_->timing.stall_timeout || waits_for_disk || recorder_->has_crashed();
  if (stalled_) return;

  std::unique_lock lock{mutex_};
  if (busy > 0ms) peers_[node_->id].last_busy_at = now;
  for (auto& [node, peer] : peers_) {
    // On a congested link, the regular heartbeats are late although the event loop is not busy.
    const auto reported = std::max(busy, is_congested(node) ? 1ms : 0ms);
    // A peer that has just started needs this node's address before it can announce a crash.
    const bool is_new = peer.incarnation != 0 && !peer.has_contact && !peer.silence_logged;
    const bool needs_keepalive =
        now - peer.sent_at >= keepalive_heartbeats * node_->timing.heartbeat;
    const bool is_due = reported > 0ms || is_new || needs_keepalive;
    if (!peer.address || !is_due) continue;
    peer.sent_at = now;
    send(node, peer, reported);
  }

  // Log without the lock, which the event loop also takes.
  const auto unreachable = newly_unreachable(now);
  lock.unlock();
  for (const auto node : unreachable)
    node_->ports.log->write(severity::warning, "busy_heartbeat_missing",
                            {{"peer", node_->name_of(node)},
                             {"hint",
                              "no UDP datagrams arrive from the peer, so a slow handler on the "
                              "peer will look like a node failure; open the port for UDP"}});
}

std::vector<node_id> live_busy_heartbeat::newly_unreachable(time_point now) {
  std::vector<node_id> found;
  for (auto& [node, peer] : peers_) {
    const bool is_silent = peer.incarnation != 0 && !peer.has_contact;
    if (!is_silent || peer.silence_logged) continue;
    if (now - peer.incarnation_since <= silence_warning_delay) continue;
    peer.silence_logged = true;
    found.push_back(node);
  }
  return found;
}

}  // namespace understudy
