#pragma once
/// Merges log records into a replica's records: the replica's own log during recovery, and a peer's
/// snapshot during catch-up. Collects the keys of the conflicts that the merge reveals.
///
/// Snapshots are fuzzy, so an entry in the log may depend on a snapshot chunk that follows the
/// entry. Recovery therefore has two passes. The first pass merges all chunks and the entries whose
/// dependencies are present. The second pass applies the remaining entries.

#include "actors/replication/multi_writer/requests/executed_requests.hpp"
#include "actors/replication/multi_writer/storage/batch_decoder.hpp"
#include "actors/replication/multi_writer/storage/log_directory.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <set>
#include <string>
#include <utility>
#include <vector>

namespace understudy::multi_writer {

class log_replayer {
 public:
  /// Conflicts among the entries of `resolved` are ignored, because their losses are already in the
  /// journal. The keys of all other conflicts are added to `unresolved_keys`.
  log_replayer(crdt::record_store& records, executed_requests& requests,
               const crdt::version_vector& resolved, std::set<std::string>& unresolved_keys)
      : records_(records),
        requests_(requests),
        resolved_(resolved),
        unresolved_keys_(unresolved_keys) {}

  /// Replays all of `log` into empty records, and returns the index of the log. Blocks.
  /// Errors: corrupted, newer_format, and disk errors.
  result<log_directory> recover(const change_log& log);

  /// Merges the next log record of a peer's snapshot. Errors: corrupted, newer_format.
  status merge_snapshot_record(std::string_view record);

 private:
  struct replayed_batch {
    entry_range range;
    bool blocked = false;  ///< True if an entry lacks a causal dependency.
  };

  enum class snapshot_extent : unsigned char { none, begun, whole };

  result<entry_range> first_pass(const change_log& log, const log_entry& logged);
  status install_received_snapshot(const change_log& log, const log_entry& marker);
  status second_pass(const log_entry& logged);
  void track_own_snapshot(std::string_view record);
  void plan_second_pass(log_index from);
  status merge_received_chunk(std::string_view record);
  status merge_chunk(std::string_view record);
  result<replayed_batch> replay_batch(std::string_view batch);
  void record_conflicts(std::vector<crdt::conflict> conflicts);

  crdt::record_store& records_;
  executed_requests& requests_;
  const crdt::version_vector& resolved_;
  std::set<std::string>& unresolved_keys_;
  batch_decoder decoder_;
  snapshot_extent own_snapshot_ = snapshot_extent::none;  ///< How much of one the log holds.
  log_index last_installed_;
  /// The size of the received records after the last marker.
  std::uint64_t uninstalled_bytes_ = 0;
  log_index second_pass_from_;  ///< None if no second pass is needed.
  /// The index ranges [begin, end) of the peers' snapshots that were installed completely.
  std::vector<std::pair<log_index, log_index>> installed_ranges_;
};

}  // namespace understudy::multi_writer
