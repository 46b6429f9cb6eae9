#pragma once
/// A search tree that holds the records of one slot that is too large for a slot_table, or whose
/// keys have equal hashes. Java's HashMap defends against hash flooding in the same way.
///
/// The slot of a key is public, so a client can put any number of records into one slot. A lookup
/// in the tree takes logarithmic time whatever the keys are, an insertion never rehashes, and a
/// scan can stop and resume at any key.

#include "runtime/core/records/scan_budget.hpp"
#include "runtime/storage/state/record_block.hpp"

#include <map>

namespace understudy {

class slot_tree {
 public:
  slot_tree() = default;
  slot_tree(slot_tree&&) = delete;
  ~slot_tree();

  /// Returns the record's block, or null if the key is absent.
  const std::byte* find(std::string_view key) const;
  /// Takes ownership of `block`, and frees an older block with the same key. Returns true if the
  /// key is new.
  bool put(std::byte* block);
  /// Returns true if the key was present.
  bool erase(std::string_view key);

  /// Visits the records in the order of their keys, starting after the key `after` unless it is
  /// empty. Returns false if `budget` has stopped the scan inside this tree, the slot `slot`.
  bool scan(std::uint32_t slot, std::string_view after, scan_budget& budget,
            const record_callback& visit) const;

  std::size_t size() const { return blocks_.size(); }
  /// Returns the total size of the blocks.
  std::size_t bytes() const { return bytes_; }

 private:
  std::map<std::string_view, std::byte*> blocks_;  ///< Each key points into its block.
  std::size_t bytes_ = 0;
};

}  // namespace understudy
