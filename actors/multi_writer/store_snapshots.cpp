// All records at once: from the log at start, copied into it, given to and taken from others.
#include "actors/multi_writer/request_metadata.hpp"
#include "actors/multi_writer/store.hpp"
#include "runtime/crdt/varint.hpp"
#include "runtime/ensure.hpp"

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

constexpr std::size_t new_origins_max = 10'000;

/// Between two questions of somebody who is given the records.
constexpr duration pin_duration = std::chrono::seconds{10};

/// Reads records of the log in their order until one is wrong.
status for_each_record(const change_log& log, log_index first,
                       const std::function<status(const log_entry&)>& visit) {
  status outcome = done{};
  const auto read = log.replay(first, log.last_index(), [&](const log_entry& each) {
    if (outcome) outcome = visit(each);
  });
  return read ? outcome : read;
}

}  // namespace

/// First all copies of records, and the entries that need none; then those that build on copies
/// after them in the log, or on what was received.
status store::restore() {
  const auto first = log_->first_index();
  directory_.start_at(first);
  recovery_plan plan;
  auto read =
      for_each_record(*log_, first, [&](const auto& each) { return restore_record(each, plan); });
  if (!read) return read;
  if (plan.second_pass_from.value > 0)
    read = for_each_record(*log_, plan.second_pass_from, [&](const log_entry& each) -> status {
      const auto type = record_type_of(*each.bytes);
      const bool counts = type == log_record_type::received_batch && plan.is_installed(each.index);
      if (type != log_record_type::entry_batch && !counts) return done{};
      auto applied = replay_batch(std::string_view{*each.bytes}.substr(counts ? 1 : 0));
      if (!applied) return applied.error();
      if (!applied->blocked) return done{};
      return failure{errc::corrupted,
                     "the log lacks the causal dependencies of entry " + to_string(each.index)};
    });
  if (!read) return read;
  if (!records_.is_consistent())
    return failure{errc::corrupted, "the snapshot in the log is incomplete"};
  tail_.acknowledged_index =
      std::max(tail_.acknowledged_index, std::min(log_->stored_commit_index(), tail_.last));
  majority_index_ = log_->stored_commit_index();
  clock_.observe(records_.latest_timestamp());
  directory_.skip_to(records_.applied());
  durable_vector_ = records_.applied();
  durable_index_ = log_->last_index();
  reset_change_index();
  // The log says of all that was executed only while it goes back to the beginning.
  if (!logs_replies_ || !directory_.compacted_vector().empty())
    requests_.mark_evicted_until(records_.latest_timestamp());
  return done{};
}

status store::restore_record(const log_entry& logged, recovery_plan& plan) {
  const std::string_view record{*logged.bytes};
  entry_range range;
  switch (record_type_of(record)) {
    case log_record_type::entry_batch: {
      auto applied = replay_batch(record);
      if (!applied) return applied.error();
      range = applied->range;
      if (applied->is_local) tail_.last = logged.index;
      if (applied->single_ack) tail_.acknowledged_index = logged.index;
      bytes_since_snapshot_ += record.size();
      if (applied->blocked && plan.second_pass_from.is_none()) plan.second_pass_from = logged.index;
      break;
    }
    case log_record_type::snapshot_chunk:
      if (auto merged = records_.merge_chunk(record.substr(1)); !merged) return merged;
      break;
    case log_record_type::received_chunk:
    case log_record_type::received_batch: break;
    case log_record_type::snapshot_installed: {
      auto number = record.substr(1);
      const log_index begin{logged.index.value - crdt::varint_reader{number}.fixed64()};
      if (begin < log_->first_index()) break;  // a copy after it has all of that
      plan.installed_ranges.emplace_back(begin, logged.index);
      plan.second_pass_from =
          plan.second_pass_from.is_none() ? begin : std::min(plan.second_pass_from, begin);
      if (auto merged = merge_received(begin, logged.index); !merged) return merged;
      break;
    }
    default:
      return failure{errc::newer_format,
                     "the log contains a record type that this version does not support"};
  }
  directory_.push(range, record.size());
  return done{};
}

