#include "runtime/versions/records.hpp"

#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/versions/numbers.hpp"

#include <algorithm>
#include <limits>
#include <span>

namespace us::versions {
namespace {

conflict_kind kind_of(const change& c, bool has_sibling, bool unseen_clear) {
  if (c.kind == change_kind::clear) return conflict_kind::cleared_updated;
  if (!has_sibling && unseen_clear) return conflict_kind::cleared_updated;
  if (c.kind == change_kind::erase || !has_sibling) return conflict_kind::erased_updated;
  return c.base.none() ? conflict_kind::created_both : conflict_kind::updated_both;
}

constexpr char piece_format_version = 1;

struct chunk_origin {
  dot seen;
  std::string_view node;
};

void put_dot(const dot& of, std::string& to) {
  put_fixed(of.origin.value, to);
  put_number(of.number, to);
}
dot read_dot(number_reader& in) {
  const origin_id origin{in.fixed()};
  return {origin, in.number()};
}

}  // namespace

records::shown records::shown_of(const living_records::held& found) const {
  if (found.form == record_form::cells) return {std::nullopt, {}, found.form};
  return {found.newest.value, living_.id(found.newest.tag), found.form};
}

records::shown records::get(std::string_view key) const {
  const auto found = living_.find(key);
  if (!found) return {std::nullopt, {}};
  return shown_of(*found);
}

std::vector<version> records::all(std::string_view key) const {
  std::vector<version> versions;
  if (get(key).form == record_form::cells) return versions;
  std::vector<living> found;
  living_.read(key, found);
  for (const auto& each : found)
    versions.push_back({living_.id(each.tag), each.stamp, living_.writer_of(each.tag).node,
                        std::string{each.value}});
  return versions;
}

std::string records::content(std::string_view key) const {
  std::string text;
  const auto add = [&](std::uint64_t tag, std::uint64_t number, std::string_view value) {
    const auto& writer = living_.writer_of(tag);
    put_text(writer.node, text);
    for (const auto each : {writer.origin.value, living_.id(tag).number, number})
      put_fixed(each, text);
    put_text(value, text);
  };
  auto all = living_.read_cells(key);
  for (auto& each : all.all()) {
    put_text(each.id, text);
    for (const auto& version : each.versions) add(version.tag, version.stamp.value, version.value);
    std::ranges::sort(each.shares, {}, [&](const share& of) { return living_.id(of.tag); });
    for (const auto& of : each.shares) add(of.tag, static_cast<std::uint64_t>(of.counts()), {});
  }
  return text;
}

result<verdict> records::apply(const entry& next, std::vector<conflict>* conflicts) {
  if (next.id.none() || next.id.origin.none() || next.id.number > number_max ||
      next.seen[next.id.origin] != next.id.number - 1)
    return failure{errc::corrupted, "an entry does not say which one of its origin it is"};
  if (applied_.covers(next.id) && !mutant(bug::echo_applied)) return verdict::known;
  if (!next.lacks.none() && applied_.covers(next.lacks))
    return failure{errc::corrupted,
                   "an entry tells what it had seen by a landmark that is forgotten here"};
  const bool dependencies_applied = applied_.covers(next.seen) || mutant(bug::past_not_awaited);
  if (!next.lacks.none() || !dependencies_applied) return verdict::early;
  return apply_changes(next, next.seen.covers(applied_), conflicts);
}

/// Applies an entry that is new and whose causal dependencies are applied. `saw_all` is true if the
/// entry had seen every applied entry, so that no write is concurrent.
result<verdict> records::apply_changes(const entry& next, bool saw_all,
                                       std::vector<conflict>* conflicts) {
  if (auto read = decode_merges(next); !read) return read.error();
  const auto tag = living_.tag(next.id, next.node);
  if (!tag)
    return failure{errc::corrupted, "node " + std::string{next.node} +
                                        " has an entry of another node's origin, or there are "
                                        "more origins than a partition can have"};
  const bool no_concurrent_writes = settled() && saw_all;
  const auto conflicts_before = conflicts == nullptr ? 0 : conflicts->size();
  auto merge = merges_.begin();
  for (const auto& each : next.changes) {
    if (each.kind == change_kind::merge)
      apply_to_cells(next, each, &*merge++, *tag, conflicts);
    else if (each.kind == change_kind::clear)
      clear(next, no_concurrent_writes, conflicts);
    else if (each.kind == change_kind::landmark)
      continue;
    else if (no_concurrent_writes && each.kind == change_kind::put)
      living_.write(each.key, {next.stamp, *tag, each.value});
    else
      change_value(next, each, *tag, conflicts);
  }
  applied_.cover(next.id);
  taken_.heard(next);
  if (conflicts != nullptr && conflicts->size() > conflicts_before && !next.seen.covers(stable_))
    for (auto& each : std::span{*conflicts}.subspan(conflicts_before)) each.late = true;
  if (next.is_landmark()) add_landmark(next);
  latest_ = std::max(latest_, next.stamp);
  if (!settled()) settle();
  return verdict::applied;
}

/// Within a batch, the entries of one origin share their node and landmark, and the last entry has
/// the largest `seen`. Checking the last entry is therefore enough.
bool records::can_apply_rest(std::span<const entry> bundle) const {
  const auto merges = [](const change& c) { return c.kind == change_kind::merge; };
  auto id = bundle.front().id;
  if (!settled()) return false;
  for (const auto& each : bundle.subspan(1)) {
    ++id.number;
    if (each.id != id || std::ranges::any_of(each.changes, merges)) return false;
  }
  auto then = applied_;
  then.cover(id);
  return then.covers(bundle.back().seen);
}

/// Decodes all cell changes before any record is modified, so that a malformed entry has no effect.
status records::decode_merges(const entry& next) {
  merges_.clear();
  for (const auto& each : next.changes) {
    if (each.kind != change_kind::merge) continue;
    auto read = cells_change::decode(each.value);
    if (!read)
      return failure{errc::corrupted, "an entry's change of a record's parts is malformed"};
    merges_.push_back(std::move(*read));
  }
  return done{};
}

/// Applies a change to a record of cells. `made` is null for a put or an erase of the whole record.
void records::apply_to_cells(const entry& e, const change& c, const cells_change* made,
                           std::uint64_t tag, std::vector<conflict>* conflicts) {
  if (!settled() && has_seen(c.key, e.id)) return;
  auto all = living_.read_cells(c.key);
  if (made != nullptr) {
    all.apply(*made, e, tag, ids());
    record_resets(e, c.key, *made);
  } else {
    all.take_versions(e, ids());
    if (c.kind == change_kind::put) all.at({}).versions.push_back({e.stamp, tag, c.value});
  }
  living_.write(c.key, all);
  if (conflicts == nullptr || !settled()) return;
  if (auto met = find_cell_conflict(all, e, tag)) {
    met->key = c.key;
    conflicts->push_back(std::move(*met));
  }
}

/// Returns a conflict if the entry wrote a version that now has a concurrent sibling. Set elements
/// have no value and never conflict.
std::optional<conflict> records::find_cell_conflict(const cells& all, const entry& e,
                                                    std::uint64_t tag) const {
  for (const auto& each : all.all()) {
    const auto own = std::ranges::find(each.versions, tag, &living::tag);
    if (each.versions.size() < 2 || own == each.versions.end()) continue;
    if (own->value.empty() && !each.id.empty()) continue;
    const auto& met = each.versions[own == each.versions.begin() ? 1 : 0];
    return conflict{conflict_kind::updated_both,
                    {},
                    e.id,
                    living_.id(met.tag),
                    living_.id(each.versions.front().tag)};
  }
  return std::nullopt;
}

void records::record_resets(const entry& e, std::string_view key, const cells_change& made) {
  for (const auto& each : made.cells)
    for (const auto& sum : each.sums)
      taken_.note({state::slot_of(key), std::string{key}, std::string{each.id}, sum.origin},
                  {e.id, e.seen[sum.origin], sum.sum}, stable_);
}

void records::add_landmark(const entry& e) {
  auto all = e.seen;
  all.cover(e.id);
  landmarks_.add(std::make_shared<landmark>(landmark{e.id, all.dots()}));
  applied_.rebase(landmarks_.best());
}

void records::have_all(const vector& everywhere) {
  stable_ = everywhere;
  if (!clears_.empty()) clears_ = clears_.beyond(everywhere);
  taken_.forget(everywhere);
}

void records::change_value(const entry& e, const change& c, std::uint64_t tag,
                           std::vector<conflict>* conflicts) {
  if (!settled() && has_seen(c.key, e.id)) return;
  if (get(c.key).form == record_form::cells) return apply_to_cells(e, c, nullptr, tag, conflicts);
  living_.read(c.key, found_);
  bool base_is_here = c.base.none() || c.base == e.id;
  dot met;
  const auto gone = std::remove_if(found_.begin(), found_.end(), [&](const living& each) {
    const auto id = living_.id(each.tag);
    base_is_here = base_is_here || id == c.base;
    if (e.takes(id)) return true;
    if (met.none()) met = id;
    return false;
  });
  const bool took = gone != found_.end();
  found_.erase(gone, found_.end());
  if (c.kind == change_kind::put) found_.push_back({e.stamp, tag, c.value});
  if (took || c.kind == change_kind::put) living_.write(c.key, found_);
  const bool alone =
      met.none() && (base_is_here || c.kind != change_kind::put);  // concurrent erases agree
  if (conflicts == nullptr || !settled() || alone) return;
  const bool cleared = std::ranges::any_of(
      clears_.dots(), [&](const dot& each) { return each != e.id && !e.seen.covers(each); });
  conflicts->push_back({kind_of(c, !met.none(), cleared), std::string{c.key}, e.id, met,
                        found_.empty() ? dot{} : living_.id(found_.front().tag)});
}

/// Removes from every record the versions that the entry had seen. `all` is true if the entry had
/// seen every version.
void records::clear(const entry& e, bool all, std::vector<conflict>* conflicts) {
  clears_.cover(e.id);
  if (all) return living_.clear();
  std::vector<std::string> keys;
  scan_budget whole{std::numeric_limits<std::size_t>::max()};
  living_.scan(0, whole, [&](std::string_view key, const auto&) { keys.emplace_back(key); });
  const change erase{change_kind::clear, {}, {}, {}};
  for (const auto& key : keys) {
    auto one = erase;
    one.key = key;
    change_value(e, one, 0, conflicts);
  }
}

// -- snapshot chunks
//
// Encoding of a chunk (a "piece"):
//
// - The format version (1 byte), the first slot, and the slot after the last.
// - The version vector of the records, and the highest stamp.
// - The origins that the versions refer to, each with its node name.
// - The count of records. Each record has its key and its count of versions. Each version has the
//   position of its origin in the list above, its number, its stamp and its value. A count of 0
//   marks a record of cells; the encoded cells follow, with positions and numbers as tags.
// - The count of recent counter resets. Each reset has the record's key, the resetting write, the
//   cell, the origin, the origin's last entry that the reset covers, and the sum.
// - The landmarks, only in the chunk that begins at slot 0.

struct records::decoded_chunk {
  std::uint32_t begin = 0;
  std::uint32_t end = 0;
  vector seen = {};
  stamp latest = {};
  std::vector<chunk_origin> writers = {};
  std::unordered_map<std::string_view, cells> all = {};
  std::vector<std::pair<taken_shares::place, taken_shares::share>> taken = {};
  versions::landmarks landmarks = {};

