#pragma once
/// The state of one multi-writer replica: the records in memory, and the log of all local and
/// remote entries in the order of their application.
///
/// Each local write is applied immediately as one entry, and flush_batch() appends the pending
/// entries to the log as one entry batch. Remote batches are logged as received. An entry's causal
/// dependencies therefore precede the entry in the log, and one sync covers both.
///
/// Invariants: replaying the log reproduces the records. The replica draws a random origin at the
/// first write after opening the store, so a dot is never reused, even if the disk lost entries.

#include "actors/replication/losses/loss_journal.hpp"
#include "actors/replication/multi_writer/crdt/request_view.hpp"
#include "actors/replication/multi_writer/requests/executed_requests.hpp"
#include "actors/replication/multi_writer/storage/batch_decoder.hpp"
#include "actors/replication/multi_writer/storage/entry_log.hpp"
#include "actors/replication/replica/change_feed.hpp"
#include "runtime/storage/log/log_files.hpp"

#include <array>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::multi_writer {

class store {
 public:
  /// Opens the log and replays it. Blocks, so call this function in a work item. `node` is the name
  /// of the local node. Errors: corrupted (after two attempts), newer_format, and disk errors.
  static result<std::unique_ptr<store>> open(const ports& node_ports, const std::string& node,
                                             const group& replica_group);
  /// Starts disk I/O. The callbacks run in the actor `owner`. If `feed` is not null, the store
  /// reports the applied changes to `feed`, which must outlive the last change.
  void attach(caf::actor owner, entry_log::callbacks handlers, change_feed* feed = nullptr);

  const crdt::record_store& records() const { return records_; }
  const entry_log& log() const { return *log_; }
  entry_log& log() { return *log_; }
  loss_journal& losses() { return *losses_; }
  executed_requests& requests() { return requests_; }
  crdt::hybrid_clock& clock() { return clock_; }
  /// Returns true if `bytes` fit on the disk in addition to the pending batch.
  bool has_room(std::size_t bytes) const {
    return log_->changes().has_room(bytes + (batch_ ? batch_->size() : 0));
  }

  // -- Dependencies of reads
  /// Returns the log index of the newest change, which may still be in the pending batch.
  log_index latest_index() const { return batch_ ? log_->next_index() : log_->last_index(); }
  /// Returns an upper bound for the log index of the last change to the record `key`.
  log_index changed_at(std::string_view key) const { return changed_at_[bucket_of(key)]; }
  /// Returns a vector that covers the log records up to `index`. The last change of a record does
  /// not suffice for a session token: if a counter has concurrent increments from nodes a and b,
  /// then a replica that has the later one may still lack the earlier one.
  crdt::version_vector vector_through(log_index index) const;

  // -- Local entries
  /// Applies the changes of `view` as a new local entry and adds the entry to the pending batch.
  /// `metadata` describes the client's request, and is null for a periodic task.
  crdt::dot write(const crdt::request_view& view, const request_metadata* metadata);
  /// Appends the pending batch, if any, to the log.
  void flush_batch();
  /// Returns the origin of the local entries, or none before the first write.
  crdt::origin_id origin() const { return origin_; }
  /// Makes the next write draw a new origin.
  void reset_origin();

