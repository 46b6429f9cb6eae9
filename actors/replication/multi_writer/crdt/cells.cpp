// An example of a counter: node a adds 2 and then 3, so its contribution has the total 5. Node b
// has seen only the 2, and resets the counter. Its write carries the observed total 2, which
// becomes the reset total of the contribution. The counter then reads 5 - 2 = 3 on every replica.
#include "actors/replication/multi_writer/crdt/cells.hpp"

#include "actors/replication/multi_writer/crdt/lww_fields.hpp"
#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <limits>

namespace understudy::crdt {
namespace {

/// The byte after the id of an encoded cell_change, which says which parts follow.
enum cell_flags : unsigned char {
  cell_resets = 1,
  cell_sets = 2,
  cell_increments = 4,
  cell_increment_details = 8,  ///< The increment has a generation or an expiry time.
  cell_cancels = 16,           ///< Observed totals follow, although the cell is not reset.
  cell_carries = 32,
  cell_flags_end = 64
};

contribution* find_contribution(cell& target, origin_id origin,
                                const cell_map::tag_resolver& dot_of) {
  const auto it = std::ranges::find_if(target.contributions, [&](const contribution& each) {
    return dot_of(each.tag).origin == origin;
  });
  return it == target.contributions.end() ? nullptr : &*it;
}

void remove_observed_siblings(cell& target, const entry& writer_entry,
                              const cell_map::tag_resolver& dot_of) {
  std::erase_if(target.siblings,
                [&](const sibling& each) { return writer_entry.supersedes(dot_of(each.tag)); });
}

/// Keeps the greater of the contribution's carried sum and `offered`, unless a counter reset has
/// cancelled that sum.
void merge_carried_sum(contribution& target, const carried_sum& offered) {
  target.carried = std::max(target.carried, offered);
  if (target.carried.number <= target.reset_until) target.carried = {};
}

/// Advances the writer's contribution to `target`, and begins one if there is none.
void add_increment(cell& target, const cell_change::counter_increment& increment,
                   const entry& writer_entry, std::uint64_t tag,
                   const cell_map::tag_resolver& dot_of) {
  auto* own = find_contribution(target, writer_entry.id.origin, dot_of);
  if (own == nullptr) {  // Any earlier increments of this origin have been reset.
    own = &target.contributions.emplace_back();
    own->reset_until = writer_entry.id.number - 1;
    own->reset_total = wrapping_sub(increment.total, increment.amount);
  }
  own->tag = tag;
  own->total = increment.total;
  own->generation = increment.generation;
  own->expires_at_ms = increment.expires_at_ms;
}

void apply_change(cell& target, const cell_change& change, const entry& writer_entry,
                  std::uint64_t tag, const cell_map::tag_resolver& dot_of) {
  // First remove what the write has observed. Concurrent versions and increments stay.
  if (change.resets) remove_observed_siblings(target, writer_entry, dot_of);
  for (const auto& each : change.observed_totals)
    reset_contribution(target, {each.origin, writer_entry.context[each.origin]}, each.total,
                       dot_of);

  // Then add what it has written.
  if (change.value) target.siblings.push_back({writer_entry.timestamp, tag, *change.value});
  for (const auto& each : change.carries)
    if (auto* receiver = find_contribution(target, each.origin, dot_of))
      merge_carried_sum(*receiver, each.sum);
  if (change.increment) add_increment(target, *change.increment, writer_entry, tag, dot_of);
}

void put_carried_sum(const carried_sum& sum, std::string& out) {
  put_varint(sum.number, out);
  if (sum.number == 0) return;
  put_varint(sum.rank, out);
  put_signed_varint(sum.amount, out);
}

carried_sum read_carried_sum(varint_reader& in) {
  const auto number = in.varint();
  if (number == 0) return {};
  return {number, in.varint(), in.signed_varint()};
}

void put_sibling(const sibling& version, std::string& out) {
  put_fixed64(version.timestamp.value, out);
  put_fixed64(version.tag, out);
  put_text(version.value, out);
}

void put_contribution(const contribution& contributed, std::string& out) {
  put_fixed64(contributed.tag, out);
  put_signed_varint(contributed.total, out);
  put_varint(contributed.reset_until, out);
  put_signed_varint(contributed.reset_total, out);
  put_varint(contributed.generation, out);
  put_signed_varint(contributed.expires_at_ms, out);
  put_carried_sum(contributed.carried, out);
}

contribution read_contribution(varint_reader& in) {
  return {in.fixed64(), in.signed_varint(), in.varint(),         in.signed_varint(),
          in.varint(),  in.signed_varint(), read_carried_sum(in)};
}

unsigned flags_of(const cell_change& change) {
  unsigned bits = 0;
  if (change.resets) bits |= cell_resets;
  if (change.value) bits |= cell_sets;
  if (change.increment) bits |= cell_increments;
  if (change.increment &&
      (change.increment->generation != 0 || change.increment->expires_at_ms != 0))
    bits |= cell_increment_details;
  if (!change.resets && !change.observed_totals.empty()) bits |= cell_cancels;
  if (!change.carries.empty()) bits |= cell_carries;
  return bits;
}

/// Writes the id, the flags, and then only the parts that the flags announce.
void put_change(const cell_change& change, std::string& out) {
  const auto bits = flags_of(change);
  put_text(change.id, out);
  out.push_back(static_cast<char>(bits));

  if ((bits & (cell_resets | cell_cancels)) != 0) put_varint(change.observed_totals.size(), out);
  for (const auto& each : change.observed_totals) {
    put_fixed64(each.origin.value, out);
    put_signed_varint(each.total, out);
  }

  if (change.value) put_text(*change.value, out);
  if (change.increment) {
    put_signed_varint(change.increment->amount, out);
    put_signed_varint(change.increment->total, out);
  }
  if ((bits & cell_increment_details) != 0) {
    put_varint(change.increment->generation, out);
    put_signed_varint(change.increment->expires_at_ms, out);
  }

  if ((bits & cell_carries) != 0) put_varint(change.carries.size(), out);
  for (const auto& each : change.carries) {
    put_fixed64(each.origin.value, out);
    put_carried_sum(each.sum, out);
  }
}

/// Reverses put_change(). Malformed input leaves `in` in the failed state.
cell_change read_change(varint_reader& in) {
  cell_change decoded{in.text()};
  const auto bits = in.byte();
  in.require(bits < cell_flags_end);

  decoded.resets = (bits & cell_resets) != 0;
  if ((bits & (cell_resets | cell_cancels)) != 0)
    for (auto count = in.varint(); count > 0 && in.ok(); --count)
      decoded.observed_totals.push_back({{in.fixed64()}, in.signed_varint()});
  if ((bits & cell_sets) != 0) decoded.value = in.text();
  if ((bits & cell_increments) != 0)
    decoded.increment = cell_change::counter_increment{in.signed_varint(), in.signed_varint()};
  if ((bits & cell_increment_details) != 0 && decoded.increment) {
    decoded.increment->generation = in.varint();
    decoded.increment->expires_at_ms = in.signed_varint();
  }
  if ((bits & cell_carries) != 0)
    for (auto count = in.varint(); count > 0 && in.ok(); --count)
      decoded.carries.push_back({{in.fixed64()}, read_carried_sum(in)});

  // Each change has only one valid encoding.
  in.require(bits == flags_of(decoded));
  return decoded;
}

}  // namespace

std::int64_t contribution::net_value() const {
  return wrapping_add(wrapping_sub(total, reset_total), carried.amount);
}

/// The total and the reset total each sum up the origin's increments up to some entry. For each of
/// the two, the side that reaches the later entry is the more complete one, and wins.
void contribution::merge(const contribution& other) {
  if (tag < other.tag) {
    tag = other.tag;
    total = other.total;
    generation = other.generation;
    expires_at_ms = other.expires_at_ms;
  }
  if (reset_until < other.reset_until) {
    reset_until = other.reset_until;
    reset_total = other.reset_total;
  }
  merge_carried_sum(*this, other.carried);
}

std::int64_t cell::counter_value(std::int64_t base) const {
  // The sum is exact in 128 bits, so the result does not depend on the order of the contributions.
  __extension__ using wide = __int128;
  wide result = base;
  for (const auto& each : contributions) result += each.net_value();
  using bounds = std::numeric_limits<std::int64_t>;
  return static_cast<std::int64_t>(std::clamp<wide>(result, bounds::min(), bounds::max()));
}

void cell::encode(std::string& out) const {
  put_text(id, out);
  put_varint(siblings.size(), out);
  for (const auto& version : siblings) put_sibling(version, out);
  put_varint(contributions.size(), out);
  for (const auto& contributed : contributions) put_contribution(contributed, out);
}

cell cell::decode(varint_reader& in) {
  cell decoded{in.text()};
  for (auto count = in.varint(); count > 0 && in.ok(); --count)
    decoded.siblings.push_back(read_sibling(in));
  for (auto count = in.varint(); count > 0 && in.ok(); --count)
    decoded.contributions.push_back(read_contribution(in));
  return decoded;
}

void reset_contribution(cell& target, const dot& until, std::int64_t total,
                        const cell_map::tag_resolver& dot_of) {
  const auto it = std::ranges::find_if(target.contributions, [&](const contribution& each) {
    return dot_of(each.tag).origin == until.origin;
  });
  if (it == target.contributions.end()) return;

  // Of two concurrent resets, the one that has observed more wins.
  if (until.number <= it->reset_until) return;
  it->reset_until = until.number;
  it->reset_total = total;
  merge_carried_sum(*it, {});  // Drops a carried sum that the reset has cancelled.

  // A contribution without any later increment is no longer needed.
  if (dot_of(it->tag).number <= until.number) target.contributions.erase(it);
}

const cell* cell_map::find(std::string_view id) const {
  const auto it = std::ranges::lower_bound(cells_, id, {}, &cell::id);
  return it != cells_.end() && it->id == id ? &*it : nullptr;
}

const sibling* cell_map::newest_version(std::string_view id) const {
  const auto* found = find(id);
  if (found == nullptr || found->siblings.empty()) found = find(fallback_id(id));
  return found == nullptr || found->siblings.empty() ? nullptr : &found->siblings.front();
}

cell& cell_map::get_or_insert(std::string_view id) {
  const auto it = std::ranges::lower_bound(cells_, id, {}, &cell::id);
  return it != cells_.end() && it->id == id ? *it : *cells_.insert(it, cell{id});
}

void cell_map::insert_missing(const std::vector<std::string_view>& ids) {
  std::vector<cell> added;
  for (const auto id : ids)
    if (find(id) == nullptr) added.push_back({id});
  const auto middle = cells_.insert(cells_.end(), added.begin(), added.end());
  std::ranges::inplace_merge(cells_, middle, {}, &cell::id);
}

void cell_map::drop_empty() {
  std::erase_if(cells_, [](const cell& each) { return each.empty(); });
}

void cell_map::apply(const cell_delta& delta, const entry& writer_entry, std::uint64_t tag,
                     const tag_resolver& dot_of) {
  // A reset of the whole record also affects the cells that the delta does not list.
  if (delta.resets_all)
    for (auto& each : cells_) remove_observed_siblings(each, writer_entry, dot_of);

  // For more than a few changes, inserting all cells at once is cheaper.
  if (delta.changes.size() > 2) insert_missing(ids_of(delta.changes));
  for (const auto& change : delta.changes)
    apply_change(get_or_insert(change.id), change, writer_entry, tag, dot_of);
  drop_empty();
}

void cell_map::remove_superseded(const entry& writer_entry, const tag_resolver& dot_of) {
  for (auto& each : cells_) remove_observed_siblings(each, writer_entry, dot_of);
  drop_empty();
}

std::vector<observed_total> observed_totals_of(const cell& observed,
                                               const cell_map::tag_resolver& dot_of) {
  std::vector<observed_total> totals;
  for (const auto& each : observed.contributions)
    totals.push_back({dot_of(each.tag).origin, each.total});
  return totals;
}

cell_delta cell_map::make_reset_delta(const tag_resolver& dot_of) const {
  cell_delta delta{.resets_all = true};

  // `resets_all` removes the versions. Only counters need their own change, for the totals.
  for (const auto& each : cells_)
    if (!each.contributions.empty())
      delta.changes.push_back(
          {.id = each.id, .resets = true, .observed_totals = observed_totals_of(each, dot_of)});
  return delta;
}

std::optional<cell_change::counter_increment> cell_map::make_increment(
    origin_id origin, std::string_view id, std::int64_t old_value, std::int64_t new_value,
    const tag_resolver& dot_of) const {
  // Continue the origin's contribution. A new one gets a generation above all others in the cell.
  contribution existing;
  if (const auto* found = find(id))
    for (const auto& each : found->contributions) {
      existing.generation = std::max(existing.generation, each.generation + 1);
      if (dot_of(each.tag).origin != origin) continue;
      existing = each;
      break;
    }

  // An increment of 0 cannot overflow.
  if (old_value == new_value)
    return cell_change::counter_increment{
        .amount = 0, .total = existing.total, .generation = existing.generation};

  // A saturated value hides the true sum, so no increment is known to lead to `new_value`.
  using bounds = std::numeric_limits<std::int64_t>;
  if (old_value == bounds::min() || old_value == bounds::max()) return std::nullopt;

  // The amount and the contribution must fit. The running total may wrap around.
  std::int64_t amount = 0;
  std::int64_t net_value = 0;
  if (__builtin_sub_overflow(new_value, old_value, &amount)) return std::nullopt;
  if (__builtin_add_overflow(existing.net_value(), amount, &net_value)) return std::nullopt;
  return cell_change::counter_increment{amount, wrapping_add(existing.total, amount),
                                        existing.generation};
}

cell_change& cell_delta::change_for(std::string_view id) {
  const auto it = std::ranges::lower_bound(changes, id, {}, &cell_change::id);
  return it != changes.end() && it->id == id ? *it : *changes.insert(it, cell_change{id});
}

void cell_delta::encode(std::string& out) const {
  out.push_back(resets_all ? 1 : 0);
  put_varint(changes.size(), out);
  for (const auto& each : changes) put_change(each, out);
}

std::optional<cell_delta> cell_delta::decode(std::string_view bytes) {
  varint_reader in{bytes};
  cell_delta decoded;
  const auto reset_flag = in.byte();
  in.require(reset_flag <= 1);
  decoded.resets_all = reset_flag != 0;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    auto next = read_change(in);
    in.require(decoded.changes.empty() || decoded.changes.back().id < next.id);
    decoded.changes.push_back(std::move(next));
  }
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return decoded;
}

