#pragma once
/// How the backup agent changes the hold in the cluster view (hold.hpp). Does no I/O.

#include "runtime/entity/entity_host.hpp"
#include "runtime/node/cluster/cluster_view.hpp"

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

/// Names the work of `program` that acts on the world or by the clock, as in "its effects and
/// timers". Returns an empty string if the program has none.
std::string describe_work(const entities::entity_host& program,
                          const std::vector<std::string>& singletons);

/// Returns an epoch above all those that the singletons of `view` can have used.
std::uint64_t unused_epoch(const cluster_view& view);

/// Returns the hold that follows that of `view` after the step `request`.
work_hold next_hold(const cluster_view& view, message::BackupRequest::Reader request,
                    std::int64_t now_ms);

}  // namespace understudy::backup
