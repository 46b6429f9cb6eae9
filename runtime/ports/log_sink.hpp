#pragma once
/// Structured logs and events. Live: lines of text or JSON. Simulation: the run's timeline.
///
/// event is for people: one plain sentence about the cluster ("b is leader, epoch 2: a was
/// not heard for 412 ms"). The other levels carry a short name and fields.

#include <array>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

namespace understudy {

enum class severity : unsigned char { debug, info, warning, error, event };

/// As log lines and command lines have them.
constexpr std::array<const char*, 5> severity_names{"debug", "info", "warning", "error", "event"};
constexpr const char* name_of(severity level) {
  return severity_names[static_cast<std::size_t>(level)];
}
constexpr std::optional<severity> severity_of(std::string_view name) {
  for (std::size_t i = 0; i < severity_names.size(); ++i)
    if (name == severity_names[i]) return static_cast<severity>(i);
  return std::nullopt;
}

struct log_field {
  std::string_view name;
  std::string value;

  log_field(std::string_view n, std::string v) : name(n), value(std::move(v)) {}
  log_field(std::string_view n, const char* v) : name(n), value(v) {}
  template <class T>
  requires std::is_integral_v<T> log_field(std::string_view n, T v)
      : name(n), value(std::to_string(v)) {}
};

class log_sink {
 public:
  virtual ~log_sink() = default;
  virtual void write(severity level, std::string_view text,
                     std::initializer_list<log_field> fields = {}) = 0;
};

}  // namespace understudy
