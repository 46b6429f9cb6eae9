#include "actors/replica/snapshots/snapshot_export.hpp"

#include "runtime/service/execute.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "runtime/storage/state/state.hpp"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The memory for remembering one key, including the unused capacity of the vector.
constexpr std::size_t changed_key_bytes = 16;
/// The memory for one element of a std::map.
constexpr std::size_t changed_slot_bytes = 96;

}  // namespace

void snapshot_export::before_change(const committed_records& records, std::string_view key) try {
  const auto slot = state::slot_of(key);
  if (!is_scanning() || slot < next_slot_) return;
  auto& hashes = changed_[slot];
  const auto hash = hash_of(key);
  const auto position = std::ranges::lower_bound(hashes, hash);
  if (position != hashes.end() && *position == hash) return;
  auto added_bytes = changed_key_bytes + (hashes.empty() ? changed_slot_bytes : 0);
  hashes.insert(position, hash);
  if (const auto value = records.get(key)) {
    if (saved_.empty() || saved_.back().size() >= chunk_bytes) {
      if (!saved_.empty()) saved_.back().shrink_to_fit();
      saved_.emplace_back();
    }
    const auto size_before = saved_.back().size();
    encode_record(key, *value, saved_.back());
    added_bytes += saved_.back().size() - size_before;
  }
  charge(added_bytes);
} catch (...) {  // The service's merge function has failed.
  fail({errc::invalid_input, rejection_from_exception().text});
}

result<std::string> snapshot_export::read_chunk(const committed_records& records) try {
  if (failure_) return *failure_;
  std::string chunk;
  if (!saved_.empty()) {
    chunk = std::move(saved_.front());
    saved_.pop_front();
    release(chunk.size());
  }
  // A steady trickle of saved values must not stop the scan.
  if (saved_.empty() && is_scanning()) chunk += scan_chunk(records);
  return chunk;
} catch (...) {  // The service's merge function has failed.
  fail({errc::invalid_input, rejection_from_exception().text});
  return *failure_;
}

std::string snapshot_export::scan_chunk(const committed_records& records) {
  std::string chunk;
  scan_budget budget;
  const auto next =
      records.scan(next_slot_, budget, [&](std::string_view key, std::string_view value) {
        if (!was_changed(key)) encode_record(key, value, chunk);
        if (chunk.size() >= chunk_bytes) budget.exhaust();
      });
  next_slot_ = next == 0 ? slots_per_partition : next;
  while (!changed_.empty() && changed_.begin()->first < next_slot_) {
    release(changed_slot_bytes + changed_key_bytes * changed_.begin()->second.size());
    changed_.erase(changed_.begin());
  }
  return chunk;
}

void snapshot_export::fail(failure cause) {
  if (failure_ || is_complete()) return;
  failure_ = std::move(cause);
  changed_.clear();
  saved_.clear();
  release(charged_bytes_);
}

std::uint64_t snapshot_export::hash_of(std::string_view key) const {
  return XXH3_64bits_withSeed(key.data(), key.size(), salt_);
}

bool snapshot_export::was_changed(std::string_view key) const {
  if (changed_.empty()) return false;
  const auto found = changed_.find(state::slot_of(key));
  return found != changed_.end() && std::ranges::binary_search(found->second, hash_of(key));
}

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
