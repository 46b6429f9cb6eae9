#include "apps/guard/key_exchange.hpp"

#include "runtime/core/transport/posix_error.hpp"
#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/posix/live_clock.hpp"

#include <poll.h>
#include <set>
#include <sys/eventfd.h>

namespace understudy {

namespace {

constexpr std::chrono::seconds exchange_interval{1};
constexpr std::chrono::seconds exchange_timeout{2};
/// The dialer's name has a fixed size, with zero bytes as padding.
constexpr std::size_t exchanged_name_bytes = 64;

}  // namespace

result<std::shared_ptr<key_exchange>> key_exchange::open(
    node_id self, const std::vector<endpoint>& local, const std::vector<key_exchange_peer>& peers) {
  std::shared_ptr<key_exchange> made{new key_exchange{self}};
  made->stop_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!made->stop_) return posix_failure("create", "an eventfd", errno);
  for (const auto& address : local) {
    auto listeners = listen_on_all(address, "address");
    if (!listeners) return listeners.error();
    for (auto& listener : *listeners) made->listeners_.push_back(std::move(listener));
  }
  for (const auto& each : peers) {
    made->peers_[node_id_of(each.name)].settings = each;
    for (const auto& address : each.addresses)
      if (const auto resolved = made->addresses_.add(address); !resolved) return resolved.error();
  }
  return made;
}

void key_exchange::start(node_ptr node, duration quiet_period, startup_callback on_startup) {
  node_ = std::move(node);
  quiet_period_ = quiet_period;
  on_startup_ = std::move(on_startup);
  started_at_ = monotonic_now();
  thread_ = std::thread{[this] { run(); }};
}

void key_exchange::stop() {
  if (!thread_.joinable()) return;
  (void)::eventfd_write(stop_.get(), 1);
  thread_.join();
  on_startup_ = nullptr;
  node_.reset();
}

void key_exchange::on_datagram(node_id from, bool is_authentic) {
  const auto sender = peers_.find(from);
  if (sender == peers_.end()) return;
  std::lock_guard lock{mutex_};
  (is_authentic ? sender->second.authentic_at : sender->second.unauthenticated_at) =
      monotonic_now();
}

void key_exchange::run() {
  do {
    const auto now = monotonic_now();
    for (auto next = connections_.begin(); next != connections_.end();) {
      const auto current = next;
      ++next;  // finish() erases the current connection.
      if (current->second.deadline <= now) finish(current->first);
    }
    for (auto& [id, other] : peers_) dial_if_due(other, now);
    if (on_startup_) check_startup(now);
  } while (serve_sockets());
}

/// Waits for the sockets and serves the ready sockets. Returns false if the thread must exit.
bool key_exchange::serve_sockets() {
  const bool has_budget = budget_.delay(monotonic_now()) == duration{0};
  std::vector<pollfd> watched{{stop_.get(), POLLIN, 0}};
  for (const auto& listener : listeners_) watched.push_back({listener.get(), POLLIN, 0});
  for (const auto& [descriptor, each] : connections_)
    if (has_budget || each.dialed != nullptr)
      watched.push_back({descriptor, static_cast<short>(each.channel ? POLLIN : POLLOUT), 0});

  // Wake up sooner while the node waits for its first keys, and soonest to see the budget refill.
  int timeout_ms = 250;
  if (on_startup_) timeout_ms = 10;
  if (!has_budget) timeout_ms = 1;
  if (::poll(watched.data(), watched.size(), timeout_ms) <= 0) return true;
  if (watched.front().revents != 0) return false;
  std::set<std::int64_t> ready;
  for (auto i = 1 + listeners_.size(); i < watched.size(); ++i) {
    if (watched[i].revents == 0) continue;
    if (auto& each = connections_.at(watched[i].fd); each.dialed != nullptr)
      serve(each);
    else
      ready.insert(watched[i].fd);
  }
  if (const auto next = inbound_.next_to_serve([&](auto id) { return ready.contains(id); })) {
    const auto start = monotonic_now();
    serve(connections_.at(static_cast<int>(*next)));
    budget_.charge(start, monotonic_now());
  }
  for (std::size_t i = 1; i <= listeners_.size(); ++i)
    if (watched[i].revents != 0) accept_from(watched[i].fd);
  return true;
}

void key_exchange::accept_from(int listener) {
  owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
  if (!socket) return;
  const int descriptor = socket.get();
  auto& added = connections_[descriptor];
  added.socket = std::move(socket);
  added.remote_address = peer_address_text(descriptor);
  added.deadline = monotonic_now() + exchange_timeout;
  added.channel.emplace(node_->access.certificates->current(), client_certificate::required);
  if (const auto evicted = inbound_.add(descriptor, host_of(added.remote_address)))
    finish(static_cast<int>(*evicted));
}

void key_exchange::dial_if_due(peer_state& other, time_point now) {
  if (other.is_dialing || now < other.next_dial_at) return;
  if (std::lock_guard lock{mutex_};
      now - other.authentic_at < std::max<duration>(exchange_interval, quiet_period_))
    return;
  const auto& paths = other.settings.addresses;
  // If a host name has several IP addresses, each round over the paths uses the next IP address.
  const auto candidates = addresses_.find(paths[other.dials % paths.size()]);
  const auto& address = candidates[other.dials++ / paths.size() % candidates.size()];
  // The next address is tried at once. The pause follows the last address.
  if (other.dials % paths.size() == 0) other.next_dial_at = now + exchange_interval;
  owned_socket socket{
      ::socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!socket) return;
  const int descriptor = socket.get();
  auto& added = connections_[descriptor];
  added.socket = std::move(socket);
  added.remote_address = address_text(address.storage);
  added.dialed = &other;
  added.deadline = now + exchange_timeout;
  other.is_dialing = true;
  if (bind_source(descriptor, local_addresses_of(listeners_), address) != 0 ||
      (::connect(descriptor, address.get(), address.size) != 0 && errno != EINPROGRESS))
    finish(descriptor);
}

