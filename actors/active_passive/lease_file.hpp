#pragma once
/// A node's last promise on its disk, in two slots of one file that are written in turn: a write
/// cut short leaves the former one. Blocks: called at start or from a job of the executor.
///
/// What was read from a copy (a backup that was put back) may not be the last promise: then it
/// names no holder, so that this node grants nothing to anybody for a whole lease.
///
/// Errors: those of the disk; corrupted: there was a promise and none can be read. Then nobody
/// knows what this node has promised, and it must not grant.

#include "actors/active_passive/lease_rules.hpp"
#include "runtime/ports/disk.hpp"

namespace understudy::active_passive {

struct lease_record {
  std::uint64_t sequence = 0;  ///< 0: nothing was ever kept
  rules::lease_grant grant;
  bool maintenance = false;
};

result<lease_record> load_lease_record(disk& from, const std::string& directory);
/// Durable when it returns. `directory` lies directly in the node's data directory. `kept.sequence`
/// is one more than that of the last one kept.
status save_lease_record(disk& to, const std::string& directory, const lease_record& record);

}  // namespace understudy::active_passive
