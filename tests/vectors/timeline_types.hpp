#pragma once
/// What the steps of a timeline do to a record, as handlers of a service would: for each type of
/// record one function that writes, and one that tells what is there.

#include <understudy/record.hpp>

#include "runtime/crdt/merge_plan.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test::vectors {

struct timeline_type {
  /// `words`: the operation, the record's key, what else it names. False: there is no such one.
  std::function<bool(understudy::record_view& view, const std::vector<std::string>& words)> write;
  /// As the files write it; "nil": there is no record.
  std::function<std::string(understudy::record_view& view, const std::string& key)> show;
  understudy::crdt::merge_plans plans = {};
};

/// For one timeline. nullopt: there are no records of that type.
std::optional<timeline_type> make_timeline_type(const std::string& name);

}  // namespace understudy::test::vectors
