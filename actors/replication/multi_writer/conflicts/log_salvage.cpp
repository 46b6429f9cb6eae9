// A *pass* goes through all quarantined logs that have no outcome yet:
//
// 1. tick() lists the logs.
// 2. read_segment() reads one segment of the first log.
// 3. resume() applies the segment's batches, journals the losses, and goes back to step 2.
// 4. After the last segment, finish_log() judges the log, and conclude() records the outcome.
// 5. read_next_log() goes back to step 2 with the next log.
//
// Files are accessed on the executor. All callbacks run in the replica's actor. The phases are:
// - unread: a pass is due.
// - reading: a pass is running.
// - waiting: some entries lacked a dependency. The *final pass* follows once this replica has all
//   entries of its peers. An entry that still cannot be applied then is lost.
// - finished: nothing is left to do until the next start.
#include "actors/replication/multi_writer/conflicts/log_salvage.hpp"

#include "actors/replication/multi_writer/requests/request_metadata.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

/// The delay after each replica_limits::snapshot_chunk_bytes, which lets other work run.
constexpr duration pause = 1ms;
/// The delay while the store accepts no entries, because the disk is full or a snapshot arrives.
constexpr duration blocked_store_pause = 1s;
constexpr duration journal_retry_interval = 10s;

/// Calls `f` for each entry of `batch` that `known` does not cover. The entries' contexts may be
/// incomplete, because the batch is decoded without base vectors.
template <class F>
void for_each_uncovered(std::string_view batch, const crdt::version_vector& known, F&& f) {
  crdt::entry_batch_reader reader{batch};
  crdt::entry next;
  for (auto more = reader.next(next); more && *more; more = reader.next(next))
    if (!known.covers(next.id)) f(next);
}

struct salvaged_segment {
  std::deque<entry_bytes> batches;       ///< The batches with entries that the replica lacks.
  crdt::version_vector snapshot_vector;  ///< The entries that the snapshot chunks include.
};

/// Reads segment number `file` for a replica that has the entries `known`. Returns nullopt if the
/// segment does not exist.
result<std::optional<salvaged_segment>> read_uncovered_batches(disk& storage,
                                                               const std::string& log,
                                                               std::size_t file,
                                                               const crdt::version_vector& known) {
  auto read = salvage_entries(storage, log, file);
  if (!read) return read.error();
  if (!*read) return std::optional<salvaged_segment>{};

  salvaged_segment found;
  for (auto& each : **read) {
    const auto type = record_type_of(*each);

    // Snapshot chunks are not salvaged. Their vectors show later whether anything is missing.
    if (type == log_record_type::snapshot_chunk || type == log_record_type::received_chunk)
      if (const auto included = crdt::vector_of_chunk(std::string_view{*each}.substr(1)))
        found.snapshot_vector.merge(*included);

    // Keep only the batches that are of use, to bound the memory.
    bool has_new_entries = false;
    if (type == log_record_type::entry_batch)
      for_each_uncovered(*each, known, [&](const crdt::entry&) { has_new_entries = true; });
    if (has_new_entries) found.batches.push_back(std::move(each));
  }
  return std::optional{std::move(found)};
}

bool is_outdated(const quarantine& files) {
  return files.directory.starts_with(outdated_files_directory);
}

/// Lists the quarantines of the replica whose log is in `log`, also those among the outdated files.
/// The outdated log first becomes a quarantine, which records the outcome of its salvage.
result<std::vector<quarantine>> find_logs(const std::shared_ptr<disk>& storage,
                                          const std::string& log) {
  auto found = list_quarantines(*storage, parent_of(log));
  const auto old_log = std::string{outdated_files_directory} + "/" + log;
  const auto old_directory = parent_of(old_log);
  if (!found) return found;

  if (auto finished = finish_quarantine(*storage, old_directory); !finished)
    return finished.error();
  const auto segments = storage->list(old_log);
  if (!segments) return segments.error();
  if (!(*segments).empty())
    if (auto moved = quarantine_replica(storage, old_directory, quarantine_state::unexamined);
        !moved)
      return moved.error();
  const auto old = list_quarantines(*storage, old_directory);
  if (!old) return old.error();
  found->insert(found->end(), (*old).begin(), (*old).end());
  return found;
}

void report_unread_log(node_actor& self, const group& replica_group, const failure& error) {
  self.node().ports.log->write(severity::error, "damaged_log_not_read",
                               {{"service", replica_group.name()}, {"reason", error.text}});
}

}  // namespace

void log_salvage::tick() {
  if (phase_ == phase::reading || phase_ == phase::finished) return;
  // Wait until the replica has been rebuilt from its peers. A replica that a move is removing never
  // reaches that state, and must salvage its writes before its data is deleted.
  if (!store_.log().is_initialized() && peers_.local_role() != replica_role::retiring) return;
  if (self_.now() < retry_at_) return;

  // After a pass that lacked dependencies, one more pass suffices: once no peer has more to give.
  final_pass_ = has_all_peer_entries();
  if (phase_ == phase::waiting && !final_pass_) return;

  // Find the logs that no earlier pass has concluded, and read them one after the other.
  phase_ = phase::reading;
  after_pass_ = phase::finished;
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, log = group_.directory] { return find_logs(disk, log); },
      [this](result<std::vector<quarantine>> found) {
        logs_.clear();
        if (found)
          logs_.assign(found->begin(), found->end());
        else
          report_unread_log(self_, group_, found.error());
        std::erase_if(logs_, [](const quarantine& each) {
          return each.state != quarantine_state::unexamined;
        });
        read_next_log();
      });
}