std::optional<field_numbers> changed_fields(std::string_view value) {
  // The value begins with the timestamp of all unlisted fields, followed by the listed fields with
  // their timestamps (lww_fields.cpp). The timestamp 0 marks the fields that this write has set.
  varint_reader in{value};
  if (in.fixed64() == 0) return std::nullopt;
  field_numbers changed;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    const auto number = in.varint();
    if (in.fixed64() == 0) changed.push_back(number);
  }
  return changed;
}

std::vector<write_effect> effects_of(const change& record_change) {
  if (record_change.kind != change_kind::merge) return {write_effect{{}, record_change.kind}};
  const auto decoded = cell_delta::decode(record_change.value);
  if (!decoded) return {};

  // A reset that writes nothing in return is an erase.
  const auto writes = [](const cell_change& each) {
    return each.value && each.id != renewal_cell_id;
  };
  if (decoded->resets_all && std::ranges::none_of(decoded->changes, writes))
    return {write_effect{{}, change_kind::erase}};

  std::vector<write_effect> effects;
  for (const auto& each : decoded->changes) {
    if (each.id.starts_with(fallback_prefix)) {
      // A map's entry in which handlers have only counted has no other cell.
      const auto id = without_fallback_prefix(each.id);
      const bool has_own_change =
          std::ranges::binary_search(decoded->changes, id, {}, &cell_change::id);
      if (each.resets && !each.value && !has_own_change)
        effects.push_back({std::string{id}, change_kind::erase});
      continue;
    }
    if (each.resets && !each.value) effects.push_back({std::string{each.id}, change_kind::erase});
    if (!writes(each)) continue;
    const bool is_set_element = each.value->empty() && !each.id.empty();
    if (is_set_element) continue;

    // The last-write-wins cell has an effect for each changed field. Any other cell is one effect.
    const auto fields = each.id == lww_cell_id ? changed_fields(*each.value) : std::nullopt;
    if (!fields) effects.push_back({std::string{each.id}, change_kind::put});
    for (const auto number : fields.value_or(field_numbers{})) {
      effects.push_back({std::string{lww_cell_id}, change_kind::put});
      put_varint(number, effects.back().path);
    }
  }
  return effects;
}

