// One thread runs worker::run(), a loop around epoll. Each connection is in one of three queues:
// 1. `silent_`: it is accepted, and the client has sent nothing yet. A rejected connection also
//    ends here, while its remaining input is discarded.
// 2. `waiting_`: its first bytes have arrived, and it waits for its turn. The bytes stay in the
//    kernel.
// 3. `begun_`: OpenSSL is running its handshake. If further input has arrived, `resumable_` lists
//    it.
//
// After the handshake, hand_over() passes the connection to the server.
//
// A connection gets a new *serial* number whenever it enters a queue. The number is its key in the
// queue and in epoll, so each queue is ordered by age, and an outdated event finds nothing.

#include "runtime/live/net/tls/tls_acceptor.hpp"

#include "runtime/core/calls/running_work.hpp"
#include "runtime/live/net/memory_trim.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/net/tls/handshake_budget.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/log_limiter.hpp"

#include <algorithm>
#include <ctime>
#include <deque>
#include <map>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <system_error>
#include <thread>

namespace understudy {

/// Owns the thread and all unfinished connections. Only that thread touches the queues.
class tls_acceptor::worker {
 public:
  worker(node_ptr node, std::vector<owned_socket> listeners, options settings)
      : node_(std::move(node)), listeners_(std::move(listeners)), options_(std::move(settings)) {
    const auto watch_listener = [this](const owned_socket& each) {
      return watch(each.get(), listener_serial, EPOLLIN);
    };
    const bool is_stoppable = epoll_ && stop_ && watch(stop_.get(), stop_serial, EPOLLIN);
    if (!is_stoppable || !std::ranges::all_of(listeners_, watch_listener))
      throw std::system_error{errno, std::generic_category(), "cannot accept TLS connections"};
    thread_ = std::thread{[this] { run(); }};
  }

  ~worker() {
    (void)::eventfd_write(stop_.get(), 1);
    thread_.join();
  }

 private:
  using milliseconds = std::chrono::milliseconds;
  /// An IP address. Its unfinished connections share it, and its begun handshakes share `place`, so
  /// use_count() counts both.
  struct client_address {
    const std::shared_ptr<const void> place = std::make_shared<char>();
  };
  /// A connection whose handshake has not finished.
  struct pending {
    tls_connection connection;
    std::string peer;
    std::shared_ptr<const client_address> source;
    std::shared_ptr<const void> place = {};  ///< Set while the connection is in `begun_`.
    time_point since = {};
    bool is_rejected = false;
    std::size_t discarded_bytes = 0;  ///< The input since the rejection.
  };
  using queue = std::map<std::uint64_t, pending>;

