#include "runtime/core/coverage.hpp"

#include <string_view>

namespace understudy {

namespace {

/// The names in the order of the enumerators.
constexpr std::array<std::string_view, coverage_point_count> coverage_point_names{
    "leader_busy",
    "timeout_now_sent",
    "leadership_transfer_aborted",
    "batch_kept_open",
    "group_quiesced",
    "speculation_committed",
    "read_by_lease",
    "disk_stalled",
    "witness_directory_mismatch",
    "witness_snapshot_sent",
    "replied_before_commit",
    "in_sync_shrunk",
    "in_sync_expanded",
    "snapshot_created",
    "snapshot_corrupted",
    "snapshot_without_log",
    "snapshot_installed",
    "snapshot_obsolete",
    "snapshot_rejected",
    "snapshot_transfer_started",
    "snapshot_transfer_queued",
    "snapshot_transfer_aborted",
    "disk_lost",
    "data_corrupted",
    "reply_from_lost_disk",
    "admitted",
    "conf_change_reverted",
    "configuration_from_snapshot",
    "power_lost",
    "majority_lost_power",
    "disk_rolled_back",
    "committed_log_diverged",
};
static_assert(!coverage_point_names.back().empty(), "each coverage point needs a name");

}  // namespace

std::string to_string(coverage_point point) {
  return std::string{coverage_point_names[static_cast<std::size_t>(point)]};
}

}  // namespace understudy