status store::merge_received(log_index begin, log_index end) {
  status outcome = done{};
  const auto read = log_->replay(begin, end.previous(), [&](const log_entry& each) {
    const std::string_view record{*each.bytes};
    if (outcome && record_type_of(record) == log_record_type::received_chunk)
      outcome = merge_chunk(record.substr(1));
  });
  return read ? outcome : read;
}

/// Of another leader's records.
status store::merge_chunk(std::string_view chunk) {
  std::vector<crdt::conflict> conflicts;
  if (auto merged = records_.merge_chunk(chunk, &conflicts); !merged) return merged;
  record_conflicts(std::move(conflicts));
  return done{};
}

void store::record_conflicts(std::vector<crdt::conflict> conflicts) {
  for (auto& each : conflicts)
    if (!resolved_vector_.covers(each.incoming) || !resolved_vector_.covers(each.existing))
      unresolved_keys_.insert(std::move(each.key));
}

result<store::replayed_batch> store::replay_batch(std::string_view batch) {
  replayed_batch found;
  std::vector<crdt::conflict> conflicts;
  const auto read = for_each_entry(batch, [&](const crdt::entry& next, entries) -> result<bool> {
    const auto applied = records_.apply(next, &conflicts);
    if (!applied) return applied.error();
    if (found.range.none()) found.range = {next.id.origin, next.id.number, 0};
    found.range.last = next.id.number;
    found.blocked = found.blocked || *applied == crdt::apply_outcome::missing_dependencies;
    const auto metadata = decode_metadata(next.metadata);
    if (*applied == crdt::apply_outcome::applied && metadata)
      requests_.record_entry(next, *metadata);
    if (next.node != node_) return true;
    found.is_local = true;
    found.single_ack =
        found.single_ack || (metadata && (!metadata->reply || metadata->reply->single_ack));
    return true;
  });
  if (!read) return read.error();
  record_conflicts(std::move(conflicts));
  return found;
}

// -- copied into the log

/// A log of many starts and few writes has to end, too.
bool store::is_snapshot_due() const {
  const bool many = records_.new_origin_count() >= new_origins_max;
  const auto due = std::max<std::uint64_t>(limits_.snapshot_bytes, snapshot_.bytes);
  return snapshot_.first.is_none() && !log_->is_full() && (many || bytes_since_snapshot_ >= due);
}

std::size_t store::append_snapshot_chunk() {
  (void)flush_batch();
  if (snapshot_.first.is_none()) snapshot_ = {0, next_index(), {}, 0};
  if (snapshot_.slot == 0) bytes_since_snapshot_ = 0;
  auto chunk = std::make_shared<std::string>(1, static_cast<char>(log_record_type::snapshot_chunk));
  scan_budget budget;
  snapshot_.slot = records_.write_chunk(snapshot_.slot, limits_.chunk_bytes, budget, *chunk);
  const auto bytes = chunk->size();
  snapshot_.bytes += bytes;
  append(std::move(chunk));
  if (snapshot_.slot == 0) snapshot_.last = log_->last_index();
  return bytes;
}

void store::snapshot_if_fits() {
  (void)flush_batch();
  if (!snapshot_.last.is_none() || snapshot_tried_index_ == log_->last_index()) return;
  snapshot_tried_index_ = log_->last_index();
  std::vector<entry_bytes> chunks;
  std::size_t bytes = 0;
  std::uint32_t slot = 0;
  do {
    auto chunk =
        std::make_shared<std::string>(1, static_cast<char>(log_record_type::snapshot_chunk));
    scan_budget budget;
    slot = records_.write_chunk(slot, limits_.chunk_bytes, budget, *chunk);
    bytes += chunk->size();
    chunks.push_back(std::move(chunk));
    if (!log_->has_room(2 * bytes)) return;  // half of what is left stays for deletes
  } while (slot != 0);
  snapshot_ = {0, next_index(), {}, bytes};
  for (auto& each : chunks) append(std::move(each));
  snapshot_.last = snapshot_tried_index_ = log_->last_index();
}

