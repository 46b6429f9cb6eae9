#include "runtime/net/http/http_server.hpp"

#include "runtime/net/http/http_mailbox.hpp"
#include "runtime/net/http/origin_check.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <map>
#include <poll.h>
#include <sys/socket.h>
#include <thread>
#include <unistd.h>

namespace understudy {

namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

/// Paths that are answered under any name: they tell nothing that a foreign page could use.
bool is_probe(const std::string& path) {
  return path == "/healthz" || path == "/readyz" || path == "/metrics";
}

}  // namespace

class http_loop {
 public:
  http_loop(int listener, const std::vector<std::string>& names,
            const http_server::handler& on_request, http_mailbox& mailbox)
      : listener_(listener), names_(names), answer_(on_request), mailbox_(mailbox) {}

  /// Until `ending`, and then until what was being answered is.
  void run(const std::atomic<bool>& ending) {
    while (!ending) poll_once(true);
    const auto last = steady_clock::now() + shutdown_timeout;
    std::erase_if(connections_,
                  [](const auto& each) { return each.second.state == phase::reading; });
    while (!idle() && steady_clock::now() < last) poll_once(false);
  }

 private:
  using phase = http_connection::phase;
  static constexpr std::size_t connections_max = 1024;
  static constexpr std::size_t held_max = 128u << 20;
  static constexpr std::size_t waiting_max = 512;
  static constexpr milliseconds header_timeout{10'000};
  static constexpr milliseconds accept_pause{100};
  static constexpr milliseconds poll_timeout{1000};
  static constexpr milliseconds shutdown_timeout{1000};
  static constexpr std::size_t read_buffer_bytes = 64u << 10;

  void poll_once(bool accepting) {
    wait(accepting);
    now_ = steady_clock::now();
    for (auto& [id, change] : mailbox_.take_changes())
      if (const auto at = connections_.find(id); at != connections_.end()) change(at->second);
    for (std::size_t i = 0; i < served_.size(); ++i)
      if (watched_[i + 2].revents != 0) serve(served_[i], connections_.at(served_[i]));
    for (auto& [id, c] : connections_)
      if (now_ >= c.deadline) expire(c);
    if (accepting && watched_[1].revents != 0) accept_all();
    std::erase_if(connections_,
                  [](const auto& each) { return each.second.state == phase::closed; });
    keep_bounds();
  }

  void wait(bool accepting) {
    auto until = steady_clock::now() + poll_timeout;
    const bool paused = steady_clock::now() < accept_again_;
    watched_ = {{mailbox_.wakeup_descriptor(), POLLIN, 0},
                {accepting && !paused ? listener_ : -1, POLLIN, 0}};
    if (paused) until = accept_again_;
    served_.clear();
    for (const auto& [id, c] : connections_) {
      const short reads = c.state == phase::reading || c.state == phase::closing ? POLLIN : 0;
      const short writes = c.state == phase::responding ? POLLOUT : 0;
      watched_.push_back({c.socket.get(), static_cast<short>(reads | writes), 0});
      served_.push_back(id);
      until = std::min(until, c.deadline);
    }
    const auto left = std::chrono::ceil<milliseconds>(until - steady_clock::now());
    const auto ms = static_cast<int>(std::max(left, milliseconds{0}).count());
    if (::poll(watched_.data(), watched_.size(), ms) < 0)
      for (auto& each : watched_) each.revents = 0;
  }

  void accept_all() {
    for (;;) {
      owned_socket taken{::accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
      if (!taken) {
        // No descriptor is left: without a pause the waiting connection would keep this thread
        // busy.
        if (errno != EAGAIN && errno != ECONNABORTED) accept_again_ = now_ + accept_pause;
        return;
      }
      auto& c = connections_[++last_id_];
      c.socket = std::move(taken);
      c.deadline = now_ + header_timeout;
    }
  }

  void serve(std::uint64_t id, http_connection& c) {
    switch (c.state) {
      case phase::reading: return read(id, c);
      case phase::responding: return write(c);
      case phase::closing: return discard(c);
      case phase::waiting: c.state = phase::closed; return;  // the client has given up
      case phase::closed: return;
    }
  }

  std::string_view receive(http_connection& c) {
    const auto count = ::recv(c.socket.get(), read_buffer_.data(), read_buffer_.size(), 0);
    if (count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR)) c.state = phase::closed;
    return {read_buffer_.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0))};
  }

  void read(std::uint64_t id, http_connection& c) {
    const auto bytes = receive(c);
    if (bytes.empty()) return;
    const auto state = c.reader.feed(bytes);
    if (state == request_reader::state::rejected) return c.respond(c.reader.rejection());
    if (state == request_reader::state::complete) return ask(id, c);
    if (c.reader.should_send_continue()) {
      constexpr std::string_view invitation = "HTTP/1.1 100 Continue\r\n\r\n";
      (void)::send(c.socket.get(), invitation.data(), invitation.size(), MSG_NOSIGNAL);
    }
    if (c.reader.body_size() > 0) c.deadline = now_ + http_connection::progress_timeout;
  }

  void ask(std::uint64_t id, http_connection& c) {
    auto request = std::move(c.reader.request());
    if (request.method == "GET") request.body = {};
    if (const auto reason = check_origin(request.headers, names_);
        !reason.empty() && !is_probe(request.path))
      return c.respond(http_error(403, reason));
    if (!may_wait(request))
      return c.respond({503, R"({"outcome":"rejected","reason":"overloaded",)"
                             R"("text":"too many requests are pending at this node"})"});
    c.body_size = request.body.size();
    c.state = phase::waiting;
    c.deadline = steady_clock::time_point::max();
    const auto reply = mailbox_.reply_to(id);
    try {
      answer_(std::move(request), reply);
    } catch (...) {
      reply.send(http_error(500, "internal error"));
    }
  }

  /// POST requests may take seconds. They must leave room for GET requests of people who want to
  /// know why.
  bool may_wait(const http_request& request) const {
    std::size_t count = 0;
    auto size = request.body.size();
    for (const auto& [id, c] : connections_) {
      count += c.state == phase::waiting ? 1 : 0;
      size += c.body_size;
    }
    return request.method == "POST" ? count < waiting_max && size < held_max / 2
                                    : count < connections_max;
  }

  void write(http_connection& c) {
    const auto count =
        ::send(c.socket.get(), c.out.data() + c.sent, c.out.size() - c.sent, MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN && errno != EINTR) c.state = phase::closed;
    if (count <= 0) return;
    c.sent += static_cast<std::size_t>(count);
    c.deadline = now_ + http_connection::progress_timeout;
    if (c.sent < c.out.size()) return;
    c.out = {};
    c.state = phase::closing;
    (void)::shutdown(c.socket.get(), SHUT_WR);
  }

  void discard(http_connection& c) { (void)receive(c); }

  void expire(http_connection& c) {
    if (c.state == phase::waiting)
      c.respond(c.fallback);
    else if (c.state == phase::reading && c.reader.has_started())
      c.respond(http_error(408, "timed out waiting for the request"));
    else
      c.state = phase::closed;
  }

  bool idle() const {
    return std::ranges::all_of(
        connections_, [](const auto& each) { return each.second.state == phase::closing; });
  }

  /// The newest is never closed for what it holds: one large answer must be possible.
  void keep_bounds() {
    std::size_t held = 0;
    for (const auto& [id, c] : connections_) held += c.buffered_bytes();
    for (auto at = connections_.begin();
         at != connections_.end() && (connections_.size() > connections_max || held > held_max);) {
      const auto& c = at->second;
      const bool helps = connections_.size() > connections_max || c.buffered_bytes() > 0;
      if (c.state == phase::waiting || !helps || at->first == last_id_) {
        ++at;
        continue;
      }
      held -= c.buffered_bytes();
      at = connections_.erase(at);
    }
  }

  int listener_;
  const std::vector<std::string>& names_;
  const http_server::handler& answer_;
  http_mailbox& mailbox_;
  std::map<std::uint64_t, http_connection> connections_;  ///< the oldest first
  std::uint64_t last_id_ = 0;
  std::vector<pollfd> watched_;  ///< the bell, the listener, then `served_`
  std::vector<std::uint64_t> served_;
  steady_clock::time_point now_{};
  steady_clock::time_point accept_again_{};
  std::array<char, read_buffer_bytes> read_buffer_{};
};

