#pragma once
/// Checks that every message between two leader-follower partitions is handled exactly once and in
/// order. The checker observes the committed changes of all replicas, and so sees only what a
/// failover cannot undo. For each channel:
///
/// - A message is handled only after its sender has committed the message.
/// - After message N, the receiver has run exactly N handlers. A duplicate raises the count, and a
///   skipped or overtaken message lowers the count.
/// - The sender erases a message only after the receiver has committed its handling.
///
/// The checker also covers what entities promise on top of the messages:
///
/// - An open request ends in the same entry as its one reply, and never without a reply.
/// - When a flow has succeeded, each started step is done. When a flow has failed, each started
///   step is undone, in reverse order, and after all its answers have arrived.

#include <understudy/commit_hook.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace understudy {

class message_checker {
 public:
  void observe(const commit_event& event);
  /// Returns the first violation, or nullopt.
  const std::optional<std::string>& violation() const { return violation_; }

 private:
  struct channel {
    std::uint64_t sent = 0;
    std::uint64_t handled = 0;
  };

  void observe_record(const commit_event& event, std::string_view key, std::string_view value);
  void check_open_requests(const commit_event& event);

  /// By the sending and the receiving partition, each as `SERVICE/PARTITION`.
  std::map<std::pair<std::string, std::string>, channel> channels_;
  /// For each open request that was ever committed, by the service and the stored key: the
  /// serialized record.
  std::map<std::pair<std::string, std::string>, std::string> open_requests_;
  std::optional<std::string> violation_;
};

}  // namespace understudy
