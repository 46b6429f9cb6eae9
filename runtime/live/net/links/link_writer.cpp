#include "runtime/live/net/links/link_writer.hpp"

#include <caf/io/abstract_broker.hpp>

#include <sys/socket.h>

namespace understudy {

namespace {

/// The size of the chunk for one system call.
constexpr std::size_t bytes_per_send_max = 256u << 10;
/// The bytes after which write() lets other actors run.
constexpr std::size_t bytes_per_write_max = 1u << 20;

}  // namespace

void link_writer::open() {
  blocked_ = false;
  send_queue_.open();
}

void link_writer::close() {
  stager_.clear();
  blocked_ = false;
  send_queue_.close();
}

bool link_writer::write(caf::io::abstract_broker& broker, link_connection& link) {
  // The frames stay in the bounded queue while CAF's buffer holds bytes (backpressure).
  if (blocked_) return false;
  send_queue_.drain_into(stager_);

  for (std::size_t written = 0; !stager_.empty();) {
    if (written >= bytes_per_write_max) return true;
    const auto chunk = next_chunk(link);
    const auto sent =
        ::send(link.descriptor, chunk.data(), chunk.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    // An error is left to CAF, which gets the same error and reports the connection as closed.
    const auto accepted = sent < 0 ? std::size_t{0} : static_cast<std::size_t>(sent);
    count_written(accepted);
    written += accepted;

    // The socket is full. CAF sends the rest of the chunk, and on_transferred() unblocks the
    // writer.
    if (accepted < chunk.size()) {
      const auto handle = caf::io::connection_handle::from_int(link.descriptor);
      broker.write(handle, chunk.size() - accepted, chunk.data() + accepted);
      blocked_ = true;
      broker.flush(handle);
      return false;
    }
  }
  return false;
}

/// Returns the next bytes for the socket, which stay valid until the next call.
std::string_view link_writer::next_chunk(link_connection& link) {
  plaintext_.clear();
  stager_.fill(plaintext_, bytes_per_send_max);
  unwritten_bytes_ = plaintext_.size();

  if (!link.tls) return {plaintext_.data(), plaintext_.size()};
  sealed_.clear();
  link.tls->seal({plaintext_.data(), plaintext_.size()}, sealed_);
  return sealed_;
}

bool link_writer::on_transferred(std::size_t written, std::size_t remaining) {
  count_written(written);
  if (remaining != 0) return false;
  blocked_ = false;
  return true;
}

void link_writer::count_written(std::size_t bytes) {
  // TLS adds bytes of its own, which the send queue has never counted.
  const auto plaintext_bytes = std::min(bytes, unwritten_bytes_);
  unwritten_bytes_ -= plaintext_bytes;
  send_queue_.on_written(plaintext_bytes);
  bytes_sent_.add(static_cast<double>(bytes));
}

}  // namespace understudy
