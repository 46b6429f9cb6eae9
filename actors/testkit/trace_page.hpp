#pragma once
/// Renders a recorded simulation run as a self-contained, interactive HTML timeline. The page shows
/// one lane per node, colored by role and labeled with the epoch. Faults appear as bars and frames
/// as lines. The mouse zooms, pans, and shows details on hover.

#include "actors/testkit/trace_recorder.hpp"

#include <string>
#include <string_view>

namespace understudy {

/// Returns the HTML document for `run`. `title` is the page heading, for example the seed and the
/// options of the run.
std::string trace_page(const trace_record& run, const std::string& title);

/// Returns `text` as a JSON string that is safe to embed in an HTML script element.
std::string script_json_string(std::string_view text);

}  // namespace understudy
