#include "actors/replication/replica/replica_limits.hpp"

#include <algorithm>

namespace understudy {

replica_limits::replica_limits(const log_config& keys)
    : log{.segment_bytes = keys.segment_bytes},
      retention{.bytes = keys.retain_bytes, .age = keys.retain_for},
      snapshot_bytes(keys.snapshot_bytes),
      snapshot_rate(keys.snapshot_rate),
      loss_journal_bytes(keys.loss_journal_bytes),
      snapshot_transfers_max(keys.snapshot_transfers_max) {}

replica_limits limits_of(const cluster_config& config, const service_config& settings) {
  replica_limits limits{config.log};
  limits.frame_bytes = config.link.max_frame;
  limits.entry_bytes = config.link.max_frame / 4;
  limits.log.sync_interval = settings.sync_interval;
  limits.idempotency_seconds = static_cast<std::uint32_t>(settings.idempotency_age.count());
  return limits;
}

replica_limits partition_limits(replica_limits limits, std::uint32_t partitions) {
  if (partitions <= 1) return limits;
  // Returns one partition's part of `total`. It is at least `minimum`, unless `total` itself is
  // less.
  const auto share = [partitions](auto total, std::uint64_t minimum) {
    return static_cast<decltype(total)>(
        std::max<std::uint64_t>(total / partitions, std::min<std::uint64_t>(total, minimum)));
  };
  limits.log.segment_bytes = share(limits.log.segment_bytes, 64u << 10);
  limits.log.cache_bytes = share(limits.log.cache_bytes, 256u << 10);
  limits.snapshot_bytes = share(limits.snapshot_bytes, 64u << 10);
  limits.retention.bytes = share(limits.retention.bytes, 0);
  limits.loss_journal_bytes = share(limits.loss_journal_bytes, 64u << 10);
  limits.uncommitted_bytes = share(limits.uncommitted_bytes, 8u << 20);
  return limits;
}

}  // namespace understudy
