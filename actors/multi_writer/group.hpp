#pragma once
/// The immutable configuration of one multi-writer partition: its replicas, limits and
/// acknowledgement settings.

#include <understudy/service.hpp>

#include "actors/replica/reporting.hpp"
#include "messages/ids.hpp"
#include "runtime/config/patterns.hpp"
#include "runtime/crdt/merge_plan.hpp"
#include "runtime/metrics.hpp"
#include "runtime/service/acknowledgement.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::multi_writer {

struct limits {
  log_options log{};
  log_retention retain{};                        ///< entries kept although a copy covers them
  std::uint64_t snapshot_bytes = 128u << 20;     ///< of entries between two copies of all records
  std::uint64_t snapshot_rate = 64u << 20;       ///< bytes a second, copied into the log
  std::uint64_t loss_journal_bytes = 64u << 20;  ///< of the loss journal
  std::size_t chunk_bytes = 256u << 10;          ///< of records, written or sent at a time
  std::size_t frame_bytes = 64u << 20;           ///< the longest frame that links carry
  std::size_t window_bytes = 4u << 20;           ///< to one peer, not known to be on its disk
  std::size_t entry_batch_bytes = 1u << 20;     ///< a turn's entries beyond it begin another bundle
  std::size_t causal_buffer_bytes = 32u << 20;  ///< came before what they build on
  std::size_t pending_request_bytes = 64u << 20;  ///< beyond it requests are refused as overloaded

  /// What one request may change and answer: with all else of an entry it still fits a frame.
  std::size_t request_bytes() const { return frame_bytes / 8 * 5; }
};

struct group {
  understudy::service service;
  partition_id partition = {};
  multi_writer::limits limits = {};
  /// The nodes that have one, this one too; who comes first does what one is to do.
  std::vector<node_id> replicas = {};
  /// Leaderless: stands for the table of owners. A replica that goes by another one is not heard.
  std::uint64_t placement_hash = 0;
  pattern_labels words = {};
  acknowledgement acknowledge = acknowledgement::async;
  /// Clients are told only what a majority has on its disks, and "all" waits for a replica that is
  /// away, too.
  bool strict = false;
  /// Leaderless: clients send each request to every owner, and count their disks.
  bool clients_coordinate = false;
  /// Leaderless: see quorum_leases.hpp.
  bool read_lease = true;
  crdt::merge_plans plans = {};  ///< of the service's records
  bool existing = false;         ///< it is never founded: it has data
  std::string directory;         ///< of the log, on the node's disk

  std::string losses_directory() const { return parent_of(directory) + "/losses"; }
  std::size_t majority() const { return replicas.size() / 2 + 1; }
  /// How many disks have a write when it is answered.
  std::size_t required_acks(acknowledgement level) const {
    return level == acknowledgement::async    ? 1
           : level == acknowledgement::quorum ? majority()
                                              : replicas.size();
  }
  std::string name() const { return group_name(service.name(), partition); }
  /// Of its metrics, with more.
  metrics::labels labels(metrics::labels extra = {}) const {
    return group_labels(service.name(), partition, std::move(extra));
  }
};

}  // namespace understudy::multi_writer
