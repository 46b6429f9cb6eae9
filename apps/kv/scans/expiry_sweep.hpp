#pragma once
/// Removes records whose time has come: a walk over all of them, a piece at a time.
/// Reads see nothing of it (an expired record reads as absent at once): it only gives memory back,
/// so it hurries where much has expired, and saves work when no record will expire at all.

#include <understudy/record.hpp>

#include <cstdint>

#include "apps/kv/kv.capnp.h"

namespace kv {

class expiry_sweep {
 public:
  /// One piece. True: much has expired around here, go on at once.
  bool run(understudy::records<Value>& records);

 private:
  std::uint32_t cursor_ = 0;
  bool saw_expiring_key_ = true;  ///< on this way through all records
  bool idle_ = false;             ///< met none on the way before
};

}  // namespace kv
