#include "actors/replication/multi_writer/crdt/absent_revisions.hpp"

namespace understudy::crdt {

std::uint64_t hash_combine(std::uint64_t hash, const dot& id) {
  // The multiplier is 2^64 divided by the golden ratio. The shift mixes the high bits into the low.
  for (const auto value : {id.origin.value, id.number}) {
    hash = (hash ^ value) * 0x9e3779b97f4a7c15u;
    hash ^= hash >> 32;
  }
  return hash;
}

std::uint64_t absent_revisions::revision(std::string_view key, const version_vector& applied) {
  constexpr std::size_t keys_max = 100'000;

  // A key keeps its revision, however many other keys are written meanwhile.
  const auto hashed_key = hash_(key);
  if (const auto known = by_key_hash_.find(hashed_key); known != by_key_hash_.end())
    return known->second;

  // Discarding revisions is safe: a transaction that watches such a key only fails and is retried.
  if (by_key_hash_.size() >= keys_max) by_key_hash_.clear();

  // Any erase extends the version vector, so the next revision of this key will differ.
  constexpr std::uint64_t absent_seed = 2;  // Differs from the seeds of request_view::revision().
  std::uint64_t hash = absent_seed;
  for (const auto& each : applied.dots()) hash = hash_combine(hash, each);
  const auto assigned = hash | 1;  // Never 0.
  by_key_hash_[hashed_key] = assigned;
  return assigned;
}

}  // namespace understudy::crdt
