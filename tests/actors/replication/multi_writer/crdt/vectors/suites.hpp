#pragma once
/// Test vectors for version vector functions and for scenarios with several replicas of one record.
/// The input and the expected result are JSON.
///
/// - The suites "vector.order" and "vector.merge" take two vectors of the form {"node":number}.
/// - The suite "story" takes a list of steps. The result has one sorted list of values per read.
///
/// The steps of a story are:
/// - ["write",value,node,[copy targets],context] writes through `node`. The context lists the
///   values that the client has observed, or is "all" (all values at `node`) or "none".
/// - ["delete",node,[copy targets],context] deletes the record in the same way.
/// - ["copy",from,to] replicates all entries from one node to another.
/// - ["wipe",node] replaces the node's disk with an empty disk.
/// - ["read",[nodes]] reads from the nodes. ["read-back",[nodes]] also performs read repair.
/// - ["collect",...] and ["note",...] have no effect.

#include <string>
#include <string_view>

namespace understudy::test::vectors {

/// A function that runs one case and returns the result as JSON or as a single word. Throws if the
/// input is invalid.
using suite = std::string (*)(const std::string& input);

/// Returns the function for the suite `name`, or null if the suite or the input's form is not
/// supported.
suite find_suite(std::string_view name, std::string_view input);

/// Runs one case. Returns a failure message, or an empty string on success.
std::string run_suite(suite with, const std::string& input, const std::string& expected);

}  // namespace understudy::test::vectors
