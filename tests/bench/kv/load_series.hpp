#pragma once
/// The standard loads for comparing kv with the baselines, and the output format of the results.

#include "tests/bench/kv/closed_loop.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy::bench {

using load_runner = std::function<load_result(const load_options&)>;

/// Runs a load `runs` times and prints one line for the run with the median rate.
void measure(const std::string& label, const load_options& options, int runs,
             const load_runner& run);

/// Measures SETs with 1, 16, 64 and 256 clients and with 50 clients at pipeline depth 16, then GETs
/// with 50 clients at depths 1 and 16.
void measure_series(load_options options, int runs, const load_runner& run);

/// Parses a load shape, "CLIENTS" or "CLIENTSxDEPTH" (such as "50x16"), into `options`. Returns the
/// display name of the load.
std::string parse_shape(const std::string& text, load_options& options);

}  // namespace understudy::bench
