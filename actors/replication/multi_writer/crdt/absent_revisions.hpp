#pragma once
/// Revisions of keys that have no record, for optimistic concurrency control such as Redis's WATCH.
///
/// An absent key has no version and no tombstone to derive a revision from. Yet the revision must
/// change if a record is created and erased again, and must not change when other keys are written.
/// The first lookup therefore assigns a hash of the replica's version vector, and the key keeps
/// that revision until a record with the key is erased. Two replicas, or two runs of one replica,
/// assign the same revision only if they had applied the same entries.
///
/// To bound memory, all revisions are discarded when the table is full. The keys then appear to
/// have been modified.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "runtime/storage/state/keyed_hash.hpp"

#include <cstdint>
#include <string_view>
#include <unordered_map>

namespace understudy::crdt {

/// Returns `hash` combined with the id of a log entry.
std::uint64_t hash_combine(std::uint64_t hash, const dot& id);

class absent_revisions {
 public:
  /// Returns the revision of the absent key `key`, which is never 0. `applied` is the replica's
  /// version vector.
  std::uint64_t revision(std::string_view key, const version_vector& applied);
  void on_erased(std::string_view key) {
    if (!by_key_hash_.empty()) by_key_hash_.erase(hash_(key));
  }
  void on_cleared() {
    if (!by_key_hash_.empty()) by_key_hash_.clear();
  }

 private:
  keyed_hash hash_;
  std::unordered_map<std::uint64_t, std::uint64_t> by_key_hash_;
};

}  // namespace understudy::crdt
