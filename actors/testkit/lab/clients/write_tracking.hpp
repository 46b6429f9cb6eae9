#pragma once
/// Detects lost and duplicated writes in any service by storing a unique ID with each write.
///
/// with_write_tracking() wraps a service so that the write ID is stored in the same atomic change
/// as the write's effect. The ID is therefore present, lost or duplicated exactly when the effect
/// is. A client numbers its writes to each key consecutively, so the stored IDs compress into a few
/// ranges.

#include <understudy/service.hpp>

#include <kj/array.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "actors/testkit/lab/clients/tracked.capnp.h"

namespace understudy::compare {

/// A multiset of write IDs, stored as ranges of consecutive IDs.
class write_id_set {
 public:
  write_id_set() = default;
  explicit write_id_set(capnp::List<message::WriteIdRange>::Reader ranges);

  void add(std::uint64_t id);
  bool contains(std::uint64_t id) const;
  /// Returns the number of duplicate write IDs in this multiset. An ID that was added n times
  /// contributes n - 1.
  std::uint64_t duplicate_count() const;
  bool empty() const { return ranges_.empty(); }
  /// Serializes the ranges into `to`, which must have range_count() elements.
  void write(capnp::List<message::WriteIdRange>::Builder to) const;
  unsigned range_count() const { return static_cast<unsigned>(ranges_.size()); }

 private:
  struct id_range {
    std::uint64_t first, last;
  };
  std::vector<id_range> ranges_;
};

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
