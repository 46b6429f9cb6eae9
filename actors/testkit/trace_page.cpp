#include "actors/testkit/trace_page.hpp"

#include "actors/testkit/trace_script.hpp"

#include <fmt/format.h>

#include <iterator>
#include <string_view>

namespace understudy {

namespace {

double seconds(duration d) {
  return std::chrono::duration<double>(d).count();
}

std::string escape_html(std::string_view text) {
  std::string result;
  for (const char c : text) {
    switch (c) {
      case '<': result += "&lt;"; break;
      case '>': result += "&gt;"; break;
      case '&': result += "&amp;"; break;
      default: result += c;
    }
  }
  return result;
}

template <class List, class Write>
std::string json_array(const List& list, Write write) {
  std::string result = "[";
  for (const auto& each : list) {
    if (result.size() > 1) result += ",\n";
    result += write(each);
  }
  return result + "]";
}

std::string_view name_of(sim::frame_event::outcome result) {
  switch (result) {
    case sim::frame_event::outcome::delivered: return "arrives";
    case sim::frame_event::outcome::damaged: return "damaged";
    case sim::frame_event::outcome::lost: return "lost";
    case sim::frame_event::outcome::cut: return "cut";
  }
  return "?";
}

std::string trace_data_script(const trace_record& run) {
  const auto nodes =
      json_array(run.nodes, [](const auto& name) { return script_json_string(name); });
  const auto spans = json_array(run.spans, [](const trace_span& s) {
    return fmt::format("[{},{},{},{:.6f},{:.6f}]", script_json_string(s.node),
                       script_json_string(s.state), s.epoch, seconds(s.from), seconds(s.to));
  });
  const auto faults = json_array(run.faults, [](const fault& f) {
    return fmt::format("[{:.6f},{:.6f},{}]", seconds(f.at), seconds(f.at + f.lasts),
                       script_json_string(to_string(f)));
  });
  const auto frames = json_array(run.frames, [](const trace_frame& f) {
    return fmt::format("[{},{},{},{:.6f},{:.6f},{}]", script_json_string(f.from),
                       script_json_string(f.to), script_json_string(f.type), seconds(f.sent_at),
                       seconds(f.arrives_at), script_json_string(name_of(f.result)));
  });
  const auto events = json_array(run.events, [](const sim::timeline_entry& e) {
    return fmt::format("[{:.6f},{},{}]", seconds(e.time), script_json_string(e.node),
                       script_json_string(e.message));
  });
  return fmt::format(
      "const run = {{length: {:.6f}, nodes: {}, spans: {},\nfaults: {},\nframes: {},\nevents: "
      "{}}};\n",
      seconds(run.length), nodes, spans, faults, frames, events);
}

}  // namespace

std::string script_json_string(std::string_view text) {
  std::string result = "\"";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' || byte < 0x20)
      fmt::format_to(std::back_inserter(result), "\\u{:04x}", byte);
    else
      result += c;
  }
  return result + '"';
}

std::string trace_page(const trace_record& run, const std::string& title) {
  std::string verdict = run.failure.empty() ? "<p class=\"right\">the run passed</p>"
                                            : "<pre>" + escape_html(run.failure) + "</pre>";
  if (run.frames_omitted > 0)
    verdict += fmt::format("<p>{} later frames are not drawn</p>", run.frames_omitted);
  return fmt::format(
      "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>{0}</title>\n"
      "<style>{1}</style></head>\n<body><h1>{0}</h1>\n{2}\n<div id=\"key\"></div>\n"
      "<canvas id=\"lanes\"></canvas><div "
      "id=\"what\"></div>\n<script>\n{3}{4}</script></body></html>\n",
      escape_html(title), trace_style, verdict, trace_data_script(run), trace_script);
}

}  // namespace understudy
