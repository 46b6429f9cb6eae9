#pragma once
/// Measures the memory of a real process, and derives a node's memory limit.
///
/// A delete rarely lowers the resident set size, because the record's page usually holds other
/// records too. The probe therefore estimates the memory that new records can reuse: the records
/// may grow back to their earlier peak for as long as the process still holds that memory.

#include "runtime/live/memory/runaway_rules.hpp"
#include "runtime/ports/memory_probe.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>

namespace understudy {

/// Returns the bytes that the process may use: the limit of its cgroup or the machine's memory,
/// whichever is smaller.
std::uint64_t available_memory();

/// Returns the limit of one node in bytes. `configured` is the node's `memory_max`, or 0 to divide
/// `available` evenly among the `sharing_nodes` nodes that run in the same cgroup.
std::uint64_t node_memory_limit(std::uint64_t configured, std::uint64_t available,
                                std::size_t sharing_nodes);

/// Returns a probe for a node with `limit` bytes. If the process runs several nodes, each of the
/// `process_nodes` nodes accounts for an equal share of the process's memory.
std::shared_ptr<memory_probe> make_live_memory_probe(std::uint64_t limit,
                                                     std::size_t process_nodes);

/// Returns a probe for a node that shares its process with another program. The resident size says
/// nothing about such a node, so the probe counts the records and a fixed size for the rest.
std::shared_ptr<memory_probe> make_record_memory_probe(std::uint64_t limit);

/// Returns the gauge of a process whose nodes may take `limit` bytes together. The ceiling is
/// available_memory(), but at most twice the limit, because other processes need the machine too.
memory_gauge make_memory_gauge(std::uint64_t limit);

}  // namespace understudy