bool repeats_fields(const cell_delta& delta) {
  const auto written = std::ranges::find(delta.changes, lww_cell_id, &cell_change::id);
  if (written == delta.changes.end() || !written->value) return false;

  // See changed_fields() for the format. A field that the write has only read keeps its timestamp.
  auto value = *written->value;
  varint_reader in{value};
  bool has_older_field = in.fixed64() > unset_field_timestamp.value;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    (void)in.varint();
    if (in.fixed64() != 0) has_older_field = true;
  }

  // The record follows, and is only a root pointer if all these fields have their defaults.
  return has_older_field && value.size() > sizeof(std::uint64_t);
}

bool repeats_fields(const change& record_change) {
  if (record_change.kind != change_kind::merge) return false;
  const auto decoded = cell_delta::decode(record_change.value);
  return decoded && repeats_fields(*decoded);
}

bool paths_overlap(std::string_view path, std::string_view other) {
  // The whole record contains every path, and the last-write-wins cell those of its fields.
  const auto within = [](std::string_view inner, std::string_view outer) {
    return outer.empty() || inner == outer ||
           (outer == lww_cell_id && inner.starts_with(lww_cell_id));
  };
  return within(path, other) || within(other, path);
}

void cell_map::encode(std::string& out) const {
  put_varint(cells_.size(), out);
  for (const auto& each : cells_) each.encode(out);
}

std::optional<cell_map> cell_map::decode(std::string_view bytes) {
  // The input may come from a peer, so check what the class relies on: sorted, non-empty cells.
  varint_reader in{bytes};
  cell_map decoded;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    auto next = cell::decode(in);
    in.require(decoded.cells_.empty() || decoded.cells_.back().id < next.id);
    in.require(!next.empty());
    decoded.cells_.push_back(std::move(next));
  }
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return decoded;
}

}  // namespace understudy::crdt
