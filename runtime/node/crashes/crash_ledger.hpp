#pragma once
/// Remembers which code of the application has ended a process. Without this ledger, a failover or
/// a restart would carry the same work to one node after another.
///
/// 1. While a handler runs, a scope names its work (work_scope.hpp). Here, a *handler* is any code
///    of the application that a node calls, also a hook or a constructor.
/// 2. If the handler crashes or hangs, the crash_recorder writes that work to the file `crashes`.
///    The busy heartbeats announce it to the other nodes before the process ends.
/// 3. The crash reporters (runtime/node/crashes/crash_reporter.hpp) store and exchange the ledgers,
/// for
///    the nodes that have missed the announcement or restart later.
/// 4. Each node derives pauses from the crashes (pause_rules.hpp), and consults them before it runs
///    any handler (parking.hpp).
///
/// The ledger is a set of crashes that merges by union, so reports may repeat and come in any
/// order. The evidence is exact: a failover, a power loss or `kill -9` never counts against any
/// work.

#include "runtime/node/crashes/pause_rules.hpp"
#include "runtime/ports/busy_heartbeat.hpp"

#include <atomic>
#include <map>
#include <memory>
#include <mutex>

namespace understudy {

struct node_context;

/// The crashes of all nodes that one node knows of. Thread-safe.
class crash_ledger {
 public:
  static constexpr std::size_t crashes_max = 256;

  /// Sets the release that this node runs, and the time of its start. Call before add().
  void start(release_id own, time_point now);
  release_id release() const { return release_; }
  time_point started_at() const { return started_at_; }

  /// Merges `crashes` into the ledger. Returns false if the ledger has learned nothing. An old
  /// crash counts only together with a recent one of its class, so pass all crashes of a report
  /// at once.
  bool add(std::span<const crash_record> crashes, time_point now);
  /// Drops the crashes that no pause can depend on any longer. Returns true if there were any.
  bool expire(time_point now);
  /// Returns all crashes with their pauses, oldest first. Later changes do not affect the result.
  std::shared_ptr<const std::vector<crash_pause>> pauses() const;
  /// Returns all crashes, oldest first.
  std::vector<crash_record> crashes() const;
  /// Returns false if the rules have forgotten all crashes. Takes no lock, because all work asks.
  bool remembers_crashes() const { return remembers_crashes_.load(std::memory_order_relaxed); }

  /// Returns false if append_relayed_handlers() would add nothing. Takes no lock.
  bool has_relayed_handlers() const { return has_relayed_handlers_; }
  /// Notes a handler that a peer has seen blocking a third node, until `expires_at`. A node that
  /// has just started gets no link to a blocked node, and so none of its busy heartbeats.
  void add_relayed_handler(blocking_handler handler, time_point now, time_point expires_at);
  /// Drops the note about `node`, whose event loop runs again.
  void forget_relayed_handler(node_id node);
  /// Appends the handlers of the notes that have not expired to `out`.
  void append_relayed_handlers(std::vector<blocking_handler>& out, const clock& time);

 private:
  struct relayed_handler {
    blocking_handler handler;
    time_point started_at;
    time_point expires_at;
  };

  void publish(const std::vector<crash_record>& crashes, time_point now);

  release_id release_ = release_id::unknown;
  time_point started_at_;
  std::atomic<bool> remembers_crashes_{false};
  std::atomic<bool> has_relayed_handlers_{false};
  mutable std::mutex mutex_;
  /// Copy-on-write, because crashes are rare.
  std::shared_ptr<const std::vector<crash_pause>> pauses_ =
      std::make_shared<std::vector<crash_pause>>();
  std::map<node_id, relayed_handler> relayed_;
};

/// Adds the crash that a dying peer has announced to the ledger of `node`. Thread-safe.
void accept_announced_crash(const node_context& node, const crash_record& crash);

/// Tells the crash reporter that accept_announced_crash() has changed the ledger.
struct crash_announced {};

inline actor_key crash_reporter_key() {
  return actor_key_of("crash reporter");
}

}  // namespace understudy
