#pragma once
/// The CSS and JavaScript that trace_page() embeds in its HTML document.

#include <string_view>

namespace understudy {

/// @internal Returns the style sheet of a trace page.
std::string_view trace_style();
/// @internal Returns the script that draws the JavaScript variable `run` (see trace_page.cpp) on
///   the page's canvas.
std::string_view trace_script();

}  // namespace understudy