void key_exchange::serve(connection& served) {
  const int descriptor = served.socket.get();
  std::string outgoing;
  if (!served.channel) {
    served.channel.emplace(node_->access.certificates->current(),
                           served.dialed->settings.certificate_name, outgoing);
  } else {
    std::array<char, 16u << 10> bytes;
    const auto size = ::recv(descriptor, bytes.data(), bytes.size(), 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (size <= 0) return finish(descriptor);
    const bool was_open = served.channel->state() == tls_state::open;
    served.channel->receive({bytes.data(), static_cast<std::size_t>(size)}, served.received,
                            outgoing);
    if (served.dialed != nullptr && !was_open) {
      auto name = node_->name;
      name.resize(exchanged_name_bytes);
      served.channel->seal(name, outgoing);
    }
  }
  const bool sent = send_without_waiting(descriptor, outgoing);
  if (served.channel->state() == tls_state::failed)
    return finish(descriptor, served.channel->error());
  if (!sent) return finish(descriptor);
  if (served.dialed == nullptr) {
    if (served.received.size() >= exchanged_name_bytes) on_name_received(served);
  } else if (served.received.starts_with('y')) {
    add_session(served, *served.dialed);
    finish(descriptor);
  } else if (!served.received.empty()) {
    finish(descriptor, "the peer does not accept this node's certificate for node " + node_->name +
                           "; use the same configuration file on all nodes");
  }
}

void key_exchange::on_name_received(connection& served) {
  const auto name = served.received.substr(0, served.received.find('\0'));
  const auto sender = peers_.find(node_id_of(name));
  const bool is_valid = sender != peers_.end() &&
                        served.channel->peer_has_name(sender->second.settings.certificate_name);
  if (is_valid) add_session(served, sender->second);
  std::string outgoing;
  served.channel->seal(is_valid ? "y" : "n", outgoing);
  (void)send_without_waiting(served.socket.get(), outgoing);
  finish(served.socket.get(), is_valid ? ""
                                       : "the peer's certificate does not belong to the node that "
                                         "the peer claims to be; check the peer's key tls");
}

void key_exchange::add_session(const connection& with, peer_state& other) {
  const auto& name = other.settings.name;
  keyring_.add_session(node_id_of(name), export_datagram_keys(*with.channel, node_->name, name));
  other.next_dial_at = monotonic_now() + std::max<duration>(exchange_interval, quiet_period_);
  node_->ports.log->write(severity::info, "keys_exchanged", {{"peer", name}});
}

/// Closes a connection. `error` is empty unless the two nodes have rejected each other.
void key_exchange::finish(int descriptor, const std::string& error) {
  const auto ended = connections_.extract(descriptor);
  const auto& remote = ended.mapped().remote_address;
  inbound_.remove(descriptor);
  if (auto* other = ended.mapped().dialed) {
    other->is_dialing = false;
    other->unanswered = error.empty() ? other->unanswered + 1 : 0;
    if (!error.empty() || other->unanswered >= other->settings.addresses.size())
      other->tls_error = error;
  }
  if (!error.empty() &&
      rejections_.should_log(host_of(remote) + log_limiter::without_digits(error), monotonic_now()))
    node_->ports.log->write(severity::warning, "key_exchange_rejected",
                            {{"peer", remote}, {"reason", error}});
}

/// Returns why `other` delays the startup, unless the peer has keys or is absent.
key_exchange::startup_state key_exchange::startup_obstacle(const peer_state& other,
                                                           time_point now) const {
  const auto& name = other.settings.name;
  if (keyring_.has_session(node_id_of(name))) return {};
  if (!other.tls_error.empty())
    return {startup_phase::failing, "cannot authenticate " + name + ": " + other.tls_error};
  const auto rounds = other.unanswered / other.settings.addresses.size();
  std::lock_guard lock{mutex_};
  const bool is_quiet = now - std::max(started_at_, other.unauthenticated_at) >= quiet_period_;
  if (rounds >= 1 && is_quiet) return {};
  // The first dial may have come just before the peer started to listen.
  if (rounds < 2 || is_quiet) return {startup_phase::waiting, std::string{waiting_for_keys}};
  return {startup_phase::failing, "cannot authenticate " + name +
                                      ": the peer sends datagrams, but accepts no TLS on " +
                                      to_string(other.settings.addresses.front()) +
                                      "; set tls on the peer, and open the port for TCP"};
}

void key_exchange::check_startup(time_point now) {
  startup_state worst;
  for (const auto& [id, other] : peers_)
    if (auto obstacle = startup_obstacle(other, now); obstacle.phase > worst.phase)
      worst = std::move(obstacle);
  if (worst.phase == startup_phase::complete) {
    const auto report_once = std::exchange(on_startup_, nullptr);
    report_once(worst);
    return;
  }

  // Report each kind of obstacle once, even if the numbers in its text change.
  const auto kind = log_limiter::without_digits(worst.reason);
  if (startup_reason_ == kind) return;
  startup_reason_ = kind;
  on_startup_(worst);
}

}  // namespace understudy
