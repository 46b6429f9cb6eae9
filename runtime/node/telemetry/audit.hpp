#pragma once
/// The audit trail: one line for each action of an operator and for each destructive request.
///
///     audit: time=2031-05-04T12:00:00Z node=a user=ann client=10.0.0.9:4711 result=ok action=...
///
/// Only the action contains a client's text, so it comes last. The log sink escapes the prefix in
/// every other place (runtime/live/output/live_log_sink.hpp).

#include "runtime/node/context.hpp"

#include <atomic>
#include <string>

namespace understudy {

/// One action. Writes its line when the result is known, or else on destruction. Thread-safe.
class audit_record {
 public:
  /// The value of `result` in the line.
  enum class outcome {
    ok,       ///< The action has succeeded.
    failed,   ///< The client has received an error.
    unknown,  ///< The action may or may not have taken effect.
  };

  /// `user` is empty for an anonymous client. `client` is the client's address.
  audit_record(const node_context& node, const std::string& user, const std::string& client,
               std::string action);
  ~audit_record() { finish(outcome::unknown); }

  /// Writes the line. Only the first call has an effect.
  void finish(outcome result);

 private:
  std::shared_ptr<log_sink> log_;
  std::string head_;  ///< The line up to the result.
  std::string action_;
  std::atomic<bool> is_written_ = false;
};

}  // namespace understudy
