#pragma once
/// Parsers that convert one line of a history file into an event, one parser per file format. An
/// error message describes the problem but omits the file name and line number.

#include <understudy/error.hpp>

#include "runtime/simulation/checkers/history/history_builder.hpp"

#include <string>

namespace understudy::checkers {

/// Parses a JSON line such as
///   {"process":0,"type":"ok","f":"read","key":"x","value":3,"time_ns":17}
result<history_event> parse_json_event(const std::string& line);

/// Parses a line in Porcupine's EDN format, such as
///   {:process 0, :type :ok, :f :get, :key "9", :value "x"}
result<history_event> parse_porcupine_event(const std::string& line);

}  // namespace understudy::checkers
