// The state has two layers. slot_tables finds the records of a slot, which are in a slot_table or,
// if that has refused a record, in a slot_tree. memory_state adds the counts, the index of the
// ordered keys, and prefetching.
//
// A key has two hashes. key_hash() is public and the same on all nodes, and selects the slot.
// table_hash() scrambles it with a secret, and selects the bucket within the slot's table. Both
// give the same slot. A *block* is the allocation that holds one record.
#include "runtime/storage/state/memory_state.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/storage/state/ordered_overlay.hpp"
#include "runtime/storage/state/prefix_index.hpp"
#include "runtime/storage/state/slot_table.hpp"
#include "runtime/storage/state/slot_tree.hpp"

#include <array>
#include <functional>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace understudy {
namespace {

constexpr std::size_t length_max = std::numeric_limits<std::uint32_t>::max();

/// The blocks of the records with ordered keys. Each key points into its block.
using ordered_index = std::map<std::string_view, const std::byte*>;

std::uint32_t slot_of_hash(std::uint64_t hash) {
  return static_cast<std::uint32_t>(hash % state::slot_count);
}

/// The hash tables and trees of all slots. A slot with a tree has an empty table. Tables are
/// allocated in groups of adjacent slots on the first write to the group, so that a small state
/// uses little memory.
class slot_tables {
 public:
  /// Returns the slot's table, or null if no slot of the same group was ever written.
  const slot_table* find(std::uint32_t slot) const {
    const auto& group = groups_[slot / group_slots];
    return group ? &(*group)[slot % group_slots] : nullptr;
  }
  slot_table* find(std::uint32_t slot) {
    return const_cast<slot_table*>(std::as_const(*this).find(slot));
  }
  slot_table& at(std::uint32_t slot) {
    auto& group = groups_[slot / group_slots];
    if (!group) group = std::make_unique<std::array<slot_table, group_slots>>();
    return (*group)[slot % group_slots];
  }
  /// Returns the slot's tree, or null if the slot's records are in its table.
  const slot_tree* find_tree(std::uint32_t slot) const {
    const auto found = trees_.find(slot);
    return found == trees_.end() ? nullptr : &found->second;
  }
  /// Returns the block of the record whose table_hash() is `hash`, or null if the key is absent.
  const std::byte* find_block(std::uint64_t hash, std::string_view key) const {
    const auto* table = find(slot_of_hash(hash));
    if (const auto* block = table ? table->find(key, hash) : nullptr) return block;
    const auto* tree = find_tree(slot_of_hash(hash));
    return tree ? tree->find(key) : nullptr;
  }
  /// Stores a record whose table_hash() is `hash`. Returns true if the key is new.
  bool put(const keyed_hash& secret, std::uint64_t hash, const record_block::contents& record) {
    const auto slot = slot_of_hash(hash);
    auto& table = at(slot);

    // Try the table, unless the slot has moved to a tree.
    if (!table.empty() || !trees_.contains(slot)) {
      const auto outcome = table.put(heap_, secret, hash, record);
      if (outcome != slot_table::put_result::refused)
        return outcome == slot_table::put_result::inserted;
    }

    // The table has refused the record, or is out of use. All of the slot's records go to the tree.
    auto& tree = trees_[slot];
    for (auto* block : table.take_blocks()) tree.put(block);
    return tree.put(record_block::create(heap_, record));
  }
  /// Erases the record whose table_hash() is `hash`. Returns true if the key was present.
  bool erase(const keyed_hash& secret, std::uint64_t hash, std::string_view key) {
    const auto slot = slot_of_hash(hash);
    if (auto* table = find(slot); table && !table->empty()) return table->erase(secret, hash, key);

    // Once its tree is empty, the slot returns to its table.
    const auto tree = trees_.find(slot);
    if (tree == trees_.end() || !tree->second.erase(key)) return false;
    if (tree->second.size() == 0) trees_.erase(tree);
    return true;
  }
  /// Returns the total size of the blocks in the slot of the hash `hash`.
  std::size_t bytes_in_slot(std::uint64_t hash) const {
    const auto* table = find(slot_of_hash(hash));
    if (table && !table->empty()) return table->bytes();
    const auto* tree = find_tree(slot_of_hash(hash));
    return tree ? tree->bytes() : 0;
  }
  bool has_trees() const { return !trees_.empty(); }
  void prefetch(std::uint32_t slot) const {
    if (const auto* table = find(slot)) understudy::prefetch(table);
  }
  /// Returns the first slot at or after `slot` that may have records, or at least `end_slot` if no
  /// such slot comes before it.
  std::uint32_t next_used_slot(std::uint32_t slot, std::uint32_t end_slot) const {
    for (; slot < end_slot; ++slot) {
      const auto& group = groups_[slot / group_slots];
      if (!group)
        slot |= group_slots - 1;  // Skip the rest of this group.
      else if ((*group)[slot % group_slots].scan_cost() > 0 || trees_.contains(slot))
        break;
    }
    return slot;
  }

  /// The index of the ordered keys. It is kept here so that clear() frees it with the records.
  ordered_index ordered_blocks;

