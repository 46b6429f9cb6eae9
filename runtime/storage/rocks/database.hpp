#pragma once
/// One RocksDB database, shared by the state that owns it and the cursors over it.
///
/// The owner closes it at its end, whoever else still holds it: then its files are free for the
/// next owner, and cursors answer wrong_owner. Records lie under two bytes of slot, big endian, and
/// the key, so that a slot is a range; what is said of all of them lies under the one key after
/// that.

#include <understudy/error.hpp>

#include "runtime/storage/state/persistent_state.hpp"

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <condition_variable>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace understudy::rocks {

constexpr std::string_view metadata_key{
    "\xff"
    "about",
    6};
constexpr std::size_t slot_bytes = 2;
/// Of a record, or of a slot's beginning when `key` is empty; in place of what `into` holds.
void encode_key(std::string& out, std::uint32_t slot, std::string_view key);

/// What went wrong, with the path first.
failure to_failure(const rocksdb::Status& rocks_status, const std::string& path);

/// Hears what RocksDB's own threads have written. Thread-safe.
class flush_listener final : public rocksdb::EventListener {
 public:
  /// The sequence number up to which everything is durable.
  std::uint64_t flushed_sequence() const { return flushed_sequence_; }
  /// What made RocksDB stop writing.
  std::optional<rocksdb::Status> background_error() const;
  /// Waits until everything up to that sequence number is durable, or never will be. What Flush
  /// answers does not tell: in RocksDB 7.8 it waits for nothing once the database was resumed.
  rocksdb::Status wait_for_flush(std::uint64_t sequence) const;
  void clear_error();
  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo& job) override;
  void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* error) override;
  /// Says no: RocksDB would write out, at a moment of its own, what the log may not have synced.
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason, rocksdb::Status,
                            bool* auto_recovery) override {
    *auto_recovery = false;
  }

 private:
  mutable std::mutex mutex_;
  mutable std::condition_variable state_changed_;
  std::optional<rocksdb::Status> error_;
  std::atomic<std::uint64_t> flushed_sequence_{0};
};

class database {
 public:
  /// `fresh`: made, and nothing may be there yet; else not_found when there is none.
  static result<std::shared_ptr<database>> open(rocksdb::Options options, const std::string& path,
                                                bool create);
  ~database() { close(); }
  database(const database&) = delete;
  database& operator=(const database&) = delete;

  rocksdb::DB& db() { return *db_; }
  const std::string& path() const { return path_; }
  flush_listener& listener() { return *listener_; }
  /// Waits for a cursor that reads right now. For the owner.
  void close();
  std::unique_ptr<record_cursor> open_cursor();
  /// Damage that an earlier opening has noted in the same words is believed: whoever opens the
  /// database next finds it again. So a read that errs once destroys nothing. Thread-safe.
  void report_corruption(const failure& error) const;

 private:
  struct scan_state {
    const rocksdb::Snapshot* snapshot = nullptr;
    std::unique_ptr<rocksdb::Iterator> iterator;
  };
  class snapshot_cursor;
  using scan_handle = std::list<scan_state>::iterator;

  database(std::string path, std::shared_ptr<flush_listener> listener)
      : path_(std::move(path)), listener_(std::move(listener)) {}
  void release_scan(scan_state& scan);
  std::weak_ptr<database> self_;

  std::string path_;
  std::shared_ptr<flush_listener> listener_;
  std::unique_ptr<rocksdb::DB> db_;
  mutable std::mutex corruption_mutex_;
  mutable std::set<std::string> reported_corruptions_;  ///< by this opening
  std::mutex cursor_mutex_;                             ///< of the cursors, and of closing
  std::list<scan_state> scans_;
};

}  // namespace understudy::rocks
