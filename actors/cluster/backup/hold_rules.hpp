#pragma once
/// How the backup agent changes the hold in the cluster view (hold.hpp). Does no I/O.

#include "runtime/node/cluster/cluster_view.hpp"

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

/// Returns an epoch above all those that the singletons of `view` can have used.
std::uint64_t unused_epoch(const cluster_view& view);

/// Returns the hold that follows that of `view` after the step `request`.
work_hold next_hold(const cluster_view& view, message::BackupRequest::Reader request,
                    std::int64_t now_ms);

}  // namespace understudy::backup
