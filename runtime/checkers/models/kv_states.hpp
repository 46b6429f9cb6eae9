#pragma once
/// The object_states implementation for one key of a key-value store with get, put and append.
///
/// A stored value matters only if the value is a prefix of a result that some get returned. A state
/// is therefore represented as a prefix length and the range of the sorted get results that share
/// the prefix. A value that is not a prefix of any result maps to the `dead` state, and stays dead
/// after any append.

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
  /// Summarizes all gets that returned the same value. Index 0 stands for the gets that returned
  /// null.
  struct read_value {
    std::string_view value;
    std::size_t last_completion = 0;
    const encoded_operation* last_read = nullptr;
  };
  struct prefix {
    /// The index of the first entry of `read_values_` that starts with the prefix.
    std::uint32_t first = 0;
    std::uint32_t last = 0;  ///< One past the index of the last such entry.
    std::size_t length = 0;
    /// The latest completion of a get whose result starts with the prefix.
    std::size_t last_observation = 0;
    std::size_t last_invocation = 0;  ///< The latest invocation of such a get.
    bool covers(std::uint32_t value) const { return first <= value && value < last; }
  };

  void encode_reads(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);
  void encode_mutations(const history& hist, const std::vector<std::size_t>& subset,
                        std::size_t until);
  void index_restoring_puts();
  void index_substrings();
  void index_substrings_in(std::uint32_t value, std::size_t length);
  std::uint32_t intern_text(const history_value& v);
  /// Returns the state that results from appending `suffix` to the prefix `base`.
  state extend(const prefix& base, std::string_view suffix);
  state intern_prefix(prefix p);
  prefix with_read_bounds(prefix p) const;
  bool contains(std::uint32_t value, std::uint32_t text) const;

  static constexpr std::uint32_t null_text = 0;
  std::deque<std::string> strings_;      ///< Owns the bytes that the string views below refer to.
  std::vector<read_value> read_values_;  ///< Sorted by value, starting at index 1.
  /// Indexed by state. The first two states are `dead` and `absent`.
  std::vector<prefix> prefixes_;
  /// Keyed by `prefix::first` and `prefix::length`.
  std::map<std::pair<std::uint32_t, std::size_t>, state> state_ids_;
  std::vector<std::string_view> texts_;  ///< The distinct arguments of all puts and appends.
  std::unordered_map<std::string_view, std::uint32_t> text_ids_;
  /// Caches the next state for each pair of state and text ID.
  std::unordered_map<std::uint64_t, state> transitions_;
  std::vector<std::size_t> last_restoring_invocation_;  ///< Indexed like `read_values_`.
  /// Caches the scan in find_later_invalidated() for each pair of previous and current state.
  mutable std::unordered_map<std::uint64_t, const encoded_operation*> invalidated_cache_;
  bool has_substring_index_ = false;
  /// The pairs of get result and text ID for which the result contains the text.
  std::unordered_set<std::uint64_t> substring_index_;
  /// For each text ID, the latest invocation of a get whose result contains the text.
  std::vector<std::size_t> last_containing_;
  std::size_t last_read_invocation_ = 0;
};

}  // namespace understudy::checkers
