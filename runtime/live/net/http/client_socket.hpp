#pragma once
/// One client's socket, with its buffers and its TLS.
///
/// Each event starts a turn, which sends and receives one bounded piece and then calls the owner,
/// so that no client can hold up the others. The output leaves in pieces, each of which the client
/// must take within a deadline.

#include "runtime/live/net/http/http_exchange.hpp"
#include "runtime/live/net/http/socket_events.hpp"
#include "runtime/live/net/tls/tls_acceptor.hpp"

#include <array>
#include <sys/epoll.h>
#include <sys/socket.h>

namespace understudy {

class client_socket {
 public:
  /// The client has the time `progress` to accept each piece of output. close() calls `on_close`,
  /// which must arrange that the socket is destroyed after the current turn or poll.
  client_socket(socket_events& events, tls_connection& client, duration progress,
                std::function<void()> on_turn, std::function<void()> on_close)
      : input(std::move(client.plaintext)),
        has_input_ended(client.channel && client.channel->state() == tls_state::closed),
        socket_(std::move(client.socket)),
        tls_(std::move(client.channel)),
        watch_(
            events, socket_.get(), [this](std::uint32_t flags) { on_events(flags); },
            [this] { turn(); }),
        progress_(progress),
        on_turn_(std::move(on_turn)),
        on_close_(std::move(on_close)) {
    // The TLS handshake may have left input behind, for which no event will come.
    wake();
  }

  void close() {
    if (std::exchange(is_open_, false)) on_close_();
  }
  /// Returns a function with which any thread can call close(). Only the socket's own thread may
  /// touch the socket, which may be gone by the time that this thread runs.
  std::function<void()> make_closer(std::shared_ptr<http_mailbox> own) const {
    return [mailbox = std::move(own), self = std::weak_ptr{self_}] {
      const auto close = [self] {
        if (const auto alive = self.lock()) (*alive)->close();
      };
      if (mailbox->is_socket_thread())
        close();
      else
        mailbox->post(close);
    };
  }

  // See socket_events::watch.
  time_point now() const { return watch_.now(); }
  void wake() { watch_.wake(); }
  void wake_by(time_point time) { watch_.wake_by(time); }

  /// Queues `bytes` for the client, and sends as much as one piece at once. If `shared` is not
  /// null, it follows without being copied as a whole, and nothing more may be queued until it has
  /// been sent.
  void send(std::string bytes, std::shared_ptr<const std::string> shared = nullptr) {
    output_ = output_.empty() ? std::move(bytes) : std::move(output_) + bytes;
    shared_output_ = std::move(shared);
    flush();
  }
  /// Returns the size of the buffers for output, which are freed once everything is sent.
  std::size_t unsent_bytes() const { return output_.size() + piece_.size(); }
  bool has_unsent_output() const { return unsent_bytes() > 0 || shared_output_; }
  /// Ends the output, which must have been sent. TLS's last record leaves only if there is room.
  void shut_down() {
    if (tls_) {
      tls_->close(piece_);
      (void)::send(socket_.get(), piece_.data(), piece_.size(), MSG_NOSIGNAL);
    }
    piece_.clear();
    (void)::shutdown(socket_.get(), SHUT_WR);
    is_shut_down_ = true;
  }

  std::string input;  ///< The owner removes what it has used. Reading pauses while much is left.
  /// The end of the socket counts even without TLS's close_notify, because HTTP detects a truncated
  /// request by its length.
  bool has_input_ended;

 private:
  static constexpr std::size_t read_bytes_max = 16u << 10;
  static constexpr std::size_t piece_bytes_max = 64u << 10;

  bool can_receive() const {
    return is_readable_ && !has_input_ended && input.size() < read_bytes_max / 2;
  }

  /// Reads from the socket whenever it becomes readable, and then queues a turn.
  ///
  /// The thread thus reads all sockets of a poll before it runs their turns. That keeps first the
  /// kernel's code and then the handler's code in the processor's caches (cohort scheduling).
  void on_events(std::uint32_t flags) try {
    // After shut_down(), the input must be read to its end.
    const bool is_disconnected = (flags & (EPOLLHUP | EPOLLERR)) != 0;
    if (is_disconnected && !is_shut_down_) {
      close();
      return;
    }

    if (is_disconnected || (flags & (EPOLLIN | EPOLLRDHUP)) != 0) {
      is_readable_ = true;
      may_be_at_end_ = (flags & (EPOLLHUP | EPOLLRDHUP)) != 0;
      if (can_receive()) receive();
      wake();
    }
    if (!is_writable_ && (flags & EPOLLOUT) != 0) {
      is_writable_ = true;
      wake();
    }
  } catch (...) {  // A failure, such as a lack of memory, ends only this connection.
    close();
  }

