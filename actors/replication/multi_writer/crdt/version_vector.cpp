// A vector is a shared base plus its own delta. The delta is sorted by origin, and holds only the
// origins for which the vector is ahead of the base. Each operation therefore has a fast case, in
// which both vectors have the same base and only the deltas matter, and a general case.
#include "actors/replication/multi_writer/crdt/version_vector.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace understudy::crdt {

bool version_vector::covers(const version_vector& other) const {
  // With different bases, each origin of `other` must be looked up.
  if (base_ != other.base_) {
    const auto is_covered = [this](const dot& each) { return covers(each); };
    if (other.base_ != nullptr && !std::ranges::all_of(other.base_->dots, is_covered)) return false;
    return std::ranges::all_of(other.delta_, is_covered);
  }

  // With the same base, only the deltas matter. Both are sorted, so one pass compares them.
  auto it = delta_.begin();
  for (const auto& other_dot : other.delta_) {
    while (it != delta_.end() && it->origin < other_dot.origin) ++it;
    if (it == delta_.end() || it->origin != other_dot.origin || it->number < other_dot.number)
      return false;
  }
  return true;
}

std::ptrdiff_t version_vector::lower_bound_index(const std::vector<dot>& sorted_dots,
                                                 origin_id origin) {
  return std::ranges::lower_bound(sorted_dots, origin, {}, &dot::origin) - sorted_dots.begin();
}

std::uint64_t version_vector::number_of(const std::vector<dot>& sorted_dots, origin_id origin) {
  const auto it = find_origin(sorted_dots, origin);
  return it == sorted_dots.end() ? 0 : it->number;
}

void version_vector::insert_origin(const dot& entry) {
  // The delta holds only what is newer than the base.
  if (!covers(entry))
    delta_.insert(delta_.begin() + lower_bound_index(delta_, entry.origin), entry);
}

void version_vector::merge(const version_vector& other) {
  if (base_ == nullptr && other.base_ != nullptr) {
    // Adopt the other base, so that its many origins are shared instead of copied.
    const auto own_dots = std::exchange(delta_, {});
    base_ = other.base_;
    for (const auto& own_dot : own_dots) advance_to(own_dot);
  } else if (base_ != other.base_ && other.base_ != nullptr) {
    for (const auto& other_dot : other.base_->dots) advance_to(other_dot);
  }
  for (const auto& other_dot : other.delta_) advance_to(other_dot);
}

void version_vector::intersect(const version_vector& other) {
  // The result may be below this vector's base, unless both vectors cover the same one.
  if (base_ != other.base_) {
    delta_ = dots();
    base_ = nullptr;
  }
  for (auto& own_dot : delta_) own_dot.number = std::min(own_dot.number, other[own_dot.origin]);

  // Restore the invariant that the delta holds only what is newer than the base.
  std::erase_if(delta_, [this](const dot& each) {
    return each.number <= (base_ == nullptr ? 0 : number_of(base_->dots, each.origin));
  });
}

version_vector version_vector::difference(const version_vector& other) const {
  version_vector result;
  const auto add = [&](const std::vector<dot>& candidates) {
    std::ranges::copy_if(candidates, std::back_inserter(result.delta_),
                         [&](const dot& own_dot) { return !other.covers(own_dot); });
  };
  if (base_ == other.base_)
    add(delta_);
  else
    add(dots());
  return result;
}

void version_vector::rebase(const base_vector_ptr& base) {
  if (base == nullptr || base == base_) return;
  // A delta can only add entries, so a base with further entries would change the meaning.
  if (!std::ranges::all_of(base->dots, [this](const dot& each) { return covers(each); })) return;

  delta_ = dots();
  base_ = base;
  std::erase_if(delta_,
                [&](const dot& each) { return each.number <= number_of(base->dots, each.origin); });
}

