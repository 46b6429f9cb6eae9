#pragma once
/// The socket of one Redis client: adaptive read size, pausing, writing, and the ways to close.
///
/// Replies go directly to the socket. The bytes that the socket does not accept wait in a queue.
/// CAF gets only one small piece of the queue at a time, and thereby reports when the socket has
/// room again. CAF's write buffers never shrink, so they must not hold a large reply. With TLS, the
/// class encrypts and decrypts all bytes.
///
/// In CAF 0.17, a request to start or stop reading takes effect only after the actor returns to the
/// event loop. An opposite request before then undoes the first request only partly: stopping or
/// closing directly after a start leaves the socket open and unread forever. This class rejects
/// such early requests, and the caller retries later.

#include <understudy/frontend.hpp>

#include "apps/kv/frontend/broker_context.hpp"

#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace kv {

/// Sends without blocking. Returns the number of bytes sent, or nullopt if the socket is broken.
std::optional<std::size_t> send_nonblocking(int descriptor, std::string_view bytes);

class client_socket {
 public:
  enum class state : std::uint8_t {
    open,
    /// The server has shut down its side and discards input (lingering close).
    lingering,
    /// The client has shut down its side and CAF has released the socket. Replies go to a duplicate
    /// of the descriptor.
    detached,
  };
  enum class send_result { complete, would_block, broken };

  /// Starts reading from an accepted connection. `tls` is null for cleartext.
  client_socket(broker_context& context, caf::io::connection_handle handle,
                std::unique_ptr<understudy::tls_channel> tls);

  state current_state() const { return state_; }
  /// Returns the number of reply bytes that wait for room in the socket. Returns 0 once detached.
  std::size_t buffered_bytes() const {
    return state_ == state::detached ? 0 : queued_bytes_ - queue_offset_ + bytes_in_caf_;
  }
  /// Returns the memory for the unsent replies, and for the growth of the read buffer.
  std::size_t allocated_bytes() const;

  /// Records a read of `bytes`. If `may_grow` is true, a read that fills the buffer enlarges the
  /// buffer.
  /// @returns the client's data, which is `bytes` or is decrypted into `scratch`, or nullopt if TLS
  ///   has failed.
  std::optional<std::string_view> receive(std::string_view bytes, std::string& scratch,
                                          bool may_grow);
  /// Returns the connection's TLS state, or null for cleartext.
  const understudy::tls_channel* tls() const { return tls_.get(); }
  /// Records that CAF has written some bytes and still holds `remaining` bytes, and continues to
  /// send the queue.
  void on_transferred(std::size_t remaining);

  /// Sends or buffers all of `output` and clears it. Returns false if the socket is broken.
  [[nodiscard]] bool send(std::string& output);
  /// Sends a prefix of `output` to a client that has shut down its side of the connection, and
  /// erases that prefix. CAF no longer polls such a socket, so after `would_block` the caller must
  /// retry on a timer.
  send_result send_detached(std::string& output);

  /// Stops reading if CAF allows that now.
  void pause_reading();
  /// Resumes reading. Returns false if the caller must retry later.
  bool resume_reading();
  /// Returns the read buffer to its initial size.
  void shrink_read_buffer();

  /// Duplicates the descriptor, so that replies can still be sent after the client has shut down
  /// its side and CAF has released the socket. Returns false if the descriptor cannot be
  /// duplicated.
  bool detach();
  /// Starts a lingering close: shuts down the server's side of the connection and discards further
  /// input.
  void begin_linger();
  /// Makes close() reset the connection and discard unsent bytes.
  void discard_unsent();
  /// Closes the socket. Returns false if the caller must retry later.
  [[nodiscard]] bool close();

  /// Returns true if the client has sent or read bytes since the last clear_activity().
  bool active() const { return active_; }
  /// Clears the flag that active() reports and returns its previous value.
  bool clear_activity() { return std::exchange(active_, false); }
  /// Returns the number of consecutive seconds without progress on this socket. Call once per
  /// second, because each call without progress adds one second. What counts as no progress depends
  /// on the socket's state:
  /// - `open`: the socket has accepted none of the buffered replies.
  /// - `detached` (shut down by the client): the socket has accepted no bytes.
  /// - `lingering` (shut down by the server): every second counts.
  std::uint32_t count_stalled_second();

 private:
  /// In CAF 0.17, the id of a handle is the file descriptor.
  int descriptor() const { return static_cast<int>(handle_.id()); }
  void set_read_size(std::size_t bytes);
  bool send_bytes(std::string& bytes);
  bool flush_queue(int socket);
  void pass_piece_to_caf();
  void drop_from_queue(std::size_t bytes);
  void send_close_notify();

  broker_context& context_;
  caf::io::connection_handle handle_;
  std::unique_ptr<understudy::tls_channel> tls_;
  std::string sealed_;  ///< The encrypted bytes that neither the socket nor the queue has taken.
  state state_ = state::open;
  /// A duplicate of the descriptor, for replies after the client has shut down its side.
  understudy::owned_socket duplicate_;
  std::size_t read_size_ = 0;
  /// The value of broker_context::resume_count() when reading started.
  std::uint64_t reading_since_;
  /// The value of broker_context::resume_count() when reading was paused. Set only while reading is
  /// paused.
  std::optional<std::uint64_t> paused_at_;
  std::list<std::string> queue_;  ///< The bytes that neither the socket nor CAF has taken yet.
  std::size_t queued_bytes_ = 0;  ///< The total size of the strings in `queue_`.
  std::size_t queue_offset_ = 0;  ///< The bytes of the first string that have been taken.
  std::size_t bytes_in_caf_ = 0;
  /// Keeps CAF's connection object alive while CAF buffers replies. CAF drops its own references
  /// once the replies are written.
  caf::io::scribe_ptr flushing_scribe_;
  std::uint32_t stalled_seconds_ = 0;
  bool write_progress_ = true;  ///< The client has read replies in the current second.
  bool active_ = true;
};

}  // namespace kv
