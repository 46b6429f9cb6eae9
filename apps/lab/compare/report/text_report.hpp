#pragma once
/// Renders a comparison as plain-text tables for a terminal.

#include <understudy/lab.hpp>

#include <string>

namespace understudy::compare {

/// Returns four tables: the summary, the outage per fault plan, the latency per phase, and the
/// resource usage.
std::string to_text(const comparison& result);

/// Returns the column descriptions, formatted for `--help`.
std::string column_help();

}  // namespace understudy::compare
