#include "runtime/storage/rocks/rocks_engine.hpp"

#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/rocks/quota_env.hpp"
#include "runtime/storage/rocks/rocks_state.hpp"

#include <rocksdb/cache.h>
#include <rocksdb/env.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/table.h>
#include <rocksdb/utilities/table_properties_collectors.h>

#include <algorithm>

namespace understudy {

namespace {

constexpr std::string_view engine_name = "rocksdb";
constexpr int unlimited = 1 << 20;  ///< A file count that is never reached.

/// Discards RocksDB's info log. Errors are reported through status values and the flush listener
/// instead. The info log would be on the data disk, and Debian's RocksDB build, which has
/// assertions enabled, aborts the process on the second log line that a full disk rejects.
class null_logger final : public rocksdb::Logger {
 public:
  using rocksdb::Logger::Logv;
  void Logv(const char*, va_list) override {}
};

class rocks_state_engine final : public state_engine {
 public:
  explicit rocks_state_engine(const rocks_limits& limits)
      : limits_(limits), cache_(rocksdb::NewLRUCache(limits.cache_bytes)) {}

  std::string_view name() const override { return engine_name; }

  result<std::unique_ptr<state>> create(const state_location& location,
                                        std::uint64_t number) const override {
    if (auto created = make_log_directory(*location.storage, location.directory); !created)
      return created.error();
    auto opened = open_state(location, number, rocks::access::create);
    if (!opened) return opened.error();
    // RocksDB syncs the files in its directory, but not the name of that directory.
    if (auto synced = location.storage->sync_directory(location.directory); !synced)
      return synced.error();
    return std::unique_ptr<state>{std::move(*opened)};
  }

  result<std::unique_ptr<state>> open(const state_location& location,
                                      const store_name& store) const override {
    if (store.engine != engine_name) return engine_mismatch_error(location, store, engine_name);
    auto opened = open_state(location, store.number, rocks::access::write);
    if (!opened) return opened.error();
    if (auto loaded = (*opened)->load(); !loaded) return loaded.error();
    return std::unique_ptr<state>{std::move(*opened)};
  }

  result<entry_id> read_applied(const state_location& location,
                                std::uint64_t number) const override {
    auto opened = open_state(location, number, rocks::access::read);
    if (!opened) return opened.error();
    if (auto loaded = (*opened)->load(); !loaded) return loaded.error();
    return (*opened)->applied();
  }

 private:
  result<std::unique_ptr<rocks::rocks_state>> open_state(const state_location& location,
                                                         std::uint64_t number,
                                                         rocks::access mode) const {
    const auto path = location.storage->real_path(state_directory(location, number));
    if (path.empty())
      return failure{errc::invalid_config,
                     "state = \"rocksdb\" needs a real disk; use \"memory\" in a simulation"};
    auto opened = rocks::database::open(options(), path, mode);
    if (!opened) return opened.error();
    return std::make_unique<rocks::rocks_state>(
        std::move(*opened), store_name{std::string{engine_name}, number}, limits_.memtable_bytes);
  }

  rocksdb::Options options() const {
    rocksdb::Options db_options;
    db_options.env = rocks::quota_env();

    // Only rocks_state may start a flush, and rocks_state must never block. The limits below are
    // therefore so high that RocksDB never triggers a flush or a write stall by itself.
    db_options.write_buffer_size = std::size_t{64} << 30;

    // Each partition has a memtable, so its fixed parts follow its size.
    const auto block_bytes = std::min<std::size_t>(limits_.memtable_bytes / 8, 1u << 20);
    db_options.arena_block_size = block_bytes;

    // Use a Bloom filter for the memtable, so that lookups of new keys skip the memtable.
    db_options.memtable_whole_key_filtering = true;
    db_options.memtable_prefix_bloom_size_ratio =
        static_cast<double>(block_bytes) / static_cast<double>(db_options.write_buffer_size);

    db_options.max_total_wal_size = 1;  // The WAL is disabled, so reserve no space for the WAL.

    // Switch off each rule by which RocksDB would slow down or stop a write.
    db_options.max_write_buffer_number = 64;
    db_options.level0_slowdown_writes_trigger = unlimited;
    db_options.level0_stop_writes_trigger = unlimited;
    db_options.soft_pending_compaction_bytes_limit = 0;
    db_options.hard_pending_compaction_bytes_limit = 0;

    // A flush at shutdown, or after an error, could store entries that the log has not synced.
    db_options.avoid_flush_during_shutdown = true;
    db_options.max_bgerror_resume_count = 0;

    db_options.max_background_jobs = 2;
    db_options.allow_concurrent_memtable_write = false;  // There is only one writer.
    db_options.enable_write_thread_adaptive_yield = false;
    db_options.max_open_files = static_cast<int>(limits_.open_files);
    db_options.level_compaction_dynamic_level_bytes = true;

    // Sync incrementally, because one large sync would delay the syncs of the change log.
    db_options.bytes_per_sync = 1u << 20;
    db_options.compression = rocksdb::kLZ4Compression;

    // Compact files with many tombstones early, so that scans need not skip the tombstones for
    // long. The window catches long runs of deletes. The ratio also catches a few deletes of large
    // records: on a full disk, no further write would cause the compaction that frees their space.
    constexpr std::size_t window_keys = 1024;
    constexpr std::size_t deletes_per_window = 512;
    constexpr double delete_ratio = 0.5;
    db_options.table_properties_collector_factories = {
        rocksdb::NewCompactOnDeletionCollectorFactory(window_keys, deletes_per_window,
                                                      delete_ratio)};

    db_options.manifest_preallocation_size = 64u << 10;  // The default is 4 MiB for each replica.
    db_options.info_log = std::make_shared<null_logger>();
    db_options.stats_dump_period_sec = 0;
    db_options.stats_persist_period_sec = 0;
    db_options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table_options()));
    return db_options;
  }

  rocksdb::BlockBasedTableOptions table_options() const {
    // Indexes and filters go into the shared cache too, so that its size bounds all of that memory.
    rocksdb::BlockBasedTableOptions table;
    table.block_cache = cache_;
    table.cache_index_and_filter_blocks = true;
    table.pin_l0_filter_and_index_blocks_in_cache = true;

    // Partition the index and the filter of each file. A whole index can exceed one shard of the
    // block cache, and every lookup would then read and decompress the index again.
    table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
    table.partition_filters = true;

    constexpr double filter_bits_per_key = 10;  // About 1 % of false positives.
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(filter_bits_per_key));
    table.format_version = 5;
    return table;
  }

  rocks_limits limits_;
  std::shared_ptr<rocksdb::Cache> cache_;
};

}  // namespace

engine_ptr rocks_engine(const rocks_limits& limits) {
  return std::make_shared<rocks_state_engine>(limits);
}

}  // namespace understudy
