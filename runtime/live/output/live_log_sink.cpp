#include "runtime/live/output/live_log_sink.hpp"

#include "runtime/live/output/line_output.hpp"
#include "runtime/printable.hpp"

#include <fmt/chrono.h>

#include <chrono>
#include <ctime>

namespace understudy {

namespace {

// Returns `text` as a quoted JSON string. Control characters and non-ASCII bytes are escaped, so
// that data from a peer can neither forge a log line nor produce invalid UTF-8.
std::string json_string(std::string_view text) {
  std::string out = "\"";
  for (char c : text) {
    auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      out += '\\';
      out += c;
    } else if (byte < 0x20 || byte >= 0x7f) {
      out += fmt::format("\\u{:04x}", byte);
    } else {
      out += c;
    }
  }
  return out + '"';
}

bool is_plain_text(std::string_view text) {
  if (text.empty()) return false;
  for (char c : text) {
    auto byte = static_cast<unsigned char>(c);
    if (byte <= 0x20 || byte >= 0x7f || c == '"' || c == '=') return false;
  }
  return true;
}

std::string text_line(std::string_view summary, std::initializer_list<log_field> fields) {
  auto line = printable(summary);
  for (const auto& field : fields) {
    line += ' ';
    line += field.name;
    line += '=';
    line += is_plain_text(field.value) ? field.value : json_string(field.value);
  }
  return line;
}

std::string json_line(const log_style& style, severity level, std::string_view summary,
                      std::initializer_list<log_field> fields) {
  auto line = "\"level\":" + json_string(name_of(level)) + ",\"node\":" + json_string(style.node) +
              ",\"message\":" + json_string(summary);
  for (const auto& field : fields)
    line += "," + json_string(field.name) + ":" + json_string(field.value);
  return line;
}

}  // namespace

std::string format_log_line(const log_style& style, severity level, std::string_view summary,
                            std::initializer_list<log_field> fields) {
  return style.json ? json_line(style, level, summary, fields) : text_line(summary, fields);
}

namespace {

std::string timestamped_line(const log_style& style, severity level, std::string_view summary,
                             std::initializer_list<log_field> fields) {
  using std::chrono::milliseconds;
  const auto now = std::chrono::system_clock::now();
  const auto ms = std::chrono::duration_cast<milliseconds>(now.time_since_epoch()).count() % 1000;
  const auto local = fmt::localtime(std::chrono::system_clock::to_time_t(now));
  const auto text = format_log_line(style, level, summary, fields);
  if (style.json) {
    const auto utc_offset = local.tm_gmtoff / 60;
    return fmt::format("{{\"time\":\"{:%Y-%m-%dT%H:%M:%S}.{:03}{}{:02}:{:02}\",{}}}\n", local, ms,
                       utc_offset < 0 ? '-' : '+', std::abs(utc_offset) / 60,
                       std::abs(utc_offset) % 60, text);
  }
  return fmt::format("{:%Y-%m-%d %H:%M:%S}.{:03} {} {}{}{}\n", local, ms,
                     level == severity::event ? "info" : name_of(level), style.node,
                     style.node.empty() ? "" : " ", text);
}

}  // namespace

live_log_sink::live_log_sink(log_style style)
    : style_(std::move(style)),
      output_(line_output::shared([line_style = style_](std::uint64_t count) {
        return timestamped_line(line_style, severity::warning, "log_lines_dropped",
                                {{"lines", count}});
      })) {}

void live_log_sink::write(severity level, std::string_view summary,
                          std::initializer_list<log_field> fields) {
  if (level < style_.min_severity) return;
  if (level == severity::event) {
    output_->write(line_output::stream::out, printable(summary) + '\n');
    if (!style_.json) return;
  }
  output_->write(line_output::stream::err, timestamped_line(style_, level, summary, fields));
}

}  // namespace understudy
