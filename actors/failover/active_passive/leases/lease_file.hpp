#pragma once
/// The file in which a node of an active-passive group records to which node it last granted the
/// lease, so that the grant survives a restart.
///
/// The file has room for two records, which are overwritten alternately, so a torn write leaves the
/// previous record intact. Loading and saving block, so call both functions only at startup or from
/// an executor work item.
///
/// A file that was restored from a backup may lack the latest grant. Loading such a copy therefore
/// keeps only the epoch and the maintenance flag. The node then grants the lease to nobody for
/// one full lease duration.
///
/// Both functions return disk errors. Loading returns errc::corrupted if the file was written but
/// neither record is readable. The node's last grant is then unknown, and the node must not grant
/// leases.

#include "actors/failover/active_passive/leases/lease_rules.hpp"
#include "runtime/ports/disk.hpp"

namespace understudy::active_passive {

struct lease_record {
  /// Counts the writes of the lease file. 0 if no record has ever been saved.
  std::uint64_t sequence = 0;
  rules::lease_grant grant;
  bool maintenance = false;
  /// The assignment version that added the node, if the node has merged the promises of the other
  /// granters for that version (granter_sync.hpp). 0 if the node has never merged.
  std::uint64_t since = 0;
  /// A random number by which the assignment names the lease file of a joining granter, or 0.
  std::uint64_t disk_id = 0;
};

result<lease_record> load_lease_record(disk& from, const std::string& directory);
/// Writes and syncs `record`. `directory` must be a direct child of the node's data directory, and
/// `record.sequence` must be the previous sequence plus one.
status save_lease_record(disk& to, const std::string& directory, const lease_record& record);

}  // namespace understudy::active_passive
