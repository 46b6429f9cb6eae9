#pragma once
/// Encodes the states of a register for the linearizability search. Implements object_states. Each
/// distinct value is one state.

#include "runtime/simulation/checkers/models/object_states.hpp"

#include <unordered_map>

namespace understudy::checkers {

class register_states final : public object_states {
 public:
  register_states(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);

  state initial() const override { return initial_; }
  std::optional<state> apply(state s, const encoded_operation& op) override;
  bool is_consistent(state s, const encoded_operation& op) const override;
  std::size_t last_observation(state s) const override { return values_[s].last_observation; }
  bool can_enable(const encoded_operation& mutation, const encoded_operation& op) const override;
  std::size_t last_enabled_invocation(const encoded_operation& mutation) const override;
  bool is_invalidated(state previous, state current, const encoded_operation& op) const override;
  const encoded_operation* find_later_invalidated(state previous, state current,
                                                  std::size_t position) const override;
  bool can_restore(const encoded_operation& mutation, const encoded_operation& op) const override;
  std::size_t last_restoring_invocation(const encoded_operation& op) const override {
    return values_[op.from].last_writing_invocation;
  }

 private:
  struct value_info {
    /// The history position of the latest completion of a read or compare-and-set that tests for
    /// this register value.
    std::size_t last_observation = 0;
    /// The history position of the latest invocation of a read or compare-and-set that requires the
    /// register to hold this value.
    std::size_t last_expecting_invocation = 0;
    /// The history position of the latest invocation of a write or compare-and-set that stores this
    /// value.
    std::size_t last_writing_invocation = 0;
    /// Among the completed operations that require the register to hold this value, the index of
    /// the operation that was invoked last.
    std::optional<std::size_t> last_expecting_operation;
  };
  state intern(const history_value& v);
  void encode(const operation& op, encoded_operation encoded);
  void index_operation(std::size_t op_index);

  std::unordered_map<history_value, state> state_ids_;
  std::vector<value_info> values_;
  /// The history position of the latest invocation of a failed compare-and-set.
  std::size_t last_failed_cas_invocation_ = 0;
  state initial_ = dead;
};

}  // namespace understudy::checkers
