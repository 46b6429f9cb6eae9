#pragma once
/// Carries one call through its attempts, on the client's thread.
///
/// A write is *in doubt* once a node may have received the write without reporting the outcome.
/// Only a reply ends the doubt. A later rejection does not, even by the handler, because the
/// earlier attempt may still wait in a stopped node and be executed afterwards.

#include "runtime/client/node_pool.hpp"

#include <functional>

namespace understudy::outside {

/// Returns the time that `call` may take.
inline std::chrono::milliseconds timeout_of(const encoded_call& call,
                                            const cluster_access& access) {
  return detail::timeout_or(call.options.timeout, access.timeout);
}

class call_runner {
 public:
  call_runner(encoded_call call, capnp::StructSchema reply)
      : call_(std::move(call)), reply_(reply) {}

  /// Resolves to the outcome by `deadline`. The runner must outlive the promise.
  /// @param on_accepted is called at most once, when the call starts to wait for a late reply.
  kj::Promise<call_outcome> run(node_pool& pool, const cluster_access& access,
                                kj::TimePoint deadline, std::function<void()> on_accepted);
  /// Returns the outcome of a call that ends now, without a reply.
  call_outcome abandon(message::Reason reason, const std::string& text) const;
  /// Closes the connection. The promise of run() must have been destroyed.
  void disconnect() { at_.close(); }

 private:
  kj::Promise<call_outcome> attempt_until_final(node_pool& pool, const cluster_access& access);
  /// Returns the outcome of the call, or makes the next attempt after the attempt `ended`.
  kj::Promise<call_outcome> after_attempt(node_pool& pool, const cluster_access& access,
                                          attempt_result ended);
  kj::Promise<attempt_result> attempt_once(node_pool& pool, kj::Duration timeout);
  kj::Promise<attempt_result> send(node_pool& pool, routed_call& routed, kj::Duration timeout);
  std::int64_t seconds_to_wait(const routed_call& routed, kj::Duration attempt_timeout) const;
  attempt_result on_connection_error(const node_pool& pool, const kj::Exception& error);
  /// Steers the next attempt away from the node of an attempt that has ended for `reason`.
  void leave_node(node_pool& pool, message::Reason reason);
  bool is_write_in_flight() const { return resend_ != resend_rule::read && at_.is_sent; }

  encoded_call call_;
  capnp::StructSchema reply_;
  node_pool::attempt at_;
  /// The rule of the request in `at_`. The request for the service directory is a read.
  resend_rule resend_ = resend_rule::read;
  std::function<void()> on_accepted_;  ///< Null once it has been called.
  bool is_in_doubt_ = false;
  bool suits_any_node_ = false;  ///< See routed_call. Applies to the request in `at_`.
  bool stays_at_node_ = false;   ///< True if the next attempt goes to the node of the last attempt.
  /// The start of the first attempt in doubt, or else of the latest attempt.
  kj::TimePoint sent_at_ = kj::origin<kj::TimePoint>();
  kj::TimePoint deadline_ = kj::origin<kj::TimePoint>();
  unsigned failures_ = 0;
  unsigned lost_connections_ = 0;
  std::string last_error_;
};

}  // namespace understudy::outside
