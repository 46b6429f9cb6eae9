#pragma once
/// The state of one multi-writer replica: the records in memory, and the log of all local and
/// remote entries in the order of their application. Owned by the replica's actor.
///
/// Each local write is applied immediately as one entry, and flush_batch() appends the pending
/// entries to the log as one entry batch. Remote batches are logged as received. An entry's causal
/// dependencies therefore precede the entry in the log, and one sync covers both. When the log has
/// grown, the store appends a fuzzy snapshot in chunks while writes continue, and then compacts the
/// log before the snapshot. A snapshot from a peer is installed atomically.
///
/// Invariants: replaying the log reproduces the records. The replica draws a random origin at the
/// first write after opening the store, so a dot is never reused, even if the disk lost entries.
///
/// Errors: a log failure, or two corrupted reads at the same index, is reported through
/// `on_failure`. The store does not reject writes on a full disk; callers must check
/// log().is_full().

#include "actors/multi_writer/executed_requests.hpp"
#include "actors/multi_writer/group.hpp"
#include "actors/multi_writer/log_directory.hpp"
#include "runtime/crdt/records.hpp"
#include "runtime/crdt/request_view.hpp"
#include "runtime/node/context.hpp"
#include "runtime/storage/loss_journal/loss_journal.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace understudy::multi_writer {

class store {
 public:
  /// Blocking: for a job. `node`: the name of this one. Errors: corrupted: the log is damaged, as
  /// two readings agree; newer_format; what the disk reports.
  static result<std::unique_ptr<store>> open(const ports& node_ports, const std::string& node,
                                             const group& replica_group);
  /// The same with an empty log, as of a new directory. The damaged one is kept beside it.
  static result<std::unique_ptr<store>> open_empty(const ports& node_ports, const std::string& node,
                                                   const group& replica_group);

  struct callbacks {
    std::function<void()> on_durable;  ///< Called when durable_vector() has advanced.
    std::function<void(const failure&)> on_failure;
  };
  void attach(caf::actor owner, callbacks handlers);

  /// False: the directory was new, and this replica has not been told yet that it may begin.
  bool is_initialized() const { return !log_->vote().candidate.is_none(); }
  /// Durably marks the directory as initialized, then calls `callback`.
  void mark_initialized(node_id self, std::function<void()> callback);
  /// The disk lacks what it once had: from now on its directory counts as new.
  void mark_uninitialized();
  /// That is on its way to the disk. Others are not told before it is there: they forget then what
  /// this disk once had, and after a crash it might count as it is.
  bool is_uninitializing() const { return uninitializing_; }
  /// The log's files are copies of those that were written: it may be one of an earlier time.
  bool is_copied() const { return is_copied_; }

  // -- what is here
  const crdt::record_store& records() const { return records_; }
  const log_directory& directory() const { return directory_; }
  /// The records of which the log has writes that had not seen each other, and of which nobody has
  /// noted yet which are lost; asked for once.
  std::set<std::string> drain_unresolved_keys() { return std::exchange(unresolved_keys_, {}); }
  /// Of conflicts among these writes, all losses were noted by a former run.
  const crdt::version_vector& resolved_vector() const { return resolved_vector_; }
  /// Of requests whose effect is gone.
  loss_journal& losses() { return *losses_; }
  executed_requests& requests() { return requests_; }
  const executed_requests& requests() const { return requests_; }
  /// Leaderless: the requests whose entries were applied since this was asked last.
  std::vector<executed_requests::request_id> drain_executed() {
    return std::exchange(executed_, {});
  }
  /// Marks all requests that were first sent before now as evicted. A previous incarnation may have
  /// executed such a request and lost the entry.
  void evict_requests(std::int64_t now_ms) { requests_.mark_evicted_until(clock_.next(now_ms)); }
  const change_log& log() const { return *log_; }
  change_log& log() { return *log_; }
  /// A majority has the log up to here: the log remembers it, a little behind.
  void set_majority_index(log_index until) { majority_index_ = until; }
  /// What has been applied and would survive the end of the process.
  const crdt::version_vector& durable_vector() const { return durable_vector_; }
  /// Of this node's entries that were in the log when it was opened.
  struct local_tail {
    log_index last;                ///< the newest; none: there is none
    log_index acknowledged_index;  ///< clients may have been told of those up to here
  };
  const local_tail& tail() const { return tail_; }
  /// Where in the log the present turn's entries will be.
  log_index next_index() const { return log_->last_index().next(); }
  /// Where the newest change is, or will be.
  log_index latest_index() const { return batch_ ? next_index() : log_->last_index(); }
  /// Reads entries like change_log::read(). Two corrupted reads at the same index fail the store,
  /// and reopening the store determines the extent of the corruption.
  void read(log_index first, std::size_t bytes_max,
            std::function<void(result<std::vector<log_entry>>)> callback);
  /// Adds what is to be had first by whoever is to see what was made by the log up to there.
  void add_context_at(log_index index, crdt::version_vector& to) const;
  /// The record is as it is since this place of the log, or since an earlier one.
  log_index changed_at(std::string_view key) const { return changed_at_[bucket_of(key)]; }

