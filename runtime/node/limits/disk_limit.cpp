#include "runtime/node/limits/disk_limit.hpp"

#include <understudy/config.hpp>

#include <utility>

namespace understudy {

namespace {

/// The bytes of writes after which the node measures its disk again.
constexpr std::uint64_t disk_measure_interval_bytes = 64u << 10;
/// The log space that a write takes in addition to its keys and values.
constexpr std::uint64_t log_overhead_bytes = 256;
constexpr std::uint64_t table_bytes_per_record = 10;  ///< The minimum of a slot_table.
constexpr std::uint64_t partition_segment_bytes_min = 64u << 10;

}  // namespace

/// The logs allocate their segments in advance, and all partitions may do so at the same moment.
/// The reserve holds four such rounds: one for the writes that are admitted already, one for
/// background work, and two for deletes.
std::int64_t disk_limit::log_reserve_of(const cluster_config& config) {
  std::uint64_t segments = 0;
  for (const auto& each : config.services)
    segments += std::max<std::uint64_t>(config.log.segment_bytes,
                                        each.partitions * partition_segment_bytes_min);
  return static_cast<std::int64_t>(4 * segments);
}

disk_limit::disk_limit(node_id self, std::shared_ptr<disk> storage, std::int64_t log_reserve)
    : self_(self), storage_(std::move(storage)), usage_{storage_->space(), log_reserve} {}

void disk_limit::set_replica_size(actor_key replica, std::uint64_t data_bytes,
                                  std::uint64_t memory_records, std::uint64_t file_bytes) {
  auto& size = replicas_[replica];
  const auto data = static_cast<std::int64_t>(data_bytes);

  // If the largest replica shrinks, the next poll() searches for the new maximum.
  if (data < size.data && size.data == usage_.largest_replica) has_largest_shrunk_ = true;
  const auto memory_bytes =
      memory_records == 0 ? 0 : data_bytes + memory_records * table_bytes_per_record;
  // The disk size is what a new copy of the replica would need. The files may be much larger,
  // because they include the retained log. A new copy compacts that once its disk is tight.
  size = {data, static_cast<std::int64_t>(memory_bytes),
          static_cast<std::int64_t>(std::min(file_bytes, 2 * data_bytes))};
  usage_.largest_replica = std::max(usage_.largest_replica, data);
}

void disk_limit::erase_replica(actor_key replica) {
  const auto erased = replicas_.erase(replica);
  if (erased > 0) has_largest_shrunk_ = true;
}

void disk_limit::measure() {
  unmeasured_bytes_ = 0;
  if (storage_) usage_.space = storage_->space();
}

/// Returns the room of `node`. A peer's report is as old as its last heartbeat, and a fast client
/// can fill a reserve in that time. So the peer is assumed to have used as much space since its
/// report as this node has.
std::int64_t disk_limit::room_of(node_id node) const {
  if (node == self_) return usage_.room();
  const auto found = peers_.find(node);
  if (found == peers_.end()) return unlimited_room;
  const auto& [room, available_then] = found->second;
  const auto used_since = available_then - std::min(available_then, usage_.space.available);
  return room - static_cast<std::int64_t>(used_since);
}

std::vector<node_id> disk_limit::find_shortage(std::span<const node_id> nodes, std::size_t bytes,
                                               bool may_use_reserve) {
  // A measurement takes a system call, so it happens only after enough bytes.
  unmeasured_bytes_ += bytes + log_overhead_bytes;
  if (unmeasured_bytes_ >= disk_measure_interval_bytes) measure();

  // Small writes need only positive room, so that all writes stop when the status says so.
  std::int64_t needed = bytes < disk_measure_interval_bytes ? 0 : static_cast<std::int64_t>(bytes);
  if (may_use_reserve) needed -= usage_.for_logs() / 4;
  std::vector<node_id> lacking;
  for (const auto each : nodes)
    if (room_of(each) <= needed) lacking.push_back(each);
  return lacking;
}

std::shared_ptr<void> disk_limit::reserve_for_snapshot(std::uint64_t bytes) {
  const auto for_deletes = static_cast<std::uint64_t>(usage_.for_logs() / 4);
  const auto fits = [&] {
    return usage_.space.total == 0 ||
           *snapshot_bytes_ + bytes + for_deletes <= usage_.space.available;
  };
  if (fits()) measure();  // Another snapshot may have been written since the last measurement.
  if (!fits()) return nullptr;

  // The result owns nothing, and only its deleter matters. The counter may outlive this object.
  *snapshot_bytes_ += bytes;
  return {snapshot_bytes_.get(), [total = snapshot_bytes_, bytes](void*) { *total -= bytes; }};
}

bool disk_limit::poll() {
  measure();
  if (has_largest_shrunk_) {
    has_largest_shrunk_ = false;
    usage_.largest_replica = 0;
    for (const auto& [key, size] : replicas_)
      usage_.largest_replica = std::max(usage_.largest_replica, size.data);
  }
  const bool exhausted = usage_.room() <= 0;
  const bool was_exhausted = is_exhausted_.exchange(exhausted);
  return exhausted != was_exhausted;
}

void disk_limit::on_peer_report(node_id peer, std::int64_t room) {
  peers_[peer] = {std::clamp(room, -unlimited_room, unlimited_room), usage_.space.available};
}

}  // namespace understudy
