#pragma once
/// Implements the `log_sink` interface for production. Log records go to stderr, either as text
/// lines or as one JSON object per line. Events (human-readable sentences) go to stdout, and in
/// JSON mode also to stderr. The sink is thread-safe and never blocks on a slow reader (see
/// line_output).
///
/// Audit lines go to stdout, or to a file of their own. In all other text, the sink escapes the
/// colon of `audit_prefix`, so that a key or an error message cannot imitate an audit line. An
/// audit line that cannot be written is counted, and becomes a warning.

#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/ports/log_sink.hpp"

#include <functional>
#include <memory>

namespace understudy {

class line_output;

struct log_style {
  bool json = false;
  severity min_severity = severity::info;  ///< Records with a lower severity are discarded.
  std::string node;                        ///< The node name that appears in every log record.
  /// If set, receives each record as one line of text without a time, and nothing is printed.
  std::function<void(severity, const std::string&)> on_line = {};
};

class live_log_sink final : public log_sink {
 public:
  /// An empty `audit_file` selects stdout. `registry` counts the lost audit lines, and may be null.
  explicit live_log_sink(log_style style, const std::string& audit_file = {},
                         std::shared_ptr<metrics> registry = nullptr);

  void write(severity level, std::string_view summary,
             std::initializer_list<log_field> fields = {}) override;

 private:
  void open_audit_file(const std::string& path);
  void write_audit_line(std::string_view text);

  log_style style_;
  std::shared_ptr<line_output> output_;
  std::shared_ptr<line_output> audit_output_ = output_;
  std::shared_ptr<metrics> registry_;
  metrics::counter lost_audit_lines_;
};

/// Formats `summary` and `fields` as text ("name=value") or as JSON members, without the timestamp.
/// Exposed for tests.
std::string format_log_line(const log_style& style, severity level, std::string_view summary,
                            std::initializer_list<log_field> fields);

}  // namespace understudy
