#include "actors/replication/replica/requests/key_index.hpp"

#include <algorithm>
#include <new>

namespace understudy {

namespace {

constexpr std::size_t leaf_keys_max = 128;
/// A leaf grows and shrinks by this many keys, because doubling would waste a third of its space.
constexpr std::size_t leaf_growth = 8;

auto position_in(const std::vector<const stored_key*>& leaf, std::uint64_t key) {
  return std::ranges::lower_bound(leaf, key, {}, &stored_key::key);
}

}  // namespace

stored_key::owner_ptr stored_key::create(stored_key header, std::string_view result) {
  header.result_bytes = static_cast<std::uint32_t>(result.size());
  owner_ptr created{new (::operator new(sizeof header + result.size())) stored_key{header}};
  result.copy(reinterpret_cast<char*>(created.get() + 1), result.size());
  return created;
}

const stored_key* key_index::find(std::uint64_t key) const {
  const auto home = leaves_.lower_bound(key);
  if (home == leaves_.end()) return nullptr;
  const auto found = position_in(home->second, key);
  return found != home->second.end() && (*found)->key == key ? *found : nullptr;
}

void key_index::visit_from(std::uint64_t first,
                           const std::function<bool(const stored_key&)>& visit) const {
  for (auto each = leaves_.lower_bound(first); each != leaves_.end(); ++each) {
    const auto& keys = each->second;
    for (auto at = position_in(keys, first); at != keys.end(); ++at)
      if (!visit(**at)) return;
  }
}

void key_index::insert(const stored_key& added) {
  auto home = leaves_.lower_bound(added.key);
  if (home == leaves_.end()) home = leaves_.try_emplace(UINT64_MAX).first;
  auto& keys = home->second;
  if (keys.size() == keys.capacity()) keys.reserve(keys.size() + leaf_growth);
  keys.insert(position_in(keys, added.key), &added);
  ++size_;
  if (keys.size() < leaf_keys_max) return;

  // The lower half becomes a leaf of its own.
  const auto middle = keys.begin() + leaf_keys_max / 2;
  leaves_.emplace(middle[-1]->key, leaf{keys.begin(), middle});
  keys = leaf{middle, keys.end()};
}

void key_index::erase(std::uint64_t key) {
  const auto home = leaves_.lower_bound(key);
  auto& keys = home->second;
  keys.erase(position_in(keys, key));
  --size_;
  if (keys.empty())
    leaves_.erase(home);
  else if (keys.capacity() >= keys.size() + 2 * leaf_growth)
    keys.shrink_to_fit();
}

}  // namespace understudy
