// Three version vectors matter. The *stable* vector covers the entries that every replica has. The
// *resolved* vector covers those whose losses are in the journal. The *compacted* vector covers
// those that the local log no longer holds. An entry that is compacted before a scan has read it
// leaves a *gap* in a history, and the journal may then omit a loss (report_incomplete()).
#include "actors/replication/multi_writer/conflicts/lost_write_tracker.hpp"

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/reporting.hpp"
#include "actors/replication/multi_writer/requests/request_metadata.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr duration scan_interval = 1s;
constexpr duration write_retry_interval = 2s;
constexpr duration list_write_interval = 5s;
constexpr std::size_t read_bytes = 1u << 20;
/// The least growth of the log that starts a scan ahead of compaction.
constexpr std::uint64_t unscanned_bytes_min = 32u << 10;

// A checkpoint holds an XXH3 checksum of the remainder, the format version, and the output of
// unresolved_conflicts::encode().
constexpr char checkpoint_format_version = 1;
constexpr std::size_t checkpoint_bytes_max = 1u << 30;
constexpr std::size_t checkpoint_bytes_per_ms = 4u << 10;  ///< Limits the average write rate.
constexpr duration checkpoint_interval_min = 100ms;

/// Returns the memory for the histories of one of `partitions` partitions. The histories hold whole
/// requests, of which a checkpoint or a write to the journal makes two further copies. All
/// partitions together therefore get only half as much as a buffer.
std::size_t history_bytes_max(const node_context& node, std::uint32_t partitions) {
  constexpr std::size_t usual_bytes = 64u << 20;
  return std::min(usual_bytes, node.memory->buffer_bytes(SIZE_MAX) / 2 / partitions);
}

std::string checkpoint_path(const group& replica_group) {
  return replica_group.losses_directory() + "/unresolved";
}

/// Replaces the checkpoint in `directory`. An empty `body` deletes the checkpoint.
status write_checkpoint(disk& storage, const std::string& directory, const std::string& path,
                        const std::string& body) {
  if (body.empty()) {
    const auto removed = storage.remove(path);
    return removed || removed.error().code == errc::not_found ? status{done{}} : removed;
  }
  if (auto created = make_log_directory(storage, directory); !created) return created;
  std::string checksum;
  crdt::put_fixed64(XXH3_64bits(body.data(), body.size()), checksum);
  return replace_file(storage, path, checksum + body);
}

}  // namespace

lost_write_tracker::lost_write_tracker(node_actor& self, const group& replica_group,
                                       store& local_store, const peer_table& peers)
    : self_(self),
      group_(replica_group),
      store_(local_store),
      peers_(peers),
      salvage_(self, replica_group, local_store, peers,
               {[this](const crdt::conflict& each) {
                  on_conflict(each.key, each.is_late);
                  count_conflict(self_.node(), group_, each);
                },
                [this](const crdt::entry& lost, const char* reason) {
                  on_unsalvageable_entry(lost, reason);
                },
                [this](journal_callback callback) {
                  journal(std::exchange(unsalvageable_, {}), std::move(callback));
                }}),
      resolved_vector_(local_store.resolved_vector()),
      unresolved_(replica_group, local_store, self.node().name, resolved_vector_,
                  history_bytes_max(self.node(), replica_group.partition.count)),
      log_start_(local_store.log().directory().first()),
      listed_vector_(resolved_vector_) {
  request_audit();
  load_checkpoint();
}

// -- conflicts

void lost_write_tracker::on_conflict(const std::string& key, bool late) {
  conflicts_.add(key);
  track(key, late);
}

void lost_write_tracker::track(const std::string& key, bool from_log_start) {
  list_.dirty = true;
  const bool has_gap = unresolved_.track(key, from_log_start, stable_vector_, stable_index_);
  checkpoint_.dirty = checkpoint_.dirty || has_gap;
}

void lost_write_tracker::on_snapshot_installed() {
  // The snapshot may have replaced local writes of which neither an entry nor a sibling remains.
  if (lacks_undecided_entries_) report_incomplete("some");
  request_audit();
}

