#pragma once
/// The storage engine that keeps a replica's records in RocksDB. The records may be larger than
/// memory, and a restart does not need to load them.
///
/// The replica's change log (its log of replicated entries) is the source of truth, so RocksDB's
/// own write-ahead log is disabled. The data on disk always equals the state after some log entry,
/// and is flushed only after the change log has synced that entry. A restart replays the later
/// entries.
///
/// create() and open() fail with `not_found`, `newer_format`, `disk_full`, `io_failed` or
/// `corrupted`. The last error means that RocksDB detected corruption on opening, or that earlier
/// reads found the same corruption twice.

#include "runtime/storage/state/state_engine.hpp"

#include <cstddef>

namespace understudy {

struct rocks_limits {
  std::size_t memtable_bytes = 32u << 20;  ///< Bytes of changes that trigger a memtable flush.
  /// Size of RocksDB's block cache, including Bloom filters. All databases that one engine opens
  /// share the cache.
  std::size_t cache_bytes = 64u << 20;
  std::size_t open_files = 512;  ///< The descriptors that one database may hold, at least 20.
};

/// Returns a RocksDB state engine, whose states share one block cache. The engine needs a real file
/// system (see disk::real_path()). On a simulated disk, creating a state fails with
/// `invalid_config`.
engine_ptr rocks_engine(const rocks_limits& limits = {});

}  // namespace understudy
