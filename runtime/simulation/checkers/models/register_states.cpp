#include "runtime/simulation/checkers/models/register_states.hpp"

#include <algorithm>

namespace understudy::checkers {

using kind = enum encoded_operation::kind;

register_states::register_states(const history& hist, const std::vector<std::size_t>& subset,
                                 std::size_t until)
    : values_(1) {
  // The register starts as null. `values_[0]` stands for the state `dead`.
  initial_ = intern(history_value{});
  for (const auto index : subset)
    if (auto encoded = encode_interval(hist, index, until)) encode(hist[index], *encoded);
  for (std::size_t i = 0; i < operations_.size(); ++i) index_operation(i);
}

object_states::state register_states::intern(const history_value& v) {
  const auto [it, added] = state_ids_.emplace(v, static_cast<state>(values_.size()));
  if (added) values_.emplace_back();
  return it->second;
}

void register_states::encode(const operation& op, encoded_operation encoded) {
  if (op.f == "read") {
    encoded.kind = kind::observe;
    encoded.from = intern(op.output);
    if (encoded.is_open()) return;  // A read without a result says nothing about the register.
  } else if (op.f == "write") {
    encoded.kind = kind::set;
    encoded.to = intern(op.input);
  } else {
    // A failed cas only observes the register, so, like a read, it counts only once it completes.
    const bool has_failed = op.outcome == operation_outcome::failed;
    if (has_failed && encoded.is_open()) return;
    encoded.kind = has_failed ? kind::observe_not : kind::swap;
    encoded.from = intern(op.expected);
    encoded.to = intern(op.input);
  }
  operations_.push_back(encoded);
}

// Records the positions of one operation for the lookahead queries.
void register_states::index_operation(std::size_t op_index) {
  const auto& encoded = operations_[op_index];
  auto& info = values_[encoded.from];

  // All operations but a write test the register for the value `from`.
  if (encoded.kind != kind::set)
    info.last_observation = std::max(info.last_observation, encoded.completed_at);
  if (encoded.kind == kind::observe_not)
    last_failed_cas_invocation_ = std::max(last_failed_cas_invocation_, encoded.invoked_at);

  // A read and a cas need the register to hold that value.
  if (encoded.expects_state())
    info.last_expecting_invocation = std::max(info.last_expecting_invocation, encoded.invoked_at);
  if (encoded.expects_state() && !encoded.is_open()) info.last_expecting_operation = op_index;

  // A write and a cas store the value `to`.
  if (encoded.is_mutation())
    values_[encoded.to].last_writing_invocation =
        std::max(values_[encoded.to].last_writing_invocation, encoded.invoked_at);
}

std::optional<object_states::state> register_states::apply(state s, const encoded_operation& op) {
  if (op.kind == kind::set) return op.to;
  return s == op.from ? std::optional{op.to} : std::nullopt;
}

bool register_states::is_consistent(state s, const encoded_operation& op) const {
  // A read must find its value, and a failed cas must find any other value.
  const bool holds_value = s == op.from;
  return op.kind == kind::observe ? holds_value : !holds_value;
}

bool register_states::can_enable(const encoded_operation& mutation,
                                 const encoded_operation& op) const {
  // Any change may make a cas fail.
  if (op.kind == kind::observe_not) return true;
  return op.expects_state() && op.from == mutation.to;
}

std::size_t register_states::last_enabled_invocation(const encoded_operation& mutation) const {
  return std::max(values_[mutation.to].last_expecting_invocation, last_failed_cas_invocation_);
}

bool register_states::is_invalidated(state previous, state current,
                                     const encoded_operation& op) const {
  return op.from == previous && previous != current;
}

const encoded_operation* register_states::find_later_invalidated(state previous, state current,
                                                                 std::size_t position) const {
  const auto last = values_[previous].last_expecting_operation;
  if (previous == current || previous == dead || !last) return nullptr;
  return operations_[*last].invoked_at > position ? &operations_[*last] : nullptr;
}

bool register_states::can_restore(const encoded_operation& mutation,
                                  const encoded_operation& op) const {
  return mutation.to == op.from;
}

}  // namespace understudy::checkers
