#pragma once
/// Marks that requests leave, and a service that leaves them.
///
/// Each write of a client has a mark of its own. It is stored in the same change as the write's
/// effect, so it is there, lost or there twice exactly as that. So whatever the service does, a
/// lost write and one that was executed twice show. Marks of a client grow by one from write to
/// write about a key, so that runs of them stay short.

#include <understudy/service.hpp>

#include <kj/array.h>

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "apps/lab/compare/clients/tracked.capnp.h"

namespace understudy::compare {

class write_id_set {
 public:
  write_id_set() = default;
  explicit write_id_set(capnp::List<message::WriteIdRange>::Reader ranges);

  void add(std::uint64_t id);
  bool contains(std::uint64_t id) const;
  /// How often marks are there beyond once.
  std::uint64_t duplicate_count() const;
  bool empty() const { return ranges_.empty(); }
  void write(capnp::List<message::WriteIdRange>::Builder to) const;
  unsigned range_count() const { return static_cast<unsigned>(ranges_.size()); }

 private:
  struct id_range {
    std::uint64_t first, last;
  };
  std::vector<id_range> ranges_;
};

inline std::string_view bytes_of(capnp::Data::Reader data) {
  return {reinterpret_cast<const char*>(data.begin()), data.size()};
}

/// A service's own request, as message::Marked has it.
struct tracked_request {
  std::uint64_t type = 0;
  kj::Array<capnp::word> body = {};
  std::string key = {};
  std::uint64_t write_id = 0;
};
void write(const tracked_request& from, message::TrackedRequest::Builder to);

/// The same service for requests of type Marked. Throws std::invalid_argument for one that cannot
/// work: see service::mistake().
understudy::service with_write_tracking(const understudy::service& inner);

}  // namespace understudy::compare
