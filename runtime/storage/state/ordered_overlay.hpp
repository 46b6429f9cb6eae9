#pragma once
/// Reads a range of ordered keys (key_range.hpp) through a layer of changes that the keys below do
/// not reflect yet: a leader's uncommitted writes, a request's write set, or a handler's rows.

#include "runtime/core/records/key_range.hpp"

#include <iterator>

namespace understudy {

/// Walks a key_range in a std::map or a std::set, in the direction of the range.
template <class Sorted>
class range_cursor {
 public:
  range_cursor(const Sorted& all, const key_range& range)
      : first_(all.lower_bound(range.from)),
        last_(range.to <= range.from ? first_ : all.lower_bound(range.to)),
        is_reverse_(range.is_reverse) {}

  bool is_done() const { return first_ == last_; }
  /// Returns the current element. Requires that the cursor is not done.
  const auto& current() const { return is_reverse_ ? *std::prev(last_) : *first_; }
  void advance() {
    if (is_reverse_)
      --last_;
    else
      ++first_;
  }

 private:
  typename Sorted::const_iterator first_;
  typename Sorted::const_iterator last_;
  bool is_reverse_;
};

/// Visits the records of `range` that exist after `changes`, by merging the two sorted sequences.
/// @param changes a std::map by key, whose values convert to true for a put and to false for an
///   erase.
/// @param load_changed a function that returns the record_bytes of a key that the layer has put.
/// @param read_below a function that passes the records of `range` below the layer to a
///   range_visitor.
template <class Changes, class LoadChanged, class ReadBelow>
void read_through_overlay(const Changes& changes, const key_range& range,
                          const range_visitor& visit, LoadChanged load_changed,
                          ReadBelow read_below) {
  range_cursor changed{changes, range};
  if (changed.is_done()) {
    read_below(visit);
    return;
  }

  bool wants_more = true;
  const auto visit_next_change = [&] {
    const auto& change = changed.current();
    changed.advance();
    if (change.second) wants_more = visit(change.first, [&] { return load_changed(change.first); });
  };
  const auto has_change_through = [&](std::string_view key) {
    if (changed.is_done()) return false;
    return range.is_reverse ? changed.current().first >= key : changed.current().first <= key;
  };

  // Before each key below come the changes up to that key, of which the last may hide it.
  read_below([&](std::string_view key, const value_loader& load_value) {
    bool is_hidden = false;
    while (wants_more && has_change_through(key)) {
      is_hidden = changed.current().first == key;
      visit_next_change();
    }
    if (wants_more && !is_hidden) wants_more = visit(key, load_value);
    return wants_more;
  });
  while (wants_more && !changed.is_done()) visit_next_change();
}

}  // namespace understudy
