#include "runtime/live/net/join/frame_stream.hpp"

#include "runtime/core/transport/tls_stream.hpp"

#include <algorithm>

namespace understudy {

frame_stream::frame_stream(io_loop& io, owned_socket socket, std::chrono::milliseconds timeout,
                           std::size_t bytes_max)
    : io_(io),
      stream_(io.stream_of(std::move(socket))),
      deadline_(std::chrono::steady_clock::now() + timeout),
      reader_({.bytes_max = bytes_max}) {}

kj::Promise<status> frame_stream::secure_as_client(tls_credentials_ptr credentials,
                                                   tls_purpose purpose) {
  std::string hello;
  auto channel = std::make_unique<tls_channel>(std::move(credentials), "", hello, purpose);
  return secure(std::move(channel), std::move(hello));
}

kj::Promise<status> frame_stream::secure_as_server(tls_credentials_ptr credentials) {
  const auto demand = client_certificate::required_unless_joining;
  return secure(std::make_unique<tls_channel>(std::move(credentials), demand), "");
}

/// Wraps the stream in `channel`, and runs the handshake. `hello` holds a client's first bytes.
kj::Promise<status> frame_stream::secure(std::unique_ptr<tls_channel> channel, std::string hello) {
  tls_ = channel.get();
  auto secured = kj::heap<tls_stream>(kj::mv(stream_), std::move(channel), std::move(hello));
  auto finished = run([&] { return secured->finish_handshake(); });
  stream_ = kj::mv(secured);
  return finished;
}

kj::Promise<status> frame_stream::send(const frame& f) {
  std::vector<char> bytes;
  append_frame(bytes, f);
  // The write refers to the bytes, so the promise keeps them. Moving a vector keeps its buffer.
  return run([&] { return stream_->write(bytes.data(), bytes.size()); }).attach(std::move(bytes));
}

kj::Promise<result<frame>> frame_stream::receive() {
  const auto read_block = [this] {
    return stream_->read(block_.data(), 1, block_.size()).then([this](std::size_t size) {
      block_size_ = size;
    });
  };
  return run(read_block).then([this](status read) -> kj::Promise<result<frame>> {
    if (!read) return result<frame>{read.error()};

    // The reader keeps an incomplete frame from block to block. Only the first frame counts.
    frame first;
    bool is_malformed = false;
    const auto error = reader_.consume(
        std::span{block_}.first(block_size_),
        [&](frame f) {
          if (first.empty()) first = std::move(f);
        },
        [&](frame_error) { is_malformed = true; });
    if (!first.empty()) return result<frame>{first};

    // Read on while the input may still become a valid frame.
    if (!is_malformed && error == frame_error::none) return receive();
    return result<frame>{{errc::unreachable, "the peer does not speak the protocol between nodes"}};
  });
}

kj::Promise<result<frame>> frame_stream::exchange(const frame& request) {
  return send(request).then([this](status) { return receive(); });
}

kj::Promise<status> frame_stream::run(const std::function<kj::Promise<void>()>& step) {
  auto on_error = [this](kj::Exception&&) -> status {
    if (tls_ && tls_->state() == tls_state::failed)
      return failure{errc::invalid_config, tls_->error()};
    return failure{errc::unreachable, "the peer closed the connection"};
  };
  auto on_deadline = []() -> status { return failure{errc::unreachable, silent_peer_text}; };

  // evalNow() turns an exception of `step` itself into a rejected promise.
  return kj::evalNow(step)
      .then([]() -> status { return done{}; }, kj::mv(on_error))
      .exclusiveJoin(io_.at(deadline_).then(kj::mv(on_deadline)));
}

bool is_accepted_by(const cluster_view& view, const tls_channel& tls) {
  return view.accepts_key(tls.peer_key_hash(), has_pinned_key(tls.peer_names())) &&
         !view.has_revoked_name(tls.peer_names(), tls.peer_key_hash(), tls.peer_issued_ms());
}

bool is_node_of_cluster(const tls_channel& tls, const std::string& cluster) {
  // With an empty node name, the certificate name is the suffix that all nodes share.
  const auto suffix = node_certificate_name(cluster, "");
  return std::ranges::any_of(tls.peer_names(),
                             [&](const std::string& name) { return name.ends_with(suffix); });
}

}  // namespace understudy
