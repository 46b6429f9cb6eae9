#include "runtime/simulation/checkers/history/history.hpp"

#include "runtime/core/ensure.hpp"

#include <utility>

namespace understudy::checkers {

history::index history::invoke(invocation call) {
  ensure(!pending_.contains(call.process), call.process);
  ensure(call.time_ns >= latest_ns_, call.time_ns, latest_ns_);
  latest_ns_ = call.time_ns;
  pending_[call.process] = operations_.size();

  // The operation is open, and has no completion position, until complete() is called.
  operation op{};
  static_cast<invocation&>(op) = std::move(call);
  op.invoked_at = event_count_++;
  operations_.push_back(std::move(op));
  return operations_.size() - 1;
}

void history::complete(index op_index, completion result) {
  ensure(op_index < operations_.size(), op_index, operations_.size());
  auto& op = operations_[op_index];
  const auto pending = pending_.find(op.process);
  ensure(pending != pending_.end() && pending->second == op_index, op_index);
  ensure(result.time_ns >= latest_ns_, result.time_ns, latest_ns_);
  latest_ns_ = result.time_ns;
  pending_.erase(pending);

  // An unknown outcome takes a position too, but the operation may still take effect after it.
  op.output = std::move(result.output);
  op.version = result.version;
  op.outcome = result.outcome;
  op.completed_ns = result.time_ns;
  const auto position = event_count_++;
  if (result.outcome != operation_outcome::open) op.completed_at = position;
}

void history::set_lines(index op_index, std::size_t invocation_line, std::size_t completion_line) {
  operations_[op_index].invocation_line = invocation_line;
  operations_[op_index].completion_line = completion_line;
}

namespace {

std::string format_arguments(const operation& op) {
  if (op.f == "cas") return to_text(op.expected) + ", " + to_text(op.input);
  return is_read_function(op.f) ? "" : to_text(op.input);
}

}  // namespace

std::string to_text(const operation& op) {
  auto text = op.f + "(" + format_arguments(op) + ")";
  switch (op.outcome) {
    case operation_outcome::open: return text + ", outcome unknown";
    case operation_outcome::failed:
      return text + (op.f == "cas" ? " -> did not match" : ", failed");
    case operation_outcome::done: break;
  }

  // A read always shows its result, even null. Other operations show one only if they have one.
  if (is_read_function(op.f) || op.output != history_value{}) text += " -> " + to_text(op.output);
  return text;
}

std::string to_text_with_location(const operation& op) {
  auto text = "process " + std::to_string(op.process);
  if (op.invocation_line > 0) {
    if (op.completion_line > 0)
      text += ", lines " + std::to_string(op.invocation_line) + "-" +
              std::to_string(op.completion_line);
    else
      text += ", line " + std::to_string(op.invocation_line);
  }
  return text + ": " + to_text(op);
}

}  // namespace understudy::checkers
