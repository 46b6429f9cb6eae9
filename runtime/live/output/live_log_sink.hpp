#pragma once
/// The live log port: lines of text for a terminal, or one JSON object a line for a collector, to
/// stderr. Events are plain sentences on stdout; with JSON they are also among the other lines.
/// Thread-safe, and never waits for who reads them (line_output).

#include "runtime/ports/log_sink.hpp"

#include <memory>

namespace understudy {

class line_output;

struct log_style {
  bool json = false;
  severity min_severity = severity::info;  ///< below it nothing is written
  std::string node;                        ///< named in every line
};

class live_log_sink final : public log_sink {
 public:
  explicit live_log_sink(log_style style);

  void write(severity level, std::string_view summary,
             std::initializer_list<log_field> fields = {}) override;

 private:
  log_style style_;
  std::shared_ptr<line_output> output_;
};

/// One line, for tests: the fields after `what`, as text ("name=value") or JSON members.
std::string format_log_line(const log_style& style, severity level, std::string_view summary,
                            std::initializer_list<log_field> fields);

}  // namespace understudy
