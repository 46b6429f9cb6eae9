#pragma once
/// A replica's loss journal. It notes entries before the replica gives them up, and follows whether
/// they are really lost.
///
/// Part of the replica's store and, like it, used by one role at a time; writes on the log's lane
/// of the executor. Noting the same loss twice changes nothing (loss_key), so that whoever was
/// interrupted between noting and giving up notes again. A loss is followed and counted as soon as
/// it is on its way to the disk, because its entry may be committed before anybody hears that it is
/// noted. A loss that turns out to be none, since another replica kept the entry or its client's
/// retry was executed, is marked; marks are written behind, and found anew from the log after a
/// crash. Those that a disk did not take are written again with the next ones, or by themselves
/// after a while that doubles up to a bound. Losses are replayed by another process, whose marks
/// are looked for every few seconds while anything is lost. Bounded by what its files may hold
/// (loss_files.hpp).
/// Errors: add() reports what the disk does; then nothing is noted.

#include "runtime/node/context.hpp"
#include "runtime/storage/loss_journal/loss_files.hpp"

#include <caf/actor.hpp>

#include <deque>
#include <map>

namespace understudy {

class loss_journal {
 public:
  /// Reads what is in the directory. Blocking: a job, or at start.
  static result<std::unique_ptr<loss_journal>> open(const ports& node_ports, std::string directory,
                                                    std::uint64_t bytes_max);
  ~loss_journal();
  loss_journal(const loss_journal&) = delete;
  loss_journal& operator=(const loss_journal&) = delete;

  /// Called when what is lost has changed, and when an owner is attached.
  using changed_callback = std::function<void(const loss_journal&)>;
  /// Names who owns the store from now on. What was asked for by the former owner is not answered,
  /// and noted all the same.
  void attach(caf::actor owner, changed_callback on_changed);

  /// Whether it is noted durably.
  bool contains(const loss_key& key) const;
  /// Notes those that are not noted; `then(outcome)` once they are durable, in the owner's context:
  /// the losses that were not before.
  void add(std::vector<loss> losses, std::function<void(result<std::vector<loss>>)> callback);

  /// Whether anything that was noted may yet turn out not to be lost.
  bool has_open_losses() const { return lost_count_ > 0; }
  /// This entry is committed after all: nothing of it is lost.
  void on_entry_survived(understudy::epoch epoch, log_index index);
  /// This request was executed by a committed entry, and changed something, or nothing.
  void on_request_executed(session_id session, request_sequence sequence, bool changed);
  /// Asks for each loss what has become of it. Nothing changes for those that are still lost.
  void reevaluate(
      const std::function<loss_state(const loss_key&, session_id, request_sequence)>& evaluate);
  /// True when no mark waits to be written.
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
  struct attachment {
    loss_journal* self;
    caf::actor owner;
  };
  struct append_job {
    std::vector<std::string> entries;
    std::vector<loss_key> losses;  ///< that these are, if they are no marks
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

  /// False: it is there, durable or on its way.
  bool track(const loss& record, bool durable);
  void untrack(const loss_key& key);
  /// The lane is through with these, the last of which is given.
  void complete_appends(const std::shared_ptr<append_job>& last);
  void record_update(const loss_key& key, loss_state state);
  void set_state(const loss_key& key, loss_state state);
  void update_counts(const loss_key& key, const tracked_loss& tracked, bool lost);
  void publish_updates();
  void write_updates();
  void schedule_update_retry();
  void schedule_replay_poll();
  void poll_replays();
  void notify_changed() const;
  void submit(std::shared_ptr<append_job> job, std::function<void(loss_journal&)> callback);

  std::shared_ptr<disk> disk_;
  std::string directory_;
  std::shared_ptr<executor> executor_;
  std::shared_ptr<clock> clock_;
  std::shared_ptr<loss_writer> writer_;
  std::shared_ptr<attachment> attachment_;
  changed_callback on_changed_;
  std::map<loss_key, tracked_loss> losses_;
  std::multimap<request_id, loss_key> by_request_;  ///< those still lost
  std::size_t lost_count_ = 0;                      ///< of both kinds
  std::size_t lost_acknowledged_ = 0;
  std::uint64_t dropped_ = 0;
  std::deque<std::shared_ptr<append_job>>
      pending_appends_;                       ///< losses on their way, in the lane's order
  std::vector<loss_update> pending_updates_;  ///< to be written
  bool writing_updates_ = false;
  duration update_backoff_{0};    ///< before they are tried again; 0: the last write succeeded
  bool retry_scheduled_ = false;  ///< one runs
  bool poll_scheduled_ = false;
};

}  // namespace understudy
