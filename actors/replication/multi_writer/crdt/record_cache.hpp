#pragma once
/// A cache of the large records that were assembled from their cells (materialize.hpp). It evicts
/// the least recently used record first.
///
/// No write has to invalidate the cache. Each record pins the cells from which it was assembled,
/// and a reader compares them with the stored cells. An outdated record even stays useful, because
/// the reader then repeats only the work for the cells that differ. For the same reason, all
/// replicas of a node can share one cache. The class is not thread-safe.

#include "actors/replication/multi_writer/crdt/stored_cells.hpp"

#include <capnp/schema.h>

#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>

namespace understudy::crdt {

/// A record as handlers read it, which depends only on `type` and `cells`.
struct materialized_record {
  capnp::StructSchema type;
  stored_cells cells;
  std::string bytes = {};  ///< The serialized Cap'n Proto message.
  /// True if a counter of a map's entry may be unsplit (crdt_codec.hpp), as in a whole record.
  bool has_unsplit_counters = false;
};
using materialized_ptr = std::shared_ptr<const materialized_record>;

class record_cache {
 public:
  record_cache() = default;
  /// A cache cannot be copied, because its index points into its list.
  record_cache(record_cache&&) noexcept = default;
  record_cache& operator=(record_cache&&) noexcept = default;

  /// Sets the bound of bytes(), which is 0 at first.
  void set_limit(std::size_t bytes_max);
  /// Returns the size of the keys, the records and their pinned cells.
  std::size_t bytes() const { return bytes_; }

  /// Returns the record that was last put under `key`, which may be outdated, or null.
  materialized_ptr find(std::string_view key);
  /// Replaces the record of `key`. Keeps `record` only if it fits and its cells are pinned. The
  /// in-memory state pins only large records, and the others are quickly assembled again.
  void put(std::string_view key, materialized_ptr record);
  void erase(std::string_view key);
  void clear();

 private:
  struct cached {
    std::string key;
    materialized_ptr record;
    std::size_t bytes = 0;
  };

  void evict_to_limit();

  std::list<cached> by_use_;  ///< The most recently used record comes first.
  /// The keys point into the elements of `by_use_`.
  std::map<std::string_view, std::list<cached>::iterator> by_key_;
  std::size_t bytes_ = 0;
  std::size_t bytes_max_ = 0;
};

}  // namespace understudy::crdt