/// Schedules an audit of the log entries that the resolved vector does not cover.
void lost_write_tracker::request_audit() {
  const auto& directory = store_.log().directory();
  auto first = directory.first();
  while (first <= directory.last() && resolved_vector_.covers(directory.at(first).last_dot()))
    first = first.next();
  if (first <= directory.last() && audit_from_.is_none()) audit_from_ = first;
}

void lost_write_tracker::tick() {
  salvage_.tick();
  update_stable_vector();

  // After a compaction, the histories may hold the only copy of some writes.
  const auto& directory = store_.log().directory();
  if (log_start_ != directory.first() && !unresolved_.empty()) checkpoint_.dirty = true;
  log_start_ = directory.first();
  journal_decided_losses();

  // Progress is recorded only while no loss is on its way to the journal, or a crash would drop it.
  const bool is_searching = scan_ || !audit_from_.is_none();
  if (checkpoint_loaded_ && !is_searching && unjournaled_.empty()) {
    if (unresolved_.empty()) resolved_vector_.merge(stable_vector_);
    save_checkpoint();
  }

  lacks_undecided_entries_ = !resolved_vector_.covers(directory.compacted_vector());
  save_conflict_list();
  start_scan_if_due();
}

void lost_write_tracker::update_stable_vector() {
  auto stable = peers_.compute_stable_vector();
  if (!stable) return;
  stable_vector_ = std::move(*stable);
  store_.set_stable_vector(stable_vector_);

  // Translate the vector into a position in the local log.
  const auto& directory = store_.log().directory();
  stable_index_ = std::max(stable_index_, directory.first().previous());
  while (stable_index_ < directory.last() &&
         stable_vector_.covers(directory.at(stable_index_.next()).last_dot()))
    stable_index_ = stable_index_.next();
}

// -- scanning the log

void lost_write_tracker::start_scan_if_due() {
  const bool has_work = !unresolved_.empty() || !audit_from_.is_none();
  if (scan_ || !checkpoint_loaded_ || !has_work) return;

  // Scan at once if the unscanned entries fill half of the retention. Otherwise scan only if there
  // may be something new to decide, and the previous losses have left the memory.
  const bool compaction_is_near =
      !unresolved_.empty() && store_.log().directory().bytes_not_covered_by(scanned_applied_) >=
                                  std::max(unscanned_bytes_min, group_.limits.retention.bytes / 2);
  const bool has_news = !audit_from_.is_none() || stable_vector_ != scanned_stable_;
  const bool is_due = has_news && unjournaled_.empty() && self_.now() >= next_scan_at_;
  if (!compaction_is_near && !is_due) return;
  checkpoint_.dirty = checkpoint_.dirty || compaction_is_near;
  start_scan();
}

void lost_write_tracker::start_scan() {
  // The scan covers the log as it is now. It starts empty, and each reason below moves its start.
  const auto& directory = store_.log().directory();
  scanned_stable_ = stable_vector_;
  scanned_applied_ = store_.records().applied();
  auto& scan = scan_.emplace(log_scan{.next = directory.last().next(), .last = directory.last()});

  if (!audit_from_.is_none()) {
    if (audit_from_ < directory.first()) report_incomplete("some");
    audit_from_ = std::max(audit_from_, directory.first());
    scan.next = audit_from_;
    scan.audit.emplace(store_.records(), resolved_vector_, self_.node().name);
  }
  scan.next = std::min(scan.next, unresolved_.begin_scan());
  resume_scan();
}

/// Reads the next portion of the log, and calls itself from the callback until the scan is
/// complete.
void lost_write_tracker::resume_scan() {
  if (scan_->next > scan_->last) {
    finish_scan();
    return;
  }
  store_.log().read(scan_->next, read_bytes, [this](result<std::vector<log_entry>> read) {
    if (!read || read->empty()) {  // The entries were compacted, or the disk failed. Retry later.
      scan_.reset();
      scanned_stable_ = {};
      next_scan_at_ = self_.now() + scan_interval;
      return;
    }
    for (const auto& each : *read)
      if (each.index <= scan_->last) scan_record(each);
    scan_->next = read->back().index.next();
    resume_scan();
  });
}