  // The serial numbers of the epoll events that belong to no connection.
  static constexpr std::uint64_t stop_serial = 0;
  static constexpr std::uint64_t listener_serial = 1;
  /// The input that a rejected client may still send before its socket is closed.
  static constexpr std::size_t discarded_bytes_max = 64u << 10;
  static constexpr std::size_t begun_handshakes_max = 1024;
  static constexpr int accepts_per_batch_max = 128;
  /// The time that the acceptor waits for a client, and that a client waits for the acceptor.
  static constexpr milliseconds client_timeout{5000}, turn_timeout{60'000};
  static constexpr milliseconds timeout_check_interval{250};
  /// The time for which a connection is safe from being closed in favor of a new connection.
  static constexpr milliseconds grace_period{1000};
  static constexpr milliseconds retry_interval{10};

  time_point now() const { return node_->ports.clock->now(); }
  /// The budget counts CPU time, so that preemption on a busy machine does not use up the budget.
  static duration thread_cpu_time() {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + duration{used.tv_nsec};
  }

  // -- The loop

  void run() {
    node_->ports.threads->add_this_thread(options_.protocol + "_tls");
    std::array<epoll_event, 256> events;
    for (;;) {
      // Sort the connections that have news into the queues. This needs no cryptography.
      const int ready =
          ::epoll_wait(epoll_.get(), events.data(), static_cast<int>(events.size()), wait_ms());
      for (int i = 0; i < ready; ++i) {
        const std::uint64_t serial = events[static_cast<std::size_t>(i)].data.u64;
        if (serial == stop_serial) return;
        if (serial == listener_serial)
          has_backlog_ = true;
        else
          on_event(serial);
      }

      if (has_backlog_) {
        has_backlog_ = false;
        for (const auto& listener : listeners_)
          if (!accept_connections(listener.get())) has_backlog_ = true;
      }
      serve_handshakes();

      expire(silent_, client_timeout);
      expire(waiting_, turn_timeout);
      expire(begun_, client_timeout);
      memory_.set(begun_.size() * tls_channel::handshake_memory_bytes);
      trim_thread_if_due(node_.get());
    }
  }

  /// Returns how many handshakes may be in `begun_`, given the current memory limit. No event
  /// announces that the limit has grown, so waiting clients are tried each `retry_interval`.
  std::size_t begun_max() const {
    return std::clamp<std::size_t>(memory_.limit() / tls_channel::handshake_memory_bytes, 1,
                                   begun_handshakes_max);
  }

  bool is_server_behind() const { return options_.is_server_behind && options_.is_server_behind(); }

  /// Returns how long the thread may sleep if no event arrives.
  int wait_ms() const { return static_cast<int>(wait_time().count()); }

  milliseconds wait_time() const {
    // If a handshake step is ready, only the server and the budget can hold it up.
    const bool can_begin = !waiting_.empty() && begun_.size() < begun_max();
    if (can_begin || !resumable_.empty()) {
      if (is_server_behind()) return retry_interval;
      return std::chrono::ceil<milliseconds>(budget_.delay(now()));
    }

    // No event announces that there is room again, or that a connection has timed out.
    if (has_backlog_ || !waiting_.empty()) return retry_interval;
    return size() > 0 ? timeout_check_interval : memory_trim_interval;
  }

  std::size_t size() const { return silent_.size() + waiting_.size() + begun_.size(); }

  /// Requests one event for `descriptor`.
  bool watch(int descriptor, std::uint64_t serial, std::uint32_t events) const {
    epoll_event event{events | EPOLLONESHOT, {.u64 = serial}};
    return ::epoll_ctl(epoll_.get(), EPOLL_CTL_MOD, descriptor, &event) == 0 ||
           ::epoll_ctl(epoll_.get(), EPOLL_CTL_ADD, descriptor, &event) == 0;
  }

  /// Appends `client` to `target` under a new serial number. Closes the client if epoll fails.
  void enter(queue& target, pending client, std::uint32_t events) {
    client.since = now();
    const auto serial = ++last_serial_;
    if (watch(client.connection.socket.get(), serial, events))
      target.emplace(serial, std::move(client));
  }

  // -- Accepting and sorting connections

  /// Accepts a batch of connections. Without room, the connections stay in the kernel's backlog.
  /// Returns false if the caller must try again, because no event will announce the backlog.
  bool accept_connections(int listener) {
    for (int i = 0; i < accepts_per_batch_max; ++i) {
      // At the limit, a new connection needs a victim whose grace period has ended.
      if (size() >= options_.connections_max && !make_room()) return false;

      owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
      if (!socket && errno != EAGAIN) return false;  // For example, no descriptor is left.
      if (!socket) break;

      set_socket_option(socket.get(), IPPROTO_TCP, TCP_NODELAY, 1);
      auto peer = peer_address_text(socket.get());
      auto source = source_of(socket.get());
      enter(silent_, {{std::move(socket), nullptr}, std::move(peer), std::move(source)}, EPOLLIN);
    }
    return watch(listener, listener_serial, EPOLLIN);
  }

  /// Closes one connection whose grace period has ended. Returns false if there is none.
  bool make_room() {
    for (auto* stalled : {&silent_, &begun_}) {
      if (!is_overdue(*stalled, grace_period)) continue;
      evict(*stalled, stalled->begin());
      return true;
    }

    // A flood from one address would otherwise keep all others in the kernel's backlog.
    const auto largest = std::ranges::max_element(waiting_, {}, connections_of_source);
    if (largest == waiting_.end() || now() - largest->second.since <= grace_period) return false;
    evict(waiting_, largest);
    return true;
  }

  static long connections_of_source(const queue::value_type& each) {
    return each.second.source.use_count();
  }

  static long places_of_source(const queue::value_type& each) {
    return each.second.source->place.use_count() - 1;
  }

  /// Returns the object that all unfinished connections from the IP address of `socket` share.
  std::shared_ptr<const client_address> source_of(int socket) {
    const auto host = client_address_of(peer_address_text(socket));
    auto& known = sources_[host];
    if (auto shared = known.lock()) return shared;

    const auto forget = [this, host](const client_address* unused) {
      sources_.erase(host);
      delete unused;
    };
    const std::shared_ptr<const client_address> created{new client_address, forget};
    known = created;
    return created;
  }

  void on_event(std::uint64_t serial) {
    // The next step of a begun handshake has to wait for the budget.
    if (begun_.contains(serial)) {
      resumable_.push_back(serial);
      return;
    }

    // The only event of a waiting connection is that its client has left.
    if (waiting_.erase(serial) > 0) {
      count("abandoned");
      return;
    }

    const auto found = silent_.find(serial);
    if (found == silent_.end()) return;
    if (found->second.is_rejected)
      discard_input(found);
    else
      on_first_bytes(std::move(silent_.extract(found).mapped()));
  }

  /// Drops the input of a rejected client, and closes it once it has closed or sent too much.
  void discard_input(queue::iterator rejected) {
    auto& [serial, client] = *rejected;
    const int descriptor = client.connection.socket.get();
    const auto received = ::recv(descriptor, buffer_.data(), buffer_.size(), 0);
    if (received > 0) client.discarded_bytes += static_cast<std::size_t>(received);
    const bool may_linger = received > 0 && client.discarded_bytes < discarded_bytes_max;
    if (!may_linger || !watch(descriptor, serial, EPOLLIN)) silent_.erase(rejected);
  }

  void on_first_bytes(pending client) {
    // Only peek, so that the bytes of a waiting client stay in the kernel.
    char first = 0;
    if (::recv(client.connection.socket.get(), &first, 1, MSG_PEEK) <= 0) {
      count("abandoned");
      return;
    }

    // Cleartext is rejected at once, because the rejection needs no cryptography.
    constexpr char handshake_record = 0x16;
    if (first == handshake_record)
      enter(waiting_, std::move(client), EPOLLRDHUP);
    else if (advance(client))
      count("abandoned");
  }

  // -- Handshakes

  /// Runs handshake steps until the budget is used up.
  void serve_handshakes() {
    for (auto start = now(); budget_.delay(start) == duration::zero(); start = now()) {
      if (is_server_behind()) return;

      // Begun handshakes go first, because finishing them frees their memory.
      const auto used_before = thread_cpu_time();
      if (!resumable_.empty()) {
        const auto found = begun_.find(resumable_.front());
        resumable_.pop_front();
        // The connection may have been evicted since its event.
        if (found == begun_.end()) continue;
        const int descriptor = found->second.connection.socket.get();
        if (!advance(found->second) || !watch(descriptor, found->first, EPOLLIN))
          begun_.erase(found);
      } else if (!begin_handshake()) {
        return;
      }
      budget_.charge(start, start + (thread_cpu_time() - used_before));
    }
  }

  /// Begins the handshake of the newest waiting client whose address has the fewest begun
  /// handshakes, and then the fewest unfinished connections. Returns false if no client waits, or
  /// if there is no room.
  bool begin_handshake() {
    if (waiting_.empty()) return false;

    // Searching from the back finds the newest among equals.
    const auto share_of_source = [](const queue::value_type& each) {
      return std::pair{places_of_source(each), connections_of_source(each)};
    };
    const auto next =
        std::ranges::min_element(waiting_.rbegin(), waiting_.rend(), {}, share_of_source);
    if (begun_.size() >= begun_max() && !displace_begun(*next)) return false;

    auto client = std::move(waiting_.extract(next->first).mapped());
    if (!advance(client)) return true;
    client.place = client.source->place;
    enter(begun_, std::move(client), EPOLLIN);
    return true;
  }

  /// Closes the oldest begun handshake of the address that has the most, if the address of the
  /// waiting client `next` has fewer. Returns true on success.
  ///
  /// Clients that stall must not block the port, but a client that opens thousands of connections
  /// must not displace its own handshakes. At most one handshake is closed per `retry_interval`,
  /// and only after its grace period.
  bool displace_begun(const queue::value_type& next) {
    if (now() - displaced_at_ < retry_interval) return false;
    const auto victim = std::ranges::max_element(begun_, {}, places_of_source);
    if (places_of_source(*victim) <= places_of_source(next)) return false;
    if (now() - victim->second.since <= grace_period) return false;

    evict(begun_, victim);
    displaced_at_ = now();
    return true;
  }

  /// Processes the client's next bytes. Returns true if the handshake needs more bytes. Otherwise
  /// the connection has been handed over, rejected or lost, and the caller must discard `client`.
  bool advance(pending& client) {
    auto& [socket, channel, plaintext, identity] = client.connection;
    const auto received = ::recv(socket.get(), buffer_.data(), buffer_.size(), 0);
    if (received <= 0) {
      count("abandoned");
      return false;
    }

    // OpenSSL's state is created only now, so that a waiting client holds no memory.
    if (!channel)
      channel = std::make_unique<tls_channel>(node_->access.certificates->current(),
                                              client_certificate::optional);
    std::string outgoing;
    const auto state =
        channel->receive({buffer_.data(), static_cast<std::size_t>(received)}, plaintext, outgoing);
    if (channel->peer_sent_cleartext()) outgoing = options_.cleartext_reply;

    // The send buffer of a new socket holds a whole handshake.
    const bool is_sent = outgoing.empty() || ::send(socket.get(), outgoing.data(), outgoing.size(),
                                                    MSG_NOSIGNAL) == std::ssize(outgoing);

    if (state == tls_state::failed)
      reject(std::move(client));
    else if (!is_sent)
      count("abandoned");
    else if (state != tls_state::handshaking)
      hand_over(std::move(client.connection));
    return is_sent && state == tls_state::handshaking;
  }

  /// Attaches the login from the client's certificate, and passes the connection to the server.
  void hand_over(tls_connection connection) {
    (void)::epoll_ctl(epoll_.get(), EPOLL_CTL_DEL, connection.socket.get(), nullptr);

    // The login is checked for each request, because the users may change meanwhile.
    const auto named = connection.channel->peer_user(node_->cluster);
    const auto users = node_->access.users->current();
    if (users) {
      if (named && (users->is_pending() || users->find(*named) != nullptr))
        connection.client = *named;
      else if (connection.channel->peer_has_certificate())
        log(peer_address_text(connection.socket.get()), "client_certificate_ignored",
            explain_ignored_certificate(*users, named));
    }

    count("established");
    options_.on_established(std::make_shared<tls_connection>(std::move(connection)));
  }

  /// Tells the operator why a certificate that names the user `named`, or none, is no login.
  std::string explain_ignored_certificate(const user_table& users,
                                          const std::optional<login>& named) const {
    if (!named)
      return "the certificate has no DNS name of the form USER" +
             user_certificate_name(node_->cluster, "") +
             ", or comes from the cluster's own authority; run `certs user`";
    if (users.find({named->user}) == nullptr)
      return "the certificate names the unknown user " + named->user + "; check `users list`";
    return "the certificate belongs to a removed user " + named->user + "; run `certs user`";
  }

  // -- Closing and reporting

  /// Starts a lingering close, because a reset could make the client lose the alert or the reply.
  void reject(pending client) {
    count("failed");
    log(client.peer, "client_handshake_failed", client.connection.channel->error());
    (void)::shutdown(client.connection.socket.get(), SHUT_WR);
    client.connection.channel.reset();
    client.place.reset();
    client.is_rejected = true;
    enter(silent_, std::move(client), EPOLLIN);
  }

  void evict(queue& from, queue::iterator victim) {
    drop(from, victim, "evicted", "too many TLS handshakes are unfinished; look for a flood");
  }

  /// Returns true if the oldest connection has been in `from` for longer than `limit`.
  bool is_overdue(const queue& from, milliseconds limit) const {
    return !from.empty() && now() - from.begin()->second.since > limit;
  }

  void expire(queue& from, milliseconds timeout) {
    while (is_overdue(from, timeout))
      drop(from, from.begin(), "timed_out",
           "the TLS handshake did not finish in time; check that the client uses TLS");
  }

  void drop(queue& from, queue::iterator victim, const char* outcome, const char* reason) {
    const auto dropped = from.extract(victim);
    // reject() has already counted and logged such a connection.
    if (dropped.mapped().is_rejected) return;
    count(outcome);
    log(dropped.mapped().peer, "client_handshake_failed", reason);
  }

  void count(const char* outcome) const {
    node_->metrics
        ->make_counter("understudy_client_handshakes_total", "TLS handshakes on the client ports",
                       {{"protocol", options_.protocol}, {"outcome", outcome}})
        .add();
  }

  void log(const std::string& peer, const char* name, const std::string& reason) {
    if (!logged_.should_log(client_address_of(peer) + log_limiter::without_digits(reason), now()))
      return;
    node_->ports.log->write(
        severity::warning, name,
        {{"protocol", options_.protocol}, {"client", peer}, {"reason", reason}});
  }

  const node_ptr node_;
  const std::vector<owned_socket> listeners_;
  const options options_;
  memory_claim memory_{node_.get(), std::string_view{options_.protocol} == "http"
                                        ? memory_use::http_handshakes
                                        : memory_use::frontend_handshakes};
  const owned_socket epoll_{::epoll_create1(EPOLL_CLOEXEC)};
  const owned_socket stop_{::eventfd(0, EFD_CLOEXEC)};
  std::map<std::string, std::weak_ptr<const client_address>> sources_;  ///< Outlives the queues.
  queue silent_;   ///< The connections that have sent nothing yet, and the rejected connections.
  queue waiting_;  ///< The connections whose first bytes wait in the kernel for the budget.
  queue begun_;    ///< The connections that have OpenSSL's state.
  std::deque<std::uint64_t> resumable_;  ///< The connections in `begun_` that have new bytes.
  std::uint64_t last_serial_ = listener_serial;
  bool has_backlog_ = false;  ///< True if a listener may hold connections to accept.
  time_point displaced_at_;   ///< When displace_begun() last closed a handshake.
  handshake_budget budget_;
  log_limiter logged_;
  std::array<char, 16u << 10> buffer_{};
  std::thread thread_;
};

tls_acceptor::tls_acceptor(node_ptr node, std::vector<owned_socket> listeners, options settings)
    : worker_(
          std::make_unique<worker>(std::move(node), std::move(listeners), std::move(settings))) {}

tls_acceptor::~tls_acceptor() = default;

}  // namespace understudy
