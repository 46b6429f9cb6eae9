// Implements write_history(), which serializes a history as JSON Lines.
#include "runtime/simulation/checkers/history/history_file.hpp"

#include <nlohmann/json.hpp>

#include <algorithm>

namespace understudy::checkers {

namespace {

using json = nlohmann::ordered_json;

struct to_json_value {
  json operator()(std::monostate) const { return nullptr; }
  json operator()(std::int64_t number) const { return number; }
  json operator()(double number) const { return number; }
  json operator()(const std::string& text) const { return text; }
};
json json_of(const history_value& v) {
  return std::visit(to_json_value{}, v);
}

/// Returns the `value` of an invocation, which is [old, new] for a cas.
json input_json(const operation& op) {
  if (op.f == "cas") return json::array({json_of(op.expected), json_of(op.input)});
  return json_of(op.input);
}

json event_json(const operation& op, const char* type, json value, std::int64_t time_ns) {
  return {{"process", op.process},     {"type", type},      {"f", op.f}, {"key", op.key},
          {"value", std::move(value)}, {"time_ns", time_ns}};
}

json invocation_json(const operation& op) {
  return event_json(op, "invoke", input_json(op), op.time_ns);
}

/// Returns the `ok` or `fail` event of `op`. Only a read has a result, so all other operations
/// repeat their input.
json completion_json(const operation& op) {
  if (op.outcome == operation_outcome::failed)
    return event_json(op, "fail", input_json(op), op.completed_ns);
  auto line = event_json(op, "ok", is_read_function(op.f) ? json_of(op.output) : input_json(op),
                         op.completed_ns);
  if (op.version > 0) line["version"] = op.version;
  return line;
}

/// Returns the `info` event that ends an open operation. The file format requires this event before
/// the same process invokes another operation.
json info_json(const operation& op, std::int64_t time_ns) {
  return event_json(op, "info", input_json(op), time_ns);
}

struct output_event {
  std::size_t position;
  const operation* op;
  bool is_invocation;
};

/// Returns the invocations and completions in history order. An open operation has no completion.
std::vector<output_event> events_of(const history& hist) {
  std::vector<output_event> events;
  events.reserve(2 * hist.size());
  for (const auto& op : hist.operations()) {
    events.push_back({op.invoked_at, &op, true});
    if (op.completed_at != operation::never) events.push_back({op.completed_at, &op, false});
  }
  std::ranges::sort(events, {}, &output_event::position);
  return events;
}

}  // namespace

status write_history(std::ostream& out, const history& hist) {
  std::map<std::int64_t, const operation*> pending;
  try {
    for (const auto& e : events_of(hist)) {
      auto& running = pending[e.op->process];
      if (e.is_invocation) {
        // If the process's previous operation has no completion, its outcome is unknown.
        if (running != nullptr) out << info_json(*running, e.op->time_ns).dump() << '\n';
        running = e.op;
        out << invocation_json(*e.op).dump() << '\n';
      } else {
        running = nullptr;
        out << completion_json(*e.op).dump() << '\n';
      }
    }
  } catch (const json::exception&) {
    return failure{errc::invalid_input,
                   "a key or value of the history is not UTF-8, which JSON cannot carry"};
  }
  if (!out.flush()) return failure{errc::io_failed, "the history could not be written"};
  return done{};
}

}  // namespace understudy::checkers
