#pragma once
/// Detects poison work: a request, message, timer, effect or periodic task whose handler ends the
/// process. Without this ledger, a failover would carry the work to one node after another.
///
/// 1. While a handler runs, a scope names its work (work_scope.hpp).
/// 2. If the handler crashes or hangs, the crash_recorder writes that work to the file `crashes`.
///    The busy heartbeats announce it to the other nodes before the process ends.
/// 3. The crash reporters (actors/heartbeat/crash_reporter.hpp) store and exchange the ledgers, for
///    the nodes that have missed the announcement or restart later.
/// 4. A node asks its ledger before it runs any work. Requests are parked for a minute
///    (pause_rules.hpp). Background work has no client that would retry it, so it gets a second
///    attempt, and is then parked for good.
///
/// The ledger is a set of crashes that merges by union, so reports may repeat and come in any
/// order.
///
/// The evidence is exact: a failover, a power loss or `kill -9` never counts against any work. The
/// ledger therefore does not detect work that the kernel's out-of-memory killer ends.

#include "runtime/node/crashes/crash_record.hpp"
#include "runtime/ports/busy_heartbeat.hpp"

#include <atomic>
#include <map>
#include <mutex>
#include <optional>

#include "messages/request.capnp.h"

namespace understudy {

struct node_context;

enum class crash_verdict : unsigned char {
  run,
  /// The work has crashed one node, and must wait, because it may already have crashed a second
  /// node. Suppose that a message crashes the leader a, and then the leader b, whose announcement
  /// is lost. Node b needs a moment to restart and report. The next leader waits that moment.
  wait,
  park,  ///< The work has crashed two nodes, or one node twice, and must not run again.
};

/// The crashes of all nodes that one node knows of. Thread-safe.
class crash_ledger {
 public:
  /// How many crashes of requests are remembered, and how many of background work.
  static constexpr std::ptrdiff_t crashes_per_kind_max = 128;
  /// How long work that has crashed one node waits, from the time when this node wants to run it.
  static constexpr duration second_attempt_delay = std::chrono::seconds{5};

  /// Merges `crash` into the ledger. Returns false if the ledger has learned nothing.
  bool add(const crash_record& crash, time_point now);
  /// Forgets the crashes of requests that no pause can depend on any longer.
  void expire(time_point now);
  /// Returns all crashes, oldest first. Later changes do not affect the result.
  std::shared_ptr<const std::vector<crash_record>> all() const;
  /// Returns false if no request can be parked. Takes no lock, because every request asks.
  bool has_crashed_requests() const { return has_crashed_requests_; }

  /// Notes a handler that a peer has seen blocking a third node, until `expires_at`. A node that
  /// has just started gets no link to a blocked node, and so none of its busy heartbeats.
  void add_relayed_handler(blocking_handler handler, time_point now, time_point expires_at);
  /// Drops the note about `node`, whose event loop runs again.
  void forget_relayed_handler(node_id node);
  /// Appends the handlers of the notes that have not expired to `out`.
  void append_relayed_handlers(std::vector<blocking_handler>& out, const clock& time);

  /// Decides whether this node may run the background work `work` now. The first call after a crash
  /// starts the wait, which lasts `second_attempt_delay` plus `extra_wait`.
  crash_verdict verdict(work_id work, const clock& time, duration extra_wait = {});
  /// Returns true if verdict() would return `park`. Starts no wait.
  bool is_parked(work_id work) const { return count_crashes(work) >= 2; }
  /// Returns true if the background work `work` has crashed a node at least once.
  bool has_crashed(work_id work) const { return count_crashes(work) > 0; }

 private:
  struct relayed_handler {
    blocking_handler handler;
    time_point started_at;
    time_point expires_at;
  };

  std::ptrdiff_t count_crashes(work_id work) const;
  void publish(std::vector<crash_record> next);

  std::atomic<bool> has_crashes_{false};
  std::atomic<bool> has_crashed_requests_{false};
  std::atomic<bool> has_relayed_handlers_{false};
  mutable std::mutex mutex_;
  /// Copy-on-write, because crashes are rare.
  std::shared_ptr<const std::vector<crash_record>> crashes_ =
      std::make_shared<std::vector<crash_record>>();
  /// The end of the wait for each piece of background work that has crashed one node.
  std::map<work_id, time_point> second_attempt_at_;
  std::map<node_id, relayed_handler> relayed_;
};

/// Why a request must not run.
struct parked_request {
  message::Reason reason;
  std::string text;
};

/// Returns why `node` must not run `request`, or nullopt if it may.
std::optional<parked_request> check_parked(const node_context& node, const running_work& request);

/// Adds the crash that a dying peer has announced to the ledger of `node`. Thread-safe.
void accept_announced_crash(const node_context& node, const crash_record& crash);

/// Tells the crash reporter that accept_announced_crash() has changed the ledger.
struct crash_announced {};

inline actor_key crash_reporter_key() {
  return actor_key_of("crash reporter");
}

}  // namespace understudy
