#pragma once
/// One client's connection to a socket_server: reading on demand, queued writing, and closing.
///
/// Input stays in the kernel until the user calls read(), so a user applies backpressure by not
/// reading. Output goes directly to the stream, and only the rest waits in a queue. An idle socket
/// therefore has no buffer. All functions must run on the event loop, in any actor. They remain
/// valid, and do nothing, after the socket has been closed or its server has been destroyed.

#include "runtime/node/limits/connection_limits.hpp"
#include "runtime/ports/sockets.hpp"

#include <cstdint>
#include <list>

namespace understudy {

class socket_server;

class accepted_socket : public std::enable_shared_from_this<accepted_socket> {
 public:
  /// How long a connection that is being closed waits for its client.
  static constexpr std::uint32_t stalled_seconds_max = 10;
  static constexpr char slow_reader_reason[] = "the client does not read its replies";

  accepted_socket(socket_server& server, std::uint64_t socket_id,
                  std::unique_ptr<byte_stream> stream);

  /// Reports that the socket has become readable, that unsent_bytes() has fallen, or that the
  /// socket has been closed. Never runs within a call of the user. Runs outside any actor, or in
  /// the server's owner.
  std::function<void()> on_change;
  const std::uint64_t id;         ///< Never reused by the server.
  const std::string peer;         ///< See byte_stream.
  const login certificate_login;  ///< See byte_stream.
  /// The sockets of one user count together when the server looks for the largest buffers.
  std::string user;

  /// Returns true if read() may return bytes or find the end of the input.
  bool is_readable() const { return is_readable_ && is_open(); }
  /// Returns the next bytes, possibly none. They are valid until the next read() on any socket of
  /// the server. Afterwards, check has_input_ended() and is_closed(). If more input waits,
  /// `on_change` follows after the other sockets have had their turn.
  std::string_view read(std::size_t bytes_max);
  /// Repeats `on_change` soon if the socket is readable. Call after a pause in reading.
  void check_again();
  /// Returns true once read() has found that the client has shut down its side or has vanished. The
  /// socket stays open until the user closes it, because the client may still wait for replies.
  bool has_input_ended() const { return has_input_ended_; }
  /// Returns the total of byte_stream::input::overhead_bytes.
  std::int64_t overhead_bytes() const { return overhead_bytes_; }

  /// Sends `bytes`, and copies what the stream does not accept into the queue. Closes a connection
  /// that exceeds socket_server::options::output_bytes_max.
  void write(std::string_view bytes);
  /// Like write(), but takes over a large buffer instead of copying it. Leaves `bytes` empty.
  void write_and_clear(std::string& bytes);
  /// Finds out whether the connection was reset or has timed out, and neither reads nor sends a
  /// byte. Afterwards, check is_output_broken().
  void probe();
  /// Returns true once a write or a probe has failed. All output is then discarded, but the socket
  /// stays open, because a client may hang up before the user has read its input.
  bool is_output_broken() const { return is_output_broken_; }
  /// Returns the bytes in the queue. If there are any, the output is backed up.
  std::size_t unsent_bytes() const { return unsent_bytes_; }
  /// Returns for how many seconds the client has accepted none of the unsent bytes.
  std::uint32_t stalled_seconds() const { return stalled_seconds_; }

  /// Records that the user holds `bytes` for this client, such as unparsed input. If `awaits_login`
  /// is true, all memory of the socket counts as memory_use::frontend_logins.
  void hold(std::size_t bytes, bool awaits_login = false);

  /// Closes the connection once the queue is empty. With `lingers`, the socket then discards input
  /// until the client closes or falls silent. Otherwise further input would cause a reset, and the
  /// client could lose the last bytes. A client that stalls either step is cut off.
  void close(bool lingers = true);
  /// Resets the connection at once, and logs `reason`, which says what the client did wrong.
  void abort(const std::string& reason);
  /// Returns true until the socket begins to close.
  bool is_open() const { return state_ == state::open; }
  bool is_closed() const { return state_ == state::closed; }
  bool was_aborted() const { return was_aborted_; }

 private:
  friend class socket_server;
  enum class state : std::uint8_t { open, flushing, lingering, closed };

  void on_ready(bool has_input);
  std::string_view send_directly(std::string_view bytes);
  void enqueue(std::string bytes, std::size_t sent);
  void flush_queue();
  void break_output();
  void continue_closing();
  void release();
  void discard();
  void start_timeout();
  bool count_second();

  socket_server& server_;                ///< Dangles once the socket is closed.
  std::unique_ptr<byte_stream> stream_;  ///< Null once the socket is closed.
  user_shares::ticket share_;
  state state_ = state::open;
  bool is_readable_ = false;
  bool has_input_ended_ = false;
  bool is_output_broken_ = false;
  bool lingers_ = false;
  bool has_progressed_ = false;  ///< True if the client has done its part in the current second.
  bool awaits_login_ = false;
  bool was_aborted_ = false;
  std::uint32_t stalled_seconds_ = 0;
  std::int64_t overhead_bytes_ = 0;
  std::list<std::string> queue_;
  std::size_t queue_offset_ = 0;  ///< The bytes of the first string that have been sent.
  std::size_t unsent_bytes_ = 0;
  std::size_t queue_memory_ = 0;
  std::size_t held_bytes_ = 0;
  /// The socket's part of each memory claim of the server.
  struct {
    std::size_t idle = 0, buffers = 0, login = 0;
  } claimed_;
};

}  // namespace understudy