void lost_write_tracker::scan_record(const log_entry& record) {
  const auto type = record_type_of(*record.bytes);
  // All types of record but a local batch begin with one byte that names the type.
  auto body = record.bytes->substr(type == log_record_type::entry_batch ? 0 : 1);

  // A snapshot from a peer hides the individual writes, which leaves a gap in each history. A crash
  // may have interrupted the transfer, so only the part that this replica has applied counts.
  if (type == log_record_type::received_horizon) {
    auto horizon = crdt::version_vector::decode(body).value_or(scanned_applied_);
    horizon.intersect(scanned_applied_);
    unresolved_.add_snapshot(horizon, record.index);
    if (scan_->audit) scan_->audit->add_snapshot();
  }

  if (type != log_record_type::entry_batch && type != log_record_type::received_batch) return;
  crdt::entry_batch_reader batch{body, store_.records().bases()};
  crdt::entry next;
  for (auto more = batch.next(next); more && *more; more = batch.next(next)) {
    if (!scanned_applied_.covers(next.id)) continue;
    if (scan_->audit) scan_->audit->add_entry(next);
    unresolved_.add_entry(next, record.index);
  }
}

void lost_write_tracker::finish_scan() {
  auto scan = std::move(*scan_);
  scan_.reset();
  next_scan_at_ = self_.now() + scan_interval;
  const auto unresolved_before = unresolved_.size();
  unresolved_.decide(scan.last, scanned_stable_, self_.node().ports.clock->wall_ms(), unjournaled_);
  const bool has_resolved = unresolved_.size() < unresolved_before;
  list_.dirty = list_.dirty || has_resolved;

  // The resolved conflicts have made room for the postponed ones. Scan again at the next tick, even
  // if the stable vector stands still, because compaction or a move does not wait for long.
  if (unresolved_.has_postponed() && has_resolved) {
    scanned_stable_ = {};
    next_scan_at_ = {};
  }

  // A snapshot that was installed during the scan needs another audit.
  if (scan.audit && store_.log().directory().last_installed() <= scan.last) audit_from_ = {};
  if (scan.audit) {
    if (scan.audit->is_incomplete()) report_incomplete("some");
    // The scan has not collected the writes of the audit's suspects. Track them, and forget when
    // and what was scanned last, so that the next tick starts a scan for them.
    for (const auto& key : scan.audit->finish()) track(key, /*from_log_start=*/true);
    scanned_stable_ = {};
    scanned_applied_ = {};
    next_scan_at_ = {};
  }

  if (const auto count = unresolved_.take_incomplete_count(); count > 0)
    report_incomplete(std::to_string(count));
  checkpoint_.dirty = checkpoint_.dirty || checkpoint_exists_;
  journal_decided_losses();
}

// -- journaling

/// Logs that the journal may omit lost writes. `records` is the number of affected records.
void lost_write_tracker::report_incomplete(const std::string& records) const {
  self_.node().ports.log->write(
      severity::event,
      self_.node().name + ": " + records + " records of " + group_.name() +
          " were written during an outage that outlasted the log retention: the "
          "loss journal may omit lost writes, or list them without their request",
      {{"event", "loss_journal_gap"}, {"service", group_.name()}});
}

void lost_write_tracker::on_unsalvageable_entry(const crdt::entry& lost, const char* reason) {
  const concurrent_write write{.id = lost.id,
                               .timestamp = lost.timestamp,
                               .node = std::string{lost.node},
                               .base = {},
                               .context = {},
                               .metadata = expand_metadata(lost)};
  const auto& node = self_.node();
  unsalvageable_.push_back(loss_of(group_, node.name, write, reason, node.ports.clock->wall_ms()));
  for (const auto& each : lost.changes)
    if (!each.key.empty()) unsalvageable_.back().keys.emplace_back(each.key);
}

void lost_write_tracker::journal(std::vector<loss> lost, journal_callback callback) {
  store_.losses().add(std::move(lost), [this, callback = std::move(callback)](const auto& added) {
    if (!added)
      self_.node().ports.log->write(severity::error, "loss_journal_write_failed",
                                    {{"service", group_.name()}, {"reason", added.error().text}});
    callback(static_cast<bool>(added));
  });
}

