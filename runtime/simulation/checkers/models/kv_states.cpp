// Terms:
//
// - A result is a value that some get has returned. `encoded_operation::from` of a get is the index
//   of its result in `read_values_`.
// - A text is the argument of a put or an append. `encoded_operation::to` is its index in `texts_`.
// - A position is the number of an invocation or a completion in the history.
// - A mutation "enables" a get if it may contribute to the get's result. A change of the state
//   "invalidates" a get if appends alone can no longer lead to its result. A put "restores" such a
//   get if appends can lead there again.
#include "runtime/simulation/checkers/models/kv_states.hpp"

#include <algorithm>
#include <set>

namespace understudy::checkers {

namespace {

using kind = enum encoded_operation::kind;

/// Combines two IDs into one key for a hash table.
std::uint64_t pack_pair(std::uint32_t a, std::uint32_t b) {
  return (std::uint64_t{a} << 32u) | b;
}

}  // namespace

// -- Encoding the operations

kv_states::kv_states(const history& hist, const std::vector<std::size_t>& subset, std::size_t until)
    : texts_(1) {
  encode_reads(hist, subset, until);
  encode_mutations(hist, subset, until);
  std::ranges::sort(operations_, {}, &encoded_operation::invoked_at);

  // Summarize the gets of each distinct result.
  for (const auto& p : operations_) {
    if (p.is_mutation()) continue;
    auto& r = read_values_[p.from];
    r.last_completion = std::max(r.last_completion, p.completed_at);
    // `operations_` is sorted by invocation, so the last assignment is the latest get.
    r.last_read = &p;
    last_read_invocation_ = std::max(last_read_invocation_, p.invoked_at);
  }

  // Create the states `dead` and `absent`. Appends can lead from `absent` to every result.
  prefixes_.resize(2);
  prefixes_[absent] = with_read_bounds({0, static_cast<std::uint32_t>(read_values_.size()), 0});

  // Prepare the lookahead queries.
  index_restoring_puts();
  index_substrings();
}

void kv_states::encode_reads(const history& hist, const std::vector<std::size_t>& subset,
                             std::size_t until) {
  // Group the gets by their result. A get that returned null keeps the ID 0.
  std::map<std::string, std::vector<encoded_operation>> by_value;
  read_values_.resize(1);
  for (const auto index : subset) {
    auto p = encode_interval(hist, index, until);
    if (hist[index].f != "get" || !p || p->is_open()) continue;
    if (auto value = kv_bytes(hist[index].output))
      by_value[std::move(*value)].push_back(*p);
    else
      operations_.push_back(*p);
  }

  // Number the results in sorted order, so that those with a common prefix are adjacent.
  for (auto& [value, gets] : by_value) {
    for (auto& p : gets) {
      p.from = static_cast<std::uint32_t>(read_values_.size());
      operations_.push_back(p);
    }
    read_values_.push_back({strings_.emplace_back(value)});
  }
}

void kv_states::encode_mutations(const history& hist, const std::vector<std::size_t>& subset,
                                 std::size_t until) {
  for (const auto index : subset) {
    auto p = encode_interval(hist, index, until);
    if (hist[index].f == "get" || !p) continue;
    p->kind = hist[index].f == "put" ? kind::set : kind::append;
    p->to = intern_text(hist[index].input);
    operations_.push_back(*p);
  }
}

std::uint32_t kv_states::intern_text(const history_value& v) {
  const auto bytes = kv_bytes(v);
  if (!bytes) return null_text;
  const auto found = text_ids_.find(*bytes);
  if (found != text_ids_.end()) return found->second;
  texts_.push_back(strings_.emplace_back(*bytes));
  const auto number = static_cast<std::uint32_t>(texts_.size() - 1);
  text_ids_.emplace(texts_.back(), number);
  return number;
}

// -- States and transitions

// Fills in the latest positions of the gets whose results start with `p`.
kv_states::prefix kv_states::with_read_bounds(prefix p) const {
  for (auto i = p.first; i < p.last; ++i) {
    const auto& r = read_values_[i];
    p.last_observation = std::max(p.last_observation, r.last_completion);
    if (r.last_read != nullptr)
      p.last_invocation = std::max(p.last_invocation, r.last_read->invoked_at);
  }
  return p;
}

object_states::state kv_states::intern_prefix(prefix p) {
  // No get has returned a value with this prefix.
  if (p.first == p.last) return dead;
  const auto [it, added] =
      state_ids_.emplace(std::pair{p.first, p.length}, static_cast<state>(prefixes_.size()));
  if (added) prefixes_.push_back(with_read_bounds(p));
  return it->second;
}

object_states::state kv_states::extend(const prefix& base, std::string_view suffix) {
  // The results in the range of `base` agree on their first `base.length` bytes, so they are sorted
  // by the bytes that follow. For example, appending "b" to "a" narrows the range {"aa", "ab",
  // "abc"} to {"ab", "abc"}. Entry 0, which stands for null, never matches.
  const auto slice = [&](const read_value& r) {
    return r.value.substr(base.length, suffix.size());
  };
  const auto begin = read_values_.begin() + std::max<std::uint32_t>(base.first, 1);
  const auto end = read_values_.begin() + base.last;
  const auto first = std::ranges::lower_bound(begin, end, suffix, {}, slice);
  const auto last = std::ranges::upper_bound(first, end, suffix, {}, slice);
  return intern_prefix({static_cast<std::uint32_t>(first - read_values_.begin()),
                        static_cast<std::uint32_t>(last - read_values_.begin()),
                        base.length + suffix.size()});
}

std::optional<object_states::state> kv_states::apply(state s, const encoded_operation& op) {
  // A put of null deletes the key, and no append makes a dead value observable again.
  if (op.kind == kind::set && op.to == null_text) return absent;
  if (op.kind == kind::append && s == dead) return dead;

  // A put ignores the previous state, so its transition is cached under `dead`. It acts like an
  // append to the empty string.
  const auto from = op.kind == kind::set ? dead : s;
  const auto [it, added] = transitions_.emplace(pack_pair(from, op.to), dead);
  if (added) {
    // The empty string is a prefix of all results but null, which is entry 0.
    const prefix all{.first = 1, .last = static_cast<std::uint32_t>(read_values_.size())};
    const auto base = op.kind == kind::set ? all : prefixes_[s];
    it->second = extend(base, texts_[op.to]);
  }
  return it->second;
}

bool kv_states::is_consistent(state s, const encoded_operation& op) const {
  if (s == dead) return false;
  const auto& value = read_values_[op.from].value;
  // A get of an absent key may return null or "". In any other state, the result must be the whole
  // stored value.
  if (s == absent) return value.empty();
  return prefixes_[s].covers(op.from) && value.size() == prefixes_[s].length;
}

// -- Lookahead queries, with which the search prunes

bool kv_states::can_enable(const encoded_operation& mutation, const encoded_operation& op) const {
  if (op.is_mutation()) return false;
  if (mutation.kind == kind::append) return contains(op.from, mutation.to);
  return can_restore(mutation, op);
}

std::size_t kv_states::last_enabled_invocation(const encoded_operation& mutation) const {
  // Wherever no index gives the exact answer, the last get is a safe upper bound.
  if (mutation.kind == kind::append)
    return has_substring_index_ ? last_containing_[mutation.to] : last_read_invocation_;
  if (mutation.to == null_text) return last_read_invocation_;
  const auto found = transitions_.find(pack_pair(dead, mutation.to));
  return found == transitions_.end() ? last_read_invocation_
                                     : prefixes_[found->second].last_invocation;
}

bool kv_states::is_invalidated(state previous, state current, const encoded_operation& op) const {
  return op.kind == kind::observe && prefixes_[previous].covers(op.from) &&
         !prefixes_[current].covers(op.from);
}

const encoded_operation* kv_states::find_later_invalidated(state previous, state current,
                                                           std::size_t position) const {
  // Among the gets that `previous` can still serve and `current` cannot, find the last invoked.
  const auto [it, added] = invalidated_cache_.emplace(pack_pair(previous, current), nullptr);
  if (added) {
    const auto& b = prefixes_[previous];
    for (auto value = b.first; value < b.last; ++value) {
      const auto* last = read_values_[value].last_read;
      if (prefixes_[current].covers(value) || last == nullptr) continue;
      if (it->second == nullptr || last->invoked_at > it->second->invoked_at) it->second = last;
    }
  }

  const auto* latest = it->second;
  return latest != nullptr && latest->invoked_at > position ? latest : nullptr;
}

bool kv_states::can_restore(const encoded_operation& mutation, const encoded_operation& op) const {
  // Only a put starts the value anew. After a delete, appends can build any result. Any other put
  // must store a prefix of the result.
  if (mutation.kind != kind::set) return false;
  if (mutation.to == null_text) return true;
  return op.from != 0 && read_values_[op.from].value.starts_with(texts_[mutation.to]);
}

// -- The indexes for these queries

void kv_states::index_restoring_puts() {
  // Find the last delete, and the last put of each text.
  std::size_t last_removed = 0;
  std::unordered_map<std::string_view, std::size_t> last_put;
  std::set<std::size_t> lengths;
  for (const auto& p : operations_) {
    if (p.kind != kind::set) continue;
    if (p.to == null_text) {
      last_removed = p.invoked_at;
      continue;
    }
    last_put[texts_[p.to]] = p.invoked_at;
    lengths.insert(texts_[p.to].size());
    apply(dead, p);  // Fill `transitions_`, which last_enabled_invocation() looks up.
  }

  // A result can be restored by a delete, or by the put of any of its prefixes.
  last_restoring_invocation_.assign(read_values_.size(), last_removed);
  for (std::size_t number = 1; number < read_values_.size(); ++number) {
    const auto& value = read_values_[number].value;
    for (const auto length : lengths) {
      if (length > value.size()) break;
      const auto found = last_put.find(value.substr(0, length));
      if (found != last_put.end())
        last_restoring_invocation_[number] =
            std::max(last_restoring_invocation_[number], found->second);
    }
  }
}

// Indexes which get results contain which appended texts. The index allows pruning only when a put
// can overwrite an append, so the index is skipped for histories without puts. The index is also
// skipped if building the index would take too long.
void kv_states::index_substrings() {
  constexpr std::size_t lookups_max = 20'000'000;
  std::set<std::size_t> lengths;
  bool any_set = false;
  for (const auto& p : operations_) {
    any_set = any_set || p.kind == kind::set;
    if (p.kind == kind::append) lengths.insert(texts_[p.to].size());
  }
  std::size_t bytes = 0;
  for (const auto& r : read_values_) bytes += r.value.size();

  const bool is_affordable = bytes * lengths.size() <= lookups_max;
  has_substring_index_ = any_set && is_affordable && !lengths.contains(0);
  if (!has_substring_index_) return;
  last_containing_.assign(texts_.size(), 0);
  for (std::uint32_t value = 1; value < read_values_.size(); ++value)
    for (const auto length : lengths) index_substrings_in(value, length);
}

// Looks up each substring of `length` bytes of the get result `value` among the known texts.
void kv_states::index_substrings_in(std::uint32_t value, std::size_t length) {
  const auto& r = read_values_[value];
  for (std::size_t offset = 0; offset + length <= r.value.size(); ++offset) {
    const auto found = text_ids_.find(r.value.substr(offset, length));
    if (found == text_ids_.end()) continue;
    substring_index_.insert(pack_pair(value, found->second));
    auto& last = last_containing_[found->second];
    if (r.last_read != nullptr) last = std::max(last, r.last_read->invoked_at);
  }
}

bool kv_states::contains(std::uint32_t value, std::uint32_t text) const {
  // Without the index, any result may contain any text. That only prunes less.
  return !has_substring_index_ || substring_index_.contains(pack_pair(value, text));
}

}  // namespace understudy::checkers
