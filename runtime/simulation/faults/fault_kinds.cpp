#include "runtime/simulation/faults/fault_kinds.hpp"

#include <algorithm>
#include <array>
#include <limits>

namespace understudy {

namespace {

constexpr auto unbounded = std::numeric_limits<std::size_t>::max();
constexpr double day_ms = 86'400'000;

using k = fault_kind;
// The amount range 0 to -1 means that a kind takes no amount. Kinds with weight 0 are generated
// only on request. The reasons include:
// - `upgrade` needs a second program from the test.
// - `fail_reads` and `flip_bits` look like a lost disk to the log.
// - `damage_file` can hit a file without which the node refuses to start.
// - `disk_rollback` is undetectable if no peer has seen the node's later writes.
// - `hold_large` has no effect on most services, which send no large frames.
// `crash_actor` has a high weight, because all actors of all nodes share its faults.
//
// Columns: kind, name, nodes_min, nodes_max, amount_min, amount_max, calm_weight, weight.
constexpr std::array<fault_traits, fault_kind_count> fault_table{{
    {k::crash, "crash", 1, unbounded, 0, -1, 1, 2},
    {k::kill, "kill", 1, unbounded, 0, -1, 1, 1},
    {k::stop, "stop", 1, unbounded, 0, -1, 1, 1},
    {k::upgrade, "upgrade", 1, unbounded, 0, -1, 0, 0},
    {k::replace, "replace", 1, 1, 0, -1, 0, 1},
    {k::restore_backup, "restore_backup", 1, 1, 0, -1, 0, 1},
    {k::disk_rollback, "disk_rollback", 1, 1, 0, -1, 0, 0},
    {k::clone, "clone", 2, 2, 0, -1, 0, 1},
    {k::pause, "pause", 1, unbounded, 0, -1, 1, 1},
    {k::stall, "stall", 1, unbounded, 0, -1, 1, 2},
    {k::crash_actor, "crash_actor", 0, unbounded, 0, -1, 2, 10},
    {k::partition, "partition", 1, unbounded, 0, -1, 1, 3},
    {k::partition_one_way, "partition_one_way", 1, unbounded, 0, -1, 0, 1},
    {k::partition_ring, "partition_ring", 3, unbounded, 0, -1, 0, 1},
    {k::cut_clients, "cut_clients", 0, 0, 0, -1, 0, 1},
    {k::cut_one_way, "cut_one_way", 2, 2, 0, -1, 0, 2},
    {k::clog, "clog", 2, 2, 0, -1, 0, 1},
    {k::throttle, "throttle", 0, 0, 1, 1e12, 0, 1},
    {k::hold_large, "hold_large", 0, 0, 1, 1e12, 0, 0},
    {k::loss, "loss", 0, 0, 0, 1, 1, 1},
    {k::delay, "delay", 0, 0, 0, day_ms, 1, 1},
    {k::delay_tail, "delay_tail", 0, 0, 0, day_ms, 0, 1},
    {k::delay_spikes, "delay_spikes", 0, 0, 0, day_ms, 0, 1},
    {k::reorder, "reorder", 0, 0, 0, 1, 0, 1},
    {k::duplicate, "duplicate", 0, 0, 0, 1, 0, 1},
    {k::corrupt, "corrupt", 0, 0, 0, 1, 0, 1},
    {k::slow_disk, "slow_disk", 1, unbounded, 1, 1e6, 0, 1},
    {k::hang_disk, "hang_disk", 1, unbounded, 0, -1, 0, 1},
    {k::full_disk, "full_disk", 1, unbounded, 0, 1e15, 0, 1},
    {k::fail_writes, "fail_writes", 1, unbounded, 0, 1, 0, 1},
    {k::fail_syncs, "fail_syncs", 1, unbounded, 0, 1, 0, 1},
    {k::fail_reads, "fail_reads", 1, unbounded, 0, 1, 0, 0},
    {k::flip_bits, "flip_bits", 1, unbounded, 0, 1, 0, 0},
    {k::damage_file, "damage_file", 1, 1, 0, -1, 0, 0},
    {k::clock_jump, "clock_jump", 1, unbounded, -1000 * day_ms, 1000 * day_ms, 0, 1},
    {k::clock_drift, "clock_drift", 1, unbounded, -999'000, 1e6, 0, 1},
    {k::change_address, "change_address", 1, 1, 0, -1, 0, 0},
    {k::foreign_cluster, "foreign_cluster", 1, 1, 0, -1, 0, 0},
    {k::full_memory, "full_memory", 1, unbounded, 0, 1e15, 0, 0},
    {k::slow_links, "slow_links", 1, unbounded, 0, day_ms, 0, 0},
    {k::lossy_links, "lossy_links", 1, unbounded, 0, 1, 0, 0},
    {k::slow_handlers, "slow_handlers", 1, unbounded, 0, 1000, 0, 0},
    {k::join, "join", 1, unbounded, 0, -1, 0, 0},
    {k::remove, "remove", 1, unbounded, 0, -1, 0, 0},
}};

/// traits_of() uses the kind as an index into the table.
constexpr bool is_in_enum_order() {
  for (std::size_t i = 0; i < fault_table.size(); ++i)
    if (static_cast<std::size_t>(fault_table[i].kind) != i) return false;
  return true;
}
static_assert(is_in_enum_order());

}  // namespace

std::span<const fault_traits> all_fault_kinds() {
  return fault_table;
}

const fault_traits& traits_of(fault_kind kind) {
  return fault_table.at(static_cast<std::size_t>(kind));
}

const fault_traits* find_fault_kind(std::string_view name) {
  const auto* it = std::find_if(fault_table.begin(), fault_table.end(),
                                [&](const fault_traits& each) { return each.name == name; });
  return it == fault_table.end() ? nullptr : it;
}

std::string to_string(fault_kind kind) {
  return std::string{traits_of(kind).name};
}

}  // namespace understudy
