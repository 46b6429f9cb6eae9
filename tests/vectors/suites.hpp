#pragma once
/// Cases of functions, and stories of replicas of one record. Input and expected are JSON.
///   vector.order, vector.merge   {"node":number} each
///   story                        steps; one sorted list of values for each that reads:
///     ["write",value,at,[copied to],knows]  knows: "all" that `at` has, "none", or these values
///     ["delete",at,[copied to],knows], ["copy",from,to], ["wipe",node]: a new, empty disk
///     ["read",[nodes]], ["read-back",[nodes]]: which also writes to them what it gives
///     ["collect",...], ["note",...]: change nothing

#include <string>
#include <string_view>

namespace understudy::test::vectors {

/// Gives the result as JSON; throws what says why it cannot be run.
using suite = std::string (*)(const std::string& input);

/// Null: there is no function for such an input.
suite find_suite(std::string_view name, std::string_view input);

/// What went wrong; empty: nothing.
std::string run_suite(suite with, const std::string& input, const std::string& expected);

}  // namespace understudy::test::vectors
