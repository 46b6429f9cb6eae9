#include "runtime/state/memory_state.hpp"

#include "runtime/ensure.hpp"
#include "runtime/state/slot_table.hpp"

#include <array>
#include <limits>
#include <utility>
#include <vector>

namespace us {
namespace {

constexpr std::size_t length_max = std::numeric_limits<std::uint32_t>::max();

std::uint32_t slot_of_hash(std::uint64_t hash) {
  return static_cast<std::uint32_t>(hash % state::slots);
}

/// The tables of all slots; those that stand together are made when the first of them is written,
/// so that a small state costs little.
class slot_tables {
 public:
  /// Null: nothing was ever written near it.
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
  void fetch(std::uint32_t slot) const {
    if (const auto* table = find(slot)) us::fetch(table);
  }
  /// The first slot at or after `slot` that may have records.
  std::uint32_t next_used(std::uint32_t slot) const {
    for (; slot < state::slots; ++slot) {
      const auto& group = groups_[slot / group_slots];
      if (!group)
        slot |= group_slots - 1;  // and on to the next group
      else if ((*group)[slot % group_slots].steps() > 0)
        break;
    }
    return slot;
  }

 private:
  static constexpr std::uint32_t group_slots = 32;
  std::vector<std::unique_ptr<std::array<slot_table, group_slots>>> groups_{state::slots /
                                                                            group_slots};
};

class memory_state final : public state {
 public:
  record_bytes get(std::string_view key) const override {
    auto hash = key_hash(key);
    const auto* table = tables_.find(slot_of_hash(hash));
    const auto* block = table ? table->find(key, hash) : nullptr;
    if (!block) return std::nullopt;
    return slot_table::read(block).value;
  }
  void apply(std::span<const state_change> changes, const entry_id& of) override {
    applied_ = of;
    if (changes.size() == 1) return make(changes[0], key_hash(changes[0].key));
    hashes_.clear();
    for (const auto& change : changes) hashes_.push_back(key_hash(change.key));
    // What a change will read is fetched while the changes before it are made.
    fetch(hashes_, [&](std::size_t at) { make(changes[at], hashes_[at]); });
  }
  void expect(std::span<const std::uint64_t> hashes) const {
    // Each step reads what the one before it has asked for, which takes a while to come.
    for (const auto hash : hashes) tables_.fetch(slot_of_hash(hash));
    for (const auto hash : hashes) fetch_cells(hash);
    for (const auto hash : hashes) fetch_head(hash);
    for (const auto hash : hashes) prefetch_body(hash);
  }
  entry_id applied() const override { return applied_; }
  std::uint64_t size() const override { return size_; }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) const override {
    for (auto slot = from; (slot = tables_.next_used(slot)) < slots;) {
      if (const auto* table = known(slot + 2)) table->fetch_cells();
      if (const auto* table = known(slot + 1)) table->fetch_blocks();
      const auto* table = tables_.find(slot++);
      table->each([&](const slot_table::entry& record) { f(record.key, record.value); });
      budget.spend(table->steps() + (slot % slots_a_step == 0 ? 1 : 0));
      if (budget.spent()) return slot % slots;
    }
    return 0;
  }
  std::shared_ptr<const void> take_cleared() override { return std::move(cleared_); }

 private:
  static constexpr std::size_t stride = 4;
  static constexpr std::uint32_t slots_a_step = 16;  ///< of a walk, when they are empty
  static constexpr std::uint64_t freed_at_once_max = 1000;

  const slot_table* known(std::uint32_t slot) const {
    return slot < slots ? tables_.find(slot) : nullptr;
  }
  /// `then(i)`: what looking up that one will read has been asked for a while ago.
  template <class Then>
  void fetch(std::span<const std::uint64_t> hashes, Then&& then) const {
    const auto count = hashes.size();
    for (std::size_t i = 0; i < count + 4 * stride; ++i) {
      if (i < count) tables_.fetch(slot_of_hash(hashes[i]));
      if (const auto at = i - stride; at < count) fetch_cells(hashes[at]);
      if (const auto at = i - 2 * stride; at < count) fetch_head(hashes[at]);
      if (const auto at = i - 3 * stride; at < count) prefetch_body(hashes[at]);
      if (const auto at = i - 4 * stride; at < count) then(at);
    }
  }
  void fetch_cells(std::uint64_t hash) const {
    if (const auto* table = tables_.find(slot_of_hash(hash))) table->fetch_cells(hash);
  }
  void fetch_head(std::uint64_t hash) const {
    if (const auto* table = tables_.find(slot_of_hash(hash))) table->fetch_head(hash);
  }
  void prefetch_body(std::uint64_t hash) const {
    if (const auto* table = tables_.find(slot_of_hash(hash))) table->prefetch_body(hash);
  }
  void make(const state_change& change, std::uint64_t hash) {
    switch (change.kind) {
      case change_kind::put: return put(change.key, hash, change.value);
      case change_kind::erased: return erase(change.key, hash);
      case change_kind::cleared: return clear();
    }
  }
  void put(std::string_view key, std::uint64_t hash, std::string_view value) {
    ensure(key.size() <= length_max && value.size() <= length_max, key.size(), value.size());
    if (tables_.at(slot_of_hash(hash)).put(key, hash, value)) ++size_;
  }
  void erase(std::string_view key, std::uint64_t hash) {
    auto* table = tables_.find(slot_of_hash(hash));
    if (table && table->erase(key, hash)) --size_;
  }
  void clear() {
    if (size_ > freed_at_once_max) cleared_ = std::make_shared<slot_tables>(std::move(tables_));
    tables_ = {};
    size_ = 0;
  }

  slot_tables tables_;
  std::shared_ptr<const slot_tables> cleared_;
  std::uint64_t size_ = 0;
  entry_id applied_;
  std::vector<std::uint64_t> hashes_;  ///< of the changes being made
};

}  // namespace

std::uint32_t state::slot_of(std::string_view key) {
  return slot_of_hash(key_hash(key));
}

std::unique_ptr<state> make_memory_state() {
  return std::make_unique<memory_state>();
}

void expect_lookups(const state& in, std::span<const std::uint64_t> hashes) {
  static_cast<const memory_state&>(in).expect(hashes);
}

}  // namespace us
