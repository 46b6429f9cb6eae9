#pragma once
/// The interface through which a node measures its memory and returns free memory to the operating
/// system. runtime/node/limits/memory_limit.hpp decides what follows from the measurements.
///
/// Call all functions except release_free_memory() on the event loop.

#include <cstdint>

namespace understudy {

/// One measurement of a node's memory. All fields are in bytes.
struct memory_sample {
  std::uint64_t limit = 0;     ///< The resident memory that the node must not exceed.
  std::uint64_t resident = 0;  ///< The resident set size.
  /// `resident` without the memory of deleted records, which new records can reuse.
  std::uint64_t used = 0;
  std::uint64_t records = 0;  ///< The size of the records that the node stores in memory.
};

/// Measures the memory of one node, and controls the allocator.
class memory_probe {
 public:
  virtual ~memory_probe() = default;
  /// Measures the memory. Takes a few microseconds.
  virtual memory_sample sample() = 0;
  /// Tells the allocator whether memory is scarce. While memory is scarce, calls return the free
  /// memory to the operating system. The probe limits the time that this work takes.
  virtual void set_scarce(bool /*is_scarce*/) {}
  /// Returns the calling thread's free memory to the operating system. Any thread may call, for
  /// example before a background work item allocates many records.
  virtual void release_free_memory() {}
};

}  // namespace understudy
