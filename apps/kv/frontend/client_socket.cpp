#include "apps/kv/frontend/client_socket.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <sys/socket.h>

namespace kv {

namespace {

constexpr std::size_t read_size_min = 512;  // The buffer of an idle connection.
constexpr std::size_t read_size_max = 64u << 10;
constexpr std::size_t retained_output_bytes = 64u << 10;
constexpr std::size_t caf_piece_bytes = 256;

void clear_output(std::string& output) {
  output.clear();
  if (output.capacity() > retained_output_bytes) output.shrink_to_fit();
}

}  // namespace

std::optional<std::size_t> send_nonblocking(int descriptor, std::string_view bytes) {
  for (;;) {
    const auto sent = ::send(descriptor, bytes.data(), bytes.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent >= 0) return static_cast<std::size_t>(sent);
    if (errno == EAGAIN || errno == EWOULDBLOCK) return 0;
    if (errno != EINTR) return std::nullopt;
  }
}

client_socket::client_socket(broker_context& context, caf::io::connection_handle handle,
                             std::unique_ptr<understudy::tls_channel> tls)
    : context_(context),
      handle_(handle),
      tls_(std::move(tls)),
      reading_since_(context.resume_count()) {
  set_read_size(read_size_min);
}

std::size_t client_socket::allocated_bytes() const {
  constexpr std::size_t queue_entry_bytes = 64;
  return queued_bytes_ + queue_.size() * queue_entry_bytes + sealed_.capacity() + read_size_ -
         read_size_min;
}

void client_socket::set_read_size(std::size_t bytes) {
  read_size_ = bytes;
  context_.configure_read(handle_, caf::io::receive_policy::at_most(bytes));
}

std::optional<std::string_view> client_socket::receive(std::string_view bytes, std::string& scratch,
                                                       bool may_grow) {
  active_ = true;
  if (may_grow && bytes.size() == read_size_ && read_size_ < read_size_max)
    set_read_size(std::min(read_size_ * 4, read_size_max));
  if (!tls_ || state_ == state::lingering) return bytes;  // Input is discarded while lingering.
  scratch.clear();
  const auto tls_state = tls_->receive(bytes, scratch, sealed_);
  if (!sealed_.empty()) (void)send_bytes(sealed_);  // The next reply notices a broken socket.
  if (tls_state == understudy::tls_state::failed) return std::nullopt;
  return scratch;
}

void client_socket::on_transferred(std::size_t remaining) {
  write_progress_ = active_ = true;
  bytes_in_caf_ = remaining;
  if (remaining != 0) return;
  (void)flush_queue(descriptor());  // CAF's next write notices a broken socket.
  if (!queue_.empty()) return pass_piece_to_caf();
  context_.ack_writes(handle_, false);
  flushing_scribe_.reset();
}

bool client_socket::send(std::string& output) {
  if (!tls_) return send_bytes(output);
  tls_->seal(output, sealed_);
  clear_output(output);
  return send_bytes(sealed_);
}

/// Sends or buffers `bytes` unchanged, and clears `bytes`.
bool client_socket::send_bytes(std::string& bytes) {
  const bool was_idle = buffered_bytes() == 0;
  const auto sent = was_idle ? send_nonblocking(descriptor(), bytes) : std::size_t{0};
  if (!sent) return false;
  if (*sent < bytes.size()) {
    queued_bytes_ += bytes.size();
    // A small string is copied, because the string may have a much larger capacity.
    queue_.push_back(bytes.size() > retained_output_bytes ? std::move(bytes) : std::string{bytes});
    drop_from_queue(*sent);
    if (was_idle) {
      context_.ack_writes(handle_, true);
      if (auto* scribe = context_.find_scribe(handle_)) flushing_scribe_.reset(scribe);
      write_progress_ = true;  // The client gets a full second before it counts as stalled.
      pass_piece_to_caf();
    }
  }
  clear_output(bytes);
  return true;
}

/// Sends as much of the queue as `socket` accepts. Returns false if the socket is broken.
bool client_socket::flush_queue(int socket) {
  while (!queue_.empty()) {
    const auto rest = std::string_view{queue_.front()}.substr(queue_offset_);
    const auto sent = send_nonblocking(socket, rest);
    if (!sent) return false;
    if (*sent > 0) stalled_seconds_ = 0;
    drop_from_queue(*sent);
    if (*sent < rest.size()) break;
  }
  return true;
}

void client_socket::pass_piece_to_caf() {
  const auto piece = std::string_view{queue_.front()}.substr(queue_offset_, caf_piece_bytes);
  context_.write(handle_, piece.size(), piece.data());
  context_.flush(handle_);
  bytes_in_caf_ = piece.size();
  drop_from_queue(piece.size());
}

/// Removes `bytes` from the first string of the queue.
void client_socket::drop_from_queue(std::size_t bytes) {
  queue_offset_ += bytes;
  if (queue_offset_ < queue_.front().size()) return;
  queued_bytes_ -= std::exchange(queue_offset_, 0);
  queue_.pop_front();
}

client_socket::send_result client_socket::send_detached(std::string& output) {
  // The replies in CAF's buffer must go out first.
  if (flushing_scribe_ && !flushing_scribe_->unique()) return send_result::would_block;
  flushing_scribe_.reset();
  if (!flush_queue(duplicate_.get())) return send_result::broken;
  if (!queue_.empty()) return send_result::would_block;
  if (tls_ && sealed_.empty()) tls_->seal(std::exchange(output, {}), sealed_);
  auto& unsent = tls_ ? sealed_ : output;
  const auto sent = send_nonblocking(duplicate_.get(), unsent);
  if (!sent) return send_result::broken;
  unsent.erase(0, *sent);
  if (*sent > 0) stalled_seconds_ = 0;
  return unsent.empty() && output.empty() ? send_result::complete : send_result::would_block;
}

/// Tells a TLS client that the replies are complete. Does nothing if replies are still unsent.
void client_socket::send_close_notify() {
  if (!tls_ || flushing_scribe_ || !queue_.empty() || !sealed_.empty()) return;
  std::string alert;
  tls_->close(alert);
  if (!alert.empty())
    (void)send_nonblocking(state_ == state::detached ? duplicate_.get() : descriptor(), alert);
}

void client_socket::pause_reading() {
  if (paused_at_ || state_ == state::detached || !context_.polling_started(reading_since_)) return;
  paused_at_ = context_.resume_count();
  context_.halt(handle_);
}

bool client_socket::resume_reading() {
  if (!paused_at_) return true;
  if (*paused_at_ == context_.resume_count()) return false;
  paused_at_.reset();
  if (state_ == state::detached) return true;
  reading_since_ = context_.resume_count();
  context_.trigger(handle_);
  return true;
}

void client_socket::shrink_read_buffer() {
  sealed_.shrink_to_fit();
  if (read_size_ <= read_size_min) return;
  set_read_size(read_size_min);
  if (auto* scribe = context_.find_scribe(handle_)) {
    scribe->rd_buf().resize(read_size_min);
    scribe->rd_buf().shrink_to_fit();
  }
}

bool client_socket::detach() {
  duplicate_ = understudy::owned_socket{::fcntl(descriptor(), F_DUPFD_CLOEXEC, 0)};
  if (!duplicate_) return false;
  state_ = state::detached;
  return true;
}

void client_socket::begin_linger() {
  state_ = state::lingering;
  active_ = true;
  stalled_seconds_ = 0;
  send_close_notify();
  (void)::shutdown(descriptor(), SHUT_WR);
}

void client_socket::discard_unsent() {
  const int socket = state_ == state::detached ? duplicate_.get() : descriptor();
  while (!queue_.empty()) drop_from_queue(queue_.front().size() - queue_offset_);
  const linger reset{1, 0};
  (void)::setsockopt(socket, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
  if (flushing_scribe_) (void)::shutdown(socket, SHUT_RDWR);  // Makes CAF's next write fail.
}

bool client_socket::close() {
  send_close_notify();
  if (state_ == state::detached) return true;  // The destructor closes the duplicate.
  if (!context_.polling_started(reading_since_)) return false;
  context_.close(handle_);
  return true;
}

std::uint32_t client_socket::count_stalled_second() {
  const bool progressed =
      state_ == state::open && (std::exchange(write_progress_, false) || buffered_bytes() == 0);
  stalled_seconds_ = progressed ? 0 : stalled_seconds_ + 1;
  return stalled_seconds_;
}

}  // namespace kv
