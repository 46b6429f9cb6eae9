#pragma once
/// Writes the committed records of a running replica to a snapshot file, for any replication
/// pattern. The file can be imported into the same partition of any cluster (snapshot_import.hpp).
///
/// The export scans the records in chunks while writes continue. If a record changes after the
/// scan has passed it, the next chunk repeats the record. The file therefore holds the exact state
/// of the replica at the moment of the last chunk. The export needs memory for one chunk, plus the
/// records that change while one chunk is written.
///
/// The file receives its name only after all bytes are synced. Errors: disk errors, and the reason
/// that was passed to finish().

#include <understudy/actor.hpp>

#include "actors/replica/replica_interface.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <memory>
#include <set>
#include <string>

namespace understudy {

/// Returns the text that identifies a partition in an exported snapshot, such as "kv (2 of 4)".
std::string export_label(std::string_view service, const partition_id& partition);

class snapshot_export : public std::enable_shared_from_this<snapshot_export> {
 public:
  /// The steps of the export run in `owner`. `records` must be valid until the export has finished.
  snapshot_export(node_actor& owner, const committed_records& records, export_snapshot request);

  /// Starts to write the file. `label` is the result of export_label().
  void start(const std::string& label);
  /// Records that the record `key` was written or erased.
  void on_changed(std::string_view key);
  /// Ends the export and reports `outcome`. Does nothing if the export has already finished.
  void finish(result<std::uint64_t> outcome);
  bool is_finished() const { return finished_; }

 private:
  void append_changed_records(std::string& out);
  void append_next_records(std::string& out);
  void write(std::string bytes, bool is_last);
  void write_next_chunk();

  node_actor& owner_;
  const committed_records& records_;
  export_snapshot request_;
  snapshot_id id_;
  std::string partial_path_;
  std::uint64_t offset_ = 0;  ///< The size of the file.
  std::uint32_t next_slot_ = 0;
  std::uint64_t record_count_ = 0;
  std::set<std::string, std::less<>> changed_keys_;  ///< Changed after the scan had passed them.
  bool finished_ = false;
};

}  // namespace understudy