  /// As change_log::has_room(), beside the present turn.
  bool has_room(std::size_t bytes) const {
    return log_->has_room(bytes + (batch_ ? batch_->size() : 0));
  }

  // Applies the changes of `view` as a new local entry and adds the entry to the pending batch.
  // `metadata` describes the client's request, and is null for other writes.
  crdt::dot write(const crdt::request_view& view, const request_metadata* metadata);
  /// Appends the turn's bundle to the log; true: there was one.
  bool flush_batch();
  /// The next entry is stamped later than that.
  void observe_timestamp(crdt::hlc_timestamp timestamp) { clock_.observe(timestamp); }
  crdt::hlc_timestamp latest_timestamp() const { return clock_.last(); }
  /// This replica's present one; none before its first write.
  crdt::origin_id origin() const { return origin_; }
  /// Every replica has this much on its disk.
  void set_stable_vector(const crdt::version_vector& stable_vector) {
    records_.set_stable_vector(stable_vector);
  }
  /// Somebody has entries of it that were never made here: the next write draws another.
  void reset_origin();

  // -- others' entries
  struct apply_result {
    bool applied = false;    ///< some of it was new
    std::string error;       ///< why it ends there; empty: it does not
    crdt::dot blocked_at{};  ///< this one and those after it build on what is not here yet
  };
  /// A bundle as it came from a peer. The turn ends before: its handlers have not seen this.
  apply_result apply_remote_batch(entry_bytes batch, std::vector<crdt::conflict>& conflicts);

  // -- all records, for the log here and for others
  /// Whether it is time to copy them into the log, so that this can forget what is before.
  bool is_snapshot_due() const;
  bool is_snapshotting() const { return !snapshot_.first.is_none() && snapshot_.last.is_none(); }
  /// Appends the next piece of the copy; its bytes. The log forgets once the last piece is synced.
  std::size_t append_snapshot_chunk();
  /// A full disk gets space as soon as the log forgets what is before a copy, if that fits into
  /// what is left. Looks once for all that was written since.
  void snapshot_if_fits();
  /// Appends a piece for another replica to `to`, from that slot on; the slot to go on with, 0:
  /// none.
  std::uint32_t write_transfer_chunk(std::uint32_t slot, std::string& to);
  /// Somebody is being given the records, and needs the log from there on: it is not forgotten for
  /// the next seconds, unless the disk is full.
  void pin_log(log_index from);
  /// Merges all parts that another replica has given. Errors: corrupted, newer_format: nothing has
  /// changed. What turns out to be wrong later ends the store: the disk has the records as they
  /// were.
  status install_snapshot(const std::vector<entry_bytes>& chunks);
  /// Whether what was taken so is on the disk: only then do others hear that it is here.
  bool is_snapshot_durable() const { return pending_installs_.empty(); }
  /// Where in the log the last ones that were taken so end.
  log_index installed_index() const { return installed_index_; }
  /// How often that happened here: the log alone does not tell what came by it.
  std::uint64_t install_count() const { return install_count_; }

 private:
  static constexpr std::size_t bucket_count = 1024;

