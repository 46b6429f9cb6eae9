#include "runtime/net/datagrams/live_busy_heartbeat.hpp"

#include "messages/wire.hpp"
#include "runtime/live/posix_error.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <utility>

#include "messages/link.capnp.h"

namespace understudy {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

/// An idle node sends one keepalive datagram per this many heartbeat intervals, so that the peers
/// know the node's address.
constexpr int keepalive_heartbeats = 12;
constexpr milliseconds interval_max = 50ms;
constexpr duration silence_warning_delay = 15s;
constexpr std::size_t datagram_max = 512;
/// A link with at least this many queued bytes counts as congested, because a slow link needs
/// noticeable time to send the backlog.
constexpr std::size_t congested_bytes = 128u << 10;

/// Converts an IPv4 address to the IPv4-mapped form that an IPv6 socket requires.
void map_to_v6(sockaddr_storage& address, socklen_t& size) {
  if (address.ss_family != AF_INET) return;
  const auto v4 = reinterpret_cast<const sockaddr_in&>(address);
  sockaddr_in6 v6{};
  v6.sin6_family = AF_INET6;
  v6.sin6_port = v4.sin_port;
  v6.sin6_addr.s6_addr[10] = v6.sin6_addr.s6_addr[11] = 0xff;
  std::memcpy(&v6.sin6_addr.s6_addr[12], &v4.sin_addr, sizeof v4.sin_addr);
  std::memcpy(&address, &v6, sizeof v6);
  size = sizeof v6;
}

}  // namespace

live_busy_heartbeat::~live_busy_heartbeat() {
  stop();
}

status live_busy_heartbeat::start(node_ptr node, const endpoint& local, sources inputs) {
  auto socket = bind_datagrams(local, "address");
  if (!socket) return socket.error();
  socket_ = std::move(*socket);
  stop_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!stop_) return posix_failure("create", "an eventfd", errno);
  node_ = std::move(node);
  sources_ = std::move(inputs);
  thread_ = std::thread{[this] { run(); }};
  return done{};
}

void live_busy_heartbeat::stop() {
  if (!thread_.joinable()) return;
  const std::uint64_t one = 1;
  (void)!::write(stop_.get(), &one, sizeof one);
  thread_.join();
  node_.reset();
  sources_ = {};
}

void live_busy_heartbeat::on_link_up(node_id node, int descriptor) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  if (::getpeername(descriptor, reinterpret_cast<sockaddr*>(&address), &size) != 0) return;
  sockaddr_storage local{};
  socklen_t local_size = sizeof local;
  (void)::getsockname(socket_.get(), reinterpret_cast<sockaddr*>(&local), &local_size);
  if (local.ss_family == AF_INET6) map_to_v6(address, size);
  std::lock_guard lock{mutex_};
  auto& peer = peers_[node];
  peer.address = address;
  peer.size = size;
}

void live_busy_heartbeat::set_incarnation(node_id node, std::uint64_t incarnation) {
  std::lock_guard lock{mutex_};
  auto& peer = peers_[node];
  if (std::exchange(peer.incarnation, incarnation) == incarnation) return;
  peer.last_busy_at = {};
  peer.has_contact = peer.silence_logged = false;
  peer.incarnation_since = monotonic_now();
}

time_point live_busy_heartbeat::last_busy_at(node_id node) const {
  std::lock_guard lock{mutex_};
  const auto it = peers_.find(node);
  return it == peers_.end() ? time_point{} : it->second.last_busy_at;
}

void live_busy_heartbeat::run() {
  std::array<pollfd, 2> watched{{{stop_.get(), POLLIN, 0}, {socket_.get(), POLLIN, 0}}};
  const auto& clock = *node_->ports.clock;
  auto next = clock.now();
  for (;;) {
    const auto remaining = std::chrono::ceil<milliseconds>(next - clock.now()).count();
    if (::poll(watched.data(), watched.size(),
               static_cast<int>(std::max<std::int64_t>(remaining, 0))) < 0 &&
        errno != EINTR)
      return;
    if (watched[0].revents != 0) return;
    if (watched[1].revents != 0) receive();
    if (clock.now() < next) continue;
    send_heartbeats();
    next = clock.now() + std::min(node_->timing.heartbeat, interval_max);
  }
}

