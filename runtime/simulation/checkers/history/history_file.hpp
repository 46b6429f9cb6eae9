#pragma once
/// Reads and writes history files.
///
/// The default format is JSON Lines, with one event per line in the order in which the events
/// occurred:
///
///   {"process":0,"type":"invoke","f":"write","key":"x","value":3,"time_ns":17}
///   {"process":0,"type":"ok","f":"write","key":"x","value":3,"time_ns":25}
///
/// - `type` is `invoke`, `ok`, `fail` or `info`. `fail` means that the operation had no effect, or
///   that a cas did not match. `info` means that the outcome is unknown: the operation stays open,
///   and the process may continue. An operation without a completion also stays open.
/// - `key` is optional if the history has only one object.
/// - `value` is null, a number or a string. A write, put or append carries the written value, a cas
///   carries [old, new], and the `ok` of a read or get carries the result.
/// - `time_ns` is an optional timestamp in nanoseconds, and must not decrease.
/// - `version` is optional on an `ok`, and is used by runtime/simulation/checkers/sessions.hpp.
///
/// Other fields and empty lines are ignored. The reader also accepts the EDN format of Porcupine's
/// recorded histories:
///
///   {:process 0, :type :invoke, :f :append, :key "9", :value "x 0 0 y"}
///
/// The reader treats the input as untrusted, and limits the line length, the number of operations
/// and the range of numbers.

#include <understudy/error.hpp>

#include "runtime/simulation/checkers/history/history.hpp"
#include "runtime/simulation/checkers/models/object_model.hpp"

#include <istream>
#include <ostream>
#include <string>

namespace understudy::checkers {

/// The format of a history file.
enum class history_format {
  json_lines,  ///< One JSON object per line.
  porcupine,   ///< One EDN map per line, as in Porcupine's recorded histories.
};

/// Size limits for read_history(). Input that exceeds a limit causes an error.
struct history_limits {
  /// The maximum length of one line, in bytes.
  std::size_t line_bytes_max = 16u << 20;
  /// The maximum number of operations.
  std::size_t operations_max = 10'000'000;
};

/// Reads a history whose operations belong to `model`. Returns errc::invalid_input if the input is
/// malformed, exceeds `limits` or has no operations. The error text has the form "name:line: field:
/// problem", where `name` identifies the input.
result<history> read_history(std::istream& in, const std::string& name, object_model model,
                             history_format format = history_format::json_lines,
                             const history_limits& limits = {});

/// Writes `hist` as JSON Lines that read_history() parses into the same history. Returns
/// errc::invalid_input if a key or value is not valid UTF-8, and errc::io_failed if the stream
/// fails.
status write_history(std::ostream& out, const history& hist);

}  // namespace understudy::checkers
