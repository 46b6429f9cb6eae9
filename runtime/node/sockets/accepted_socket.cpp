// A socket goes through four states, and abort() leads from any of them to the last:
//
//   open        The user reads and writes.
//   flushing    The user has called close(). The queue is still being sent.
//   lingering   All output is sent. Input is discarded until the client closes its side.
//   closed      The stream is released.
//
// The *user* is the protocol code that owns the socket, and the *client* is the remote end. While
// the socket waits for its client, the server calls count_second(), which enforces the timeouts.

#include "runtime/node/sockets/accepted_socket.hpp"

#include "runtime/node/sockets/socket_server.hpp"

namespace understudy {

namespace {

/// Smaller strings are copied into the queue, because they may have a much larger capacity.
constexpr std::size_t queue_piece_bytes = 64u << 10;

std::size_t queue_memory_of(const std::string& piece) {
  constexpr std::size_t list_entry_bytes = 64;
  return piece.capacity() + list_entry_bytes;
}

}  // namespace

accepted_socket::accepted_socket(socket_server& server, std::uint64_t socket_id,
                                 std::unique_ptr<byte_stream> stream)
    : id(socket_id),
      peer(stream->peer),
      certificate_login(stream->certificate_login),
      server_(server),
      stream_(std::move(stream)) {
  stream_->on_ready = [this](bool has_input) { on_ready(has_input); };
}

void accepted_socket::on_ready(bool has_input) {
  const auto self = shared_from_this();  // The steps below may remove the socket from its server.
  const auto unsent_before = unsent_bytes_;
  const bool is_new_input = has_input && !has_input_ended_ && !is_readable_;
  if (is_new_input) is_readable_ = true;

  flush_queue();
  if (!is_open()) continue_closing();
  // The user hears only of what lets it go on: new input, or room in the queue.
  if (!is_closed() && (is_new_input || unsent_bytes_ < unsent_before)) on_change();
}

void accepted_socket::check_again() {
  if (is_closed() || !is_readable_) return;

  // Forget the input, so that on_ready() reports it as new.
  is_readable_ = false;
  server_.after({}, [self = shared_from_this()] {
    if (!self->is_closed()) self->on_ready(/*has_input=*/true);
  });
}

std::string_view accepted_socket::read(std::size_t bytes_max) {
  if (!is_readable()) return {};
  is_readable_ = false;
  const auto input = stream_->read(bytes_max);
  has_input_ended_ = input.has_ended;
  overhead_bytes_ += input.overhead_bytes;
  if (input.error.empty()) return input.bytes;
  abort(input.error);
  return {};
}

void accepted_socket::write(std::string_view bytes) {
  if (const auto rest = send_directly(bytes); !rest.empty()) enqueue(std::string{rest}, /*sent=*/0);
}

void accepted_socket::write_and_clear(std::string& bytes) {
  if (bytes.size() <= queue_piece_bytes) {
    write(bytes);
  } else if (const auto rest = send_directly(bytes); !rest.empty()) {
    const auto sent = bytes.size() - rest.size();
    enqueue(std::move(bytes), sent);
  }

  // The user's buffer must not keep a large capacity, because an idle socket should hold none.
  bytes.clear();
  if (bytes.capacity() > queue_piece_bytes) bytes.shrink_to_fit();
}

void accepted_socket::probe() {
  if (is_open() && !stream_->write({})) break_output();
}

/// Writes as much of `bytes` as the stream accepts. Returns the rest, which must wait in the queue.
std::string_view accepted_socket::send_directly(std::string_view bytes) {
  if (!is_open() || is_output_broken_) return {};
  // New bytes must not overtake those in the queue.
  if (!queue_.empty() || bytes.empty()) return bytes;
  if (const auto sent = stream_->write(bytes)) return bytes.substr(*sent);
  break_output();
  return {};
}

/// Queues `bytes`, of which the first `sent` have been written already. `sent` can be positive only
/// while the queue is empty.
void accepted_socket::enqueue(std::string bytes, std::size_t sent) {
  unsent_bytes_ += bytes.size() - sent;
  queue_offset_ += sent;
  if (queue_.empty()) start_timeout();

  // Small writes are joined, so that each does not cost a list entry and a system call.
  if (!queue_.empty() && queue_.back().size() + bytes.size() <= queue_piece_bytes) {
    queue_memory_ -= queue_memory_of(queue_.back());
    queue_.back() += bytes;
  } else {
    queue_.push_back(std::move(bytes));
  }
  queue_memory_ += queue_memory_of(queue_.back());

  // Far beyond the limit, the client is cut off without waiting for count_second().
  if (unsent_bytes_ > 4 * server_.options_.output_bytes_max) {
    abort(slow_reader_reason);
    return;
  }
  server_.account(*this);
}

void accepted_socket::flush_queue() {
  if (queue_.empty()) return;
  while (!queue_.empty()) {
    const auto rest = std::string_view{queue_.front()}.substr(queue_offset_);
    const auto sent = stream_->write(rest);
    if (!sent) {
      break_output();
      return;
    }
    if (*sent > 0) has_progressed_ = true;
    unsent_bytes_ -= *sent;
    queue_offset_ += *sent;
    // The stream is full, and reports when it has room again.
    if (*sent < rest.size()) break;
    queue_memory_ -= queue_memory_of(queue_.front());
    queue_.pop_front();
    queue_offset_ = 0;
  }
  server_.account(*this);
}

/// Discards the queue and all later output, because a write has failed.
void accepted_socket::break_output() {
  is_output_broken_ = true;
  queue_.clear();
  queue_offset_ = 0;
  queue_memory_ = 0;
  unsent_bytes_ = 0;
  server_.account(*this);
}

void accepted_socket::hold(std::size_t bytes, bool awaits_login) {
  if (is_closed()) return;
  held_bytes_ = bytes;
  awaits_login_ = awaits_login;
  server_.account(*this);
}

void accepted_socket::close(bool lingers) {
  if (is_closed()) return;
  lingers_ = lingers;
  if (is_open()) state_ = state::flushing;
  // Leave pending input to a later task. Reading it here would overwrite the bytes that the caller
  // may still be parsing.
  check_again();
  continue_closing();
}

/// Takes a closing socket as far as it can go: from `flushing` to `lingering` to `closed`.
///
/// Discards input meanwhile. Many clients write all their requests before they read a reply, and
/// would never read the queued output if their writes blocked.
void accepted_socket::continue_closing() {
  if (is_closed()) return;
  if (is_readable_) {
    is_readable_ = false;
    const auto input = stream_->read(queue_piece_bytes);
    has_input_ended_ = input.has_ended;
    if (state_ == state::lingering) has_progressed_ = true;
  }
  if (!queue_.empty()) return;

  // All output is sent. Shut down the own side, and wait for the client to do the same.
  const bool was_flushing = state_ == state::flushing;
  state_ = state::lingering;
  if (was_flushing) {
    stream_->shut_down();
    start_timeout();
  }
  if (!lingers_ || has_input_ended_ || is_output_broken_) release();
}

void accepted_socket::abort(const std::string& reason) {
  if (is_closed()) return;
  server_.report_eviction(*this, reason);
  stream_->discard_output();
  was_aborted_ = true;
  release();
}

/// Closes the socket, removes it from its server, and tells the user.
void accepted_socket::release() {
  const auto self = shared_from_this();
  discard();
  server_.remove(*this);

  // The last notification is deferred, because on_change never runs within a call of the user.
  server_.after({}, [self] {
    const auto notify = std::exchange(self->on_change, {});
    notify();
  });
}

/// Closes the socket without telling anybody.
void accepted_socket::discard() {
  state_ = state::closed;
  stream_.reset();
  share_.reset();
  queue_.clear();
  unsent_bytes_ = 0;
}

/// Has the server call count_second() from now on. The first tick may come at any moment, so it
/// counts as progress, and the client gets at least a full second.
void accepted_socket::start_timeout() {
  has_progressed_ = true;
  stalled_seconds_ = 0;
  server_.watch(*this);
}

/// Runs once per second while the socket waits for its client, and ends a wait that takes too long.
/// Returns true if the socket still waits.
bool accepted_socket::count_second() {
  const bool has_progressed = std::exchange(has_progressed_, false);

  // A lingering socket ends when the client falls silent, or has kept sending for too long.
  if (state_ == state::lingering) {
    if (has_progressed) ++stalled_seconds_;
    if (!has_progressed || stalled_seconds_ > stalled_seconds_max) release();
    return !is_closed();
  }

  if (has_progressed || queue_.empty())
    stalled_seconds_ = 0;
  else
    ++stalled_seconds_;

  // A client that reads nothing is cut off at once if its queue is over the limit. With a shorter
  // queue, it may stall for as long as it likes, unless either side has begun to close.
  if (stalled_seconds_ > 0 && unsent_bytes_ > server_.options_.output_bytes_max)
    abort(slow_reader_reason);
  else if (stalled_seconds_ > stalled_seconds_max && (!is_open() || has_input_ended_))
    abort("the connection is closing, and the client does not read its replies");
  return !queue_.empty();
}

}  // namespace understudy
