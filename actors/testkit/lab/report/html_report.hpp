#pragma once
/// Renders a comparison as a self-contained HTML report. The report has the metrics, a timeline of
/// replies and faults for each combination and fault plan, and lists of lost writes.
///
/// page.html, page.css and page.js form the template, and this module inserts the data. Each
/// timeline has 200 time buckets regardless of the run's length, which keeps the report under 1 MB.

#include <understudy/lab.hpp>

#include <string>

namespace understudy::compare {

/// Returns the HTML report of `lab compare`. `setup_text` describes the network, the disks and the
/// clients of the runs.
std::string to_html(const comparison& result, const std::string& setup_text);

}  // namespace understudy::compare
