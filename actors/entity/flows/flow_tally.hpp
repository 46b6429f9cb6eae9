#pragma once
/// Lists and counts the unfinished flows of one partition. Entity summaries are stored by hash, so
/// without this list a search for one waiting flow would have to read all finished flows too.

#include "runtime/core/calls/receiver_info.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "messages/entity.capnp.h"

namespace understudy::entities {

/// An entity type, and the name that this version of the program gives to one of its steps.
using entity_step = std::pair<std::string, std::string>;

struct flow_totals {
  std::map<entity_step, std::uint64_t> by_current_step = {};
  std::map<entity_step, std::uint64_t> by_missing_step = {};  ///< See find_unknown_step().
};

class flow_tally {
 public:
  flow_tally() = default;
  flow_tally(flow_tally&&) = default;
  flow_tally& operator=(flow_tally&&) = default;

  /// Counts the unfinished `flow` of the entity whose owner_name() is `owner`, instead of the
  /// entity's earlier flow.
  void put(std::string_view owner, const detail::receiver_info& entity, message::Flow::Reader flow);
  void erase(std::string_view owner);
  void add_to(flow_totals& sums) const;
  /// Returns the first `count_max` owners that start with `prefix` and are greater than `after`.
  std::vector<std::string> owners(std::string_view prefix, std::string_view after,
                                  std::size_t count_max) const;

 private:
  /// By the current step and the missing step, which is usually empty. The plans bound the number
  /// of elements, so a count of 0 stays.
  std::map<std::pair<entity_step, std::string>, std::uint64_t> counts_;
  /// Points to the element of `counts_` that includes each owner's flow.
  std::map<std::string, std::uint64_t*, std::less<>> flows_;
};

}  // namespace understudy::entities
