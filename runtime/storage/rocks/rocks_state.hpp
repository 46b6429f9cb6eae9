#pragma once
/// Stores the records of one replica in one RocksDB database.
///
/// Each log entry is applied as one atomic WriteBatch, which also stores the entry's id and the new
/// record count. After a crash, the database therefore holds exactly the state after some entry.
/// RocksDB never flushes by itself. prepare_apply() starts a flush by switching to a new memtable,
/// which does not block, and RocksDB's background threads complete the flush. A read that misses
/// the block cache reads from disk on the caller's thread.

#include "runtime/storage/rocks/database.hpp"
#include "runtime/storage/rocks/empty_ranges.hpp"
#include "runtime/storage/state/keyed_hash.hpp"
#include "runtime/storage/state/prefix_index.hpp"
#include "runtime/storage/state/state.hpp"

#include <rocksdb/write_batch.h>

#include <deque>
#include <optional>
#include <unordered_map>

namespace understudy::rocks {

class rocks_state final : public state, public persistent_state {
 public:
  /// Creates an empty state. Call load() if the database already has contents.
  rocks_state(std::shared_ptr<database> db, store_name name, std::size_t memtable_bytes);
  ~rocks_state() override;
  rocks_state(const rocks_state&) = delete;
  rocks_state& operator=(const rocks_state&) = delete;

  /// Loads the metadata of an existing database. Fails with `corrupted` if the database is not the
  /// one that name() identifies, or if the creation of the database never finished. Fails with
  /// `newer_format` if a newer program wrote the database.
  status load();

  // -- state
  record_bytes get(std::string_view key) const override;
  void apply(std::span<const state_change> changes, const entry_id& entry) override;
  entry_id applied() const override { return applied_; }
  bool prepare_apply(log_index synced) override;
  std::uint64_t size() const override { return size_; }
  std::uint64_t bytes() const override { return bytes_; }
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                     const record_callback& visit) const override {
    return prefixes_.scan(first_slot, size_, budget, visit);
  }
  void read_range(const key_range& range, const range_visitor& visit) const override;
  persistent_state* persistence() override { return this; }

  // -- persistent_state
  const store_name& name() const override { return name_; }
  void request_flush() override;
  result<log_index> flushed_index() override;
  status flush_and_wait() override;
  std::unique_ptr<record_cursor> open_cursor() override { return db_->open_cursor(); }

 private:
  struct pending_flush {
    std::uint64_t sequence;  ///< RocksDB sequence number of the last write in the flush.
    log_index index;
  };

  void add_to_batch(const state_change& change);
  std::optional<std::size_t> stored_bytes(std::string_view key) const;
  void clear();
  /// See prefix_index::slot_scanner.
  std::uint32_t scan_slots(std::uint32_t first_slot, std::uint32_t end_slot, scan_budget& budget,
                           const record_callback& visit) const;
  bool has_many_tombstones(const key_range& empty) const;
  bool read_index(key_range part, const range_visitor& visit) const;
  std::string encode_metadata() const;
  /// Advances durable_, the last log index on disk, past the memtable flushes that RocksDB has
  /// completed. Returns true if flushes are still in progress.
  bool poll_flushes();
  bool try_resume(log_index synced);
  void mark_all_flushed();
  void throw_if_failed(const rocksdb::Status& outcome) const;

  std::shared_ptr<database> db_;
  store_name name_;
  std::size_t memtable_bytes_;
  entry_id applied_;
  std::uint64_t size_ = 0;
  std::uint64_t bytes_ = 0;
  log_index durable_;
  std::deque<pending_flush> pending_flushes_;
  bool flush_requested_ = false;
  std::size_t unflushed_bytes_ = 0;

  // -- caches, which reads fill
  mutable empty_ranges empty_ranges_;
  mutable prefix_index prefixes_;
  /// While a scan calls its visitor, the iterator that is at the visited record.
  mutable const rocksdb::Iterator* scanning_ = nullptr;

  // -- scratch state for the entry that is being applied
  rocksdb::WriteBatch batch_;
  /// For each key in batch_, the result of stored_bytes() after the batch.
  std::unordered_map<std::string_view, std::optional<std::size_t>, keyed_hash> batch_keys_;
  bool batch_cleared_ = false;
  mutable std::string key_buffer_;
};

}  // namespace understudy::rocks
