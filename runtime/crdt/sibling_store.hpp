#pragma once
/// Where the living versions of records lie: in a state, each record behind a head of 16 bytes.
///
/// One version: [stamp u64][tag u64][value]. Several: [how many u64][tag `several`], then of each
/// [stamp u64][tag u64][length u64][value, filled up to 8 bytes], what is shown first. Of a record
/// whose parts merge: [0][tag `parts`][cells]. A tag is the place of its writer's origin in a table
/// here (16 bits) and the entry's number (48 bits). The places of origins of which no version lives
/// any more are found when all records are walked for a copy, and used again.
/// Only for records.hpp, which has the rules.

#include "runtime/crdt/cells.hpp"
#include "runtime/storage/state/state.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace understudy::crdt {

enum class record_form : unsigned char {
  single,    ///< version
  siblings,  ///< versions: what was written without knowing of each other
  cells      ///< that merge by themselves
};

class sibling_store {
 public:
  struct record_summary {
    sibling newest;  ///< version; of a record in parts its value is the cells
    record_form form;
  };
  struct writer {
    origin_id origin;  ///< none: the place is free
    std::string node;
    bool referenced = true;  ///< since the present walk over all records began
  };

  sibling_store();

  /// Of an entry of that origin and node. nullopt: the origin is another node's, or the table is
  /// full.
  std::optional<std::uint64_t> make_tag(const dot& entry, std::string_view node);
  dot dot_of(std::uint64_t tag) const { return {writer_of(tag).origin, tag & dot_number_max}; }
  const writer& writer_of(std::uint64_t tag) const { return writers_[tag >> 48]; }
  const std::vector<writer>& writers() const { return writers_; }

  /// nullopt: there is no such record.
  std::optional<record_summary> find(std::string_view key) const;
  /// What is shown first. Uses the memory of `into` again. Not of a record in parts.
  void read(std::string_view key, std::vector<sibling>& out) const;
  /// Of any record: one that is a single value is the cell "".
  cell_map read_cells(std::string_view key) const;
  /// Puts them in order, and in the place of what the record had; none: erases it. Their values may
  /// be views of the state.
  void write(std::string_view key, std::vector<sibling>& siblings);
  void write(std::string_view key, const sibling& version);
  void write(std::string_view key, cell_map& record_cells);
  void clear() { apply_change({understudy::change_kind::cleared, {}, {}}); }

  std::uint64_t size() const { return state_->size(); }
  /// See expect_lookups().
  void prefetch(std::span<const std::uint64_t> hashes) const;
  /// As state::walk(): f(key, what find() gives).
  template <class F>
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget, F&& visit) const {
    return state_->scan(first_slot, budget, [&](std::string_view key, std::string_view bytes) {
      visit(key, decode_summary(bytes));
    });
  }
  std::shared_ptr<const void> release_cleared() { return state_->release_cleared(); }

  // -- a walk over all records for a copy: from slot 0, in as many pieces as it takes
  /// A record of the piece from that slot on names this one.
  void mark_referenced(std::uint64_t tag) { writers_[tag >> 48].referenced = true; }
  void begin_chunk(std::uint32_t first_slot);
  /// `next`: what the walk goes on with; 0: that was all.
  void end_chunk(std::uint32_t first_slot, std::uint32_t next_slot);
  /// How many origins have come since the last walk ended.
  std::size_t new_writer_count() const { return new_writer_count_; }

 private:
  static constexpr std::uint64_t siblings_tag = std::uint64_t{0xffff} << 48;
  static constexpr std::uint64_t cells_tag = std::uint64_t{0xfffe} << 48;

  static record_summary decode_summary(std::string_view bytes);
  static void decode_siblings(std::string_view bytes, std::vector<sibling>& out);
  std::optional<std::size_t> intern_origin(origin_id origin, std::string_view node);
  void sort_newest_first(std::vector<sibling>& siblings) const;
  void apply_change(const state_change& change) { state_->apply({&change, 1}, {}); }

  std::unique_ptr<state> state_;
  std::vector<writer> writers_;
  std::vector<std::uint16_t> free_indexes_;  ///< places in writers_
  std::size_t last_index_ = 0;    ///< that tag() used: the next entry is mostly of that origin
  std::uint32_t scanned_to_ = 0;  ///< 0: no walk has begun
  std::size_t new_writer_count_ = 0;
  std::unordered_map<std::uint64_t, std::uint16_t> writer_indexes_;  ///< of origins in writers_
  std::string buffer_;                                               ///< of what is being written
};

}  // namespace understudy::crdt
