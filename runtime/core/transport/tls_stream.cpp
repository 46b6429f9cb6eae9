#include "runtime/core/transport/tls_stream.hpp"

#include <sys/socket.h>

namespace understudy {

namespace {

/// KJ's exceptions have no error code, so the name of their source file serves as a tag.
constexpr std::string_view tls_origin = "understudy-tls";

}  // namespace

kj::Exception tls_exception(const std::string& reason, kj::Exception::Type type) {
  return {type, tls_origin.data(), __LINE__, kj::str("TLS: ", reason.c_str())};
}

bool is_tls_exception(const kj::Exception& error) {
  return error.getFile() != nullptr && error.getFile() == tls_origin;
}

tls_stream::tls_stream(kj::Own<kj::AsyncIoStream> socket, std::unique_ptr<tls_channel> channel,
                       std::string hello)
    : socket_(kj::mv(socket)), channel_(std::move(channel)), outgoing_(std::move(hello)) {}

kj::Promise<void> tls_stream::finish_handshake() {
  if (has_input_ended_)
    return tls_exception("the peer closed the connection during the handshake; see the peer's log");

  // The handshake is over, but its last message may still have to leave.
  if (channel_->state() != tls_state::handshaking) return flush();

  // Send this side's messages, and wait for the peer's.
  return flush().then([this] { return receive(); }).then([this] { return finish_handshake(); });
}

kj::Promise<std::size_t> tls_stream::tryRead(void* into, std::size_t size_min,
                                             std::size_t size_max) {
  // A result below `size_min` tells the caller that the stream has ended.
  const bool may_receive_more = !has_input_ended_ && channel_->state() != tls_state::closed;
  if (plaintext_.size() < size_min && may_receive_more)
    return receive().then(
        [this, into, size_min, size_max] { return tryRead(into, size_min, size_max); });

  const auto count = plaintext_.copy(static_cast<char*>(into), size_max);
  plaintext_.erase(0, count);
  return count;
}

/// Reads once from the socket, and appends what the channel decrypts to `plaintext_`.
kj::Promise<void> tls_stream::receive() {
  return socket_->tryRead(buffer_.begin(), 1, buffer_.size())
      .then([this](std::size_t count) -> kj::Promise<void> {
        has_input_ended_ = count == 0;
        const auto state = channel_->receive({buffer_.begin(), count}, plaintext_, outgoing_);
        if (state != tls_state::failed) return kj::READY_NOW;

        // Send the alert if the socket has room. The connection ends in any case.
        (void)::send(socket_->getFd().orDefault(-1), outgoing_.data(), outgoing_.size(),
                     MSG_NOSIGNAL);
        return tls_exception(channel_->error());
      });
}

kj::Promise<void> tls_stream::write(const void* data, std::size_t size) {
  channel_->seal({static_cast<const char*>(data), size}, outgoing_);
  return flush();
}

kj::Promise<void> tls_stream::write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) {
  // Join the pieces, or each would become a TLS record of its own.
  std::string joined;
  for (const auto& piece : pieces) joined.append(piece.asChars().begin(), piece.size());
  return write(joined.data(), joined.size());
}

/// Writes the bytes that the channel has produced to the socket.
kj::Promise<void> tls_stream::flush() {
  if (channel_->state() == tls_state::failed) return tls_exception(channel_->error());
  if (outgoing_.empty()) return kj::READY_NOW;

  // The promise owns the bytes, because a read may append to `outgoing_` during the write.
  auto bytes = kj::heap<std::string>(std::exchange(outgoing_, {}));
  auto written = socket_->write(bytes->data(), bytes->size());
  return written.attach(kj::mv(bytes));
}

}  // namespace understudy
