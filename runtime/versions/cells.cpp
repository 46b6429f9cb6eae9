#include "runtime/versions/cells.hpp"

#include "runtime/versions/numbers.hpp"

#include <algorithm>
#include <limits>

namespace us::versions {
namespace {

enum cell_bits : unsigned char { cell_takes = 1, cell_sets = 2, cell_adds = 4 };

void take(cell& from, const cell_change* told, const entry& e, const cells::id_of& id) {
  std::erase_if(from.versions, [&](const living& each) { return e.takes(id(each.tag)); });
  if (told == nullptr) return;
  for (const auto& each : told->sums)
    take_share(from, {each.origin, e.seen[each.origin]}, each.sum, id);
}

void add(cell& to, const cell_change::addition& made, const entry& e, std::uint64_t tag,
         const cells::id_of& id) {
  const auto own = std::ranges::find_if(
      to.shares, [&](const share& each) { return id(each.tag).origin == e.id.origin; });
  if (own != to.shares.end()) {
    own->tag = tag;
    own->sum = made.sum;
  } else {  // what it had added before was taken, if anything
    to.shares.push_back({tag, made.sum, e.id.number - 1, difference(made.sum, made.amount)});
  }
}

void put_version(const living& version, std::string& to) {
  put_fixed(version.stamp.value, to);
  put_fixed(version.tag, to);
  put_text(version.value, to);
}

void put_share(const share& added, std::string& to) {
  put_fixed(added.tag, to);
  put_signed(added.sum, to);
  put_number(added.taken_until, to);
  put_signed(added.taken, to);
}

cell_change read_change(number_reader& in) {
  cell_change read{in.text()};
  const auto bits = in.byte();
  in.insist(bits <= (cell_takes | cell_sets | cell_adds));
  read.takes = (bits & cell_takes) != 0;
  if (read.takes)
    for (auto sums = in.number(); sums > 0 && in.sound(); --sums) {
      const origin_id origin{in.fixed()};
      read.sums.push_back({origin, in.signed_number()});
    }
  if ((bits & cell_sets) != 0) read.value = in.text();
  if ((bits & cell_adds) != 0) {
    const auto amount = in.signed_number();
    read.adds = {amount, in.signed_number()};
  }
  return read;
}

}  // namespace

std::int64_t share::counts() const {
  return difference(sum, taken);
}

std::int64_t cell::sum(std::int64_t base) const {
  __extension__ using wide = __int128;
  wide all = base;
  for (const auto& each : shares) all += each.counts();
  using bounds = std::numeric_limits<std::int64_t>;
  return static_cast<std::int64_t>(std::clamp<wide>(all, bounds::min(), bounds::max()));
}

void take_share(cell& from, const dot& until, std::int64_t sum, const cells::id_of& id) {
  const auto at = std::ranges::find_if(
      from.shares, [&](const share& each) { return id(each.tag).origin == until.origin; });
  if (at == from.shares.end() || until.number <= at->taken_until) return;
  at->taken_until = until.number;
  at->taken = sum;
  if (id(at->tag).number <= until.number) from.shares.erase(at);
}

const cell* cells::find(std::string_view id) const {
  const auto at = std::ranges::lower_bound(all_, id, {}, &cell::id);
  return at != all_.end() && at->id == id ? &*at : nullptr;
}

cell& cells::at(std::string_view id) {
  const auto at = std::ranges::lower_bound(all_, id, {}, &cell::id);
  return at != all_.end() && at->id == id ? *at : *all_.insert(at, cell{id});
}

void cells::drop_empty() {
  std::erase_if(all_, [](const cell& each) { return each.empty(); });
}

void cells::apply(const cells_change& made, const entry& e, std::uint64_t tag, const id_of& id) {
  const auto told = [&](std::string_view of) -> const cell_change* {
    const auto at = std::ranges::lower_bound(made.cells, of, {}, &cell_change::id);
    return at != made.cells.end() && at->id == of ? &*at : nullptr;
  };
  if (made.takes_all)
    for (auto& each : all_) take(each, told(each.id), e, id);
  for (const auto& change : made.cells) {
    auto& changed = at(change.id);
    if (change.takes && !made.takes_all) take(changed, &change, e, id);
    if (change.value) changed.versions.push_back({e.stamp, tag, *change.value});
    if (change.adds) add(changed, *change.adds, e, tag, id);
  }
  drop_empty();
}

void cells::take_versions(const entry& e, const id_of& id) {
  for (auto& each : all_) take(each, nullptr, e, id);
  drop_empty();
}

std::vector<seen_sum> sums_of(const cell& seen, const cells::id_of& id) {
  std::vector<seen_sum> sums;
  for (const auto& each : seen.shares) sums.push_back({id(each.tag).origin, each.sum});
  return sums;
}

cells_change cells::taken(const id_of& id) const {
  cells_change all{true, {}};
  for (const auto& each : all_)
    if (!each.shares.empty()) all.cells.push_back({each.id, true, sums_of(each, id)});
  return all;
}

std::optional<cell_change::addition> cells::adding(origin_id by, std::string_view cell,
                                                   std::int64_t was, std::int64_t now,
                                                   const id_of& id) const {
  share own;
  if (const auto* found = find(cell))
    for (const auto& each : found->shares)
      if (id(each.tag).origin == by) own = each;
  if (was == now) return cell_change::addition{0, own.sum};
  using bounds = std::numeric_limits<std::int64_t>;
  std::int64_t amount = 0;
  std::int64_t counts = 0;
  if (was == bounds::min() || was == bounds::max() || __builtin_sub_overflow(now, was, &amount) ||
      __builtin_add_overflow(own.counts(), amount, &counts))
    return std::nullopt;
  return cell_change::addition{amount, sum_of(own.sum, amount)};
}

void cells_change::encode(std::string& to) const {
  to.push_back(takes_all ? 1 : 0);
  put_number(cells.size(), to);
  for (const auto& each : cells) {
    put_text(each.id, to);
    to.push_back(static_cast<char>((each.takes ? cell_takes : 0) | (each.value ? cell_sets : 0) |
                                   (each.adds ? cell_adds : 0)));
    if (each.takes) {
      put_number(each.sums.size(), to);
      for (const auto& sum : each.sums) {
        put_fixed(sum.origin.value, to);
        put_signed(sum.sum, to);
      }
    }
    if (each.value) put_text(*each.value, to);
    if (each.adds) put_signed(each.adds->amount, to);
    if (each.adds) put_signed(each.adds->sum, to);
  }
}

std::optional<cells_change> cells_change::decode(std::string_view bytes) {
  number_reader in{bytes};
  cells_change read;
  const auto all = in.byte();
  in.insist(all <= 1);
  read.takes_all = all != 0;
  for (auto count = in.number(); count > 0 && in.sound(); --count) {
    auto next = read_change(in);
    in.insist(read.cells.empty() || read.cells.back().id < next.id);
    read.cells.push_back(std::move(next));
  }
  if (!in.sound() || !in.done()) return std::nullopt;
  return read;
}

std::optional<field_numbers> changed_fields(std::string_view value) {
  number_reader in{value};
  if (in.fixed() == 0) return std::nullopt;
  field_numbers changed;
  for (auto count = in.number(); count > 0 && in.sound(); --count) {
    const auto number = in.number();
    if (in.fixed() == 0) changed.push_back(number);
  }
  return changed;
}

std::vector<effect> effects_of(const change& made) {
  if (made.kind != change_kind::merge) return {effect{{}, made.kind}};
  const auto read = cells_change::decode(made.value);
  if (!read) return {};
  const auto writes = [](const cell_change& each) { return each.value || each.adds; };
  if (read->takes_all && std::ranges::none_of(read->cells, writes))
    return {effect{{}, change_kind::erase}};
  std::vector<effect> all;
  for (const auto& each : read->cells) {
    if (!each.value || (each.value->empty() && !each.id.empty())) continue;
    const auto fields = each.id == plain_cell ? changed_fields(*each.value) : std::nullopt;
    if (!fields) all.push_back({std::string{each.id}, change_kind::put});
    for (const auto number : fields.value_or(field_numbers{})) {
      all.push_back({std::string{plain_cell}, change_kind::put});
      put_number(number, all.back().path);
    }
  }
  return all;
}

bool overlap(std::string_view path, std::string_view other) {
  const auto within = [](std::string_view one, std::string_view whole) {
    return whole.empty() || one == whole || (whole == plain_cell && one.starts_with(plain_cell));
  };
  return within(path, other) || within(other, path);
}

void cells::encode(std::string& to) const {
  put_number(all_.size(), to);
  for (const auto& each : all_) {
    put_text(each.id, to);
    put_number(each.versions.size(), to);
    for (const auto& version : each.versions) put_version(version, to);
    put_number(each.shares.size(), to);
    for (const auto& added : each.shares) put_share(added, to);
  }
}

std::optional<cells> cells::decode(std::string_view bytes) {
  number_reader in{bytes};
  cells read;
  for (auto count = in.number(); count > 0 && in.sound(); --count) {
    cell next{in.text()};
    in.insist(read.all_.empty() || read.all_.back().id < next.id);
    for (auto versions = in.number(); versions > 0 && in.sound(); --versions) {
      const stamp made{in.fixed()};
      const auto tag = in.fixed();
      next.versions.push_back({made, tag, in.text()});
    }
    for (auto shares = in.number(); shares > 0 && in.sound(); --shares) {
      const auto tag = in.fixed();
      const auto sum = in.signed_number();
      const auto until = in.number();
      next.shares.push_back({tag, sum, until, in.signed_number()});
    }
    in.insist(!next.empty());
    read.all_.push_back(std::move(next));
  }
  if (!in.sound() || !in.done()) return std::nullopt;
  return read;
}

}  // namespace us::versions
