// Three classes build on each other, and all run on the event loop:
// - polled_socket registers one descriptor with CAF's loop, and calls a function for each event.
// - live_stream is one client's connection. It tells its user when to read or write, and holds no
//   buffer but that for one TLS record.
// - live_listener accepts the connections of a port, and wraps each in a live_stream.

#include "runtime/live/net/live_sockets.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"

#include <caf/io/network/default_multiplexer.hpp>
#include <caf/io/network/event_handler.hpp>

#include <algorithm>
#include <array>
#include <cerrno>

namespace understudy {

namespace {

using socket_event = caf::io::network::operation;

/// Owns a socket, and calls a function for as long as a wanted event is pending (level-triggered).
class polled_socket final : public caf::io::network::event_handler {
 public:
  /// The loop may hold further events for the socket, and applies set_wanted() only at the end of
  /// its iteration. The socket is therefore closed in the next iteration.
  struct closer {
    void operator()(polled_socket* socket) const {
      socket->set_wanted(socket_event::read, false);
      socket->set_wanted(socket_event::write, false);
      socket->is_closing_ = true;
      // The empty work item owns the socket, and deletes it when the loop drops the item.
      call_on_loop(socket->backend(), [owned = std::shared_ptr<polled_socket>{socket}] {});
    }
  };
  using pointer = std::unique_ptr<polled_socket, closer>;

  polled_socket(actor_loop& loop, owned_socket socket, std::function<void(socket_event)> on_event)
      : event_handler(static_cast<caf::io::network::default_multiplexer&>(loop), socket.release()),
        on_event_(std::move(on_event)) {
    set_wanted(socket_event::read, true);
  }

  void set_wanted(socket_event event, bool is_wanted) {
    if (is_wanted)
      backend().add(event, fd(), this);
    else
      backend().del(event, fd(), this);
  }

 private:
  void handle_event(socket_event event) override {
    if (!is_closing_) on_event_(event);
  }
  void removed_from_loop(socket_event) override {}
  void graceful_shutdown() override {}

  std::function<void(socket_event)> on_event_;
  bool is_closing_ = false;
};

/// The buffers that all streams of a listener share.
struct read_buffers {
  std::array<char, 64u << 10> received;
  std::string decrypted;
};

/// One client's connection, with or without TLS.
class live_stream final : public byte_stream {
 public:
  /// `connection.channel` is null for cleartext.
  live_stream(actor_loop& loop, read_buffers& buffers, tls_connection connection)
      : buffers_(buffers),
        socket_(new polled_socket{loop, std::move(connection.socket),
                                  [this](socket_event event) { on_event(event); }}),
        tls_(std::move(connection.channel)),
        early_input_(std::move(connection.plaintext)) {
    peer = peer_address_text(socket_->fd());
    certificate_login = connection.client;
    // No read event announces the input that has arrived with the handshake.
    if (tls_) socket_->set_wanted(socket_event::write, true);
  }

  input read(std::size_t bytes_max) override {
    auto& buffer = buffers_.received;
    const auto size = ::recv(socket_->fd(), buffer.data(), std::min(bytes_max, buffer.size()), 0);
    const bool is_broken = size < 0 && errno != EAGAIN && errno != EINTR;
    input got{{buffer.data(), size > 0 ? static_cast<std::size_t>(size) : 0},
              size == 0 || is_broken};
    if (tls_) decrypt(got);

    // The user has read, so announce further input again. See on_event().
    is_input_announced_ = false;
    socket_->set_wanted(socket_event::read, !got.has_ended);
    return got;
  }

  /// With TLS, a record counts as written only once the kernel has taken all of it. The caller thus
  /// keeps calling until nothing waits here.
  std::optional<std::size_t> write(std::string_view bytes) override {
    if (!tls_ || bytes.empty()) return send(bytes);
    for (std::size_t written = 0;;) {
      // Finish the current record, which may be left from an earlier call.
      if (!send_sealed()) return std::nullopt;
      if (!sealed_.empty()) return written;
      written += sealed_plaintext_bytes_;
      sealed_plaintext_bytes_ = 0;
      if (written == bytes.size()) return written;

      // Seal one record at a time, so that a slow client holds little encrypted output.
      const auto record = bytes.substr(written, record_bytes_max);
      tls_->seal(record, sealed_);
      sealed_plaintext_bytes_ = record.size();
    }
  }

  void shut_down() override {
    if (tls_) tls_->close(sealed_);
    (void)send_sealed();
    (void)::shutdown(socket_->fd(), SHUT_WR);
  }

  void discard_output() override { reset_at_close(socket_->fd()); }

 private:
  static constexpr std::size_t record_bytes_max = 16u << 10;

  void on_event(socket_event event) {
    // A write event also announces what the TLS handshake has already taken from the socket.
    const bool has_tls_input =
        !early_input_.empty() || (tls_ && tls_->state() == tls_state::closed);
    const bool is_readable = event != socket_event::write || has_tls_input;

    // Stop polling for input only at the second event, because that costs two system calls, and
    // most users read before the next poll.
    if (event == socket_event::write)
      socket_->set_wanted(socket_event::write, false);
    else if (is_input_announced_)
      socket_->set_wanted(socket_event::read, false);
    else
      is_input_announced_ = true;

    const auto notify = on_ready;  // A copy, because the call may destroy this stream.
    notify(is_readable);
  }

