#pragma once
/// The interface for structured logging. A live node writes text or JSON lines. The simulator
/// appends the records to the timeline of the simulation run.
///
/// A record with severity `event` is one human-readable sentence about the cluster, such as the
/// announcement of a new leader. Records with other severities consist of a short name and
/// key-value fields.

#include <array>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

namespace understudy {

/// The level of a log record, in ascending order.
enum class severity : unsigned char {
  debug,    ///< Details for troubleshooting.
  info,     ///< Normal operation.
  warning,  ///< A problem that the node tolerates.
  error,    ///< A failed operation or actor.
  event,    ///< A sentence for the operator about a change in the cluster.
};

/// The names of the severities in log lines and command-line options, indexed by severity.
constexpr std::array<const char*, 5> severity_names{"debug", "info", "warning", "error", "event"};
/// Returns the name of `level`, for example "warning".
constexpr const char* name_of(severity level) {
  return severity_names[static_cast<std::size_t>(level)];
}
/// Returns the severity with the given name, or nullopt if the name is unknown.
constexpr std::optional<severity> severity_of(std::string_view name) {
  for (std::size_t i = 0; i < severity_names.size(); ++i)
    if (name == severity_names[i]) return static_cast<severity>(i);
  return std::nullopt;
}

/// The first word of an audit line, which is an event with the field `event` set to "audit".
inline constexpr std::string_view audit_prefix = "audit:";

/// One key-value pair of a structured log record.
struct log_field {
  /// The key of the log field. The referenced characters must stay valid until log_sink::write()
  /// returns.
  std::string_view name;
  /// The value as text.
  std::string value;

  /// Creates a field with the key `n` and the text `v`.
  log_field(std::string_view n, std::string v) : name(n), value(std::move(v)) {}
  /// Creates a field with the key `n` and the null-terminated text `v`.
  log_field(std::string_view n, const char* v) : name(n), value(v) {}
  /// Creates a field with the key `n` and the integer `v` in decimal notation.
  template <class T>
  requires std::is_integral_v<T> log_field(std::string_view n, T v)
      : name(n), value(std::to_string(v)) {}
};

/// The destination of a node's log records.
class log_sink {
 public:
  virtual ~log_sink() = default;
  /// Writes one log record. `text` is a sentence for severity::event, and otherwise a short name
  /// such as "link_up". The sink may discard records and reports no errors.
  virtual void write(severity level, std::string_view text,
                     std::initializer_list<log_field> fields = {}) = 0;
};

}  // namespace understudy
