#include "actors/multi_writer/conflicts/log_salvage.hpp"

#include "actors/multi_writer/requests/request_metadata.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace understudy::multi_writer {

namespace {

using namespace std::chrono_literals;

/// The file that marks a quarantined log as salvaged.
constexpr const char* done_marker_file = "read";
/// The delay after each limits::chunk_bytes, which lets other work run.
constexpr duration pause = 1ms;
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

/// Returns the batches in segment number `file` that have entries beyond `known`. Returns nullopt
/// if the segment does not exist or the log is already salvaged.
result<std::optional<std::deque<entry_bytes>>> read_uncovered_batches(
    disk& storage, const std::string& log, std::size_t file, const crdt::version_vector& known) {
  auto names = storage.list(log);
  if (!names) return names.error();
  const std::optional<std::deque<entry_bytes>> nothing;
  if (std::ranges::find(*names, done_marker_file) != names->end()) return nothing;
  auto read = salvage_entries(storage, log, file);
  if (!read) return read.error();
  if (!*read) return nothing;
  std::deque<entry_bytes> found;
  for (auto& each : **read) {
    bool has_new_entries = false;
    if (record_type_of(*each) == log_record_type::entry_batch)
      for_each_uncovered(*each, known, [&](const crdt::entry&) { has_new_entries = true; });
    if (has_new_entries) found.push_back(std::move(each));
  }
  return std::optional{std::move(found)};
}

}  // namespace

void log_salvage::tick() {
  if (phase_ == phase::reading || phase_ == phase::finished) return;
  // Wait until the replica has been rebuilt from its peers. A replica that a move is removing never
  // reaches that state, and must salvage its writes before its data is deleted.
  if (!store_.log().is_initialized() && peers_.local_role() != replica_role::retiring) return;
  if (self_.now() < retry_at_) return;
  final_pass_ = has_all_peer_entries();
  if (phase_ == phase::waiting && !final_pass_) return;
  phase_ = phase::reading;
  unrecovered_count_ = 0;
  read_segment(0);
}

/// Returns true if all other replicas are serving and this replica has applied all their entries.
bool log_salvage::has_all_peer_entries() const {
  return std::ranges::all_of(peers_.all(), [this](const peer_state& each) {
    if (each.role != replica_role::replica) return true;
    return peers_.is_reachable(each) && each.vector_known_since && each.serving &&
           each.acked_heartbeat > 0 && store_.records().applied().covers(each.applied_vector);
  });
}

void log_salvage::read_segment(std::size_t file) {
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, log = group_.directory + ".damaged", file,
       known = store_.records().applied()] {
        return read_uncovered_batches(*disk, log, file, known);
      },
      [this, file](result<std::optional<std::deque<entry_bytes>>> found) {
        if (!found)
          self_.node().ports.log->write(
              severity::error, "damaged_log_not_read",
              {{"service", group_.name()}, {"reason", found.error().text}});
        if (!found || !*found) return finish(found && file > 0);
        batches_ = std::move(**found);
        resume(file);
      });
}

void log_salvage::resume(std::size_t file) {
  for (std::size_t bytes = 0; !batches_.empty() && bytes < group_.limits.chunk_bytes;) {
    if (store_.log().is_full() || store_.is_merging()) break;
    bytes += (*batches_.front()).size();
    salvage_batch(batches_.front());
    batches_.pop_front();
  }
  if (!batches_.empty())
    return self_.after(store_.log().is_full() || store_.is_merging() ? 1s : pause,
                       [this, file] { resume(file); });
  callbacks_.journal_losses([this, file](bool done) {
    if (done) return read_segment(file + 1);
    phase_ = phase::unread;
    retry_at_ = self_.now() + journal_retry_interval;
  });
}

void log_salvage::salvage_batch(const entry_bytes& batch) {
  const auto before = store_.records().applied();
  std::vector<crdt::conflict> conflicts;
  (void)store_.apply_remote_batch(batch, conflicts);
  for (const auto& each : conflicts) callbacks_.on_conflict(each);
  const auto& now = store_.records().applied();
  for_each_uncovered(*batch, before, [&](const crdt::entry& each) {
    if (now.covers(each.id)) {
      ++recovered_count_;
      salvaged_vector_.advance_to(each.id);
      return;
    }
    if (!decode_metadata(each.metadata)) return;
    ++unrecovered_count_;
    if (final_pass_) callbacks_.on_lost(each);
  });
}

/// Ends a pass over the damaged log. `had_segments` is true if the pass read at least one segment.
void log_salvage::finish(bool had_segments) {
  phase_ = unrecovered_count_ > 0 && !final_pass_ ? phase::waiting : phase::finished;
  if (!had_segments || phase_ == phase::waiting) return;
  if (recovered_count_ + unrecovered_count_ > 0)
    self_.node().ports.log->write(
        severity::event, self_.node().name + ": salvaged the damaged log of " + group_.name() +
                             ": recovered " + std::to_string(recovered_count_) +
                             " writes, and recorded " + std::to_string(unrecovered_count_) +
                             " unrecoverable writes in the loss journal");
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, log = group_.directory + ".damaged"] {
        return replace_file(*disk, log + "/" + done_marker_file, "This log has been salvaged.\n");
      },
      [](const status&) {});  // Without the marker, the next start repeats the salvage.
}

}  // namespace understudy::multi_writer
