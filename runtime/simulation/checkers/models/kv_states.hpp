#pragma once
/// Encodes the states of one key of a key-value store (get, put and append) for the linearizability
/// search. Implements object_states.
///
/// A stored value matters only if the value is a prefix of a result that some get returned. A state
/// is therefore represented as a prefix length and the range of the sorted get results that share
/// the prefix. A value that is not a prefix of any result maps to the `dead` state, and stays dead
/// after any append.

#include "runtime/simulation/checkers/models/object_states.hpp"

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
  /// Summarizes all get operations that returned the same value. Entry 0 of `read_values_` stands
  /// for the get operations that returned null.
  struct read_value {
    std::string_view value;
    std::size_t last_completion = 0;
    const encoded_operation* last_read = nullptr;
  };
  struct prefix {
    /// The index of the first entry of `read_values_`, the sorted results of all get operations,
    /// that starts with this string prefix.
    std::uint32_t first = 0;
    /// One past the index of the last entry of `read_values_` that starts with this string prefix.
    std::uint32_t last = 0;
    std::size_t length = 0;
    /// The history position of the latest completion of a get operation whose result starts with
    /// this string prefix.
    std::size_t last_observation = 0;
    /// The history position of the latest invocation of a get operation whose result starts with
    /// this string prefix.
    std::size_t last_invocation = 0;
    bool covers(std::uint32_t value) const { return first <= value && value < last; }
  };

  void encode_reads(const history& hist, const std::vector<std::size_t>& subset, std::size_t until);
  void encode_mutations(const history& hist, const std::vector<std::size_t>& subset,
                        std::size_t until);
  void index_restoring_puts();
  void index_substrings();
  void index_substrings_in(std::uint32_t value, std::size_t length);
  std::uint32_t intern_text(const history_value& v);
  /// Returns the state of the key after appending `suffix` to the stored string that `base`
  /// represents.
  state extend(const prefix& base, std::string_view suffix);
  state intern_prefix(prefix p);
  prefix with_read_bounds(prefix p) const;
  bool contains(std::uint32_t value, std::uint32_t text) const;

  static constexpr std::uint32_t null_text = 0;
  /// Owns the bytes that the string views in `read_values_`, `texts_` and `text_ids_` refer to.
  std::deque<std::string> strings_;
  /// The distinct results of all get operations. Entry 0 stands for null, and the other entries are
  /// sorted by value.
  std::vector<read_value> read_values_;
  /// The string prefix that each state ID represents. The first two states are `dead` (the value
  /// starts no get result) and `absent` (the key has no value).
  std::vector<prefix> prefixes_;
  /// Maps a string prefix, identified by `prefix::first` and `prefix::length`, to the prefix's
  /// state ID.
  std::map<std::pair<std::uint32_t, std::size_t>, state> state_ids_;
  std::vector<std::string_view> texts_;  ///< The distinct arguments of all puts and appends.
  std::unordered_map<std::string_view, std::uint32_t> text_ids_;
  /// Caches the state that results from appending a string, for each pair of state ID and index
  /// into `texts_`.
  std::unordered_map<std::uint64_t, state> transitions_;
  /// For each get result in `read_values_`, the history position of the latest invocation of a put
  /// from which the key can reach that result.
  std::vector<std::size_t> last_restoring_invocation_;
  /// Caches the scan in find_later_invalidated() for each pair of previous and current state.
  mutable std::unordered_map<std::uint64_t, const encoded_operation*> invalidated_cache_;
  bool has_substring_index_ = false;
  /// Records which get results contain which put or append arguments as a substring. Each element
  /// combines an index into `read_values_` with an index into `texts_`.
  std::unordered_set<std::uint64_t> substring_index_;
  /// For each put or append argument in `texts_`, the history position of the latest invocation of
  /// a get whose result contains that argument.
  std::vector<std::size_t> last_containing_;
  std::size_t last_read_invocation_ = 0;
};

}  // namespace understudy::checkers
