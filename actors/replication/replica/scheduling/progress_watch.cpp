#include "actors/replication/replica/scheduling/progress_watch.hpp"

#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace understudy {

namespace {

/// The watch counts samples instead of time, so that a pause of the event loop or of the disk
/// counts as one sample, however long the pause is.
constexpr int samples_per_stall = 10;

/// Watches one stage of a replica. Its pending timer or work item owns it.
///
/// check() takes a sample, the *mark*. If the mark has not changed, the watch waits until the disk
/// has responded, and only then schedules the next sample. After `samples_per_stall` equal marks in
/// a row, the disk cannot be the cause, and the replica counts as stalled.
class progress_watch : public std::enable_shared_from_this<progress_watch> {
 public:
  progress_watch(node_actor& self, actor_key replica, const char* work,
                 std::function<progress_mark()> sample)
      : self_(self), replica_(replica), work_(work), sample_(std::move(sample)) {}

  void schedule_check() {
    const auto& timeouts = self_.node().timing;
    // Some stages advance only on the replica's heartbeats, which are rare while it is quiescent.
    const auto limit = std::max<duration>(
        {timeouts.stall_timeout, timeouts.heartbeat_timeout, std::chrono::seconds{2}});
    self_.after(std::max<duration>(limit / samples_per_stall, timeouts.leader_heartbeat),
                [watch = shared_from_this()] { watch->check(); });
  }

 private:
  void check() {
    const auto previous = std::exchange(mark_, sample_());
    const bool stands_still = mark_ && mark_ == previous;
    if (stands_still) {
      // The disk may be the cause, so the next sample waits until the disk has responded.
      ++repeats_;
      if (repeats_ < samples_per_stall) {
        probe_log_lane();
        await_disk(/*position=*/0);
        return;
      }

      // The disk has responded every time, so the replica itself is stuck.
      post(self_.node().registry->find(partition_manager_key()), replica_stalled{replica_, work_});
    }
    repeats_ = 0;
    schedule_check();
  }

  /// Continues once the disk has finished the work items that are queued now. Lanes are FIFO, so
  /// an empty work item on each lane suffices.
  void await_disk(std::size_t position) {
    constexpr std::array lanes{lane::bulk, lane::sync, lane::log};
    if (position == lanes.size()) return schedule_check();
    self_.run_on_lane(
        lanes[position], [] { return done{}; },
        [watch = shared_from_this(), position](done) { watch->await_disk(position + 1); });
  }

  /// Reports a stalled disk unless an empty work item passes the log lane within the request
  /// timeout.
  ///
  /// The other lanes prove nothing, because a bulk work item may take long on a good disk. The
  /// delay is that long because the notice makes the node unready, which a disk that is merely
  /// saturated must not do.
  void probe_log_lane() {
    disk_awaited_since_ = self_.now();
    report_stalled_disk(*disk_awaited_since_, self_.node().timing.request_timeout);
    self_.run_on_lane(
        lane::log, [] { return done{}; },
        [watch = shared_from_this()](done) { watch->disk_awaited_since_.reset(); });
  }

  /// Names the disk in the status for as long as the wait that began at `since` lasts. The sync
  /// times cannot show this fault, because they count only the syncs that have ended.
  void report_stalled_disk(time_point since, duration delay) {
    const duration interval = self_.node().timing.election_timeout_min;
    self_.after(delay, [watch = shared_from_this(), since, interval] {
      if (watch->disk_awaited_since_ != since) return;

      // The notice expires by itself, so it is renewed for as long as the wait lasts.
      const auto& node = watch->self_.node();
      const auto now = watch->self_.now();
      const auto length = std::chrono::duration_cast<std::chrono::milliseconds>(now - since);
      node.notices->replace("stalled disk", {findings::disk_stalled({node.name}, length)},
                            now + 2 * interval);
      watch->report_stalled_disk(since, interval);
    });
  }

  node_actor& self_;
  actor_key replica_;
  const char* work_;
  std::function<progress_mark()> sample_;
  progress_mark mark_;  ///< The latest sample.
  int repeats_ = 0;     ///< How many samples in a row have equaled their predecessor.
  std::optional<time_point> disk_awaited_since_;  ///< Set while probe_log_lane() waits.
};

}  // namespace

void watch_progress(node_actor& self, actor_key replica, const char* work,
                    std::function<progress_mark()> sample) {
  std::make_shared<progress_watch>(self, replica, work, std::move(sample))->schedule_check();
}

progress_mark write_progress_of(const change_log& log) {
  // A full disk is expected to write nothing.
  if (log.is_full() || log.durable_index() >= log.last_index()) return std::nullopt;
  return log.durable_index().value;
}

}  // namespace understudy
