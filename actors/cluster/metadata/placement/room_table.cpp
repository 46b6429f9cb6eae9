// The constructor opens an *account* for each node from the node's report, and *books* the view's
// assignments on it. The planner then asks fits() before each move, and records the move with
// book().

#include "actors/cluster/metadata/placement/room_table.hpp"

#include "runtime/core/records/partition.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace understudy::metadata {

namespace {

/// The number of nodes whose room a shortage lists.
constexpr std::size_t described_nodes_max = 3;
/// For `room_demand::ample`, a node must keep this fraction of what it stores free: one quarter.
constexpr std::int64_t ample_room_divisor = 4;
/// A node is nearly full if less than this fraction of what it stores is free. The gap to the
/// fraction above keeps a node that has just received a replica from having to shed one.
constexpr std::int64_t nearly_full_divisor = 16;

void add_size(replica_size& sum, const replica_size& more) {
  sum = {sum.data + more.data, sum.memory + more.memory, sum.disk + more.disk};
}

/// Returns the size that `node` has reported for its `replica`, or zero.
replica_size reported_size(const cluster_room& room, node_id node, actor_key replica) {
  const auto report = room.nodes->find(node);
  if (report == room.nodes->end()) return {};
  const auto found = report->second.replicas.find(replica);
  return found == report->second.replicas.end() ? replica_size{} : found->second;
}

}  // namespace

void room_shortage::add(const replica_size& more) {
  ++replicas;
  add_size(size, more);
}

/// Books a replica of `size`. `missing_share` is the part, from 0 to 1, that has yet to arrive.
/// Only that part is deducted, because the node's report already reflects the rest.
void room_table::account::receive(const replica_size& size, double missing_share) {
  memory_room -= static_cast<std::int64_t>(missing_share * static_cast<double>(size.memory));
  incoming_disk += static_cast<std::int64_t>(missing_share * static_cast<double>(size.disk));
  disk.largest_replica = std::max(disk.largest_replica, size.data);
  add_size(stored, size);
}

room_table::room_table(const cluster_view& view, const cluster_room& room)
    : view_(view), accounts_(view.nodes.size() + 1, account{.has_report = !room.nodes}) {
  if (!room.nodes) return;
  for (node_index i = 0; i < view.nodes.size(); ++i)
    if (const auto report = room.nodes->find(view.nodes[i].id); report != room.nodes->end())
      accounts_[i] = {/*has_report=*/true, report->second.memory, report->second.disk};

  // Book each partition on its nodes. The metadata group and the lease groups store no user data.
  for (const auto& [name, group] : view.placements) {
    if (name == metadata_group_name || group.is_lease()) continue;
    const auto count = static_cast<std::uint32_t>(group.partitions.size());
    for (std::uint32_t i = 0; i < count; ++i)
      sizes_[name].push_back(
          book_assignment(group.partitions[i], replica_key(name, {i, count}), room));
  }
}

/// Books the partition with the assignment `row` on each of its nodes, and returns its size.
replica_size room_table::book_assignment(const assignment& row, actor_key replica,
                                         const cluster_room& room) {
  // A replica that is being copied is still small, so the largest one gives the partition's size.
  const auto nodes = row.involved_nodes();
  replica_size size;
  for (const auto each : nodes)
    if (const auto own = reported_size(room, each, replica); own.data > size.data) size = own;

  // Each node that keeps the replica needs room for the part that it has not reported yet.
  for (const auto each : nodes) {
    const auto* known = view_.find(each);
    if (known == nullptr || known->is_witness || size.data == 0) continue;
    auto& holder = accounts_[static_cast<node_index>(known - view_.nodes.data())];
    const bool is_leaving = each == row.leaving || std::ranges::count(row.retiring, each) > 0;
    const auto missing = size.data - reported_size(room, each, replica).data;
    holder.receive(size,
                   is_leaving ? 0 : static_cast<double>(missing) / static_cast<double>(size.data));
    if (is_leaving) add_size(holder.outgoing, size);
  }
  return size;
}

