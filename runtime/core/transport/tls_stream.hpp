#pragma once
/// Adapts a tls_channel to KJ's streams, for the HTTP client and for joins.

#include "runtime/core/transport/tls_channel.hpp"

#include <kj/async-io.h>

#include <memory>
#include <string>

namespace understudy {

/// Returns an exception which says that TLS has failed for `reason`.
kj::Exception tls_exception(const std::string& reason,
                            kj::Exception::Type type = kj::Exception::Type::DISCONNECTED);
/// Returns true if `error` comes from tls_exception().
bool is_tls_exception(const kj::Exception& error);

/// A stream that encrypts another stream. The end of the socket counts as the end of the stream
/// even without close_notify, because the length of a message reveals a truncation.
class tls_stream final : public kj::AsyncIoStream {
 public:
  /// `hello` holds the bytes that `channel` has already produced for the socket.
  tls_stream(kj::Own<kj::AsyncIoStream> socket, std::unique_ptr<tls_channel> channel,
             std::string hello);

  /// Completes the channel's handshake. Must resolve before any read or write.
  kj::Promise<void> finish_handshake();

  kj::Promise<std::size_t> tryRead(void* into, std::size_t size_min, std::size_t size_max) override;
  kj::Promise<void> write(const void* data, std::size_t size) override;
  kj::Promise<void> write(kj::ArrayPtr<const kj::ArrayPtr<const kj::byte>> pieces) override;
  kj::Promise<void> whenWriteDisconnected() override { return socket_->whenWriteDisconnected(); }
  void shutdownWrite() override { socket_->shutdownWrite(); }

 private:
  kj::Promise<void> receive();
  kj::Promise<void> flush();

  kj::Own<kj::AsyncIoStream> socket_;
  std::unique_ptr<tls_channel> channel_;
  kj::Array<char> buffer_ = kj::heapArray<char>(16u << 10);
  std::string plaintext_;
  std::string outgoing_;
  bool has_input_ended_ = false;
};

}  // namespace understudy
