#include "actors/multi_writer/contests.hpp"

#include "runtime/versions/cells.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <tuple>

namespace us::multi_writer {

namespace {

using places = std::vector<std::size_t>;

bool newer(const contender& a, const contender& b) {
  return std::tie(a.stamp, a.node, a.id.origin) > std::tie(b.stamp, b.node, b.id.origin);
}

/// The first writes of one record, by origin.
class history {
 public:
  history(const std::vector<contender>& all, std::size_t count) : all_(all) {
    for (std::size_t i = 0; i < count; ++i) of_[all[i].id.origin].push_back(i);
  }

  /// What nobody has replaced.
  places living() const {
    places last;
    for (const auto& [origin, own] : of_) last.push_back(own.back());
    return not_replaced(last);
  }
  /// What nobody had replaced as far as that one had seen.
  places living_for(const contender& child) const {
    places last;
    for (const auto& [origin, own] : of_)
      if (const auto seen = last_up_to(own, child.seen[origin])) last.push_back(*seen);
    return not_replaced(last);
  }
  std::optional<std::size_t> find(const crdt::dot& id) const {
    const auto own = of_.find(id.origin);
    if (own == of_.end()) return std::nullopt;
    const auto at = last_up_to(own->second, id.number);
    return at && all_[*at].id == id ? at : std::nullopt;
  }
  /// What that one was built on, of those that are here.
  places parents_of(const contender& child) const {
    if (!child.settles && !child.base.none()) {
      const auto base = find(child.base);
      return base ? places{*base} : places{};
    }
    auto found = living_for(child);
    if (child.settles) return found;
    std::erase_if(found, [&](std::size_t each) { return all_[each].shows(); });
    if (found.empty()) return found;
    return {*std::ranges::max_element(
        found, [&](std::size_t a, std::size_t b) { return newer(all_[b], all_[a]); })};
  }

 private:
  std::optional<std::size_t> last_up_to(const places& own, std::uint64_t number) const {
    const auto after = std::ranges::upper_bound(
        own, number, {}, [&](std::size_t each) { return all_[each].id.number; });
    return after == own.begin() ? std::nullopt : std::optional{*std::prev(after)};
  }
  places not_replaced(const places& some) const {
    places left;
    std::ranges::copy_if(some, std::back_inserter(left), [&](std::size_t each) {
      return std::ranges::none_of(some,
                                  [&](std::size_t other) { return all_[other].saw(all_[each]); });
    });
    return left;
  }

  const std::vector<contender>& all_;
  std::map<crdt::origin_id, places> of_;
};

/// That one, and all that it was built on.
std::vector<bool> line_of(const std::vector<contender>& all, std::size_t count,
                          const history& before, std::size_t last) {
  std::vector<bool> in_line(count, false);
  for (places left{last}; !left.empty();) {
    const auto next = left.back();
    left.pop_back();
    if (in_line[next]) continue;
    in_line[next] = true;
    for (const auto parent : before.parents_of(all[next])) left.push_back(parent);
  }
  return in_line;
}

/// Of each origin the last one in the line that erased the record: it has seen the most.
places erasers_in(const std::vector<contender>& all, const std::vector<bool>& line) {
  std::map<crdt::origin_id, std::size_t> last;
  for (std::size_t i = 0; i < line.size(); ++i)
    if (line[i] && !all[i].shows()) last[all[i].id.origin] = i;
  places found;
  for (const auto& [origin, at] : last) found.push_back(at);
  return found;
}

/// The last one of the line that had not seen that write. Where the line has branches, some one.
std::optional<std::size_t> last_unaware(const std::vector<contender>& all, const places& line,
                                        const contender& lost) {
  std::optional<std::size_t> found;
  for (std::size_t low = 0, high = line.size(); low < high;) {
    const auto middle = (low + high) / 2;
    if (all[line[middle]].saw(lost)) {
      high = middle;
    } else {
      found = line[middle];
      low = middle + 1;
    }
  }
  return found;
}

}  // namespace

void sort_by_time(std::vector<contender>& all) {
  std::ranges::sort(all, [](const contender& a, const contender& b) {
    return std::tie(a.stamp, a.node, a.id, a.path) < std::tie(b.stamp, b.node, b.id, b.path);
  });
}

std::size_t decided(const std::vector<contender>& all, const crdt::version_vector& everywhere) {
  std::size_t count = 0;
  while (count < all.size() && everywhere.covers(all[count].id)) ++count;
  if (count == all.size()) return count;
  auto seen_by_rest = all[count].seen;
  for (auto i = count + 1; i < all.size(); ++i) seen_by_rest.intersect(all[i].seen);
  std::map<crdt::origin_id, std::vector<std::uint64_t>> before;  // by origin, in order
  for (std::size_t i = 0; i < count; ++i) before[all[i].id.origin].push_back(all[i].id.number);
  const auto unseen = [&](const auto& own) {
    return !own.second.empty() && seen_by_rest[own.first] < own.second.back();
  };
  // What is left behind may be one that others before it are not seen by: then those wait, too.
  while (std::ranges::any_of(before, unseen)) {
    --count;
    before[all[count].id.origin].pop_back();
    seen_by_rest.intersect(all[count].seen);
  }
  return count;
}

contest_outcome decide(const std::vector<contender>& all, std::size_t count) {
  const history before{all, count};
  const auto living = before.living();
  std::size_t shown = count - 1;
  if (!living.empty())
    shown = *std::ranges::max_element(living, [&](std::size_t a, std::size_t b) {
      if (all[a].shows() != all[b].shows()) return all[b].shows();
      return newer(all[b], all[a]);
    });
  const auto in_line = line_of(all, count, before, shown);
  const auto erasers = erasers_in(all, in_line);
  contest_outcome found{shown, {}, {}};
  places line;
  for (std::size_t i = 0; i < count; ++i)
    if (in_line[i]) line.push_back(i);
  for (std::size_t i = 0; i < count; ++i) {
    const auto& one = all[i];
    const bool counts =
        one.kind != crdt::change_kind::clear && (one.shows() || all[shown].shows());
    const bool erased =
        std::ranges::any_of(erasers, [&](std::size_t each) { return all[each].saw(one); });
    if (in_line[i] || !counts || erased) continue;
    found.lost.push_back(i);
    found.by.push_back(last_unaware(all, line, one).value_or(shown));
  }
  return found;
}

std::vector<lost_write> lost_of(const std::vector<contender>& all, std::size_t count) {
  std::set<std::string_view> paths;
  for (std::size_t i = 0; i < count; ++i) paths.insert(all[i].path);
  std::vector<lost_write> lost;
  if (paths.size() == 1) {
    const auto outcome = decide(all, count);
    for (std::size_t i = 0; i < outcome.lost.size(); ++i)
      lost.push_back({outcome.lost[i], outcome.by[i]});
    return lost;
  }
  std::set<crdt::dot> told;
  for (const auto path : paths) {
    std::vector<contender> some;
    places places_of_some;
    for (std::size_t i = 0; i < count; ++i) {
      if (!crdt::paths_overlap(all[i].path, path)) continue;
      some.push_back(all[i]);
      places_of_some.push_back(i);
    }
    const auto outcome = decide(some, some.size());
    for (std::size_t i = 0; i < outcome.lost.size(); ++i)
      if (const auto& one = some[outcome.lost[i]]; one.path == path && told.insert(one.id).second)
        lost.push_back({places_of_some[outcome.lost[i]], places_of_some[outcome.by[i]]});
  }
  return lost;
}

}  // namespace us::multi_writer
