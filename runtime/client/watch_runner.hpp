#pragma once
/// Keeps one watch connected to a stream of server-sent events, on the client's thread.
///
/// The runner moves to another node after an error, after the event `stale`, and after 15 s of
/// silence, which means that three of the node's keep-alive comments are missing. Each new stream
/// starts with the current state, or for a query with a cursor after the last event.

#include "runtime/client/node_pool.hpp"

#include <array>

namespace understudy::outside {

class watch_runner {
 public:
  watch_runner(node_pool& pool, const cluster_access& access,
               std::shared_ptr<detail::watch_state> watch)
      : pool_(pool), access_(access), watch_(std::move(watch)), read_(*encode_call(watch_->read)) {}

  /// Resolves once the watch has been cancelled. The runner must outlive the promise.
  kj::Promise<void> run();

 private:
  kj::Promise<void> wait_for_cancellation();
  kj::Promise<void> reconnect_forever();
  /// Resolves to true if a node has started the stream.
  kj::Promise<bool> open_stream();
  /// Resolves when the stream has ended or has become useless.
  kj::Promise<void> read_events();
  /// Returns false if the runner should leave the node.
  bool handle_event(const server_event& event);
  /// Reports `failed` if no retry can help. Always returns false.
  bool report_if_final(const attempt_result& failed);
  void deliver(bool is_stale);

  node_pool& pool_;
  const cluster_access& access_;
  std::shared_ptr<detail::watch_state> watch_;
  encoded_call read_;
  node_pool::attempt at_;
  event_parser parser_;
  std::array<char, 16u << 10> buffer_{};
  std::string state_;  ///< The last known state as a stream message, or empty before the first.
  std::optional<std::string> cursor_;  ///< The id of the last event.
  bool is_stale_ = false;
  unsigned failures_ = 0;
  std::string reported_error_;
};

}  // namespace understudy::outside