  bool has(std::string_view key) const {
    const auto slot = state::slot_of(key);
    return slot >= begin && slot < end;
  }
};

std::uint32_t records::copy(std::uint32_t from, std::size_t bytes_max, scan_budget& budget,
                            std::string& to) {
  ensure(settled() && from < state::slots, from);
  std::string body{std::move(chunk_buffer_)};
  body.clear();
  std::uint64_t count = 0;
  std::vector<living> versions;
  living_.begin_chunk(from);
  const auto next = living_.scan(from, budget, [&](std::string_view key, const auto& found) {
    ++count;
    put_text(key, body);
    versions.clear();
    if (found.form == record_form::one) versions.push_back(found.newest);
    if (found.form == record_form::several) living_.read(key, versions);
    put_number(versions.size(), body);
    for (const auto& each : versions) {
      living_.names(each.tag);
      put_number(each.tag >> 48, body);
      put_number(each.tag & number_max, body);
      put_fixed(each.stamp.value, body);
      put_text(each.value, body);
    }
    if (versions.empty()) {
      put_text(found.newest.value, body);
      living_.read_cells(key).each_tag([this](std::uint64_t tag) { living_.names(tag); });
    }
    if (body.size() >= bytes_max) budget.end();
  });
  living_.end_chunk(from, next);
  to.reserve(to.size() + body.size() + body.size() / 64);
  to.push_back(piece_format_version);
  put_number(from, to);
  put_number(next == 0 ? state::slots : next, to);
  applied_.encode(to);
  put_fixed(latest_.value, to);
  put_number(living_.writers().size(), to);
  for (const auto& each : living_.writers()) {
    put_fixed(each.origin.value, to);
    put_text(each.node, to);
  }
  put_number(count, to);
  to.append(body);
  encode_resets(from, next == 0 ? state::slots : next, to);
  if (from == 0) landmarks_.encode(to);
  if (next != 0) chunk_buffer_ = std::move(body);
  return next;
}

void records::encode_resets(std::uint32_t begin, std::uint32_t end, std::string& to) const {
  std::uint64_t count = 0;
  std::string body;
  taken_.each_in(begin, end, [&](const taken_shares::place& of, const taken_shares::share& what) {
    ++count;
    put_text(of.key, body);
    put_dot(what.by, body);
    put_text(of.cell, body);
    put_dot({of.origin, what.until}, body);
    put_signed(what.sum, body);
  });
  put_number(count, to);
  to.append(body);
}

void records::decode_reset(number_reader& in, decoded_chunk& into) {
  const auto key = in.text();
  const auto by = read_dot(in);
  const auto cell = in.text();
  const auto until = read_dot(in);
  const auto sum = in.signed_number();
  in.insist(into.has(key) && into.seen.covers(by));
  into.taken.push_back({{state::slot_of(key), std::string{key}, std::string{cell}, until.origin},
                        {by, until.number, sum}});
}

/// Returns the local tag of a version that the chunk identifies by its writer's position and its
/// number. Returns 0 if the chunk is malformed.
std::uint64_t records::local_tag(const decoded_chunk& from, std::uint64_t place, std::uint64_t number) {
  if (place >= from.writers.size() || number == 0 || number > from.writers[place].seen.number)
    return 0;
  const auto& writer = from.writers[place];
  return living_.tag({writer.seen.origin, number}, writer.node).value_or(0);
}

void records::read_record(number_reader& in, decoded_chunk& into) {
  const auto key = in.text();
  const auto count = in.number();
  in.insist(into.has(key) && !into.all.contains(key));
  auto& record = into.all[key];
  if (count == 0) {
    auto cells_of = cells::decode(in.text());
    in.insist(cells_of && !cells_of->all().empty());
    if (!in.sound()) return;
    record = std::move(*cells_of);
    record.each_tag([&](std::uint64_t& tag) {
      tag = local_tag(into, tag >> 48, tag & number_max);
      in.insist(tag != 0);
    });
  }
  for (std::uint64_t i = 0; i < count && in.sound(); ++i) {
    const auto place = in.number();
    const auto tag = local_tag(into, place, in.number());
    const stamp made{in.fixed()};
    in.insist(tag != 0);
    record.at({}).versions.push_back({made, tag, in.text()});
  }
}

result<records::decoded_chunk> records::decode_chunk(std::string_view bytes) {
  const failure malformed{errc::corrupted, "a piece of a snapshot is malformed"};
  number_reader in{bytes};
  const auto format = in.byte();
  if (in.sound() && format != piece_format_version)
    return failure{errc::newer_format, "a piece of a snapshot has format " +
                                           std::to_string(format) +
                                           ", which this program does not know"};
  const auto begin = in.number();
  const auto end = in.number();
  auto seen = vector::decode(bytes);
  if (!seen || begin >= end || end > state::slots) return malformed;
  decoded_chunk read{static_cast<std::uint32_t>(begin),
             static_cast<std::uint32_t>(end),
             std::move(*seen),
             {in.fixed()}};
  const auto writers = in.number();
  for (std::uint64_t i = 0; i < writers && in.sound(); ++i) {
    const origin_id origin{in.fixed()};
    read.writers.push_back({{origin, read.seen[origin]}, in.text()});
  }
  for (auto count = in.number(); count > 0 && in.sound(); --count) read_record(in, read);
  for (auto count = in.number(); count > 0 && in.sound(); --count) decode_reset(in, read);
  if (begin == 0 && in.sound()) {
    auto marks = versions::landmarks::decode(bytes);
    if (!marks) return malformed;
    read.landmarks = std::move(*marks);
  }
  if (!in.sound() || !in.done()) return malformed;
  return read;
}

status records::merge(std::string_view bytes, std::vector<conflict>* conflicts) {
  auto read = decode_chunk(bytes);
  if (!read) return read.error();
  latest_ = std::max(latest_, read->latest);
  landmarks_.merge(read->landmarks);
  if (applied_.covers(read->seen)) return done{};
  for (auto& [where, share] : read->taken) taken_.note(std::move(where), share, stable_);
  std::vector<std::string> only_here;
  for (auto slot = read->begin; slot < read->end;) {
    scan_budget budget;
    const auto next = living_.scan(slot, budget, [&](std::string_view key, const auto&) {
      if (state::slot_of(key) < read->end && !read->all.contains(key)) only_here.emplace_back(key);
    });
    slot = next == 0 ? state::slots : next;
  }
  for (const auto& key : only_here) {
    cells none;
    merge_record(key, none, read->seen, conflicts);
  }
  for (auto& [key, remote] : read->all) merge_record(key, remote, read->seen, conflicts);
  advance(*read);
  return done{};
}

/// Returns a conflict if a local and a remote version of a single-value record both survive the
/// merge.
std::optional<conflict> records::find_merge_conflict(std::string_view key, const cells& local,
                                                     const cells& remote,
                                                     const vector& remote_seen) const {
  const auto* here = local.find({});
  const auto* there = remote.find({});
  if (here == nullptr || there == nullptr) return std::nullopt;
  const auto own = std::ranges::find_if(here->versions, [&](const living& each) {
    return !remote_seen.covers(living_.id(each.tag)) ||
           std::ranges::find(there->versions, each.tag, &living::tag) != there->versions.end();
  });
  const auto other = std::ranges::find_if(
      there->versions, [&](const living& each) { return !has_seen(key, living_.id(each.tag)); });
  if (own == here->versions.end() || other == there->versions.end()) return std::nullopt;
  return conflict{conflict_kind::updated_both,
                  std::string{key},
                  living_.id(other->tag),
                  living_.id(own->tag),
                  {}};
}

void records::merge_record(std::string_view key, cells& remote, const vector& remote_seen,
                           std::vector<conflict>* conflicts) {
  auto local = living_.read_cells(key);
  auto met =
      conflicts == nullptr ? std::nullopt : find_merge_conflict(key, local, remote, remote_seen);
  const auto id = ids();
  taken_.each_of(state::slot_of(key), key,
                 [&](const taken_shares::place& of, const taken_shares::share& what) {
                   for (auto* side : {&local, &remote})
                     take_share(side->at(of.cell), {of.origin, what.until}, what.sum, id);
                 });
  for (const auto& each : remote.all()) (void)local.at(each.id);
  for (auto& each : local.all()) {
    const auto* other = remote.find(each.id);
    merge_cell(key, each, other == nullptr ? cell{each.id} : *other, remote_seen);
  }
  living_.write(key, local);
  if (!met) return;
  met->shown = get(key).id;
  conflicts->push_back(std::move(*met));
}

/// Merges one cell. A version that only one side holds survives unless the other side has seen, and
/// therefore replaced, that version.
void records::merge_cell(std::string_view key, cell& local, const cell& remote,
                         const vector& remote_seen) const {
  std::erase_if(local.versions, [&](const living& each) {
    return remote_seen.covers(living_.id(each.tag)) &&
           std::ranges::find(remote.versions, each.tag, &living::tag) == remote.versions.end();
  });
  for (const auto& each : remote.versions)
    if (!has_seen(key, living_.id(each.tag))) local.versions.push_back(each);
  const auto origin = [this](const share& of) { return living_.id(of.tag).origin; };
  std::erase_if(local.shares, [&](const share& each) {
    return remote_seen.covers(living_.id(each.tag)) &&
           std::ranges::find(remote.shares, origin(each), origin) == remote.shares.end();
  });
  for (const auto& each : remote.shares) {
    const auto own = std::ranges::find(local.shares, origin(each), origin);
    if (own == local.shares.end()) {
      if (!has_seen(key, living_.id(each.tag))) local.shares.push_back(each);
      continue;
    }
    // Both the sum and the reset amount cover a prefix of the origin's entries, so the longer
    // prefix wins.
    const auto taken = own->taken_until < each.taken_until ? each : *own;
    if (own->tag < each.tag) *own = each;
    own->taken_until = taken.taken_until;
    own->taken = taken.taken;
  }
}

bool records::has_seen(std::string_view key, const dot& of) const {
  if (applied_.covers(of)) return true;
  const auto* beyond = settled() ? nullptr : ahead_[state::slot_of(key)].get();
  return beyond != nullptr && beyond->covers(of);
}

/// Adds the chunk's version vector to each slot of the chunk. Then advances applied_ to the entries
/// that every slot has seen.
void records::advance(const decoded_chunk& merged) {
  if (mutant(bug::chunk_covers_all_slots)) return applied_.merge(merged.seen);
  if (settled()) ahead_.resize(state::slots);
  ahead_union_.merge(merged.seen);
  std::shared_ptr<const vector> before;
  std::shared_ptr<const vector> after = std::make_shared<vector>(merged.seen);
  for (auto slot = merged.begin; slot < merged.end; ++slot) {
    if (ahead_[slot] != before) {
      before = ahead_[slot];
      auto sum = merged.seen;
      if (before != nullptr) sum.merge(*before);
      after = std::make_shared<vector>(std::move(sum));
    }
    ahead_[slot] = after;
  }
  auto common = ahead_union_;
  before = nullptr;
  for (const auto& each : ahead_) {
    if (each == nullptr) return;
    if (each != before) common.meet(*each);
    before = each;
  }
  applied_.merge(common);
  applied_.rebase(landmarks_.best());
  settle();
}

void records::settle() {
  if (!applied_.covers(ahead_union_)) return;
  ahead_.clear();
  ahead_union_ = {};
}

}  // namespace us::versions
