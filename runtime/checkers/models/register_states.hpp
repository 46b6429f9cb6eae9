#pragma once
/// object_states of a register: a state is the number of a value. See object_states.hpp.

#include "runtime/checkers/models/object_states.hpp"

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
    std::size_t last_observation = 0;           ///< end of what can tell it from others
    std::size_t last_expecting_invocation = 0;  ///< beginning of what observes or finds it
    std::size_t last_writing_invocation = 0;    ///< beginning of what leaves it
    std::optional<std::size_t>
        last_expecting_operation;  ///< operation that must see it and begins last
  };
  state intern(const history_value& v);
  void encode(const operation& op, encoded_operation encoded);
  void index_operation(std::size_t op_index);

  std::unordered_map<history_value, state> state_ids_;
  std::vector<value_info> values_;
  std::size_t last_failed_cas_invocation_ = 0;  ///< beginning of the last observe_not
  state initial_ = dead;
};

}  // namespace understudy::checkers