/// Leaderless: entries that may be taken back stay in the log. What a copy has of them could not
/// be.
void store::compact_log() {
  const bool stays = !logs_replies_ || majority_index_ >= snapshot_.last || log_->is_full();
  if (!snapshot_.last.is_none() && log_->synced_index() >= snapshot_.last && stays) {
    snapshot_index_ = snapshot_.first;
    snapshot_ = {0, {}, {}, snapshot_.bytes};
  }
  if (snapshot_index_.is_none()) return;
  if (log_->is_full() || ports_.clock->now() >= pinned_until_) pinned_index_ = {};
  const auto needed =
      pinned_index_.is_none() ? snapshot_index_ : std::min(snapshot_index_, pinned_index_);
  log_->compact(needed.previous(), log_->is_full() ? log_retention{0, {}} : limits_.retain);
  directory_.compact_before(log_->first_index());
  directory_.rebase(records_.applied().base());
}

// -- given and taken

std::uint32_t store::write_transfer_chunk(std::uint32_t slot, std::string& to) {
  (void)flush_batch();
  to.push_back(static_cast<char>(log_record_type::received_chunk));
  scan_budget budget;
  return records_.write_chunk(slot, limits_.chunk_bytes, budget, to);
}

void store::pin_log(log_index from) {
  pinned_index_ = pinned_index_.is_none() ? from : std::min(pinned_index_, from);
  pinned_until_ = ports_.clock->now() + pin_duration;
}

status store::install_snapshot(const std::vector<entry_bytes>& chunks) {
  (void)flush_batch();
  const auto before = records_.applied();
  if (auto merged = merge_chunks(chunks); !merged) {
    if (!records_.is_consistent() || records_.applied() != before)
      callbacks_.on_failure(merged.error());
    return merged;
  }
  for (const auto& each : chunks) append(each);
  auto marker =
      std::make_shared<std::string>(1, static_cast<char>(log_record_type::snapshot_installed));
  crdt::put_fixed64(chunks.size(), *marker);
  append(std::move(marker));
  const auto end = log_->last_index();
  pending_installs_[end] = records_.applied();
  installed_index_ = end;
  directory_.skip_to(records_.applied());
  reset_change_index();
  clock_.observe(records_.latest_timestamp());
  requests_.mark_evicted_until(records_.latest_timestamp());
  ++install_count_;
  return done{};
}

status store::merge_chunks(const std::vector<entry_bytes>& chunks) {
  const auto of_kind = [](log_record_type kind) {
    return [kind](const entry_bytes& each) { return record_type_of(*each) == kind; };
  };
  const auto entries = std::ranges::count_if(chunks, of_kind(log_record_type::received_batch));
  if (std::ranges::count_if(chunks, of_kind(log_record_type::received_chunk)) + entries !=
      std::ssize(chunks))
    return failure{errc::newer_format,
                   "the peer's snapshot contains a record type that this version does not support"};
  for (const auto& each : chunks)
    if (record_type_of(*each) == log_record_type::received_chunk)
      if (auto merged = merge_chunk(std::string_view{*each}.substr(1)); !merged) return merged;
  const failure incomplete{errc::corrupted, "the peer's snapshot is incomplete"};
  for (const auto& each : chunks) {
    if (record_type_of(*each) != log_record_type::received_batch) continue;
    auto applied = replay_batch(std::string_view{*each}.substr(1));
    if (!applied) return applied.error();
    if (applied->blocked) return incomplete;
  }
  return records_.is_consistent() ? status{done{}} : incomplete;
}

}  // namespace understudy::multi_writer
