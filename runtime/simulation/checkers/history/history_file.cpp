#include "runtime/simulation/checkers/history/history_file.hpp"

#include "runtime/simulation/checkers/history/event_format.hpp"
#include "runtime/simulation/checkers/history/history_builder.hpp"

namespace understudy::checkers {

namespace {

enum class line_state { read, end, too_long };

/// Reads the next line into `line`, without the newline. Stops after `bytes_max` bytes, so that
/// malicious input cannot exhaust memory.
line_state next_line(std::istream& in, std::string& line, std::size_t bytes_max) {
  line.clear();
  auto* buffer = in.rdbuf();
  for (;;) {
    const auto c = buffer->sbumpc();
    // The last line need not end with a newline.
    if (c == std::char_traits<char>::eof())
      return line.empty() ? line_state::end : line_state::read;
    if (c == '\n') return line_state::read;
    if (line.size() == bytes_max) return line_state::too_long;
    line += static_cast<char>(c);
  }
}

bool is_blank(const std::string& line) {
  return line.find_first_not_of(" \t\r") == std::string::npos;
}

failure line_error(const std::string& name, std::size_t line_number, const std::string& message) {
  return {errc::invalid_input, name + ":" + std::to_string(line_number) + ": " + message};
}

}  // namespace

result<history> read_history(std::istream& in, const std::string& name, object_model model,
                             history_format format, const history_limits& limits) {
  history_builder builder{model};
  const auto parse =
      format == history_format::json_lines ? parse_json_event : parse_porcupine_event;
  std::string line;
  std::size_t line_number = 0;
  std::size_t invoked = 0;
  for (;;) {
    const auto state = next_line(in, line, limits.line_bytes_max);
    if (state == line_state::end) break;
    ++line_number;
    if (state == line_state::too_long) {
      return line_error(
          name, line_number,
          "the line is longer than " + std::to_string(limits.line_bytes_max) + " bytes");
    }
    if (is_blank(line)) continue;

    // Parse the line, and check that its event fits the history so far.
    auto event = parse(line);
    if (!event) return line_error(name, line_number, event.error().text);
    event->line = line_number;
    if (auto error = builder.add(*event)) return line_error(name, line_number, *error);

    if (event->type == event_type::invoke) ++invoked;
    if (invoked > limits.operations_max) {
      return line_error(name, line_number,
                        "more than " + std::to_string(limits.operations_max) + " operations");
    }
  }
  if (invoked == 0)
    return failure{errc::invalid_input, name + ":1: the history contains no operations"};
  return builder.build();
}

}  // namespace understudy::checkers
