#pragma once
/// Active expiry for the kv service: an incremental scan that deletes expired records.
///
/// An expired key already reads as absent, so the sweep only reclaims memory. The sweep speeds up
/// while many keys are expired, and slows down if no key has an expiry.

#include <understudy/record.hpp>

#include <cstdint>

#include "apps/kv/kv.capnp.h"

namespace kv {

class expiry_sweep {
 public:
  /// Scans the next range of records and deletes the expired records. Returns true if more than a
  /// tenth of the range was expired, in which case the caller should call run() again immediately.
  bool run(understudy::records<Value>& records);

 private:
  std::size_t steps_per_run(std::uint32_t partitions) const;

  std::uint32_t cursor_ = 0;
  understudy::slot_bookmark bookmark_;
  /// True if the current pass over all records has found a key with an expiry.
  bool saw_expiring_key_ = true;
  bool idle_ = false;  ///< True if the previous pass over all records found no key with an expiry.
  bool is_behind_ = false;  ///< True if the previous run returned true.
};

}  // namespace kv