  // -- Remote entries and snapshots
  struct apply_result {
    bool applied = false;  ///< True if at least one entry was new.
    std::string error;     ///< Why the rest of the batch is invalid, or empty.
    crdt::dot last{};      ///< The last entry that was examined.
    bool blocked = false;  ///< True if `last` and the later entries lack a causal dependency.
  };
  /// Applies and logs the entries of a peer's batch, as far as their dependencies are present.
  /// Flushes the pending batch first. Appends the detected conflicts to `conflicts`.
  apply_result apply_remote_batch(entry_bytes batch, std::vector<crdt::conflict>& conflicts);
  /// Appends a log record of type `type` to `out`, with the snapshot chunk that starts at `slot`.
  /// Flushes the pending batch first. Returns the slot of the next chunk, or 0 after the last one.
  std::uint32_t write_chunk(log_record_type type, std::uint32_t slot, std::string& out);
  /// Starts to merge a peer's snapshot. Until end_merge(), the records are inconsistent, and the
  /// caller must not read or write records, apply entries or write chunks.
  void begin_merge();
  bool is_merging() const { return merge_.has_value(); }
  /// Merges and logs the next log record of the snapshot. Errors: corrupted, newer_format.
  status merge_snapshot_record(entry_bytes record);
  /// Ends the merge, and installs the snapshot unless `outcome` is an error or the snapshot is
  /// incomplete. If an error follows changes of the records, the store also fails; the disk keeps
  /// the previous state.
  status end_merge(status outcome);
  /// Returns the directory for downloaded snapshots.
  const std::shared_ptr<log_files>& snapshot_files() const { return snapshot_files_; }

  // -- Conflicts
  /// Returns and clears the keys of the unresolved conflicts that recovery or a snapshot revealed.
  std::set<std::string> drain_unresolved_keys() { return std::exchange(unresolved_keys_, {}); }
  /// Returns the entries whose conflicts an earlier incarnation has already journaled.
  const crdt::version_vector& resolved_vector() const { return resolved_vector_; }
  /// Declares that the entries of `stable` are durable on all replicas.
  void set_stable_vector(const crdt::version_vector& stable) { records_.set_stable_vector(stable); }

 private:
  static constexpr std::size_t bucket_count = 1024;
  static std::size_t bucket_of(std::string_view key) {
    return state::slot_of(key) / (state::slot_count / bucket_count);
  }

  store(const ports& node_ports, std::string node, const replica_limits& sizes)
      : node_(std::move(node)),
        limits_(sizes),
        random_(node_ports.random),
        requests_(executed_requests::bounds{.idempotency_seconds = sizes.idempotency_seconds}) {}
  status recover(const ports& node_ports, const group& replica_group);
  void reset_after_merge();
  bool may_have_merged_own_entries() const;
  void start_entry(std::int64_t now_ms);
  void write_entry();
  void on_remote_entry(const crdt::entry& remote, log_index index);
  void index_changes(const crdt::entry& applied, log_index index);
  void announce_changes(const crdt::entry& next);
  record_bytes value_for_feed(std::string_view key) const;
  void publish_changes(const crdt::entry& applied);

  std::string node_;
  replica_limits limits_;
  std::shared_ptr<random_source> random_;
  std::function<void(const failure&)> on_failure_;
  crdt::record_store records_;
  crdt::hybrid_clock clock_;
  executed_requests requests_;
  std::set<crdt::origin_id> foreign_origins_;  ///< Seen in this run, one for each run of a peer.
  std::optional<entry_log> log_;
  std::unique_ptr<loss_journal> losses_;
  std::set<std::string> unresolved_keys_;
  crdt::version_vector resolved_vector_;
  batch_decoder decoder_;
  change_feed* feed_ = nullptr;

  /// The state of the store when the running merge began.
  struct merge_start {
    log_index first_record;
    crdt::version_vector applied;
  };
  std::optional<merge_start> merge_;
  std::shared_ptr<log_files> snapshot_files_;

  crdt::origin_id origin_;
  crdt::entry entry_;                   ///< The local entry under construction. Reused.
  std::shared_ptr<std::string> batch_;  ///< The pending batch, or null.
  std::optional<crdt::entry_batch_writer> writer_;
  entry_range batch_range_;
  std::size_t batch_reserve_bytes_ = 0;  ///< The expected size of the next batch.

  /// The log index of the newest change, for each bucket of keys.
  std::array<log_index, bucket_count> changed_at_{};
  /// The end of the log and the applied vector after recovery or the last snapshot install. Earlier
  /// changes are not tracked individually.
  log_index baseline_index_;
  crdt::version_vector baseline_vector_;
};

}  // namespace understudy::multi_writer