struct http_server::impl {
  owned_socket listener;
  std::vector<std::string> names;
  handler answer;  ///< outlives the threads: jobs may refer to what it owns
  std::shared_ptr<http_mailbox> mailbox = std::make_shared<http_mailbox>();
  std::atomic<bool> ending{false};
  std::thread loop;
  std::thread worker;
};

http_server::http_server(std::unique_ptr<impl> state) : impl_(std::move(state)) {}

result<std::unique_ptr<http_server>> http_server::bind(const endpoint& address,
                                                       std::vector<std::string> names) {
  auto bound = listen_on(address, "admin");
  if (!bound) return bound.error();
  auto state = std::make_unique<impl>();
  state->listener = std::move(*bound);
  state->names = std::move(names);
  state->names.push_back(address.host);
  std::array<char, 256> own{};
  if (::gethostname(own.data(), own.size() - 1) == 0) state->names.emplace_back(own.data());
  return std::unique_ptr<http_server>{new http_server{std::move(state)}};
}

std::uint16_t http_server::port() const {
  return bound_port(impl_->listener);
}

void http_server::serve(handler on_request) {
  impl_->worker = std::thread{[mailbox = impl_->mailbox] { mailbox->run_jobs(); }};
  impl_->answer = std::move(on_request);
  impl_->loop = std::thread{[own = impl_.get()] {
    http_loop{own->listener.get(), own->names, own->answer, *own->mailbox}.run(own->ending);
  }};
}

http_server::~http_server() {
  impl_->ending = true;
  impl_->mailbox->wake();
  if (impl_->loop.joinable()) impl_->loop.join();
  impl_->mailbox->close();
  if (impl_->worker.joinable()) impl_->worker.join();
}

}  // namespace understudy
