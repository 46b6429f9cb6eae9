#include "runtime/net/links/link_writer.hpp"

#include <caf/io/abstract_broker.hpp>

#include <sys/socket.h>

namespace understudy {

namespace {

constexpr std::size_t bytes_per_send_max = 256u << 10;
constexpr std::size_t bytes_per_write_max = 1u << 20;

}  // namespace

void link_writer::open() {
  blocked_ = false;
  outbox_.open();
}

void link_writer::close() {
  stager_.clear();
  blocked_ = false;
  outbox_.close();
}

bool link_writer::write(caf::io::abstract_broker& broker, caf::io::connection_handle handle) {
  if (blocked_) return false;
  outbox_.drain_into(stager_);
  for (std::size_t written = 0; !stager_.empty();) {
    if (written >= bytes_per_write_max) return true;
    auto& buffer = broker.wr_buf(handle);
    stager_.fill(buffer, bytes_per_send_max);
    const auto sent = ::send(static_cast<int>(handle.id()), buffer.data(), buffer.size(),
                             MSG_DONTWAIT | MSG_NOSIGNAL);
    // An error is left to CAF, which gets the same error and reports the connection as closed.
    const auto accepted = sent < 0 ? std::size_t{0} : static_cast<std::size_t>(sent);
    count_written(accepted);
    written += accepted;
    if (accepted < buffer.size()) {
      buffer.erase(buffer.begin(), buffer.begin() + static_cast<std::ptrdiff_t>(accepted));
      blocked_ = true;
      broker.flush(handle);
      return false;
    }
    buffer.clear();
  }
  return false;
}

bool link_writer::on_transferred(std::size_t written, std::size_t remaining) {
  count_written(written);
  if (remaining != 0) return false;
  blocked_ = false;
  return true;
}

void link_writer::count_written(std::size_t bytes) {
  outbox_.on_written(bytes);
  bytes_sent_.add(static_cast<double>(bytes));
}

}  // namespace understudy