 private:
  static constexpr std::uint32_t group_slots = 32;
  record_heap heap_;  ///< Must outlive the tables and the trees.
  std::map<std::uint32_t, slot_tree> trees_;
  std::vector<std::unique_ptr<std::array<slot_table, group_slots>>> groups_{state::slot_count /
                                                                            group_slots};
};

class memory_state final : public state {
 public:
  record_bytes get(std::string_view key) const override {
    const auto* block = tables_->find_block(hash_of(key), key);
    if (block == nullptr) return std::nullopt;
    return value_in(block);
  }
  void apply(std::span<const state_change> changes, const entry_id& entry) override {
    applied_ = entry;
    if (changes.size() == 1) {
      apply_change(changes[0], hash_of(changes[0].key));
      return;
    }

    hashes_.clear();
    for (const auto& change : changes) hashes_.push_back(hash_of(change.key));
    // Prefetch the memory for later changes while applying the earlier changes.
    for_each_prefetched(hashes_,
                        [&](std::size_t index) { apply_change(changes[index], hashes_[index]); });
  }
  void prefetch(std::span<const std::uint64_t> hashes) const override {
    // Each pass reads the memory that the previous pass prefetched. Separate passes give the
    // prefetches time to complete.
    for (const auto hash : hashes) tables_->prefetch(slot_of_hash(hash));
    for (const auto hash : hashes) prefetch_buckets(table_hash(secret_, hash));
    for (const auto hash : hashes) prefetch_header(table_hash(secret_, hash));
    for (const auto hash : hashes) prefetch_body(table_hash(secret_, hash));
  }
  std::size_t large_slot_bytes(std::string_view key) const {
    constexpr std::size_t bytes_per_record = 256;
    const auto* tree = tables_->has_trees() ? tables_->find_tree(slot_of(key)) : nullptr;
    return tree ? tree->bytes() + bytes_per_record * tree->size() : 0;
  }
  entry_id applied() const override { return applied_; }
  std::uint64_t size() const override { return size_; }
  std::uint64_t bytes() const override { return bytes_; }
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget,
                     const record_callback& visit) const override {
    return prefixes_.scan(first_slot, size_, budget, visit);
  }
  void read_range(const key_range& range, const range_visitor& visit) const override {
    for (range_cursor next{tables_->ordered_blocks, range}; !next.is_done();) {
      const auto& visited = next.current();

      // Neighbouring keys may lie in distant blocks, so load the next while this one is visited.
      next.advance();
      if (!next.is_done()) {
        understudy::prefetch(next.current().first.data());
        understudy::prefetch(next.current().second);
      }
      if (!visit(visited.first, [&visited] { return value_in(visited.second); })) return;
    }
  }
  std::shared_ptr<const void> release_cleared() override { return std::move(cleared_); }

 private:
  static constexpr std::size_t prefetch_distance = 4;
  /// A scan pays one extra budget step per this many slots.
  static constexpr std::uint32_t slots_per_step = 16;
  /// A clear frees up to this many records at once, and leaves more to release_cleared().
  static constexpr std::uint64_t inline_free_records_max = 1000;
  /// The approximate size of an element of the ordered_index.
  static constexpr std::size_t index_node_bytes = 64;