  void turn() try {
    // Each of these steps may close the socket.
    if (can_receive()) receive();
    if (is_open_) flush();
    if (is_open_) on_turn_();
    if (!is_open_) return;

    // An idle connection holds no buffer.
    if (input.empty()) std::string{}.swap(input);

    // The events are edge-triggered, so none comes for the work that this turn has left.
    const bool can_send = is_writable_ && has_unsent_output();
    if (can_receive() || can_send) wake();

    // Drop a client that does not take the current piece in time.
    if (!piece_due_at_) return;
    if (now() < *piece_due_at_)
      wake_by(*piece_due_at_);
    else
      close();
  } catch (...) {
    close();
  }

  /// Reads once from the socket, and appends the plaintext to `input`.
  void receive() {
    std::array<char, read_bytes_max> buffer;
    const auto size = buffer.size() - input.size();
    const auto count = ::recv(socket_.get(), buffer.data(), size, 0);
    if (count < 0) {
      if (errno == EAGAIN)
        is_readable_ = false;
      else
        close();
      return;
    }

    const std::string_view bytes{buffer.data(), static_cast<std::size_t>(count)};
    // After a short read, the socket is empty, so skip the next read, which would fail with EAGAIN.
    // The exception is a client that has closed its side: the next read must find that end.
    is_readable_ = bytes.size() == size || may_be_at_end_;
    has_input_ended = bytes.empty();

    // TLS may reply by itself, for example with an alert, which goes out with the current piece.
    if (!tls_)
      input += bytes;
    else if (tls_->receive(bytes, input, piece_) == tls_state::closed)
      has_input_ended = true;
  }

  /// Moves the next piece of the output to `piece_`, and frees a buffer after its last piece.
  void take_next_piece() {
    const bool is_shared = output_.empty();
    // Cleartext that fits into one piece needs no copy.
    if (!tls_ && !is_shared && output_.size() <= piece_bytes_max) {
      piece_ = std::exchange(output_, {});
      return;
    }

    const std::string_view source = is_shared ? *shared_output_ : output_;
    const auto next = source.substr(output_taken_, piece_bytes_max);
    if (tls_)
      tls_->seal(next, piece_);
    else
      piece_ = next;
    output_taken_ += next.size();
    if (output_taken_ < source.size()) return;

    output_taken_ = 0;
    if (is_shared)
      shared_output_.reset();
    else
      std::string{}.swap(output_);
  }

  /// Sends the next piece of the output, as far as the socket accepts it.
  void flush() {
    if (piece_.empty() && has_unsent_output()) take_next_piece();

    // After a TLS error, send only what the piece holds, such as the alert.
    if (tls_ && tls_->state() == tls_state::failed) {
      shut_down();
      close();
      return;
    }

    if (piece_.empty() || !is_writable_) return;
    const auto count = ::send(socket_.get(), piece_.data(), piece_.size(), MSG_NOSIGNAL);
    if (count < 0 && errno != EAGAIN) {
      close();
      return;
    }
    if (std::cmp_equal(count, piece_.size())) {
      std::string{}.swap(piece_);
      piece_due_at_.reset();
      return;
    }

    // The deadline is for the whole piece, so a client cannot extend it by taking single bytes.
    if (!piece_due_at_) piece_due_at_ = now() + progress_;
    if (count >= 0) {
      piece_.erase(0, static_cast<std::size_t>(count));
      return;
    }

    // The socket is full, so go on once it has room again.
    is_writable_ = false;
  }

  const owned_socket socket_;
  const std::unique_ptr<tls_channel> tls_;  ///< Null without TLS.
  socket_events::watch watch_;
  const duration progress_;
  const std::function<void()> on_turn_;
  const std::function<void()> on_close_;
  /// Tells the functions of make_closer() whether this object still exists.
  const std::shared_ptr<client_socket*> self_ = std::make_shared<client_socket*>(this);
  std::string output_;
  std::shared_ptr<const std::string> shared_output_;  ///< Follows `output_`.
  std::size_t output_taken_ = 0;  ///< The bytes of the current buffer that have gone to `piece_`.
  std::string piece_;             ///< The next bytes for the socket, encrypted if TLS is used.
  std::optional<time_point> piece_due_at_;  ///< Set while the client has yet to take `piece_`.
  bool is_readable_ = true;                 ///< False while a read would find nothing.
  bool is_writable_ = true;                 ///< False while the kernel's send buffer is full.
  bool may_be_at_end_ = true;  ///< False if the last event has shown the client's side as open.
  bool is_shut_down_ = false;
  bool is_open_ = true;
};

}  // namespace understudy
