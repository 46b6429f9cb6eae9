#pragma once
/// The records of one replica in one database.
///
/// Each entry is one write: its changes, and with them which entry it was and how many records
/// there are then. So whatever RocksDB has on the disk after a crash is the state after one entry.
/// Writing out is begun by the owner alone (ready), by switching to a fresh memtable, which does
/// not block; RocksDB's threads do the rest, and never write anything out by themselves. Reads that
/// miss the cache read the disk on the caller's thread.

#include "runtime/storage/rocks/database.hpp"
#include "runtime/storage/state/state.hpp"

#include <rocksdb/write_batch.h>

#include <deque>
#include <unordered_map>

namespace understudy::rocks {

class rocks_state final : public state, public persistent_state {
 public:
  /// A fresh one.
  rocks_state(std::shared_ptr<database> db, store_name name, std::size_t memtable_bytes);
  ~rocks_state() override;
  rocks_state(const rocks_state&) = delete;
  rocks_state& operator=(const rocks_state&) = delete;

  /// Goes on with what is there. corrupted: it is another's, or was never finished; newer_format.
  status load();

  // -- state
  record_bytes get(std::string_view key) const override;
  void apply(std::span<const state_change> changes, const entry_id& entry) override;
  entry_id applied() const override { return applied_; }
  bool prepare_apply(log_index synced) override;
  std::uint64_t size() const override { return size_; }
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                     const record_callback& visit) const override;
  persistent_state* persistence() override { return this; }

  // -- stored_records
  const store_name& name() const override { return name_; }
  void request_flush() override;
  result<log_index> flushed_index() override;
  status flush_and_wait() override;
  std::unique_ptr<record_cursor> open_cursor() override { return db_->open_cursor(); }

 private:
  struct pending_flush {
    std::uint64_t sequence;  ///< of the last change in it
    log_index index;
  };

  void add_to_batch(const state_change& change);
  bool exists(std::string_view key) const;
  void clear();
  std::string encode_metadata() const;
  /// True: there are memtables on their way to the disk.
  bool poll_flushes();
  bool try_resume(log_index synced);
  void mark_all_flushed();
  void throw_if_failed(const rocksdb::Status& outcome) const;

  std::shared_ptr<database> db_;
  store_name name_;
  std::size_t memtable_bytes_;
  entry_id applied_;
  std::uint64_t size_ = 0;
  log_index durable_;
  std::deque<pending_flush> pending_flushes_;
  bool flush_requested_ = false;
  std::size_t unflushed_bytes_ = 0;

  // -- of the entry being applied
  rocksdb::WriteBatch batch_;
  std::unordered_map<std::string_view, bool> batch_keys_;  ///< whether the record is there then
  bool batch_cleared_ = false;
  mutable std::string key_buffer_;
};

}  // namespace understudy::rocks
