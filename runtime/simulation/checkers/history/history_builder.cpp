#include "runtime/simulation/checkers/history/history_builder.hpp"

#include <utility>

namespace understudy::checkers {

namespace {

using maybe_error = std::optional<std::string>;

/// Checks the value of an invocation. A cas needs a pair, a write needs a single value, and a read
/// needs no value. Returns an error message, or nullopt if the value is valid.
maybe_error validate_input(const history_event& event) {
  if (event.f == "cas") {
    if (!event.is_pair || event.value.size() != 2) return "value: must be [old, new] for a cas";
    return {};
  }
  if (is_read_function(event.f)) return {};
  if (event.is_pair) return "value: must be a single value for a " + event.f + ", is a list";
  if (event.value.empty()) return "value: is missing, but a " + event.f + " requires a value";
  if (event.f == "append" && is_null(event.value[0]))
    return std::string{"value: must not be null for an append"};
  return {};
}

operation_outcome outcome_of(event_type type) {
  switch (type) {
    case event_type::ok: return operation_outcome::done;
    case event_type::fail: return operation_outcome::failed;
    case event_type::invoke:
    case event_type::info: break;
  }
  return operation_outcome::open;
}

}  // namespace

std::optional<event_type> parse_event_type(std::string_view name) {
  if (name == "invoke") return event_type::invoke;
  if (name == "ok") return event_type::ok;
  if (name == "fail") return event_type::fail;
  if (name == "info") return event_type::info;
  return {};
}

maybe_error history_builder::validate(const history_event& event) {
  if (!supports_operation(model_, event.f)) {
    return "f: " + to_text(history_value{event.f}) +
           " is not an operation of this model; expected " + std::string{operation_names(model_)};
  }
  if (event.time_ns && latest_ns_ && *event.time_ns < *latest_ns_) {
    return "time_ns: decreases from " + std::to_string(*latest_ns_) + " to " +
           std::to_string(*event.time_ns);
  }

  // An operation without a key would be checked apart from the others, which could hide a stale
  // read. A completion has the key of its invocation.
  if (history_.empty()) has_keys_ = event.key.has_value();
  if (event.type == event_type::invoke && event.key.has_value() != has_keys_) {
    return std::string{has_keys_ ? "key: is missing, but the first event has one"
                                 : "key: is given, but the first event has none"} +
           "; give a key to all operations, or to none";
  }
  return {};
}

maybe_error history_builder::add(const history_event& event) {
  if (auto error = validate(event)) return error;
  auto error = event.type == event_type::invoke ? invoke(event) : complete(event);
  if (!error && event.time_ns) latest_ns_ = event.time_ns;
  return error;
}

maybe_error history_builder::invoke(const history_event& event) {
  // `history` asserts its invariants, so a file that breaks them must be rejected here.
  const auto pending = pending_.find(event.process);
  if (pending != pending_.end()) {
    return "process: " + std::to_string(event.process) +
           " invokes a second operation, but its operation from line " +
           std::to_string(history_[pending->second].invocation_line) + " has not completed";
  }
  if (auto error = validate_input(event)) return error;

  // An event without a timestamp inherits the previous one.
  invocation call{.process = event.process,
                  .f = event.f,
                  .key = event.key.value_or(""),
                  .input = {},
                  .expected = {},
                  .time_ns = event.time_ns.value_or(latest_ns_.value_or(0))};
  if (event.f == "cas") {
    call.expected = event.value[0];
    call.input = event.value[1];
  } else if (!is_read_function(event.f)) {
    call.input = event.value[0];
  }
  const auto index = history_.invoke(std::move(call));
  history_.set_lines(index, event.line, 0);
  pending_[event.process] = index;
  return {};
}

maybe_error history_builder::complete(const history_event& event) {
  // The completion must match the pending invocation of its process.
  const auto pending = pending_.find(event.process);
  if (pending == pending_.end())
    return "process: " + std::to_string(event.process) +
           " completes an operation that it has not invoked";
  const auto index = pending->second;
  const auto& op = history_[index];
  const auto invoked = ", line " + std::to_string(op.invocation_line) + " invoked ";
  if (event.f != op.f) return "f: completes " + event.f + invoked + op.f;
  if (event.key && *event.key != op.key) {
    return "key: completes an operation on " + to_text(history_value{*event.key}) + invoked +
           "an operation on " + to_text(history_value{op.key});
  }

  // Only a successful read has a result. The value of any other completion is ignored.
  completion result{.outcome = outcome_of(event.type),
                    .output = {},
                    .version = event.version,
                    .time_ns = event.time_ns.value_or(latest_ns_.value_or(0))};
  if (event.type == event_type::ok && is_read_function(event.f)) {
    if (event.is_pair) return "value: must be a single value for a " + event.f + ", is a list";
    if (event.value.empty())
      return "value: is missing, expected the result of the " + event.f + " (null if absent)";
    result.output = event.value[0];
  }
  pending_.erase(pending);
  history_.complete(index, std::move(result));
  history_.set_lines(index, op.invocation_line, event.line);
  return {};
}

}  // namespace understudy::checkers