std::vector<dot> version_vector::dots() const {
  if (base_ == nullptr) return delta_;

  // Merge the two sorted lists. Where both have an origin, the delta is newer.
  std::vector<dot> sorted_dots;
  sorted_dots.reserve(base_->dots.size() + delta_.size());
  auto it = delta_.begin();
  for (const auto& each : base_->dots) {
    for (; it != delta_.end() && it->origin < each.origin; ++it) sorted_dots.push_back(*it);
    if (it != delta_.end() && it->origin == each.origin) {
      sorted_dots.push_back(*it);
      ++it;
    } else {
      sorted_dots.push_back(each);
    }
  }
  sorted_dots.insert(sorted_dots.end(), it, delta_.end());
  return sorted_dots;
}

void version_vector::encode(std::string& out) const {
  const auto full = dots();
  put_varint(full.size(), out);
  for (const auto& each : full) {
    put_fixed64(each.origin.value, out);
    put_varint(each.number, out);
  }
}

std::optional<version_vector> version_vector::decode(std::string_view& input) {
  version_vector decoded;
  varint_reader in{input};
  const auto count = in.varint();
  if (count > input.size() / 9) return std::nullopt;  // Each origin takes at least 9 bytes.
  decoded.delta_.reserve(count);
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    const dot next{{in.fixed64()}, in.varint()};

    // The input may come from a peer, and lookups rely on ascending origins.
    const auto previous = decoded.delta_.empty() ? origin_id{} : decoded.delta_.back().origin;
    in.require(next.number > 0 && next.number <= dot_number_max && next.origin > previous);
    decoded.delta_.push_back(next);
  }
  if (!in.ok()) return std::nullopt;
  return decoded;
}

bool version_vector::is_successor(std::string_view earlier, std::string_view later) {
  varint_reader before{earlier};
  varint_reader after{later};
  auto count = before.varint();
  after.require(after.varint() == count);
  for (; count > 0 && after.ok(); --count) {
    const bool is_same_origin = after.fixed64() == before.fixed64();
    after.require(is_same_origin && after.varint() >= before.varint());
  }
  return before.ok() && after.ok();
}

void base_vector_set::add(base_vector_ptr next) {
  if (find(next->id) != nullptr) return;
  vectors_.push_back(std::move(next));
  if (vectors_.size() > size_max) vectors_.pop_front();
}

base_vector_ptr base_vector_set::find(const dot& id) const {
  const auto found = std::find_if(vectors_.rbegin(), vectors_.rend(),
                                  [&](const base_vector_ptr& each) { return each->id == id; });
  return found == vectors_.rend() ? nullptr : *found;
}

/// Replicas may apply concurrent base vectors in different orders, so the choice must not depend on
/// the order of application.
base_vector_ptr base_vector_set::preferred() const {
  const auto rank = [](const base_vector_ptr& each) {
    return std::pair{each->dots.size(), each->id};
  };
  const auto found = std::ranges::max_element(vectors_, {}, rank);
  return found == vectors_.end() ? nullptr : *found;
}

void base_vector_set::merge(const base_vector_set& others) {
  for (const auto& each : others.vectors_) add(each);
}

// Encodes the count of base vectors. Each base vector has the id of its entry, a flag, and a
// version vector. If the flag is set, the version vector is a delta to the previous base vector.
void base_vector_set::encode(std::string& out) const {
  put_varint(vectors_.size(), out);
  version_vector before;
  for (const auto& each : vectors_) {
    version_vector full{each};
    const bool is_delta = full.covers(before);
    put_fixed64(each->id.origin.value, out);
    put_varint(each->id.number, out);
    out.push_back(is_delta ? 1 : 0);
    if (is_delta)
      full.difference(before).encode(out);
    else
      full.encode(out);
    before = std::move(full);
  }
}

std::optional<base_vector_set> base_vector_set::decode(std::string_view& input) {
  base_vector_set decoded;
  varint_reader in{input};
  version_vector before;
  for (auto count = in.varint(); count > 0 && in.ok(); --count) {
    const dot id{{in.fixed64()}, in.varint()};
    const auto is_delta = in.byte();
    auto full = version_vector::decode(input);
    if (!full || !in.ok() || is_delta > 1) return std::nullopt;
    if (is_delta != 0) full->merge(before);
    decoded.add(std::make_shared<base_vector>(base_vector{id, full->dots()}));
    before = std::move(*full);
  }
  if (!in.ok()) return std::nullopt;
  return decoded;
}

}  // namespace understudy::crdt
