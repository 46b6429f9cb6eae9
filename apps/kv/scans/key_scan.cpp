#include "apps/kv/scans/key_scan.hpp"

#include <understudy/record.hpp>

#include "apps/kv/commands/command_context.hpp"
#include "apps/kv/commands/numbers.hpp"

#include <algorithm>
#include <utility>

namespace kv {

namespace {

// The number of partitions that KEYS scans in parallel. The number is small, because one node may
// lead all partitions.
constexpr std::uint32_t parallel_partitions = 4;
constexpr std::size_t chunk_bytes = 256u << 10;
// Equals the number of keys that a leader examines in one step of a scan.
constexpr std::string_view keys_per_scan = "4096";
constexpr char unreadable[] = "ERR cannot decode the reply to a SCAN request";

}  // namespace

key_scan::key_scan(std::span<const std::string_view> arguments, options settings)
    : options_(settings), is_random_key_(equals_ignoring_case(arguments[0], "RANDOMKEY")) {
  if (is_random_key_) {
    start_cursor_ = options_.random_seed %
                    (std::uint64_t{options_.partitions} * understudy::slots_per_partition);
    pending_cursors_.push_back(start_cursor_);
    return;
  }
  pattern_ = arguments[1];
  while (partitions_started_ < std::min(parallel_partitions, options_.partitions))
    pending_cursors_.push_back(std::uint64_t{partitions_started_++} *
                               understudy::slots_per_partition);
}

std::optional<std::span<const std::string_view>> key_scan::next() {
  if (pending_cursors_.empty()) return std::nullopt;
  cursor_ = std::to_string(pending_cursors_.front());
  pending_cursors_.pop_front();
  ++in_flight_;
  scan_arguments_ = {"SCAN", cursor_, "COUNT", is_random_key_ ? "1" : keys_per_scan};
  if (!is_random_key_) scan_arguments_.insert(scan_arguments_.end(), {"MATCH", pattern_});
  return scan_arguments_;
}

void key_scan::handle_reply(Reply::Reader reply) {
  if (!finished_) parse_reply(reply);
  --in_flight_;
}

void key_scan::parse_reply(Reply::Reader reply) {
  const auto fields = reply.isArray() ? reply.getArray() : capnp::List<Reply>::Reader{};
  const auto cursor =
      fields.size() == 2 ? parse_cursor(text_of(fields[0].getBulk())) : std::nullopt;
  if (!cursor) {
    error_ = reply.isError() ? reply.getError().cStr() : unreadable;
    return finish();
  }
  append_keys(fields[1].getArray());
  if (finished_) return;
  if (is_random_key_)
    advance_random(*cursor);
  else
    advance(*cursor);
}

void key_scan::fail(std::string error) {
  --in_flight_;
  if (!finished_) error_ = std::move(error);
  finish();
}

void key_scan::append_keys(capnp::List<Reply>::Reader keys) {
  if (keys.size() == 0) return;
  if (chunks_.empty() || chunks_.back().size() >= chunk_bytes) chunks_.emplace_back();
  auto& chunk = chunks_.back();
  const auto before = chunk.size();
  resp_writer writer{chunk, false};  // Bulk strings are identical in RESP2 and RESP3.
  if (is_random_key_) {
    writer.bulk(
        text_of(keys[static_cast<unsigned>((options_.random_seed >> 32) % keys.size())].getBulk()));
    return finish();
  }
  for (auto key : keys) writer.bulk(text_of(key.getBulk()));
  key_count_ += keys.size();
  bytes_ += chunk.size() - before;
  if (bytes_ <= options_.reply_bytes_max) return;
  error_ = "ERR the reply would exceed " + std::to_string(options_.reply_bytes_max) +
           " bytes: ask for fewer keys, or use SCAN";
  finish();
}

/// Schedules the next SCAN request of KEYS. A cursor at a partition boundary ends that partition's
/// scan, and the first unscanned partition starts instead.
void key_scan::advance(std::uint64_t cursor) {
  if (cursor % understudy::slots_per_partition != 0)
    pending_cursors_.push_back(cursor);
  else if (partitions_started_ < options_.partitions)
    pending_cursors_.push_back(std::uint64_t{partitions_started_++} *
                               understudy::slots_per_partition);
}

/// Schedules the next SCAN request of RANDOMKEY, which wraps around and stops at the start cursor.
void key_scan::advance_random(std::uint64_t cursor) {
  const bool at_end = cursor == 0;
  const bool came_full_circle = wrapped_ && (at_end || cursor >= start_cursor_);
  if (came_full_circle || (at_end && start_cursor_ == 0)) return finish();
  wrapped_ = wrapped_ || at_end;
  pending_cursors_.push_back(cursor);
}

void key_scan::finish() {
  finished_ = true;
  pending_cursors_.clear();
  if (!error_.empty()) chunks_.clear();
}

bool key_scan::write_chunk(resp_writer& to) {
  if (!error_.empty()) {
    to.error(error_);
    return false;
  }
  if (!std::exchange(header_written_, true)) {
    if (is_random_key_ && chunks_.empty()) to.nil();
    if (!is_random_key_) to.array(key_count_);
  }
  if (chunks_.empty()) return false;
  to.out().append(chunks_.front());
  bytes_ -= std::min(bytes_, chunks_.front().size());
  chunks_.pop_front();
  return !chunks_.empty();
}

}  // namespace kv