void live_busy_heartbeat::receive() {
  constexpr int datagrams_per_poll_max = 64;
  alignas(8) std::array<std::byte, datagram_max> buffer;
  for (int i = 0; i < datagrams_per_poll_max; ++i) {
    sockaddr_storage source{};
    socklen_t size = sizeof source;
    const auto received = ::recvfrom(socket_.get(), buffer.data(), buffer.size(), MSG_DONTWAIT,
                                     reinterpret_cast<sockaddr*>(&source), &size);
    if (received < 0) return;
    if (const auto f = read_datagram({buffer.data(), static_cast<std::size_t>(received)}))
      on_datagram(*f, source, size);
  }
}

/// Handles a received BusyHeartbeat. The incarnation check filters out foreign nodes, because a
/// peer discloses its incarnation over the established link.
void live_busy_heartbeat::on_datagram(const frame& f, const sockaddr_storage& source,
                                      socklen_t size) {
  if (f.type() != capnp::typeId<message::BusyHeartbeat>()) return;
  opened_frame opened{f};
  const auto heartbeat = opened.body<message::BusyHeartbeat>();
  std::lock_guard lock{mutex_};
  const auto it = peers_.find(f.head().from.node);
  if (it == peers_.end() || heartbeat.getIncarnation() == 0) return;
  auto& peer = it->second;
  if (peer.incarnation != heartbeat.getIncarnation()) return;
  peer.has_contact = true;
  peer.address = source;
  peer.size = size;
  const milliseconds busy{heartbeat.getBusyMillis()};
  if (busy > 0ms || is_congested(it->first)) peer.last_busy_at = node_->ports.clock->now();
  if (busy > 0ms && !stalled_) send(peer, 0ms);
}

bool live_busy_heartbeat::is_congested(node_id to) const {
  return sources_.queued_bytes(to) >= congested_bytes;
}

void live_busy_heartbeat::send(const peer_state& to, milliseconds busy) const {
  const auto f = make_frame<message::BusyHeartbeat>(
      {0, {node_->id, {}}, {}, {}},
      [&](message::BusyHeartbeat::Builder heartbeat) {
        heartbeat.setIncarnation(node_->incarnation);
        heartbeat.setBusyMillis(static_cast<std::uint32_t>(busy.count()));
      },
      8);
  const auto header = wire_header(f);
  std::vector<std::byte> datagram{header.begin(), header.end()};
  datagram.insert(datagram.end(), f.payload().begin(), f.payload().end());
  (void)::sendto(socket_.get(), datagram.data(), datagram.size(), MSG_DONTWAIT | MSG_NOSIGNAL,
                 reinterpret_cast<const sockaddr*>(&to.address), to.size);
}

void live_busy_heartbeat::send_heartbeats() {
  const auto now = node_->ports.clock->now();
  const auto busy = stall_detector_.check(*node_);
  stalled_ = busy > node_->timing.stall_timeout || (busy > 0ms && sources_.is_blocked_on_disk());
  if (stalled_) return;
  std::unique_lock lock{mutex_};
  if (busy > 0ms) peers_[node_->id].last_busy_at = now;
  for (auto& [node, peer] : peers_) {
    const auto reported = std::max(busy, is_congested(node) ? 1ms : 0ms);
    const bool due =
        reported > 0ms || now - peer.sent_at >= keepalive_heartbeats * node_->timing.heartbeat;
    if (peer.size == 0 || !due) continue;
    peer.sent_at = now;
    send(peer, reported);
  }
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
    const bool unreachable = peer.incarnation != 0 && !peer.has_contact &&
                             now - peer.incarnation_since > silence_warning_delay;
    if (unreachable && !std::exchange(peer.silence_logged, true)) found.push_back(node);
  }
  return found;
}

}  // namespace understudy
