#pragma once
/// Defines the record types of timelines. Each type has one function that applies a write step, as
/// a service's handler would, and one function that formats the current value.

#include <understudy/record.hpp>

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test::vectors {

struct timeline_type {
  /// Applies a write step. `words` holds the operation, the record's key and the arguments. Returns
  /// false if the operation is unknown or malformed.
  std::function<bool(understudy::record_view& view, const std::vector<std::string>& words)> write;
  /// Formats the record in the notation of the test vector files. "nil" means that the record does
  /// not exist.
  std::function<std::string(understudy::record_view& view, const std::string& key)> show;
  understudy::crdt::merge_plans plans = {};
};

/// Returns the record type `name` for use in one timeline, or nullopt if the type is not supported.
std::optional<timeline_type> make_timeline_type(const std::string& name);

}  // namespace understudy::test::vectors
