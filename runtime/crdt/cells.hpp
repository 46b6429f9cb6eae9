#pragma once
/// The parts of a record that merge by themselves, and what a write does to them.
///
/// A cell is a field, an element of a set or an entry of a map. It holds the versions that live, by
/// the one rule of records.hpp, and what each origin has added to it, if it is a counter. Knows no
/// schema: every replica does the same to cells, whatever its service knows of the record.
///
/// An addition replaces nothing, and a write takes only the additions that it had seen. Keeping
/// them one by one would cost memory for each; so of each origin a cell keeps the sum of all that
/// it ever added, and what that sum was at the last addition that was taken. The difference counts.
/// Whoever takes additions therefore says what the sums were that it saw.

#include "runtime/crdt/entry.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// A version as it lies in a state. The value is a view of that: valid until the record is written.
struct sibling {
  crdt::hlc_timestamp timestamp;
  std::uint64_t tag = 0;  ///< see sibling_store.hpp
  std::string_view value;
};

/// What one origin has added to a cell: `sum - taken`.
struct contribution {
  std::uint64_t tag = 0;          ///< of the entry with its last addition
  std::int64_t total = 0;         ///< of all its additions
  std::uint64_t reset_until = 0;  ///< all additions up to this entry of the origin were taken
  std::int64_t reset_total = 0;   ///< what the sum was then

  std::int64_t net_value() const;
};

struct cell {
  std::string_view id;
  std::vector<sibling> siblings = {};  ///< in no order
  std::vector<contribution> contributions = {};

  bool empty() const { return siblings.empty() && contributions.empty(); }
  /// `base` and all that was added to it. Where that is beyond 64 bits, their largest or smallest
  /// number: the same at every replica.
  std::int64_t counter_value(std::int64_t base) const;
};

/// What a write had seen of an origin's additions.
struct observed_total {
  origin_id origin;
  std::int64_t total = 0;
};

/// What one write does to one cell, in this order: it takes what it saw, sets a value, adds.
struct cell_change {
  struct counter_increment {
    std::int64_t amount = 0;
    std::int64_t total = 0;  ///< of all that the origin has added, with this
  };

  std::string_view id;
  bool resets = false;
  std::vector<observed_total> observed_totals = {};
  std::optional<std::string_view> value = std::nullopt;
  std::optional<counter_increment> increment = std::nullopt;
};

/// What one write does to the cells of a record.
struct cell_delta {
  bool resets_all = false;                ///< also of cells that are not named
  std::vector<cell_change> changes = {};  ///< by id

  void encode(std::string& out) const;
  /// Views of the bytes. nullopt: malformed.
  static std::optional<cell_delta> decode(std::string_view bytes);
};

/// The cell of all fields that declare nothing of how they merge (lww_fields.hpp). The names of
/// others begin with their field's number, from 1.
constexpr std::string_view lww_cell_id{"\0\0", 2};

using field_numbers = std::vector<std::uint64_t>;
/// Of the cell's value: the fields that were changed with it. nullopt: all.
std::optional<field_numbers> changed_fields(std::string_view value);

/// What a change does to its record, or to a part of it that merges by itself: a field or an entry
/// of a map.
struct write_effect {
  std::string path;  ///< empty: all of the record
  change_kind kind;  ///< no merge
};
/// Additions, and elements of sets, are none: no write of others undoes them.
std::vector<write_effect> effects_of(const change& record_change);
/// Whether a write of the one part may undo what was written to the other.
bool paths_overlap(std::string_view path, std::string_view other);

/// The cells of one record, as views of the bytes that they were read from.
class cell_map {
 public:
  /// The entry that a tag stands for.
  using tag_resolver = std::function<dot(std::uint64_t tag)>;

  const std::vector<cell>& items() const { return cells_; }
  std::vector<cell>& items() { return cells_; }
  const cell* find(std::string_view id) const;
  /// It is there from now on; drop_empty() ends that if nothing was put into it.
  cell& get_or_insert(std::string_view id);
  void drop_empty();

  /// f(std::uint64_t& tag), of each version and share.
  template <class F>
  void for_each_tag(F&& visit) {
    for (auto& each : cells_) {
      for (auto& version : each.siblings) visit(version.tag);
      for (auto& contributed : each.contributions) visit(contributed.tag);
    }
  }

  /// `tag`: of the entry. Values become views of the change.
  void apply(const cell_delta& delta, const entry& writer_entry, std::uint64_t tag,
             const tag_resolver& dot_of);
  /// Takes the versions that the entry had seen. Who takes shares has to say their sums: apply().
  void remove_superseded(const entry& writer_entry, const tag_resolver& dot_of);
  /// What a write that takes everything says of what it saw.
  cell_delta make_reset_delta(const tag_resolver& dot_of) const;
  /// What this origin adds to a counter that its handler was shown at `was` and left at `now`.
  /// nullopt: 64 bits cannot tell the difference, or `was` may stand for more (cell::sum()). Then
  /// the counter has to be written anew, as the handler left it.
  std::optional<cell_change::counter_increment> make_increment(origin_id origin,
                                                               std::string_view id,
                                                               std::int64_t old_value,
                                                               std::int64_t new_value,
                                                               const tag_resolver& dot_of) const;

  void encode(std::string& out) const;
  /// Of encode()'s bytes. nullopt: malformed, which only a peer's bytes can be.
  static std::optional<cell_map> decode(std::string_view bytes);

 private:
  std::vector<cell> cells_;  ///< by id
};

/// What a write that takes a cell says of the additions that it saw.
std::vector<observed_total> observed_totals_of(const cell& observed,
                                               const cell_map::tag_resolver& dot_of);

/// The origin's additions up to that entry, whose sum was `sum`, are taken.
void reset_contribution(cell& target, const dot& until, std::int64_t total,
                        const cell_map::tag_resolver& dot_of);

}  // namespace understudy::crdt
