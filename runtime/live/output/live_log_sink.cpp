#include "runtime/live/output/live_log_sink.hpp"

#include "runtime/core/json/json.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/transport/posix_error.hpp"
#include "runtime/live/output/line_output.hpp"

#include <fmt/chrono.h>

#include <chrono>
#include <ctime>
#include <fcntl.h>

namespace understudy {

namespace {

/// Escapes the colon of each `audit_prefix` from position `from` on, so that the text cannot
/// imitate an audit line.
std::string without_audit_prefix(std::string text, std::size_t from = 0) {
  for (auto at = text.find(audit_prefix, from); at != text.npos; at = text.find(audit_prefix, at))
    text.replace(at + audit_prefix.size() - 1, 1, "\\u003a");
  return text;
}

/// Returns true if `text` can follow `name=` without quotes.
bool is_plain_text(std::string_view text) {
  if (text.empty()) return false;
  for (char c : text) {
    const bool is_visible_ascii = c > ' ' && c <= '~';
    if (!is_visible_ascii || c == '"' || c == '=') return false;
  }
  return true;
}

/// Formats a record as `summary name=value name=value`.
std::string text_line(std::string_view summary, std::initializer_list<log_field> fields) {
  auto line = printable(summary);
  for (const auto& field : fields) {
    line += ' ';
    line += field.name;
    line += '=';
    line += is_plain_text(field.value) ? field.value : to_json(field.value);
  }
  return line;
}

/// Formats a record as the members of a JSON object, without the braces.
std::string json_line(const log_style& style, severity level, std::string_view summary,
                      std::initializer_list<log_field> fields) {
  auto line = "\"level\":" + to_json(name_of(level)) + ",\"node\":" + to_json(style.node) +
              ",\"message\":" + to_json(summary);
  for (const auto& field : fields) line += "," + to_json(field.name) + ":" + to_json(field.value);
  return line;
}

}  // namespace

std::string format_log_line(const log_style& style, severity level, std::string_view summary,
                            std::initializer_list<log_field> fields) {
  return style.json ? json_line(style, level, summary, fields) : text_line(summary, fields);
}

namespace {

/// Returns the complete line of a record, with the local time and a newline.
std::string timestamped_line(const log_style& style, severity level, std::string_view summary,
                             std::initializer_list<log_field> fields) {
  using std::chrono::milliseconds;
  const auto now = std::chrono::system_clock::now();
  const auto ms = std::chrono::duration_cast<milliseconds>(now.time_since_epoch()).count() % 1000;
  const auto seconds = std::chrono::system_clock::to_time_t(now);
  std::tm local{};
  ::localtime_r(&seconds, &local);

  const auto text = without_audit_prefix(format_log_line(style, level, summary, fields));
  if (style.json) {
    // The time has the format of RFC 3339, such as 2024-05-01T12:00:00.000+02:00.
    const auto offset_minutes = local.tm_gmtoff / 60;
    return fmt::format("{{\"time\":\"{:%Y-%m-%dT%H:%M:%S}.{:03}{}{:02}:{:02}\",{}}}\n", local, ms,
                       offset_minutes < 0 ? '-' : '+', std::abs(offset_minutes) / 60,
                       std::abs(offset_minutes) % 60, text);
  }
  return fmt::format("{:%Y-%m-%d %H:%M:%S}.{:03} {} {}{}{}\n", local, ms,
                     level == severity::event ? "info" : name_of(level), style.node,
                     style.node.empty() ? "" : " ", text);
}

}  // namespace

live_log_sink::live_log_sink(log_style style, const std::string& audit_file,
                             std::shared_ptr<metrics> registry)
    : style_(std::move(style)),
      output_(style_.on_line ? nullptr
                             : line_output::shared([line_style = style_](std::uint64_t count) {
                                 return timestamped_line(line_style, severity::warning,
                                                         "log_lines_dropped", {{"lines", count}});
                               })),
      registry_(std::move(registry)) {
  if (registry_)
    lost_audit_lines_ = registry_->make_counter("understudy_audit_lines_lost_total",
                                                "Audit lines that could not be written");
  if (!audit_file.empty()) open_audit_file(audit_file);
}

void live_log_sink::open_audit_file(const std::string& path) {
  const int file =
      ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0600);
  if (file < 0) {
    write(severity::warning, "audit_file_unusable",
          {{"reason", posix_failure("open", path, errno).text +
                          "; the audit lines go to the standard output"}});
    return;
  }

  // The notice starts a new line, because a failed write may have left a part of a line.
  audit_output_ = std::make_shared<line_output>(
      [](std::uint64_t count) { return fmt::format("\n{} lines were lost\n", count); }, file);
}

void live_log_sink::write_audit_line(std::string_view text) {
  // Keep the line's own prefix at position 0, and escape any further one.
  auto line = without_audit_prefix(printable(text), 1);
  if (!audit_output_) {
    style_.on_line(severity::event, line);
    return;
  }

  // A line that cannot be written becomes a warning. The callback holds the registry, which owns
  // the counter. It must not keep the line's own output alive.
  auto on_lost = [style = style_, output = std::weak_ptr{output_}, registry = registry_,
                  counter = lost_audit_lines_, rest = line.substr(audit_prefix.size())]() mutable {
    counter.add();
    if (style.on_line)
      style.on_line(severity::warning, text_line("audit_line_lost", {{"line", rest}}));
    if (const auto errors = output.lock())
      errors->write(
          line_output::stream::err,
          timestamped_line(style, severity::warning, "audit_line_lost", {{"line", rest}}));
  };
  audit_output_->write(line_output::stream::out, line + '\n', std::move(on_lost));
}

void live_log_sink::write(severity level, std::string_view summary,
                          std::initializer_list<log_field> fields) {
  if (level < style_.min_severity) return;
  const bool is_audit = level == severity::event && fields.size() == 1 &&
                        fields.begin()->name == "event" && fields.begin()->value == "audit";

  // An embedding program receives all records. Only audit lines may have a file of their own.
  if (style_.on_line && !is_audit) {
    style_.on_line(level, without_audit_prefix(text_line(summary, fields)));
    return;
  }

  // An event is a plain sentence on stdout. A JSON log also gets it as a record.
  if (level == severity::event) {
    if (is_audit)
      write_audit_line(summary);
    else
      output_->write(line_output::stream::out, without_audit_prefix(printable(summary)) + '\n');
    if (!style_.json) return;
  }
  output_->write(line_output::stream::err, timestamped_line(style_, level, summary, fields));
}

}  // namespace understudy
