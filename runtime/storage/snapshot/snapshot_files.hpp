#pragma once
/// Naming, reading and verification of a replica's snapshot files. The I/O functions block, so call
/// them only from executor work items or during startup.
///
/// A snapshot file is named "<index>-<salt>" with one of four suffixes:
/// - ".snapshot" is a complete snapshot that this replica created.
/// - ".installed" is a complete snapshot from a leader. The local log may end before the snapshot's
///   index.
/// - ".partial" is a snapshot that is being created.
/// - ".incoming" is a snapshot that is being received.
///
/// A complete snapshot receives its name only after all bytes are synced. The functions fail with
/// `corrupted` (naming the file and offset), `newer_format` or a disk error.

#include "runtime/ports/disk.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"
#include "runtime/storage/state/state.hpp"

#include <functional>
#include <memory>
#include <optional>

namespace understudy {

enum class snapshot_kind : unsigned char { local, installed, partial, incoming };

struct snapshot_name {
  log_index index;
  std::uint64_t salt = 0;
  snapshot_kind kind = snapshot_kind::local;

  std::string text() const;
  static std::optional<snapshot_name> parse(std::string_view text);
};

std::string path_in(const std::string& directory, const snapshot_name& name);

/// Returns the snapshots in a directory, highest index first. Ignores files with other names.
result<std::vector<snapshot_name>> list_snapshots(disk& storage, const std::string& directory);

struct snapshot_info {
  snapshot_id id;
  log_index consistent_index;
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;
  bool installed = false;
  /// The database that holds the records, if the snapshot does not embed the records.
  store_name store = {};

  bool contains_records() const { return store.number == 0; }
};

/// Returns true if the snapshot's header says that the records are in an external database. Returns
/// false if the records are embedded or the header is unreadable.
bool references_store(disk& storage, const std::string& path);

/// Receives the blocks of a snapshot.
struct snapshot_visitor {
  /// Receives the records of one block as `put` changes.
  std::function<void(std::span<const state_change> records)> on_records;
  /// Receives each block that the replication pattern defines, such as the client sessions. Returns
  /// false if the payload is malformed or the snapshot must not contain such a block.
  std::function<bool(snapshot_block_kind kind, std::string_view payload)> on_block;
};

/// Reads and verifies a complete snapshot block by block. The caller must discard all visited data
/// unless the whole snapshot is read successfully.
class snapshot_reader {
 public:
  snapshot_reader(disk& storage, std::string path, snapshot_visitor visit);
  ~snapshot_reader();
  snapshot_reader(const snapshot_reader&) = delete;
  snapshot_reader& operator=(const snapshot_reader&) = delete;

  /// Reads the next block. Returns nullopt if more blocks remain, and otherwise the snapshot's
  /// description or an error.
  std::optional<result<snapshot_info>> read_block();

 private:
  struct impl;
  std::unique_ptr<impl> impl_;
};

/// Reads and verifies a whole snapshot in one call. See snapshot_reader.
result<snapshot_info> read_snapshot(disk& storage, const std::string& path,
                                    const snapshot_visitor& visit);

/// Returns the offset just past the last valid block of a partly received snapshot file. The
/// snapshot transfer from the leader can resume at that offset. Returns 0 if the file does not hold
/// the snapshot `id`.
result<std::uint64_t> verified_prefix_bytes(disk& storage, const std::string& path,
                                            const snapshot_id& id);

}  // namespace understudy