replica_size room_table::size_of(std::string_view group, std::uint32_t partition) const {
  const auto found = sizes_.find(group);
  return found == sizes_.end() ? replica_size{} : found->second[partition];
}

bool room_table::fits(node_index node, const replica_size& size, room_demand demand) const {
  if (demand == room_demand::ignored || view_.nodes[node].is_witness) return true;
  // Book the replica on a copy of the account.
  auto after = accounts_[node];
  after.receive(size, /*missing_share=*/1);
  const auto spare = [demand](std::int64_t stored) {
    return demand == room_demand::ample ? stored / ample_room_divisor : 0;
  };
  // A new copy also preallocates segments, and may hold a received snapshot beside its log. If that
  // made the node nearly full, the replica would move back and forth.
  if (demand == room_demand::ample) after.incoming_disk += size.data + after.disk.for_logs() / 2;
  return after.has_report && after.memory_room > spare(after.stored.memory) &&
         after.disk_room() > spare(after.stored.disk);
}

bool room_table::is_overbooked(node_index node) const {
  return accounts_[node].memory_room <= 0 || accounts_[node].disk_room() <= 0;
}

bool room_table::is_nearly_full(node_index node) const {
  const auto& own = accounts_[node];
  // The outgoing replicas count as gone. A node that will store nothing needs no relief.
  const auto is_tight = [](std::int64_t room, std::int64_t stored, std::int64_t outgoing) {
    return stored > outgoing && room + outgoing < (stored - outgoing) / nearly_full_divisor;
  };
  return is_tight(own.memory_room, own.stored.memory, own.outgoing.memory) ||
         is_tight(own.disk_room(), own.stored.disk, own.outgoing.disk);
}

void room_table::book(const replica_size& size, node_index from, node_index to) {
  if (from != no_node) add_size(accounts_[from].outgoing, size);
  if (to != no_node && !view_.nodes[to].is_witness)
    accounts_[to].receive(size, /*missing_share=*/1);
}

std::string room_table::describe(const room_shortage& shortage,
                                 std::vector<node_index> candidates) const {
  // List the nodes with the least room. A node with much room would only confuse the operator: it
  // was passed over because it stores the partitions already.
  std::ranges::stable_sort(candidates, {}, [this](node_index node) {
    return std::min(accounts_[node].memory_room, accounts_[node].disk_room());
  });
  candidates.resize(std::min(candidates.size(), described_nodes_max));
  std::vector<std::string> rooms;
  for (const auto node : candidates) {
    const auto& own = accounts_[node];
    const bool is_excluded =
        !view_.nodes[node].is_witness && fits(node, shortage.size, room_demand::enough);
    std::string room;
    if (!own.has_report)
      room = "not reported its room";
    else if (is_excluded)
      room = "room, but its machine stores the same partitions";
    else
      room = room_text(own.memory_room, own.disk_room()) + " left";
    rooms.push_back(view_.nodes[node].name + " has " + room);
  }
  return fmt::format("{} {} with {} would not fit ({})", shortage.replicas,
                     shortage.replicas == 1 ? "replica" : "replicas",
                     room_text(shortage.size.memory, shortage.size.disk), fmt::join(rooms, "; "));
}

std::string room_text(std::int64_t memory, std::int64_t disk) {
  const auto text = [](std::int64_t bytes) -> std::string {
    const auto kibibytes = static_cast<double>(std::max<std::int64_t>(bytes, 0)) / 1024;
    // Replicas have been deducted from an unlimited room too, so the comparison leaves a margin.
    if (bytes >= unlimited_room >> 8) return "any amount";
    if (kibibytes < 1024) return fmt::format("{:.0f} KiB", kibibytes);
    if (kibibytes < (1 << 20)) return fmt::format("{:.1f} MiB", kibibytes / 1024);
    return fmt::format("{:.1f} GiB", kibibytes / (1 << 20));
  };
  return text(memory) + " of memory and " + text(disk) + " of disk";
}

}  // namespace understudy::metadata