/// Starts on the first log of `logs_`, or ends the pass if none is left.
void log_salvage::read_next_log() {
  if (logs_.empty()) {
    phase_ = after_pass_;
    return;
  }
  unrecovered_count_ = 0;
  snapshot_vector_ = {};
  read_segment(0);
}

/// Returns true if all other replicas are serving and this replica has applied all their entries.
bool log_salvage::has_all_peer_entries() const {
  return std::ranges::all_of(peers_.all(), [this](const peer_state& each) {
    if (each.role != replica_role::replica) return true;
    const bool is_known = each.vector_known_since && each.acked_heartbeat > 0;
    const bool is_serving = peers_.is_reachable(each) && each.serving;
    return is_known && is_serving && store_.records().applied().covers(each.applied_vector);
  });
}

/// Reads segment number `file` of the current log on the executor, and continues with resume().
void log_salvage::read_segment(std::size_t file) {
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, log = logs_.front().path("log"), file,
       known = store_.records().applied()] {
        return read_uncovered_batches(*disk, log, file, known);
      },
      [this, file](result<std::optional<salvaged_segment>> found) {
        // An unreadable log stays unexamined, so the next start tries again.
        if (!found) {
          report_unread_log(self_, group_, found.error());
          logs_.pop_front();
          read_next_log();
          return;
        }
        const bool is_end_of_log = !found->has_value();
        if (is_end_of_log) {
          finish_log();
          return;
        }
        batches_ = std::move((*found)->batches);
        snapshot_vector_.merge((*found)->snapshot_vector);
        resume(file);
      });
}

/// Applies the batches of segment `file`, one portion at a time.
void log_salvage::resume(std::size_t file) {
  const auto is_store_blocked = [this] { return store_.log().is_full() || store_.is_merging(); };
  std::size_t bytes = 0;
  while (!batches_.empty() && bytes < group_.limits.snapshot_chunk_bytes && !is_store_blocked()) {
    bytes += (*batches_.front()).size();
    salvage_batch(batches_.front());
    batches_.pop_front();
  }
  if (!batches_.empty()) {
    self_.after(is_store_blocked() ? blocked_store_pause : pause, [this, file] { resume(file); });
    return;
  }

  // Go on only once this segment's losses are durable. Otherwise begin again later.
  callbacks_.journal_losses([this, file](bool done) {
    if (done) {
      read_segment(file + 1);
      return;
    }
    phase_ = phase::unread;
    retry_at_ = self_.now() + journal_retry_interval;
  });
}

/// Applies `batch` to the store, and counts its entries as recovered or unrecovered.
void log_salvage::salvage_batch(const entry_bytes& batch) {
  const auto before = store_.records().applied();
  std::vector<crdt::conflict> conflicts;
  const bool was_outdated = is_outdated(logs_.front());
  if (!was_outdated) (void)store_.apply_remote_batch(batch, conflicts);
  for (const auto& each : conflicts) callbacks_.on_conflict(each);

  // The applied vector shows which of the missing entries the store has accepted.
  const auto& after = store_.records().applied();
  for_each_uncovered(*batch, before, [&](const crdt::entry& each) {
    if (after.covers(each.id)) {
      ++recovered_count_;
      salvaged_vector_.advance_to(each.id);
      return;
    }
    // An entry without a request, such as that of a periodic task, was promised to no client.
    if (!decode_metadata(each.metadata)) return;
    ++unrecovered_count_;
    if (!final_pass_) return;
    callbacks_.on_lost(each, was_outdated
                                 ? "only an outdated data directory had the write"
                                 : "the log was damaged before the write was fully replicated");
  });
}

/// Ends the pass over one log. If something is missing and this is not the final pass, the log
/// stays unexamined, because a peer may still supply it. Otherwise the outcome is recorded.
void log_salvage::finish_log() {
  const auto& applied = store_.records().applied();
  const bool is_replaced = unrecovered_count_ == 0 && applied.covers(snapshot_vector_);
  if (!is_replaced && !final_pass_) {
    if (unrecovered_count_ > 0) after_pass_ = phase::waiting;
    logs_.pop_front();
    read_next_log();
    return;
  }

  // The outcome is final. Tell the operator what was saved, and what must be kept.
  const auto& node = self_.node();
  if (recovered_count_ + unrecovered_count_ > 0)
    node.ports.log->write(severity::event,
                          node.name + ": salvaged the " +
                              (is_outdated(logs_.front()) ? "outdated" : "damaged") + " log of " +
                              group_.name() + ": recovered " + std::to_string(recovered_count_) +
                              " writes, and recorded " + std::to_string(unrecovered_count_) +
                              " unrecoverable writes in the loss journal");
  recovered_count_ = 0;
  if (!is_replaced)
    node.ports.log->write(severity::event, node.name + " keeps " + logs_.front().pattern() +
                                               ", because " + group_.name() +
                                               " continues without some of their writes. Delete "
                                               "these directories once you no longer need them");
  conclude(is_replaced ? quarantine_state::replaced : quarantine_state::kept, applied);
}

/// Records the outcome once the entries `applied` are durable, because no pass reads the log again.
void log_salvage::conclude(quarantine_state outcome, const crdt::version_vector& applied) {
  if (!store_.log().durable_vector().covers(applied)) {
    self_.after(self_.node().timing.leader_heartbeat,
                [this, outcome, applied] { conclude(outcome, applied); });
    return;
  }
  self_.run_on_lane(
      lane::bulk,
      [disk = self_.node().ports.disk, files = logs_.front(), outcome] {
        return conclude_quarantine(*disk, files, outcome);
      },
      [this](const status&) {  // After an error, the next start repeats the salvage.
        logs_.pop_front();
        read_next_log();
      });
}

}  // namespace understudy::multi_writer
