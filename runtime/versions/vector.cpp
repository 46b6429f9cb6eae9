#include "runtime/versions/vector.hpp"

#include "runtime/versions/numbers.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace us::versions {

bool vector::covers(const vector& other) const {
  if (base_ != other.base_) {
    const auto here = [this](const dot& each) { return covers(each); };
    if (other.base_ != nullptr && !std::ranges::all_of(other.base_->last, here)) return false;
    return std::ranges::all_of(other.last_, here);
  }
  auto at = last_.begin();
  for (const auto& theirs : other.last_) {
    while (at != last_.end() && at->origin < theirs.origin) ++at;
    if (at == last_.end() || at->origin != theirs.origin || at->number < theirs.number)
      return false;
  }
  return true;
}

std::ptrdiff_t vector::below(const std::vector<dot>& all, origin_id origin) {
  return std::ranges::lower_bound(all, origin, {}, &dot::origin) - all.begin();
}

std::uint64_t vector::number_in(const std::vector<dot>& all, origin_id origin) {
  const auto at = find_in(all, origin);
  return at == all.end() ? 0 : at->number;
}

void vector::add(const dot& entry) {
  if (!covers(entry)) last_.insert(last_.begin() + below(last_, entry.origin), entry);
}

void vector::merge(const vector& other) {
  if (base_ == nullptr && other.base_ != nullptr) {
    const auto own = std::exchange(last_, {});
    base_ = other.base_;
    for (const auto& mine : own) cover(mine);
  } else if (base_ != other.base_ && other.base_ != nullptr) {
    for (const auto& theirs : other.base_->last) cover(theirs);
  }
  for (const auto& theirs : other.last_) cover(theirs);
}

void vector::meet(const vector& other) {
  if (base_ != other.base_) {
    last_ = dots();
    base_ = nullptr;
  }
  for (auto& mine : last_) mine.number = std::min(mine.number, other[mine.origin]);
  std::erase_if(last_, [this](const dot& each) {
    return each.number <= (base_ == nullptr ? 0 : number_in(base_->last, each.origin));
  });
}

vector vector::beyond(const vector& other) const {
  vector more;
  const auto add = [&](const std::vector<dot>& some) {
    std::ranges::copy_if(some, std::back_inserter(more.last_),
                         [&](const dot& mine) { return !other.covers(mine); });
  };
  base_ == other.base_ ? add(last_) : add(dots());
  return more;
}

void vector::rebase(const landmark_ptr& base) {
  if (base == nullptr || base == base_) return;
  if (!std::ranges::all_of(base->last, [this](const dot& each) { return covers(each); })) return;
  last_ = dots();
  base_ = base;
  std::erase_if(last_, [&](const dot& each) {
    return each.number <= number_in(base->last, each.origin);
  });
}

std::vector<dot> vector::dots() const {
  if (base_ == nullptr) return last_;
  std::vector<dot> all;
  all.reserve(base_->last.size() + last_.size());
  auto at = last_.begin();
  for (const auto& each : base_->last) {
    for (; at != last_.end() && at->origin < each.origin; ++at) all.push_back(*at);
    const bool more = at != last_.end() && at->origin == each.origin;
    all.push_back(more ? *at++ : each);
  }
  all.insert(all.end(), at, last_.end());
  return all;
}

void vector::encode(std::string& to) const {
  const auto all = dots();
  put_number(all.size(), to);
  for (const auto& each : all) {
    put_fixed(each.origin.value, to);
    put_number(each.number, to);
  }
}

std::optional<vector> vector::decode(std::string_view& from) {
  vector read;
  number_reader in{from};
  const auto count = in.number();
  if (count > from.size() / 9) return std::nullopt;  // no origin takes less
  read.last_.reserve(count);
  for (std::uint64_t i = 0; i < count && in.sound(); ++i) {
    const dot next{{in.fixed()}, in.number()};
    in.insist(next.number > 0 && next.number <= number_max &&
              next.origin > (read.last_.empty() ? origin_id{} : read.last_.back().origin));
    read.last_.push_back(next);
  }
  if (!in.sound()) return std::nullopt;
  return read;
}

bool vector::continues(std::string_view earlier, std::string_view later) {
  number_reader before{earlier};
  number_reader after{later};
  auto count = before.number();
  after.insist(after.number() == count);
  for (; count > 0 && after.sound(); --count)
    after.insist(after.fixed() == before.fixed() && after.number() >= before.number());
  return before.sound() && after.sound();
}

void landmarks::add(landmark_ptr next) {
  if (find(next->at) != nullptr) return;
  all_.push_back(std::move(next));
  if (all_.size() > most) all_.pop_front();
}

landmark_ptr landmarks::find(const dot& at) const {
  const auto found = std::find_if(all_.rbegin(), all_.rend(),
                                  [&](const landmark_ptr& each) { return each->at == at; });
  return found == all_.rend() ? nullptr : *found;
}

/// Of two that were made at once each replica applies another one last.
landmark_ptr landmarks::best() const {
  const auto most_covered = [](const landmark_ptr& each) {
    return std::pair{each->last.size(), each->at};
  };
  const auto found = std::ranges::max_element(all_, {}, most_covered);
  return found == all_.end() ? nullptr : *found;
}

void landmarks::merge(const landmarks& others) {
  for (const auto& each : others.all_) add(each);
}

// How many; of each its entry, whether it covers the one before it, and what it covers (beyond
// that one).
void landmarks::encode(std::string& to) const {
  put_number(all_.size(), to);
  vector before;
  for (const auto& each : all_) {
    vector all{each};
    const bool more = all.covers(before);
    put_fixed(each->at.origin.value, to);
    put_number(each->at.number, to);
    to.push_back(more ? 1 : 0);
    (more ? all.beyond(before) : all).encode(to);
    before = std::move(all);
  }
}

std::optional<landmarks> landmarks::decode(std::string_view& from) {
  landmarks read;
  number_reader in{from};
  vector before;
  for (auto count = in.number(); count > 0 && in.sound(); --count) {
    const dot at{{in.fixed()}, in.number()};
    const auto more = in.byte();
    auto all = vector::decode(from);
    if (!all || !in.sound() || more > 1) return std::nullopt;
    if (more != 0) all->merge(before);
    read.add(std::make_shared<landmark>(landmark{at, all->dots()}));
    before = std::move(*all);
  }
  if (!in.sound()) return std::nullopt;
  return read;
}

}  // namespace us::versions
