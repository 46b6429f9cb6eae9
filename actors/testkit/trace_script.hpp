#pragma once
/// The CSS and JavaScript that trace_page() embeds in its HTML document.

#include <string_view>

namespace understudy {

/// @internal The style sheet of a trace page.
extern const std::string_view trace_style;
/// @internal The script that draws the JavaScript variable `run` (see trace_page.cpp) on the page's
///   canvas.
extern const std::string_view trace_script;

}  // namespace understudy
