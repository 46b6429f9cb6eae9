#include "runtime/crdt/cells.hpp"

#include "runtime/crdt/varint.hpp"

#include <algorithm>
#include <limits>

namespace understudy::crdt {
namespace {

enum cell_flags : unsigned char { cell_resets = 1, cell_sets = 2, cell_increments = 4 };

void reset_cell(cell& target, const cell_change* change, const entry& writer_entry,
                const cell_map::tag_resolver& dot_of) {
  std::erase_if(target.siblings,
                [&](const sibling& each) { return writer_entry.supersedes(dot_of(each.tag)); });
  if (change == nullptr) return;
  for (const auto& each : change->observed_totals)
    reset_contribution(target, {each.origin, writer_entry.context[each.origin]}, each.total,
                       dot_of);
}

void add_increment(cell& target, const cell_change::counter_increment& increment,
                   const entry& writer_entry, std::uint64_t tag,
                   const cell_map::tag_resolver& dot_of) {
  const auto existing = std::ranges::find_if(target.contributions, [&](const contribution& each) {
    return dot_of(each.tag).origin == writer_entry.id.origin;
  });
  if (existing != target.contributions.end()) {
    existing->tag = tag;
    existing->total = increment.total;
  } else {  // Any earlier increments of this origin have been reset.
    target.contributions.push_back({tag, increment.total, writer_entry.id.number - 1,
                                    wrapping_sub(increment.total, increment.amount)});
  }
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
}

cell_change read_change(varint_reader& in) {
  cell_change decoded{in.text()};
  const auto bits = in.byte();
  in.require(bits <= (cell_resets | cell_sets | cell_increments));
  decoded.resets = (bits & cell_resets) != 0;
  if (decoded.resets)
    for (auto total_count = in.varint(); total_count > 0 && in.ok(); --total_count) {
      const origin_id origin{in.fixed64()};
      decoded.observed_totals.push_back({origin, in.signed_varint()});
    }
  if ((bits & cell_sets) != 0) decoded.value = in.text();
  if ((bits & cell_increments) != 0) {
    const auto amount = in.signed_varint();
    decoded.increment = {amount, in.signed_varint()};
  }
  return decoded;
}

}  // namespace

std::int64_t contribution::net_value() const {
  return wrapping_sub(total, reset_total);
}

std::int64_t cell::counter_value(std::int64_t base) const {
  __extension__ using wide = __int128;
  wide result = base;
  for (const auto& each : contributions) result += each.net_value();
  using bounds = std::numeric_limits<std::int64_t>;
  return static_cast<std::int64_t>(std::clamp<wide>(result, bounds::min(), bounds::max()));
}

void reset_contribution(cell& target, const dot& until, std::int64_t total,
                        const cell_map::tag_resolver& dot_of) {
  const auto it = std::ranges::find_if(target.contributions, [&](const contribution& each) {
    return dot_of(each.tag).origin == until.origin;
  });
  if (it == target.contributions.end() || until.number <= it->reset_until) return;
  it->reset_until = until.number;
  it->reset_total = total;
  if (dot_of(it->tag).number <= until.number) target.contributions.erase(it);
}

const cell* cell_map::find(std::string_view id) const {
  const auto it = std::ranges::lower_bound(cells_, id, {}, &cell::id);
  return it != cells_.end() && it->id == id ? &*it : nullptr;
}

cell& cell_map::get_or_insert(std::string_view id) {
  const auto it = std::ranges::lower_bound(cells_, id, {}, &cell::id);
  return it != cells_.end() && it->id == id ? *it : *cells_.insert(it, cell{id});
}

void cell_map::drop_empty() {
  std::erase_if(cells_, [](const cell& each) { return each.empty(); });
}

void cell_map::apply(const cell_delta& delta, const entry& writer_entry, std::uint64_t tag,
                     const tag_resolver& dot_of) {
  const auto find_change = [&](std::string_view wanted_id) -> const cell_change* {
    const auto it = std::ranges::lower_bound(delta.changes, wanted_id, {}, &cell_change::id);
    return it != delta.changes.end() && it->id == wanted_id ? &*it : nullptr;
  };
  if (delta.resets_all)
    for (auto& each : cells_) reset_cell(each, find_change(each.id), writer_entry, dot_of);
  for (const auto& change : delta.changes) {
    auto& changed = get_or_insert(change.id);
    if (change.resets && !delta.resets_all) reset_cell(changed, &change, writer_entry, dot_of);
    if (change.value) changed.siblings.push_back({writer_entry.timestamp, tag, *change.value});
    if (change.increment) add_increment(changed, *change.increment, writer_entry, tag, dot_of);
  }
  drop_empty();
}

void cell_map::remove_superseded(const entry& writer_entry, const tag_resolver& dot_of) {
  for (auto& each : cells_) reset_cell(each, nullptr, writer_entry, dot_of);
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
  cell_delta delta{true, {}};
  for (const auto& each : cells_)
    if (!each.contributions.empty())
      delta.changes.push_back({each.id, true, observed_totals_of(each, dot_of)});
  return delta;
}

std::optional<cell_change::counter_increment> cell_map::make_increment(
    origin_id origin, std::string_view id, std::int64_t old_value, std::int64_t new_value,
    const tag_resolver& dot_of) const {
  contribution existing;
  if (const auto* found = find(id))
    for (const auto& each : found->contributions)
      if (dot_of(each.tag).origin == origin) existing = each;
  if (old_value == new_value) return cell_change::counter_increment{0, existing.total};
  using bounds = std::numeric_limits<std::int64_t>;
  std::int64_t amount = 0;
  std::int64_t net_value = 0;
  if (old_value == bounds::min() || old_value == bounds::max() ||
      __builtin_sub_overflow(new_value, old_value, &amount) ||
      __builtin_add_overflow(existing.net_value(), amount, &net_value))
    return std::nullopt;
  return cell_change::counter_increment{amount, wrapping_add(existing.total, amount)};
}

void cell_delta::encode(std::string& out) const {
  out.push_back(resets_all ? 1 : 0);
  put_varint(changes.size(), out);
  for (const auto& each : changes) {
    put_text(each.id, out);
    out.push_back(static_cast<char>((each.resets ? cell_resets : 0) | (each.value ? cell_sets : 0) |
                                    (each.increment ? cell_increments : 0)));
    if (each.resets) {
      put_varint(each.observed_totals.size(), out);
      for (const auto& sum : each.observed_totals) {
        put_fixed64(sum.origin.value, out);
        put_signed_varint(sum.total, out);
      }
    }
    if (each.value) put_text(*each.value, out);
    if (each.increment) put_signed_varint(each.increment->amount, out);
    if (each.increment) put_signed_varint(each.increment->total, out);
  }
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
  const auto writes = [](const cell_change& each) { return each.value || each.increment; };
  if (decoded->resets_all && std::ranges::none_of(decoded->changes, writes))
    return {write_effect{{}, change_kind::erase}};
  std::vector<write_effect> effects;
  for (const auto& each : decoded->changes) {
    if (!each.value || (each.value->empty() && !each.id.empty())) continue;
    const auto fields = each.id == lww_cell_id ? changed_fields(*each.value) : std::nullopt;
    if (!fields) effects.push_back({std::string{each.id}, change_kind::put});
    for (const auto number : fields.value_or(field_numbers{})) {
      effects.push_back({std::string{lww_cell_id}, change_kind::put});
      put_varint(number, effects.back().path);
    }
  }
  return effects;
}

bool paths_overlap(std::string_view path, std::string_view other) {
  const auto within = [](std::string_view inner, std::string_view outer) {
    return outer.empty() || inner == outer ||
           (outer == lww_cell_id && inner.starts_with(lww_cell_id));
  };
  return within(path, other) || within(other, path);
}

void cell_map::encode(std::string& out) const {
  put_varint(cells_.size(), out);
  for (const auto& each : cells_) {
    put_text(each.id, out);
    put_varint(each.siblings.size(), out);
    for (const auto& version : each.siblings) put_sibling(version, out);
    put_varint(each.contributions.size(), out);
    for (const auto& contributed : each.contributions) put_contribution(contributed, out);
  }
}

std::optional<cell_map> cell_map::decode(std::string_view bytes) {
  varint_reader in{bytes};
  cell_map decoded;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    cell next{in.text()};
    in.require(decoded.cells_.empty() || decoded.cells_.back().id < next.id);
    for (auto sibling_count = in.varint(); sibling_count > 0 && in.ok(); --sibling_count) {
      const hlc_timestamp timestamp{in.fixed64()};
      const auto tag = in.fixed64();
      next.siblings.push_back({timestamp, tag, in.text()});
    }
    for (auto contribution_count = in.varint(); contribution_count > 0 && in.ok();
         --contribution_count) {
      const auto tag = in.fixed64();
      const auto sum = in.signed_varint();
      const auto until = in.varint();
      next.contributions.push_back({tag, sum, until, in.signed_varint()});
    }
    in.require(!next.empty());
    decoded.cells_.push_back(std::move(next));
  }
  if (!in.ok() || !in.at_end()) return std::nullopt;
  return decoded;
}

}  // namespace understudy::crdt
