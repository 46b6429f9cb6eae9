#pragma once
/// Wraps one RocksDB database, which holds the records of one replica. A rocks_state owns the
/// database and shares it with cursors, which read records from other threads.
///
/// The rocks_state closes the database on destruction, even if cursors still exist. The files are
/// then free for the next owner, and the cursors fail with `wrong_owner`.
///
/// Keys are hashed to a fixed number of buckets, called slots. The RocksDB key of a record is the
/// slot number (2 bytes, big endian) followed by the record's key, so each slot is a contiguous key
/// range. An ordered key also has an empty entry in a further slot, which is the ordered index. The
/// state's metadata is stored under one key that sorts after all records.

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
/// Replaces `out` with the RocksDB key of a record: the number of the record's hash slot (bucket of
/// keys), followed by `key`. An empty `key` yields the start of that slot's key range.
void encode_key(std::string& out, std::uint32_t slot, std::string_view key);
/// Returns the RocksDB key at which the key range of `slot` starts.
std::string slot_start_key(std::uint32_t slot);

/// Converts a RocksDB error to a failure whose message starts with `path`.
failure to_failure(const rocksdb::Status& rocks_status, const std::string& path);

/// Tracks completed flushes and errors of RocksDB's background threads. Thread-safe.
class flush_listener final : public rocksdb::EventListener {
 public:
  /// Returns the RocksDB sequence number up to which all writes are flushed.
  std::uint64_t flushed_sequence() const { return flushed_sequence_; }
  /// Returns the background error that stopped RocksDB from writing, or nullopt if there is no
  /// error.
  std::optional<rocksdb::Status> background_error() const;
  /// Blocks until all writes up to `sequence` are flushed, or until a background error occurs. The
  /// result of DB::Flush() is not sufficient: in RocksDB 7.8, Flush() does not wait after the
  /// database was resumed.
  rocksdb::Status wait_for_flush(std::uint64_t sequence) const;
  void clear_error();
  /// Reports a background error if the MANIFEST was deleted or cut. RocksDB would keep appending to
  /// such a file, and the change log would drop entries that the database can no longer restore.
  void OnFlushBegin(rocksdb::DB* db, const rocksdb::FlushJobInfo&) override;
  void OnFlushCompleted(rocksdb::DB*, const rocksdb::FlushJobInfo& job) override;
  void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* error) override;
  /// Disables RocksDB's automatic error recovery. Recovery would flush at an arbitrary time, and
  /// could persist entries that the change log has not synced yet.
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

enum class access : unsigned char {
  create,  ///< Creates the database, which must not exist yet.
  write,   ///< Opens the database, and deletes the table files that its MANIFEST does not list.
  read,    ///< Opens the database without changing any file.
};

class database : public std::enable_shared_from_this<database> {
 public:
  /// Opens the database at `path`. Fails with `not_found` if the database must exist, but does not.
  static result<std::shared_ptr<database>> open(rocksdb::Options options, const std::string& path,
                                                access mode);
  ~database() { close(); }
  database(const database&) = delete;
  database& operator=(const database&) = delete;

  rocksdb::DB& db() { return *db_; }
  const std::string& path() const { return path_; }
  flush_listener& listener() { return *listener_; }
  /// Closes the database, after waiting for any cursor read in progress. Only the rocks_state that
  /// owns the database may call this function.
  void close();
  std::unique_ptr<record_cursor> open_cursor();
  /// Records a corruption error in the database's directory. The first report only marks the
  /// corruption as suspected. If the same error is reported again after the database was reopened,
  /// the corruption is confirmed and later open() calls fail. A transient read error therefore
  /// destroys no data. Thread-safe.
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

  std::string path_;
  std::shared_ptr<flush_listener> listener_;
  std::unique_ptr<rocksdb::DB> db_;
  mutable std::mutex corruption_mutex_;
  /// Messages of the corruption errors that were reported since the database was opened.
  mutable std::set<std::string> reported_corruptions_;
  std::mutex cursor_mutex_;  ///< Serializes cursor operations and close().
  std::list<scan_state> scans_;
};

}  // namespace understudy::rocks