  store(std::string node, const group& replica_group)
      : node_(std::move(node)),
        limits_(replica_group.limits),
        logs_replies_(replica_group.strict) {}
  static result<std::unique_ptr<store>> try_open(const ports& node_ports, const std::string& node,
                                                 const group& replica_group);
  static std::size_t bucket_of(std::string_view key) {
    return state::slot_of(key) / (state::slot_count / bucket_count);
  }
  /// What the first reading of the log leaves to a second one.
  struct recovery_plan {
    log_index second_pass_from;  ///< where that begins; none: it is needless
    std::vector<std::pair<log_index, log_index>>
        installed_ranges;  ///< of received parts that count

    bool is_installed(log_index index) const {
      return std::ranges::any_of(installed_ranges, [index](const auto& set) {
        return set.first <= index && index < set.second;
      });
    }
  };
  struct replayed_batch {
    entry_range range;
    bool blocked = false;     ///< some of it builds on what is not here yet
    bool is_local = false;    ///< this node made it,
    bool single_ack = false;  ///< and its clients may have been told before others had it
  };
  status restore();
  status restore_record(const log_entry& logged, recovery_plan& plan);
  status merge_received(log_index begin, log_index end);
  status merge_chunks(const std::vector<entry_bytes>& chunks);
  status merge_chunk(std::string_view chunk);
  void record_conflicts(std::vector<crdt::conflict> conflicts);
  using entries = std::span<const crdt::entry>;
  /// False: enough. `all`: with the first entry of a short bundle, all of its entries; else empty.
  using entry_function = std::function<result<bool>(const crdt::entry&, entries all)>;
  status for_each_entry(std::string_view batch, const entry_function& visit);
  result<replayed_batch> replay_batch(std::string_view batch);
  void start_entry(std::int64_t now_ms);
  void write_entry(const request_metadata* metadata);
  void reset_change_index();
  void on_remote_entry(const crdt::entry& remote, log_index index);
  void index_entry(const crdt::entry& applied, const request_metadata* metadata, log_index index);
  void append(entry_bytes record, const entry_range& range = {});
  void on_log_durable(log_index durable);
  void compact_log();

  std::string node_;
  multi_writer::limits limits_;
  ports ports_;
  std::unique_ptr<change_log> log_;
  std::unique_ptr<loss_journal> losses_;
  std::set<std::string> unresolved_keys_;
  crdt::version_vector resolved_vector_;
  executed_requests requests_;
  std::vector<executed_requests::request_id> executed_;
  bool logs_replies_;  ///< entries do, of all requests
  local_tail tail_;
  bool is_copied_ = false;
  bool uninitializing_ = false;
  log_index majority_index_;
  crdt::record_store records_;
  crdt::hybrid_clock clock_;
  log_directory directory_;
  crdt::version_vector durable_vector_;
  log_index durable_index_;
  callbacks callbacks_;

  crdt::origin_id origin_;
  // Their memory is used again.
  crdt::entry entry_;                     ///< that is being made
  std::vector<crdt::entry> read_buffer_;  ///< of a bundle
  std::vector<std::uint64_t> hashes_;     ///< of the keys that these change
  std::shared_ptr<std::string> batch_;
  std::size_t batch_reserve_bytes_ = 0;  ///< of the next one, as it seems
  std::optional<crdt::entry_batch_writer> writer_;
  entry_range batch_range_;
  /// By a part of the keys each: where the newest change of any of them lies in the log.
  std::array<log_index, bucket_count> changed_at_{};
  log_index baseline_index_;  ///< what came by then came as a whole: read from the log, or taken
  crdt::version_vector baseline_vector_;

  struct snapshot_progress {
    std::uint32_t slot = 0;  ///< to go on with; 0: none is being made
    log_index first;         ///< of its pieces
    log_index last;          ///< of one that is whole
    std::size_t bytes = 0;
  };
  snapshot_progress snapshot_;
  std::uint64_t bytes_since_snapshot_ = 0;  ///< of entries in the log
  /// The last log index at which snapshot_if_fits() made an attempt.
  log_index snapshot_tried_index_;
  log_index snapshot_index_;  ///< what is before it is needless here
  log_index pinned_index_;    ///< others need it until then; none: nobody does
  time_point pinned_until_{};
  log_index suspect_index_;  ///< what lies there was read wrongly once
  std::uint64_t install_count_ = 0;
  log_index installed_index_;
  std::map<log_index, crdt::version_vector> pending_installs_;  ///< not on the disk yet
};

}  // namespace understudy::multi_writer
