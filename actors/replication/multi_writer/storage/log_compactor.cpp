#include "actors/replication/multi_writer/storage/log_compactor.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace understudy::multi_writer {

namespace {

/// A snapshot is also due after this many new origins, because a snapshot frees unused origins.
constexpr std::size_t new_origins_max = 10'000;
constexpr duration pin_duration = std::chrono::seconds{10};

}  // namespace

/// Returns true if the disk is full, or the node has reached its limit of disk space.
bool log_compactor::is_disk_tight() const {
  return store_.log().is_full() || space_->is_exhausted();
}

/// Returns true if the disk is tight, and a new snapshot would be smaller than the log that it
/// replaces, typically after deletes.
bool log_compactor::would_free_space() const {
  if (!is_disk_tight()) return false;

  // A snapshot frees space if the sealed segments that it replaces are larger than it is. Estimate:
  //
  //   new snapshot = previous snapshot + data now - data at the previous snapshot
  //
  // Add a margin of about 3 %, and the segment in which the snapshot begins, which is not freed.
  // The subtrahend stands on the other side of the comparison, because the numbers are unsigned.
  const auto size = store_.records().usage().bytes + snapshot_.bytes;
  const auto cost = size + size / 32 + limits_.log.segment_bytes;
  return cost < store_.log().changes().sealed_bytes() + data_at_snapshot_;
}

bool log_compactor::is_due(bool has_turn) const {
  if (store_.log().is_full()) return false;  // See snapshot_if_fits().
  if (is_aged_ || store_.records().usage().new_origins >= new_origins_max) return true;

  // The log must grow by at least the size of the last snapshot, so that writing snapshots does not
  // take most of the disk's bandwidth.
  const auto growth = store_.log().appended_bytes() - appended_at_snapshot_;
  const auto threshold = std::max<std::uint64_t>(limits_.snapshot_bytes, snapshot_.bytes);
  const auto tolerance = has_turn ? 0 : threshold / 2;
  return growth >= threshold + tolerance || would_free_space();
}

bool log_compactor::prepare_chunk(bool has_turn) {
  if (store_.is_merging()) return false;

  // A snapshot in progress is completed and synced before the next one begins.
  if (!snapshot_.first.is_none()) return snapshot_.last.is_none();

  // Giving up the retained entries may make a snapshot unnecessary.
  if (is_disk_tight()) compact();
  if (!is_due(has_turn)) return false;

  // The log grows by whole segments, and allocates the next segment in advance.
  reserved_space_ =
      space_->reserve_for_snapshot(store_.records().usage().bytes + 2 * limits_.log.segment_bytes);
  return reserved_space_ != nullptr;
}

/// Encodes the chunk that starts at `slot`, and sets `slot` to the start of the next chunk.
entry_bytes log_compactor::make_chunk(std::uint32_t& slot) {
  auto chunk = std::make_shared<std::string>();
  slot = store_.write_chunk(log_record_type::snapshot_chunk, slot, *chunk);
  return chunk;
}

std::size_t log_compactor::append_chunk() {
  auto& log = store_.log();
  const bool starts = snapshot_.first.is_none();
  if (starts) snapshot_ = {};

  // Making a chunk flushes the pending batch, so the snapshot's index is known only afterwards.
  auto chunk = make_chunk(snapshot_.next_slot);
  if (starts) {
    snapshot_.first = log.next_index();
    appended_at_snapshot_ = log.appended_bytes();
    is_aged_ = false;
    installs_at_snapshot_ = log.install_count();
  }
  const auto bytes = chunk->size();
  snapshot_.bytes += bytes;
  log.append(std::move(chunk));

  // The cursor returns to slot 0 after the last chunk.
  if (snapshot_.next_slot == 0) {
    snapshot_.last = log.last_index();
    data_at_snapshot_ = store_.records().usage().bytes;
  }
  return bytes;
}

void log_compactor::snapshot_if_fits() {
  store_.flush_batch();
  auto& log = store_.log();
  const bool awaits_sync = !snapshot_.last.is_none();
  if (store_.is_merging() || awaits_sync || last_attempt_index_ == log.last_index()) return;
  last_attempt_index_ = log.last_index();

  // Encode everything first, because a part of a snapshot would use space and free none.
  std::vector<entry_bytes> chunks;
  std::size_t bytes = 0;
  std::uint32_t slot = 0;
  do {
    chunks.push_back(make_chunk(slot));
    bytes += chunks.back()->size();
    if (!store_.has_room(2 * bytes)) return;  // Half of the space stays reserved for deletes.
  } while (slot != 0);

  snapshot_ = {.next_slot = 0, .first = log.next_index(), .last = {}, .bytes = bytes};
  for (auto& each : chunks) log.append(std::move(each));
  snapshot_.last = log.last_index();
  last_attempt_index_ = log.last_index();
  data_at_snapshot_ = store_.records().usage().bytes;
}

void log_compactor::compact() {
  auto& log = store_.log();
  // A snapshot can replace the log only once its last chunk is synced.
  if (!snapshot_.last.is_none() && log.changes().synced_index() >= snapshot_.last) {
    synced_snapshot_ = snapshot_.first;
    reserved_space_.reset();
    snapshot_ = {.next_slot = 0, .first = {}, .last = {}, .bytes = snapshot_.bytes};
  }
  if (synced_snapshot_.is_none()) return;

  // Slow peers get the retention and the pin, unless the space is needed.
  if (is_disk_tight() || clock_->now() >= pinned_until_) pinned_index_ = {};
  auto first_needed = synced_snapshot_;
  if (!pinned_index_.is_none()) first_needed = std::min(first_needed, pinned_index_);
  log.compact_before(first_needed,
                     is_disk_tight() ? log_retention{.bytes = 0, .age = {}} : limits_.retention);
}

void log_compactor::check_retention() {
  auto& log = store_.log();
  const auto period = snapshot_schedule::period_of(limits_, store_.records().usage().bytes);
  if (schedule_.has_period_ended(clock_->wall_ms(), period, limits_.snapshot_phase)) {
    // After a restart, only a new snapshot tells compact() which part of the log is obsolete.
    const bool has_unknown_log = synced_snapshot_.is_none() && !log.last_index().is_none();
    const bool has_news =
        log.appended_bytes() > appended_at_snapshot_ || log.install_count() > installs_at_snapshot_;
    is_aged_ = has_unknown_log || has_news;
    log.rotate(limits_.retention.age);
  }
  compact();
}

void log_compactor::pin(log_index first) {
  pinned_index_ = first;
  pinned_until_ = clock_->now() + pin_duration;
}

}  // namespace understudy::multi_writer
