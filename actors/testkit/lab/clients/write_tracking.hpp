#pragma once
/// Detects lost and duplicated writes in any service by storing a unique ID with each write.
///
/// with_write_tracking() wraps a service so that the write ID is stored in the same atomic change
/// as the write's effect. The ID is therefore present, lost or duplicated exactly when the effect
/// is. A client numbers its writes to each key consecutively, so the stored IDs compress into a few
/// ranges.

#include <understudy/service.hpp>

#include "actors/testkit/lab/results.hpp"

#include <kj/array.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "actors/testkit/lab/clients/tracked.capnp.h"

namespace understudy::compare {

/// Returns the IDs that a message lists.
write_id_set read_write_ids(capnp::List<message::WriteIdRange>::Reader ranges);

/// The in-memory form of message::TrackedRequest: a service's request with a key and a write ID.
struct tracked_request {
  std::uint64_t type = 0;
  kj::Array<capnp::word> body = {};
  std::string key = {};
  std::uint64_t write_id = 0;
};
void write(const tracked_request& from, message::TrackedRequest::Builder to);

/// Returns a copy of `inner` that also accepts message::TrackedRequest. Throws
/// std::invalid_argument if `inner` fails service::validate().
understudy::service with_write_tracking(const understudy::service& inner);

}  // namespace understudy::compare
