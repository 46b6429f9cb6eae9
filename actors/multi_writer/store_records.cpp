// All records at once: from the log at start, copied into it, given to and taken from others.
#include "actors/multi_writer/notes.hpp"
#include "actors/multi_writer/store.hpp"
#include "runtime/ensure.hpp"
#include "runtime/versions/varint.hpp"

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

constexpr std::size_t new_origins_max = 10'000;

/// Between two questions of somebody who is given the records.
constexpr duration keep_for = std::chrono::seconds{10};

/// Reads records of the log in their order until one is wrong.
status each_record(const change_log& log, log_index first,
                   const std::function<status(const log_entry&)>& f) {
  status wrong = done{};
  const auto read = log.replay(first, log.last_index(), [&](const log_entry& each) {
    if (wrong) wrong = f(each);
  });
  return read ? wrong : read;
}

}  // namespace

/// First all copies of records, and the entries that need none; then those that build on copies
/// after them in the log, or on what was received.
status store::restore() {
  const auto first = log_->first_index();
  contents_.begin(first);
  restored found;
  auto read = each_record(*log_, first, [&](const auto& each) { return restore_one(each, found); });
  if (!read) return read;
  if (found.again.value > 0)
    read = each_record(*log_, found.again, [&](const log_entry& each) -> status {
      const auto type = record_type_of(*each.bytes);
      const bool counts = type == log_record_type::received_bundle && found.takes(each.index);
      if (type != log_record_type::bundle && !counts) return done{};
      auto applied = apply_bundle(std::string_view{*each.bytes}.substr(counts ? 1 : 0));
      if (!applied) return applied.error();
      if (!applied->early) return done{};
      return failure{errc::corrupted,
                     "the log lacks what its entry " + to_string(each.index) + " builds on"};
    });
  if (!read) return read;
  if (!records_.is_consistent()) return failure{errc::corrupted, "the log lacks a part of the records"};
  tail_.told_before = std::max(tail_.told_before, std::min(log_->stored_commit(), tail_.last));
  on_majority_ = log_->stored_commit();
  clock_.observe(records_.latest_timestamp());
  contents_.skip_to(records_.applied());
  on_disk_ = records_.applied();
  on_disk_until_ = log_->last_index();
  came_whole();
  // The log says of all that was executed only while it goes back to the beginning.
  if (!logs_replies_ || !contents_.missing().empty()) requests_.forget_until(records_.latest_timestamp());
  return done{};
}

status store::restore_one(const log_entry& each, restored& found) {
  const std::string_view record{*each.bytes};
  bundle_range range;
  switch (record_type_of(record)) {
    case log_record_type::bundle: {
      auto applied = apply_bundle(record);
      if (!applied) return applied.error();
      range = applied->range;
      if (applied->own) tail_.last = each.index;
      if (applied->told_alone) tail_.told_before = each.index;
      bytes_since_copy_ += record.size();
      if (applied->early && found.again.none()) found.again = each.index;
      break;
    }
    case log_record_type::copied:
      if (auto merged = records_.merge_chunk(record.substr(1)); !merged) return merged;
      break;
    case log_record_type::received:
    case log_record_type::received_bundle: break;
    case log_record_type::taken: {
      auto number = record.substr(1);
      const log_index begin{each.index.value - crdt::varint_reader{number}.fixed64()};
      if (begin < log_->first_index()) break;  // a copy after it has all of that
      found.sets.emplace_back(begin, each.index);
      found.again = found.again.none() ? begin : std::min(found.again, begin);
      if (auto merged = merge_received(begin, each.index); !merged) return merged;
      break;
    }
    default:
      return failure{errc::newer_format, "the log has records that this program does not know"};
  }
  contents_.push(range, record.size());
  return done{};
}

status store::merge_received(log_index begin, log_index end) {
  status wrong = done{};
  const auto read = log_->replay(begin, end.previous(), [&](const log_entry& each) {
    const std::string_view record{*each.bytes};
    if (wrong && record_type_of(record) == log_record_type::received) wrong = merge_chunk(record.substr(1));
  });
  return read ? wrong : read;
}

/// Of another leader's records.
status store::merge_chunk(std::string_view chunk) {
  std::vector<crdt::conflict> conflicts;
  if (auto merged = records_.merge_chunk(chunk, &conflicts); !merged) return merged;
  contest(std::move(conflicts));
  return done{};
}

void store::contest(std::vector<crdt::conflict> met) {
  for (auto& each : met)
    if (!decided_.covers(each.incoming) || !decided_.covers(each.existing))
      contested_.insert(std::move(each.key));
}

result<store::read_bundle> store::apply_bundle(std::string_view bundle) {
  read_bundle found;
  std::vector<crdt::conflict> conflicts;
  const auto read = each_entry(bundle, [&](const crdt::entry& next, entries) -> result<bool> {
    const auto applied = records_.apply(next, &conflicts);
    if (!applied) return applied.error();
    if (found.range.none()) found.range = {next.id.origin, next.id.number, 0};
    found.range.last = next.id.number;
    found.early = found.early || *applied == crdt::apply_outcome::missing_dependencies;
    const auto notes = read_notes(next.metadata);
    if (*applied == crdt::apply_outcome::applied && notes) requests_.note(next, *notes);
    if (next.node != node_) return true;
    found.own = true;
    found.told_alone = found.told_alone || (notes && (!notes->reply || notes->reply->alone));
    return true;
  });
  if (!read) return read.error();
  contest(std::move(conflicts));
  return found;
}

