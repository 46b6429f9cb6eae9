#pragma once
/// A comparison as one HTML file that needs no network: the figures, for each combination and fault
/// plan a timeline of answers with the faults over it, and what was lost, request by request.
///
/// page.html, page.css and page.js are its parts; this writes the data between them. A drawing has
/// 200 steps however long the run was, so that a page stays under 1 MB.

#include <understudy/lab.hpp>

#include <string>
#include <vector>

namespace understudy::compare {

/// One of the comparisons that a page can show.
struct report_section {
  std::string name;        ///< "simulated"
  std::string setup_text;  ///< what people are told of links, disks and machine
  const comparison* result;
};

/// Of the same combinations and bound; the first one is shown when the page is opened.
std::string to_html(const std::vector<report_section>& sections);

}  // namespace understudy::compare
