#include "actors/replication/replica/snapshots/snapshot_export.hpp"

#include "runtime/core/calls/outcome.hpp"
#include "runtime/service/execute.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "runtime/storage/state/keyed_hash.hpp"
#include "runtime/storage/state/state.hpp"

#include <utility>

namespace understudy {

namespace {

/// The memory for remembering one key in a std::set.
constexpr std::size_t changed_key_bytes = 48;

/// Returns the failure of an export whose read of a record has thrown, because that may run the
/// service's merge function. Rethrows a failure of the storage engine. Call from a catch block.
failure failure_of_merge() {
  const auto cause = rejection_from_exception();
  // A merge function that is parked, or that is suspected of a hang, will run again.
  const bool is_temporary =
      cause.reason == message::Reason::PARKED || is_admission_refusal(cause.reason);
  return {is_temporary ? errc::overloaded : errc::invalid_input,
          "a record with conflicting versions cannot be read: " + cause.text};
}

}  // namespace

void snapshot_export::before_change(const committed_records& records, std::string_view key) try {
  // Only the first change of a record that the scan has yet to reach needs any work.
  const auto id = id_of(key);
  const auto slot = id.first;
  const bool is_passed = slot < next_slot_ || (bookmark_.is_inside(slot) && key <= bookmark_.key);
  if (!is_scanning() || is_passed) return;
  const bool is_first_change = changed_.insert(id).second;
  if (!is_first_change) return;

  // Save the old value. If the record does not exist yet, its key in `changed_` is enough, which
  // makes the scan skip it.
  auto added_bytes = changed_key_bytes;
  if (const auto value = records.get(key)) {
    if (saved_.empty() || saved_.back().size() >= chunk_bytes) {
      if (!saved_.empty()) saved_.back().shrink_to_fit();
      saved_.emplace_back();
    }
    const auto size_before = saved_.back().size();
    add_record(key, *value, saved_.back());
    added_bytes += saved_.back().size() - size_before;
  }
  charge(added_bytes);
} catch (...) {
  fail(failure_of_merge());
}

result<std::string> snapshot_export::read_chunk(const committed_records& records) try {
  if (failure_) return *failure_;

  // The saved values go first, because that frees their memory.
  std::string chunk;
  if (!saved_.empty()) {
    chunk = std::move(saved_.front());
    saved_.pop_front();
    release(chunk.size());
  }

  // A steady trickle of saved values must not stop the scan.
  if (saved_.empty() && is_scanning()) chunk += scan_chunk(records);
  return chunk;
} catch (...) {
  fail(failure_of_merge());
  return *failure_;
}

/// Returns the next records that have not changed since the export started.
std::string snapshot_export::scan_chunk(const committed_records& records) {
  std::string chunk;
  scan_budget budget{scan_budget::default_steps, bookmark_};
  const auto next =
      records.scan(next_slot_, budget, [&](std::string_view key, std::string_view value) {
        if (changed_.empty() || !changed_.contains(id_of(key))) add_record(key, value, chunk);
        if (chunk.size() >= chunk_bytes) budget.exhaust();
      });

  // The slot 0 means the end, unless the scan has stopped inside of the first slot.
  const bool has_ended = next == 0 && !bookmark_.is_inside(0);
  next_slot_ = has_ended ? slots_per_partition : next;

  // The keys of the finished slots need not be remembered any longer.
  while (!changed_.empty() && changed_.begin()->first < next_slot_) {
    release(changed_key_bytes);
    changed_.erase(changed_.begin());
  }
  return chunk;
}

void snapshot_export::add_record(std::string_view key, std::string_view value, std::string& chunk) {
  encode_record(key, value, chunk);
  if (has_siblings && !key_with_siblings && has_siblings(key)) key_with_siblings = key;
}

void snapshot_export::fail(failure cause) {
  if (failure_ || is_complete()) return;
  failure_ = std::move(cause);
  changed_.clear();
  saved_.clear();
  release(charged_bytes_);
}

snapshot_export::key_id snapshot_export::id_of(std::string_view key) const {
  return {state::slot_of(key), siphash(salt_, 0, key)};
}

/// Counts `bytes` against the budget. Beyond it, the export fails, so that no write has to wait.
void snapshot_export::charge(std::size_t bytes) {
  charged_bytes_ += bytes;
  budget_->bytes += bytes;
  if (budget_->bytes <= budget_->bytes_max) return;
  fail({errc::overloaded,
        "records are overwritten faster than the backup is stored, and the old values exceed " +
            std::to_string(budget_->bytes_max >> 20) +
            " MiB; write the backup to a faster disk, or try again under less load"});
}

void snapshot_export::release(std::size_t bytes) {
  charged_bytes_ -= bytes;
  budget_->bytes -= bytes;
}

}  // namespace understudy