  static record_bytes value_in(const std::byte* block) {
    const auto record = record_block::read(block);
    return {record.value, record_heap::owner_of(block, record.size())};
  }
  std::uint64_t hash_of(std::string_view key) const { return table_hash(secret_, key_hash(key)); }
  const slot_table* find_table(std::uint32_t slot) const {
    return slot < slot_count ? tables_->find(slot) : nullptr;
  }
  /// See prefix_index::slot_scanner.
  std::uint32_t scan_slots(std::uint32_t first_slot, std::uint32_t end_slot, scan_budget& budget,
                           const record_callback& visit) const {
    const auto bookmark = budget.take_bookmark(first_slot);
    auto slot = tables_->next_used_slot(first_slot, end_slot);
    while (slot < end_slot) {
      // Load the next two slots while this one is visited.
      if (const auto* table = find_table(slot + 2)) table->prefetch_buckets();
      if (const auto* table = find_table(slot + 1)) table->prefetch_blocks();

      // The records are in the slot's tree or in its table. Only in a tree can the scan stop.
      const auto after = slot == first_slot ? bookmark : std::string_view{};
      if (const auto* tree = tables_->find_tree(slot)) {
        const bool is_complete = tree->scan(slot, after, budget, visit);
        if (!is_complete) return slot;
      }
      const auto* table = tables_->find(slot);
      table->for_each([&](const record_block::contents& record) {
        if (after.empty() || record.key > after) visit(record.key, record.value);
      });

      ++slot;
      budget.spend(table->scan_cost() + (slot % slots_per_step == 0 ? 1 : 0));
      if (budget.is_exhausted()) return slot;
      slot = tables_->next_used_slot(slot, end_slot);
    }
    return end_slot;
  }
  /// Calls visit(i) for each hash, and prefetches the memory for that lookup several iterations
  /// earlier. A lookup follows a chain of four dependent reads: the table, its bucket, the start of
  /// the record and its rest. A software pipeline with one stage for each overlaps their cache
  /// misses.
  template <class Visitor>
  void for_each_prefetched(std::span<const std::uint64_t> hashes, Visitor&& visit) const {
    const auto count = hashes.size();

    // Each stage runs `prefetch_distance` behind the previous one. Before a stage has started, its
    // unsigned index wraps around, and so is not below `count`.
    for (std::size_t i = 0; i < count + 4 * prefetch_distance; ++i) {
      if (i < count) tables_->prefetch(slot_of_hash(hashes[i]));
      if (const auto index = i - prefetch_distance; index < count) prefetch_buckets(hashes[index]);
      if (const auto index = i - 2 * prefetch_distance; index < count)
        prefetch_header(hashes[index]);
      if (const auto index = i - 3 * prefetch_distance; index < count) prefetch_body(hashes[index]);
      if (const auto index = i - 4 * prefetch_distance; index < count) visit(index);
    }
  }
  void prefetch_buckets(std::uint64_t hash) const {
    if (const auto* table = tables_->find(slot_of_hash(hash))) table->prefetch_buckets(hash);
  }
  void prefetch_header(std::uint64_t hash) const {
    if (const auto* table = tables_->find(slot_of_hash(hash))) table->prefetch_header(hash);
  }
  void prefetch_body(std::uint64_t hash) const {
    if (const auto* table = tables_->find(slot_of_hash(hash))) table->prefetch_body(hash);
  }
  void apply_change(const state_change& change, std::uint64_t hash) {
    if (change.kind == change_kind::cleared) {
      clear();
      return;
    }

    // The slot knows the size of its records, so the total follows from the difference.
    bytes_ -= tables_->bytes_in_slot(hash);
    if (change.kind == change_kind::erased)
      erase(change.key, hash);
    else if (is_ordered_key(change.key))
      put_ordered(change.key, hash, change.value);
    else
      put(change.key, hash, change.value);
    bytes_ += tables_->bytes_in_slot(hash);
  }
  void put(std::string_view key, std::uint64_t hash, std::string_view value) {
    ensure(key.size() <= length_max && value.size() <= length_max, key.size(), value.size());

    // The key may point into the record that the put replaces, but not if the key is new.
    const bool is_new = tables_->put(secret_, hash, {key, value});
    if (!is_new) return;
    ++size_;
    prefixes_.on_insert(key);
  }
  /// Like put(), and makes the index point to the record's block.
  void put_ordered(std::string_view key, std::uint64_t hash, std::string_view value) {
    // A record that stays in its block needs no search of the index.
    if (tables_->at(slot_of_hash(hash)).try_overwrite(hash, {key, value})) return;

    // The put frees the old block. The index points into that, and so may `key`.
    const std::string copied_key{key};
    const auto next = remove_from_index(key);
    put(key, hash, value);
    const auto* block = tables_->find_block(hash, copied_key);
    tables_->ordered_blocks.emplace_hint(next, record_block::read(block).key, block);
    bytes_ += index_node_bytes;
  }
  void erase(std::string_view key, std::uint64_t hash) {
    // The index comes first, because it points into the erased record, and so may the key.
    if (is_ordered_key(key)) remove_from_index(key);
    const bool was_present = tables_->erase(secret_, hash, key);
    if (was_present) --size_;
  }
  /// Removes `key` from the index, if it is there. Returns the position of the next higher key.
  ordered_index::iterator remove_from_index(std::string_view key) {
    auto& index = tables_->ordered_blocks;
    const auto found = index.lower_bound(key);
    if (found == index.end() || found->first != key) return found;
    bytes_ -= index_node_bytes;
    return index.erase(found);
  }
  /// Erases all records. Freeing many would block the event loop, so they go to `cleared_`.
  void clear() {
    if (size_ > inline_free_records_max) cleared_ = std::move(tables_);
    tables_ = std::make_unique<slot_tables>();
    prefixes_.drop();
    size_ = 0;
    bytes_ = 0;
  }

  keyed_hash secret_;
  std::unique_ptr<slot_tables> tables_ = std::make_unique<slot_tables>();
  std::shared_ptr<const slot_tables> cleared_;
  std::uint64_t size_ = 0;
  std::uint64_t bytes_ = 0;  ///< Includes the header and the padding of each record.
  entry_id applied_;
  /// Mutable because scans fill this cache. It is freed on the event loop, and so may be only as
  /// large as one slot's table, which a scan visits without a pause.
  mutable prefix_index prefixes_{std::bind_front(&memory_state::scan_slots, this),
                                 slot_table::bytes_max};
  std::vector<std::uint64_t> hashes_;  ///< Table hashes of the changes that are being applied.
};

}  // namespace

std::uint32_t state::slot_of(std::string_view key) {
  return slot_of_hash(key_hash(key));
}

std::unique_ptr<state> make_memory_state() {
  return std::make_unique<memory_state>();
}

std::size_t large_slot_bytes(const state& records, std::string_view key) {
  return static_cast<const memory_state&>(records).large_slot_bytes(key);
}

}  // namespace understudy