/// Writes `unjournaled_` to the loss journal. Only one write runs at a time.
void lost_write_tracker::journal_decided_losses() {
  if (unjournaled_.empty() || self_.now() < next_journal_at_) return;
  next_journal_at_ = time_point::max();  // Blocks further writes until the callback has run.
  journal(unjournaled_, [this, count = std::ssize(unjournaled_)](bool written) {
    if (written) unjournaled_.erase(unjournaled_.begin(), unjournaled_.begin() + count);
    next_journal_at_ = self_.now() + (written ? duration{0} : write_retry_interval);
  });
}

// -- files

/// Rewrites the conflict list if it has changed, at most once per `list_write_interval`.
void lost_write_tracker::save_conflict_list() {
  // A newer resolved vector alone is saved only after a compaction, so an idle disk stays idle.
  const bool vector_is_due = !lacks_undecided_entries_ &&
                             !listed_vector_.covers(store_.log().directory().compacted_vector());
  if ((!list_.dirty && !vector_is_due) || self_.now() < list_.not_before) return;

  // The list shows the operator the records with the most conflicts, and lets a restart skip the
  // writes that are decided.
  list_ = {.dirty = false, .not_before = self_.now() + list_write_interval};
  listed_vector_ = resolved_vector_;
  conflict_list list{unresolved_.size(), conflicts_.top_records([this](const std::string& key) {
                       return unresolved_.contains(key);
                     })};
  if (!resolved_vector_.empty()) resolved_vector_.encode(list.resolved_vector);
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, directory = group_.losses_directory(),
       list = std::move(list)] { return write_conflict_list(*disk, directory, list); },
      [](const status&) {});  // A stale list only causes repeated work after a restart.
}

void lost_write_tracker::load_checkpoint() {
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, path = checkpoint_path(group_)] {
        return read_whole_file(*disk, path, checkpoint_bytes_max);
      },
      [this](const result<std::string>& bytes) {
        checkpoint_loaded_ = true;
        checkpoint_exists_ = bytes || bytes.error().code != errc::not_found;
        if (checkpoint_exists_) restore_checkpoint(bytes ? *bytes : std::string_view{});
      });
}

/// Adds the histories of a checkpoint to `unresolved_`. The reader `in` consumes `bytes`, so
/// `bytes` is always the part of the file that has not been read yet.
void lost_write_tracker::restore_checkpoint(std::string_view bytes) {
  checkpoint_.dirty = true;

  // A damaged checkpoint only costs completeness, so the tracker reports it and goes on.
  crdt::varint_reader in{bytes};
  const auto checksum = in.fixed64();
  in.require(checksum == XXH3_64bits(bytes.data(), bytes.size()));
  in.require(in.byte() == checkpoint_format_version);
  if (!in.ok() || !unresolved_.merge_encoded(bytes)) report_incomplete("some");
}

/// Rewrites the checkpoint if it is dirty, or deletes it if no conflict is left.
void lost_write_tracker::save_checkpoint() {
  if (!checkpoint_.dirty || self_.now() < checkpoint_.not_before) return;
  checkpoint_.dirty = false;
  if (unresolved_.empty() && !checkpoint_exists_) return;

  // Without conflicts, the body stays empty, which deletes the file.
  std::string body;
  if (!unresolved_.empty()) {
    body.push_back(checkpoint_format_version);
    unresolved_.encode(body);
  }

  // Only one write runs at a time, and a large one delays the next for longer.
  const std::chrono::milliseconds pause{body.size() / checkpoint_bytes_per_ms};
  checkpoint_.not_before = time_point::max();
  checkpoint_exists_ = true;
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, directory = group_.losses_directory(),
       path = checkpoint_path(group_),
       body = std::move(body)] { return write_checkpoint(*disk, directory, path, body); },
      [this, pause, deletes = unresolved_.empty()](const status& written) {
        checkpoint_.not_before =
            self_.now() + pause + (written ? checkpoint_interval_min : write_retry_interval);
        checkpoint_.dirty = checkpoint_.dirty || !written;
        checkpoint_exists_ = !written || !deletes;
      });
}

}  // namespace understudy::multi_writer
