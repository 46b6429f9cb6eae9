#pragma once
/// Renders a comparison as plain-text tables for a terminal.

#include <understudy/lab.hpp>

#include <string>

namespace understudy::compare {

/// Formats the results of `lab compare` as four text tables: the summary, the outage per fault
/// plan, the latency before, during and after the faults, and the resource usage.
std::string to_text(const comparison& result);

/// Returns the column descriptions, formatted for `--help`.
std::string column_help();

}  // namespace understudy::compare