// -- copied into the log

/// A log of many starts and few writes has to end, too.
bool store::copy_due() const {
  const bool many = records_.new_origin_count() >= new_origins_max;
  const auto due = std::max<std::uint64_t>(limits_.snapshot_bytes, copy_.bytes);
  return copy_.first.none() && !log_->full() && (many || bytes_since_copy_ >= due);
}

std::size_t store::copy_some() {
  (void)flush_batch();
  if (copy_.first.none()) copy_ = {0, next_index(), {}, 0};
  if (copy_.slot == 0) bytes_since_copy_ = 0;
  auto chunk = std::make_shared<std::string>(1, static_cast<char>(log_record_type::copied));
  scan_budget budget;
  copy_.slot = records_.write_chunk(copy_.slot, limits_.chunk_bytes, budget, *chunk);
  const auto bytes = chunk->size();
  copy_.bytes += bytes;
  append(std::move(chunk));
  if (copy_.slot == 0) copy_.last = log_->last_index();
  return bytes;
}

void store::copy_if_small() {
  (void)flush_batch();
  if (!copy_.last.none() || tried_at_ == log_->last_index()) return;
  tried_at_ = log_->last_index();
  std::vector<entry_bytes> chunks;
  std::size_t bytes = 0;
  std::uint32_t slot = 0;
  do {
    auto chunk = std::make_shared<std::string>(1, static_cast<char>(log_record_type::copied));
    scan_budget budget;
    slot = records_.write_chunk(slot, limits_.chunk_bytes, budget, *chunk);
    bytes += chunk->size();
    chunks.push_back(std::move(chunk));
    if (!log_->has_room(2 * bytes)) return;  // half of what is left stays for deletes
  } while (slot != 0);
  copy_ = {0, next_index(), {}, bytes};
  for (auto& each : chunks) append(std::move(each));
  copy_.last = tried_at_ = log_->last_index();
}

/// Leaderless: entries that may be taken back stay in the log. What a copy has of them could not
/// be.
void store::forget_copied() {
  const bool stays = !logs_replies_ || on_majority_ >= copy_.last || log_->full();
  if (!copy_.last.none() && log_->synced_index() >= copy_.last && stays) {
    copied_before_ = copy_.first;
    copy_ = {0, {}, {}, copy_.bytes};
  }
  if (copied_before_.none()) return;
  if (log_->full() || with_.clock->now() >= kept_until_) kept_from_ = {};
  const auto needed = kept_from_.none() ? copied_before_ : std::min(copied_before_, kept_from_);
  log_->compact(needed.previous(), log_->full() ? log_retention{0, {}} : limits_.retain);
  contents_.forget_before(log_->first_index());
  contents_.rebase(records_.applied().base());
}

// -- given and taken

std::uint32_t store::copy_for_other(std::uint32_t slot, std::string& to) {
  (void)flush_batch();
  to.push_back(static_cast<char>(log_record_type::received));
  scan_budget budget;
  return records_.write_chunk(slot, limits_.chunk_bytes, budget, to);
}

void store::keep(log_index from) {
  kept_from_ = kept_from_.none() ? from : std::min(kept_from_, from);
  kept_until_ = with_.clock->now() + keep_for;
}

status store::take_records(const std::vector<entry_bytes>& chunks) {
  (void)flush_batch();
  const auto before = records_.applied();
  if (auto merged = merge_chunks(chunks); !merged) {
    if (!records_.is_consistent() || records_.applied() != before) calls_.failed(merged.error());
    return merged;
  }
  for (const auto& each : chunks) append(each);
  auto mark = std::make_shared<std::string>(1, static_cast<char>(log_record_type::taken));
  crdt::put_fixed64(chunks.size(), *mark);
  append(std::move(mark));
  const auto end = log_->last_index();
  taken_at_[end] = records_.applied();
  taken_until_ = end;
  contents_.skip_to(records_.applied());
  came_whole();
  clock_.observe(records_.latest_timestamp());
  requests_.forget_until(records_.latest_timestamp());
  ++records_taken_;
  return done{};
}

status store::merge_chunks(const std::vector<entry_bytes>& chunks) {
  const auto of_kind = [](log_record_type kind) {
    return [kind](const entry_bytes& each) { return record_type_of(*each) == kind; };
  };
  const auto entries = std::ranges::count_if(chunks, of_kind(log_record_type::received_bundle));
  if (std::ranges::count_if(chunks, of_kind(log_record_type::received)) + entries != std::ssize(chunks))
    return failure{errc::newer_format, "another node gives what this program does not know"};
  for (const auto& each : chunks)
    if (record_type_of(*each) == log_record_type::received)
      if (auto merged = merge_chunk(std::string_view{*each}.substr(1)); !merged) return merged;
  const failure partly{errc::corrupted, "another node has given a part of its records only"};
  for (const auto& each : chunks) {
    if (record_type_of(*each) != log_record_type::received_bundle) continue;
    auto applied = apply_bundle(std::string_view{*each}.substr(1));
    if (!applied) return applied.error();
    if (applied->early) return partly;
  }
  return records_.is_consistent() ? status{done{}} : partly;
}

}  // namespace us::multi_writer
