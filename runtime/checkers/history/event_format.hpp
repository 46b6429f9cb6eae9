#pragma once
/// One line of a history file as an event, per format. Errors: the text of what is wrong with the
/// line, without its place.

#include <understudy/error.hpp>

#include "runtime/checkers/history/history_builder.hpp"

#include <string>

namespace understudy::checkers {

/// {"process":0,"type":"ok","f":"read","key":"x","value":3,"time_ns":17}
result<history_event> parse_json_event(const std::string& line);

/// {:process 0, :type :ok, :f :get, :key "9", :value "x"}
result<history_event> parse_porcupine_event(const std::string& line);

}  // namespace understudy::checkers
