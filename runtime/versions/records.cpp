#include "runtime/versions/records.hpp"

#include "runtime/mutants.hpp"
#include "runtime/versions/numbers.hpp"

#include <algorithm>
#include <limits>
#include <span>

namespace us::versions {
namespace {

conflict_kind kind_of(const change& c, bool met_a_version, bool unseen_clear) {
  if (c.kind == change_kind::clear) return conflict_kind::cleared_updated;
  if (!met_a_version && unseen_clear) return conflict_kind::cleared_updated;
  if (c.kind == change_kind::erase || !met_a_version) return conflict_kind::erased_updated;
  return c.base.none() ? conflict_kind::created_both : conflict_kind::updated_both;
}

}  // namespace

records::shown records::shown_of(const living_records::held& found) const {
  if (found.form == record_form::parts) return {std::nullopt, {}, found.form};
  return {found.newest.value, living_.id(found.newest.tag), found.form};
}

records::shown records::get(std::string_view key) const {
  const auto found = living_.find(key);
  if (!found) return {std::nullopt, {}};
  return shown_of(*found);
}

std::vector<version> records::all(std::string_view key) const {
  std::vector<version> versions;
  if (get(key).form == record_form::parts) return versions;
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
  const bool past_is_here = applied_.covers(next.seen) || mutant(bug::past_not_awaited);
  if (!next.lacks.none() || !past_is_here) return verdict::early;
  return make(next, next.seen.covers(applied_), conflicts);
}

/// `next` is new here, and its past is here. `saw_all`: nothing else is.
result<verdict> records::make(const entry& next, bool saw_all, std::vector<conflict>* conflicts) {
  if (auto read = read_merges(next); !read) return read.error();
  const auto tag = living_.tag(next.id, next.node);
  if (!tag)
    return failure{errc::corrupted, "node " + std::string{next.node} +
                                        " has an entry of another node's origin, or there are "
                                        "more origins than a partition can have"};
  const bool met_nothing = settled() && saw_all;
  const auto met_before = conflicts == nullptr ? 0 : conflicts->size();
  auto merge = merges_.begin();
  for (const auto& each : next.changes) {
    if (each.kind == change_kind::merge)
      change_parts(next, each, &*merge++, *tag, conflicts);
    else if (each.kind == change_kind::clear)
      clear(next, met_nothing, conflicts);
    else if (each.kind == change_kind::landmark)
      continue;
    else if (met_nothing && each.kind == change_kind::put)
      living_.write(each.key, {next.stamp, *tag, each.value});
    else
      change_one(next, each, *tag, conflicts);
  }
  applied_.cover(next.id);
  taken_.heard(next);
  if (conflicts != nullptr && conflicts->size() > met_before && !next.seen.covers(everywhere_))
    for (auto& each : std::span{*conflicts}.subspan(met_before)) each.late = true;
  if (next.is_landmark()) note_landmark(next);
  latest_ = std::max(latest_, next.stamp);
  if (!settled()) settle();
  return verdict::applied;
}

/// In a bundle, the entries of one origin share node and landmark, and the last has seen the most.
bool records::will_apply_rest(std::span<const entry> bundle) const {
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

/// Before anything is changed: what is malformed changes nothing.
status records::read_merges(const entry& next) {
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

/// `made`: null for a put or an erase, which knows nothing of parts.
void records::change_parts(const entry& e, const change& c, const cells_change* made,
                           std::uint64_t tag, std::vector<conflict>* conflicts) {
  if (!settled() && has_seen(c.key, e.id)) return;
  auto all = living_.read_cells(c.key);
  if (made != nullptr) {
    all.apply(*made, e, tag, ids());
    note_taken(e, c.key, *made);
  } else {
    all.take_versions(e, ids());
    if (c.kind == change_kind::put) all.at({}).versions.push_back({e.stamp, tag, c.value});
  }
  living_.write(c.key, all);
  if (conflicts == nullptr || !settled()) return;
  if (auto met = met_in(all, e, tag)) {
    met->key = c.key;
    conflicts->push_back(std::move(*met));
  }
}

/// A version that the entry wrote, beside others that it had not seen. Elements of sets have no
/// value: they are the same whoever wrote them.
std::optional<conflict> records::met_in(const cells& all, const entry& e, std::uint64_t tag) const {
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

void records::note_taken(const entry& e, std::string_view key, const cells_change& made) {
  for (const auto& each : made.cells)
    for (const auto& sum : each.sums)
      taken_.note({state::slot_of(key), std::string{key}, std::string{each.id}, sum.origin},
                  {e.id, e.seen[sum.origin], sum.sum}, everywhere_);
}

void records::note_landmark(const entry& e) {
  auto all = e.seen;
  all.cover(e.id);
  landmarks_.add(std::make_shared<landmark>(landmark{e.id, all.dots()}));
  applied_.rest_on(landmarks_.best());
}

void records::have_all(const vector& everywhere) {
  everywhere_ = everywhere;
  if (!clears_.empty()) clears_ = clears_.beyond(everywhere);
  taken_.forget(everywhere);
}

void records::change_one(const entry& e, const change& c, std::uint64_t tag,
                         std::vector<conflict>* conflicts) {
  if (!settled() && has_seen(c.key, e.id)) return;
  if (get(c.key).form == record_form::parts) return change_parts(e, c, nullptr, tag, conflicts);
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
  const bool alone = met.none() && (base_is_here || c.kind != change_kind::put);  // or erased twice
  if (conflicts == nullptr || !settled() || alone) return;
  const bool cleared = std::ranges::any_of(
      clears_.dots(), [&](const dot& each) { return each != e.id && !e.seen.covers(each); });
  conflicts->push_back({kind_of(c, !met.none(), cleared), std::string{c.key}, e.id, met,
                        found_.empty() ? dot{} : living_.id(found_.front().tag)});
}

/// Takes from every record what the entry had seen. `all`: that is everything.
void records::clear(const entry& e, bool all, std::vector<conflict>* conflicts) {
  clears_.cover(e.id);
  if (all) return living_.clear();
  std::vector<std::string> keys;
  walk_budget whole{std::numeric_limits<std::size_t>::max()};
  living_.walk(0, whole, [&](std::string_view key, const auto&) { keys.emplace_back(key); });
  const change erase{change_kind::clear, {}, {}, {}};
  for (const auto& key : keys) {
    auto one = erase;
    one.key = key;
    change_one(e, one, 0, conflicts);
  }
}

}  // namespace us::versions
