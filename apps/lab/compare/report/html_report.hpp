#pragma once
/// Renders a comparison as a self-contained HTML report. The report has the metrics, a timeline of
/// replies and faults for each combination and fault plan, and lists of lost writes.
///
/// page.html, page.css and page.js form the template, and this module inserts the data. Each
/// timeline has 200 time buckets regardless of the run's length, which keeps the report under 1 MB.

#include <understudy/lab.hpp>

#include <string>
#include <vector>

namespace understudy::compare {

/// One comparison in the report. The reader switches between sections with buttons.
struct report_section {
  std::string name;        ///< The button label, such as "simulated".
  std::string setup_text;  ///< A description of the network, disks and machine used for the runs.
  const comparison* result;
};

/// Returns the HTML report of `lab compare`, which initially shows the first of `sections`. All
/// sections must compare the same failover and replication patterns and use the same latency
/// target.
std::string to_html(const std::vector<report_section>& sections);

}  // namespace understudy::compare