  /// Replaces the bytes of `got` by their plaintext.
  void decrypt(input& got) {
    auto& decrypted = buffers_.decrypted;
    decrypted.assign(std::exchange(early_input_, {}));
    const auto state = tls_->receive(got.bytes, decrypted, sealed_);
    (void)send_sealed();  // The next write notices a broken socket.

    got.overhead_bytes = std::ssize(got.bytes) - std::ssize(decrypted);
    got.bytes = decrypted;
    if (state == tls_state::closed) got.has_ended = true;
    if (state == tls_state::failed) got.error = tls_->error();
    // TLS answers some messages by itself, so a client could otherwise make this buffer grow.
    if (sealed_.size() > 2 * record_bytes_max) got.error = "the client does not read TLS messages";
  }

  /// Returns how many bytes the kernel has taken, or nullopt if the socket is broken.
  std::optional<std::size_t> send(std::string_view bytes) {
    const auto size = ::send(socket_->fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN && errno != EINTR) return std::nullopt;
    if (size < std::ssize(bytes)) socket_->set_wanted(socket_event::write, true);
    return size > 0 ? static_cast<std::size_t>(size) : 0;
  }

  /// Returns false if the socket is broken.
  bool send_sealed() {
    if (sealed_.empty()) return true;
    const auto sent = send(sealed_);
    sealed_.erase(0, sent.value_or(0));
    if (sealed_.empty()) sealed_.shrink_to_fit();
    return sent.has_value();
  }

  read_buffers& buffers_;
  const polled_socket::pointer socket_;
  const std::unique_ptr<tls_channel> tls_;
  std::string early_input_;
  std::string sealed_;  ///< The encrypted bytes that the kernel has not taken yet.
  std::size_t sealed_plaintext_bytes_ = 0;  ///< The caller's bytes in `sealed_`.
  bool is_input_announced_ = false;
};

class live_listener final : public stream_listener {
 public:
  /// TLS handshakes get the open files that the clients leave, but at least a quarter.
  live_listener(node_ptr node, std::vector<owned_socket> bound, sockets::options settings)
      : node_(std::move(node)), bound_(std::move(bound)), options_(std::move(settings)) {
    constexpr std::size_t tls_handshakes_max = 8192;
    const auto share = process_descriptor_budget().frontend_connections;
    const auto unused = share - std::min(share, options_.connections_max);
    if (node_->access.uses_tls())
      handshakes_max_ = std::min(std::max(unused, share / 4), tls_handshakes_max);
    connections_max = share - handshakes_max_;
    port = bound_port(bound_.front());
  }

  ~live_listener() override { stop(); }

  void start(std::function<void(std::unique_ptr<byte_stream>)> on_accepted) override {
    adopt_ = std::make_shared<adopter>([this, on_accepted](tls_connection connection) {
      on_accepted(std::make_unique<live_stream>(loop(), buffers_, std::move(connection)));
    });
    if (node_->access.uses_tls()) {
      start_tls();
      return;
    }

    // One connection for each event suffices, because the event repeats while more are waiting.
    for (auto& each : bound_) {
      const auto accept = [this, listener = each.get()](socket_event) {
        owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
        if (socket) (*adopt_)({std::move(socket), nullptr});
      };
      polled_.emplace_back(new polled_socket{loop(), std::move(each), accept});
    }
  }

  /// Shuts the sockets down, because the address must be free before they are closed.
  void stop() override {
    for (const auto& each : polled_) (void)::shutdown(each->fd(), SHUT_RDWR);
    polled_.clear();
    tls_acceptor_.reset();
    adopt_.reset();
  }

 private:
  using adopter = std::function<void(tls_connection)>;

  actor_loop& loop() const { return *node_->ports.loop; }

  void start_tls() {
    // The acceptor has a thread of its own, and the listener may stop before the loop runs the work
    // item.
    const auto hand_over = [this, weak = std::weak_ptr{adopt_}](auto established) {
      call_on_loop(loop(), [weak, established] {
        if (const auto adopt = weak.lock()) (*adopt)(std::move(*established));
      });
    };
    tls_acceptor_.emplace(node_, std::move(bound_),
                          tls_acceptor::options{options_.protocol, options_.cleartext_reply,
                                                handshakes_max_, hand_over});
  }

  const node_ptr node_;
  std::vector<owned_socket> bound_;  ///< The listening sockets, until start().
  const sockets::options options_;
  std::size_t handshakes_max_ = 0;
  std::shared_ptr<adopter> adopt_;  ///< Null unless the listener accepts connections.
  std::vector<polled_socket::pointer> polled_;
  std::optional<tls_acceptor> tls_acceptor_;  ///< Replaces `polled_` with TLS.
  read_buffers buffers_;
};

}  // namespace

result<std::unique_ptr<stream_listener>> live_sockets::listen(const endpoint& address,
                                                              const options& settings) {
  auto bound = listen_on_all(address, settings.protocol);
  if (!bound) return bound.error();
  return std::unique_ptr<stream_listener>{
      std::make_unique<live_listener>(node_.lock(), std::move(*bound), settings)};
}

}  // namespace understudy
