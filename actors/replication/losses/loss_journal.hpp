#pragma once
/// The loss journal keeps the writes that a replica executed and must discard, so that an operator
/// can inspect or re-execute them. The replica first records each write here (as a "loss") and then
/// discards the write. The journal also tracks whether each write is really lost.
///
/// The journal is part of the replica's on-disk data and is used by one actor at a time. Disk
/// writes run in the background, on the executor's queue for log writes. Adding a loss is
/// idempotent (see loss_key), so a replica that was interrupted between journaling and discarding
/// an entry simply journals the entry again. A loss is tracked and counted as soon as the disk
/// write starts, because the replicas may commit the log entry after all before that disk write
/// completes.
///
/// A write turns out not to be lost if another replica kept the entry or the client's retry was
/// executed. The journal then appends a loss_update. Updates are written asynchronously, and are
/// derived from the log again after a crash. A failed write of updates is retried with the next
/// update, or after a bounded exponential backoff.
///
/// A separate process replays (re-executes) lost writes and stores the outcomes in files of its
/// own. While any write is lost, the journal reads those files every few seconds. The size of the
/// files is bounded (see loss_files.hpp). If add() reports a disk error, the losses do not count as
/// journaled.

#include "actors/replication/losses/loss_files.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>

#include <deque>
#include <map>

namespace understudy {

class loss_journal {
 public:
  /// Loads the journal from `directory`. Blocks, so call this function only from an executor work
  /// item or during startup.
  static result<std::unique_ptr<loss_journal>> open(const ports& node_ports, std::string directory,
                                                    std::uint64_t bytes_max);
  loss_journal(const loss_journal&) = delete;
  loss_journal& operator=(const loss_journal&) = delete;

  /// Called when the set of lost writes changes, and when an actor calls attach().
  using changed_callback = std::function<void(const loss_journal&)>;
  /// Makes `owner` the actor in whose context callbacks run. Pending add() calls of the previous
  /// owner still complete, but their callbacks are not called.
  void attach(caf::actor owner, changed_callback on_changed);

  /// Returns true if the discarded write `key` is durably recorded in the loss journal.
  bool contains(const loss_key& key) const;
  /// Records the discarded writes in `losses`, skipping those that the journal already holds. Once
  /// the records are durable, calls `callback` with the newly added losses. On failure, `callback`
  /// receives the disk error. `callback` runs in the actor that called attach().
  void add(std::vector<loss> losses, std::function<void(result<std::vector<loss>>)> callback);

  /// Returns true if any journaled write still counts as lost. Such a write may yet turn out to
  /// have survived.
  bool has_open_losses() const { return lost_count_ > 0; }
  /// Marks all journaled writes of a discarded log entry as survived, because the replication group
  /// committed the entry after all.
  void on_entry_survived(understudy::epoch epoch, log_index index);
  /// Marks a lost request as executed again, because a committed entry contains the client's retry.
  /// `changed` is true if the retry changed any record.
  void on_request_executed(session_id session, request_sequence sequence, bool changed);
  /// Calls `evaluate` for each write that still counts as lost, and records the returned state
  /// unless that state is LOST.
  void reevaluate(
      const std::function<loss_state(const loss_key&, session_id, request_sequence)>& evaluate);
  /// Returns true if no change to the state of a journaled write is waiting to be written to disk.
  bool is_idle() const { return pending_updates_.empty(); }

  std::size_t lost_count(loss_kind kind) const;
  std::uint64_t dropped_count() const { return dropped_; }

 private:
  struct tracked_loss {
    loss_kind kind;
    loss_state state;
    session_id session;
    request_sequence sequence;
    bool durable = false;
  };
  struct append_work {
    std::vector<std::string> entries;
    /// Keys of the discarded writes that `entries` records. Empty if `entries` holds only state
    /// updates of earlier losses.
    std::vector<loss_key> losses;
    status outcome = done{};
    std::uint64_t dropped = 0;
  };
  using request_id = std::pair<session_id, request_sequence>;

  loss_journal(const ports& node_ports, std::string directory, std::shared_ptr<loss_writer> writer)
      : disk_(node_ports.disk),
        directory_(std::move(directory)),
        executor_(node_ports.executor),
        clock_(node_ports.clock),
        writer_(std::move(writer)) {}

  /// Adds a discarded write to the in-memory table `losses_`. Returns false if the table already
  /// holds the write, whether or not its journal record is durable yet.
  bool track(const loss& record, bool durable);
  void untrack(const loss_key& key);
  /// Marks the losses of the pending append work items as durable or, after a disk error, forgets
  /// those losses. Handles the work items up to and including `last`, which the executor has
  /// finished.
  void complete_appends(const std::shared_ptr<append_work>& last);
  void record_update(const loss_key& key, loss_state state);
  void set_state(const loss_key& key, loss_state state);
  void update_counts(const loss_key& key, const tracked_loss& tracked, bool lost);
  void publish_updates();
  void write_updates();
  void schedule_update_retry();
  void schedule_replay_poll();
  void poll_replays();
  void notify_changed() const;
  task owner_task(std::function<void()> callback) const;
  void submit(std::shared_ptr<append_work> item, std::function<void()> callback);

  std::shared_ptr<disk> disk_;
  std::string directory_;
  std::shared_ptr<executor> executor_;
  std::shared_ptr<clock> clock_;
  std::shared_ptr<loss_writer> writer_;
  std::shared_ptr<const caf::actor> owner_;  ///< Each attach() replaces the pointer.
  changed_callback on_changed_;
  std::map<loss_key, tracked_loss> losses_;
  /// The writes that were acknowledged to a client and still count as lost, by client session and
  /// request number.
  std::multimap<request_id, loss_key> by_request_;
  /// Number of journaled writes that still count as lost, whether or not a client received an
  /// acknowledgement.
  std::size_t lost_count_ = 0;
  std::uint64_t dropped_ = 0;
  /// Running work items that append newly discarded writes to the journal files, in submission
  /// order.
  std::deque<std::shared_ptr<append_work>> pending_appends_;
  /// Changes to the state of journaled writes that are not yet durable.
  std::vector<loss_update> pending_updates_;
  bool writing_updates_ = false;
  /// Delay before retrying a failed disk write of `pending_updates_`. 0 if the last disk write
  /// succeeded.
  duration update_backoff_{0};
  /// True while the timer for retrying a failed disk write of `pending_updates_` is running.
  bool retry_scheduled_ = false;
  bool poll_scheduled_ = false;
};

}  // namespace understudy
