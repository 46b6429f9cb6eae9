#pragma once
/// The sockets of clients in a live node. CAF's event loop polls them, but neither reads nor writes
/// them: a CAF broker would give each connection buffers that never shrink, and would close a
/// socket as soon as the client has shut down its side. With TLS, a tls_acceptor takes the new
/// connections, and the streams encrypt and decrypt all bytes.

#include "runtime/node/context.hpp"
#include "runtime/ports/sockets.hpp"

namespace understudy {

class live_sockets final : public sockets {
 public:
  explicit live_sockets(std::weak_ptr<const node_context> node) : node_(std::move(node)) {}

  result<std::unique_ptr<stream_listener>> listen(const endpoint& address,
                                                  const options& settings) override;

 private:
  std::weak_ptr<const node_context> node_;
};

}  // namespace understudy
