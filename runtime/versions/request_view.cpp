#include "runtime/versions/request_view.hpp"

#include "runtime/versions/adding.hpp"
#include "runtime/versions/merged_fields.hpp"

#include <algorithm>
#include <limits>
#include <stdexcept>

namespace us::versions {
namespace {

std::uint64_t mixed(std::uint64_t sum, std::uint64_t with) {
  sum = (sum ^ with) * 0x9e3779b97f4a7c15u;
  return sum ^ (sum >> 32);
}
std::uint64_t mixed(std::uint64_t sum, const dot& with) {
  return mixed(mixed(sum, with.origin.value), with.number);
}

/// Bytes that are made for the handler: aligned, as those of the state are.
record_bytes held(const std::string& bytes) {
  auto own = std::make_unique<char[]>(std::max<std::size_t>(bytes.size(), 1));
  std::ranges::copy(bytes, own.get());
  return {std::move(own), bytes.size()};
}

bool expired(const merge_plan& plan, std::string_view bytes, std::int64_t now_ms) {
  if (!plan.expires) return false;
  const auto aligned = held(std::string{bytes});
  record_message message{*aligned};
  const auto until = message.as(plan.type).get(*plan.expires).as<std::int64_t>();
  return until != 0 && until <= now_ms;
}

/// What replaces all cells of a record by one value, or by nothing.
std::string cut_whole(std::string_view value, bool puts, const cells& seen,
                      const cells::id_of& id) {
  auto taken = seen.taken(id);
  if (puts) taken.cells.insert(taken.cells.begin(), cell_change{{}, true, {}, value});
  std::string bytes;
  taken.encode(bytes);
  return bytes;
}

}  // namespace

const merge_plans& request_view::no_plans() {
  static const merge_plans none;
  return none;
}

void request_view::reset() {
  next_request();
  made_.reset();
  if (!shown_.empty()) shown_.clear();
  owned_.clear();
}

request_view::view_of request_view::look(std::string_view key, records::shown found) const {
  if (found.form == record_form::one) return {std::move(found.value), {found.id}};
  if (found.form == record_form::cells) return resolve_cells(key);
  return look_at_several(key, std::move(found));
}

request_view::view_of request_view::resolve_cells(std::string_view key) const {
  const auto* plan = plans_.find(key);
  if (plan == nullptr || (!plan->uses_cells && !plan->adds))
    throw std::runtime_error{
        "a record was written with fields that merge, and this program's schema declares none: "
        "put their annotations back"};
  const auto record_cells = on_.cells_of(key);
  if (plan->uses_cells) return {held(join(*plan, record_cells)), {{}, true}};
  const living* shown = nullptr;
  if (const auto* whole = record_cells.find({}); whole != nullptr && !whole->versions.empty()) {
    const auto lives = [&](const living& each) { return !expired(*plan, each.value, now_ms()); };
    const auto newest = std::ranges::find_if(whole->versions, lives);
    shown = newest == whole->versions.end() ? &whole->versions.front() : &*newest;
  }
  if (shown == nullptr) return {held(with_added(*plan, std::nullopt, record_cells)), {}};
  const auto aligned = held(std::string{shown->value});
  return {held(with_added(*plan, *aligned, record_cells)), {on_.ids()(shown->tag)}};
}

request_view::view_of request_view::look_at_several(std::string_view key,
                                                    records::shown found) const {
  const auto* plan = plans_.find(key);
  if (plan == nullptr || (!plan->function && !plan->expires))
    return {std::move(found.value), {found.id}};
  const auto all = on_.all(key);
  if (plan->function) {
    std::vector<record_bytes> aligned;
    std::vector<std::string_view> values;
    for (const auto& each : all) values.push_back(*aligned.emplace_back(held(each.value)));
    return {held(plan->function(values)), {found.id, true}};
  }
  for (const auto& each : all)
    if (!expired(*plan, each.value, now_ms())) return {held(each.value), {each.id}};
  return {std::move(found.value), {found.id}};
}

record_bytes request_view::get(std::string_view key) {
  if (const auto* own = made_.find(key)) {
    if (own->kind != us::change_kind::put) return std::nullopt;
    return std::string_view{own->value};
  }
  if (made_.cleared()) return std::nullopt;
  auto found = on_.get(key);
  if (found.form == record_form::one) return std::move(found.value);
  auto seen = look(key, std::move(found));
  shown_.try_emplace(std::string{key}, seen.from);
  return std::move(seen.value);
}

std::vector<record_bytes> request_view::versions(std::string_view key) {
  const bool several = plans_.siblings() && made_.find(key) == nullptr && !made_.cleared() &&
                       on_.get(key).form == record_form::several;
  if (!several) return record_view::versions(key);
  const auto found = on_.all(key);
  shown_.insert_or_assign(std::string{key}, base{found.front().id, true});
  std::vector<record_bytes> all;
  for (const auto& each : found) all.push_back(held(each.value));
  return all;
}

void request_view::erase(std::string_view key) {
  const auto* own = made_.find(key);
  if (own != nullptr ? own->kind == us::change_kind::put : !made_.cleared() && on_.has(key))
    made_.erase(key);
}

std::uint64_t request_view::size() {
  auto count = made_.cleared() ? 0 : on_.size();
  made_.each_newest([&](const request_changes::one& each) {
    const bool was = !made_.cleared() && on_.has(each.key);
    const bool is = each.kind == us::change_kind::put;
    count += static_cast<std::uint64_t>(is) - static_cast<std::uint64_t>(was);
  });
  return count;
}

std::uint32_t request_view::scan(std::uint32_t from, scan_budget& budget, const show_record& f) {
  std::uint32_t next = 0;
  if (!made_.cleared())
    next = on_.scan(from, budget, [&](std::string_view key, records::shown found) {
      if (made_.find(key) == nullptr) f(key, *look(key, std::move(found)).value);
    });
  made_.each_newest([&](const request_changes::one& each) {
    const auto slot = state::slot_of(each.key);
    if (each.kind == us::change_kind::put && slot >= from && (next == 0 || slot < next))
      f(each.key, each.value);
  });
  return next;
}

std::uint64_t request_view::mark(std::string_view key) {
  if (made_.cleared() || made_.find(key) != nullptr) return 0;
  const auto found = on_.get(key);
  if (found.form == record_form::cells) {
    std::uint64_t sum = 0;  // whatever their order
    auto record_cells = on_.cells_of(key);
    record_cells.each_tag([&, id = on_.ids()](std::uint64_t tag) { sum += mixed(3, id(tag)); });
    return sum | 1;
  }
  if (!found.id.none()) return mixed(1, found.id) | 1;
  std::uint64_t sum = 2;  // that there is none is certain to last only while nothing is applied
  for (const auto& each : on_.applied().dots()) sum = mixed(sum, each);
  return sum | 1;
}

std::size_t request_view::bytes() const {
  auto sum = made_.bytes();
  if (!made_.cleared()) return sum;
  std::vector<change> taken;
  add_taken(taken);
  for (const auto& each : taken) sum += each.key.size() + each.value.size();
  return sum;
}

std::vector<change> request_view::changes(const dot& of, std::vector<change> used) const {
  auto all = std::move(used);
  all.clear();
  if (made_.cleared()) {
    add_taken(all);
    all.push_back({change_kind::clear, {}, {}, {}});
  }
  for (const auto& each : made_.all())
    if (made_.stands(each)) all.push_back(change_of(each, of));
  return all;
}

/// What clearing takes of counters has to be said of each.
void request_view::add_taken(std::vector<change>& to) const {
  scan_budget whole{std::numeric_limits<std::size_t>::max()};
  on_.scan(0, whole, [&](std::string_view key, const records::shown& found) {
    if (found.form != record_form::cells) return;
    const auto taken = on_.cells_of(key).taken(on_.ids());
    if (taken.cells.empty()) return;
    std::string bytes;
    taken.encode(bytes);
    to.push_back({change_kind::merge, owned(std::string{key}), owned(std::move(bytes)), {}});
  });
}

/// Throws nothing that the handler has not met: only what it was shown is looked at again.
change request_view::change_of(const request_changes::one& made, const dot& of) const {
  if (auto merge = merge_of(made, of))
    return {change_kind::merge, made.key, owned(std::move(*merge)), {}};
  const bool puts = made.kind == us::change_kind::put;
  const auto found = on_.get(made.key);
  const auto seen = shown_.find(made.key);
  const auto from = seen == shown_.end() ? base{found.id} : seen->second;
  if (found.form != record_form::cells)
    return {puts ? change_kind::put : change_kind::erase, made.key, made.value, from.id, from.all};
  auto whole = cut_whole(made.value, puts, on_.cells_of(made.key), on_.ids());
  return {change_kind::merge, made.key, owned(std::move(whole)), from.id, from.all};
}

/// nullopt: the record is written or erased as one value.
std::optional<std::string> request_view::merge_of(const request_changes::one& made,
                                                  const dot& of) const {
  const auto* plan = plans_.find(made.key);
  const bool puts = made.kind == us::change_kind::put;
  const bool changes = puts && !made.overwrites;
  if (plan == nullptr || (!plan->uses_cells && !(plan->adds && changes))) return std::nullopt;
  const auto before = changes ? look(made.key) : view_of{std::nullopt, {}};
  record_write write{of.origin, std::nullopt, std::nullopt, made.overwrites};
  if (before.value) write.before = *before.value;
  if (puts) write.after = made.value;
  const auto record_cells = on_.cells_of(made.key);
  if (plan->adds) return addition(*plan, write, record_cells, on_.ids());
  return cut(*plan, write, record_cells, on_.ids());
}

}  // namespace us::versions
