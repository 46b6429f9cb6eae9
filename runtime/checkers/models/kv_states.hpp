#pragma once
/// object_states of a key-value object. See object_states.hpp.
///
/// A state matters only as far as a get may still return it or something that it grows into, so a
/// state is a prefix of values that gets returned: a range of them in sorted order and a length.
/// What is no prefix of any is dead, and stays so whatever is appended.

#include "runtime/checkers/models/object_states.hpp"

#include <deque>
#include <map>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

namespace understudy::checkers {

class kv_states final : public object_states {
 public:
  kv_states(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);

  state initial() const override { return absent; }
  std::optional<state> apply(state s, const encoded_operation& op) override;
  bool is_consistent(state s, const encoded_operation& op) const override;
  std::size_t last_observation(state s) const override { return prefixes_[s].last_observation; }
  bool can_enable(const encoded_operation& mutation, const encoded_operation& op) const override;
  std::size_t last_enabled_invocation(const encoded_operation& mutation) const override;
  bool is_invalidated(state previous, state current, const encoded_operation& op) const override;
  const encoded_operation* find_later_invalidated(state previous, state current,
                                                  std::size_t position) const override;
  bool can_restore(const encoded_operation& mutation, const encoded_operation& op) const override;
  std::size_t last_restoring_invocation(const encoded_operation& op) const override {
    return last_restoring_invocation_[op.from];
  }

 private:
  static constexpr state absent = 1;
  /// Gets that returned the same; number 0 are those that returned null.
  struct read_value {
    std::string_view value;
    std::size_t last_completion = 0;
    const encoded_operation* last_read = nullptr;
  };
  struct prefix {
    std::uint32_t first = 0;  ///< of returned_, that begin with it
    std::uint32_t last = 0;   ///< one past
    std::size_t length = 0;
    std::size_t last_observation = 0;  ///< end of a get that covers it
    std::size_t last_invocation = 0;   ///< beginning of one
    bool covers(std::uint32_t value) const { return first <= value && value < last; }
  };

  void encode_reads(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);
  void encode_mutations(const history& hist, const std::vector<std::size_t>& subset,
                        std::size_t until);
  void index_restoring_puts();
  void index_substrings();
  void index_substrings_in(std::uint32_t value, std::size_t length);
  std::uint32_t intern_text(const history_value& v);
  /// The state `within` with `more` appended.
  state extend(const prefix& base, std::string_view suffix);
  state intern_prefix(prefix p);
  prefix with_read_bounds(prefix p) const;
  bool contains(std::uint32_t value, std::uint32_t text) const;

  static constexpr std::uint32_t null_text = 0;
  std::deque<std::string> strings_;      ///< what the views below look at
  std::vector<read_value> read_values_;  ///< sorted from number 1 on
  std::vector<prefix> prefixes_;         ///< by state; dead and absent first
  std::map<std::pair<std::uint32_t, std::size_t>, state> state_ids_;  ///< by first and length
  std::vector<std::string_view> texts_;                               ///< what is put and appended
  std::unordered_map<std::string_view, std::uint32_t> text_ids_;
  std::unordered_map<std::uint64_t, state> transitions_;  ///< after, by state and text
  std::vector<std::size_t> last_restoring_invocation_;    ///< by number of returned
  mutable std::unordered_map<std::uint64_t, const encoded_operation*>
      invalidated_cache_;  ///< by both states
  bool has_substring_index_ = false;
  std::unordered_set<std::uint64_t> substring_index_;  ///< returned value and a text in it
  std::vector<std::size_t> last_containing_;           ///< by text: beginning of a get that has it
  std::size_t last_read_invocation_ = 0;
};

}  // namespace understudy::checkers
