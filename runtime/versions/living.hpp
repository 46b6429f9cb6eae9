#pragma once
/// Where the living versions of records lie: in a state, each record behind a head of 16 bytes.
///
/// One version: [stamp u64][tag u64][value]. Several: [how many u64][tag `several`], then of each
/// [stamp u64][tag u64][length u64][value, filled up to 8 bytes], what is shown first. Of a record
/// whose parts merge: [0][tag `parts`][cells]. A tag is the place of its writer's origin in a table
/// here (16 bits) and the entry's number (48 bits). The places of origins of which no version lives
/// any more are found when all records are walked for a copy, and used again.
/// Only for records.hpp, which has the rules.

#include "runtime/state/state.hpp"
#include "runtime/versions/cells.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace us::versions {

enum class record_form : unsigned char {
  one,      ///< version
  several,  ///< versions: what was written without knowing of each other
  cells     ///< that merge by themselves
};

class living_records {
 public:
  struct held {
    living newest;  ///< version; of a record in parts its value is the cells
    record_form form;
  };
  struct writer {
    origin_id origin;  ///< none: the place is free
    std::string node;
    bool named = true;  ///< since the present walk over all records began
  };

  living_records();

  /// Of an entry of that origin and node. nullopt: the origin is another node's, or the table is
  /// full.
  std::optional<std::uint64_t> tag(const dot& entry, std::string_view node);
  dot id(std::uint64_t tag) const { return {writer_of(tag).origin, tag & number_max}; }
  const writer& writer_of(std::uint64_t tag) const { return writers_[tag >> 48]; }
  const std::vector<writer>& writers() const { return writers_; }

  /// nullopt: there is no such record.
  std::optional<held> find(std::string_view key) const;
  /// What is shown first. Uses the memory of `into` again. Not of a record in parts.
  void read(std::string_view key, std::vector<living>& into) const;
  /// Of any record: one that is a single value is the cell "".
  cells read_cells(std::string_view key) const;
  /// Puts them in order, and in the place of what the record had; none: erases it. Their values may
  /// be views of the state.
  void write(std::string_view key, std::vector<living>& versions);
  void write(std::string_view key, const living& only);
  void write(std::string_view key, cells& all);
  void clear() { make({us::change_kind::cleared, {}, {}}); }

  std::uint64_t size() const { return state_->size(); }
  /// See expect_lookups().
  void expect(std::span<const std::uint64_t> hashes) const;
  /// As state::walk(): f(key, what find() gives).
  template <class F>
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, F&& f) const {
    return state_->scan(from, budget, [&](std::string_view key, std::string_view bytes) {
      f(key, held_in(bytes));
    });
  }
  std::shared_ptr<const void> take_cleared() { return state_->take_cleared(); }

  // -- a walk over all records for a copy: from slot 0, in as many pieces as it takes
  /// A record of the piece from that slot on names this one.
  void names(std::uint64_t tag) { writers_[tag >> 48].named = true; }
  void begin_chunk(std::uint32_t from);
  /// `next`: what the walk goes on with; 0: that was all.
  void end_chunk(std::uint32_t from, std::uint32_t next);
  /// How many origins have come since the last walk ended.
  std::size_t new_writers() const { return new_writers_; }

 private:
  static constexpr std::uint64_t several = std::uint64_t{0xffff} << 48;
  static constexpr std::uint64_t cells_tag = std::uint64_t{0xfffe} << 48;

  static held held_in(std::string_view bytes);
  static void read_in(std::string_view bytes, std::vector<living>& into);
  std::optional<std::size_t> place_of(origin_id origin, std::string_view node);
  void sort(std::vector<living>& versions) const;
  void make(const state_change& change) { state_->apply({&change, 1}, {}); }

  std::unique_ptr<state> state_;
  std::vector<writer> writers_;
  std::vector<std::uint16_t> free_;  ///< places in writers_
  std::size_t last_place_ = 0;       ///< that tag() used: the next entry is mostly of that origin
  std::uint32_t walked_to_ = 0;      ///< 0: no walk has begun
  std::size_t new_writers_ = 0;
  std::unordered_map<std::uint64_t, std::uint16_t> places_;  ///< of origins in writers_
  std::string bytes_;                                        ///< of what is being written
};

}  // namespace us::versions
