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

#include "runtime/versions/entry.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace us::versions {

/// A version as it lies in a state. The value is a view of that: valid until the record is written.
struct living {
  versions::stamp stamp;
  std::uint64_t tag = 0;  ///< see living.hpp
  std::string_view value;
};

/// What one origin has added to a cell: `sum - taken`.
struct share {
  std::uint64_t tag = 0;          ///< of the entry with its last addition
  std::int64_t sum = 0;           ///< of all its additions
  std::uint64_t taken_until = 0;  ///< all additions up to this entry of the origin were taken
  std::int64_t taken = 0;         ///< what the sum was then

  std::int64_t counts() const;
};

struct cell {
  std::string_view id;
  std::vector<living> versions = {};  ///< in no order
  std::vector<share> shares = {};

  bool empty() const { return versions.empty() && shares.empty(); }
  /// `base` and all that was added to it. Where that is beyond 64 bits, their largest or smallest
  /// number: the same at every replica.
  std::int64_t sum(std::int64_t base) const;
};

/// What a write had seen of an origin's additions.
struct seen_sum {
  origin_id origin;
  std::int64_t sum = 0;
};

/// What one write does to one cell, in this order: it takes what it saw, sets a value, adds.
struct cell_change {
  struct addition {
    std::int64_t amount = 0;
    std::int64_t sum = 0;  ///< of all that the origin has added, with this
  };

  std::string_view id;
  bool takes = false;
  std::vector<seen_sum> sums = {};
  std::optional<std::string_view> value = std::nullopt;
  std::optional<addition> adds = std::nullopt;
};

/// What one write does to the cells of a record.
struct cells_change {
  bool takes_all = false;               ///< also of cells that are not named
  std::vector<cell_change> cells = {};  ///< by id

  void encode(std::string& to) const;
  /// Views of the bytes. nullopt: malformed.
  static std::optional<cells_change> decode(std::string_view bytes);
};

/// The cell of all fields that declare nothing of how they merge (plain_fields.hpp). The names of
/// others begin with their field's number, from 1.
constexpr std::string_view plain_cell{"\0\0", 2};

using field_numbers = std::vector<std::uint64_t>;
/// Of the cell's value: the fields that were changed with it. nullopt: all.
std::optional<field_numbers> changed_fields(std::string_view value);

/// What a change does to its record, or to a part of it that merges by itself: a field or an entry
/// of a map.
struct effect {
  std::string path;  ///< empty: all of the record
  change_kind kind;  ///< no merge
};
/// Additions, and elements of sets, are none: no write of others undoes them.
std::vector<effect> effects_of(const change& made);
/// Whether a write of the one part may undo what was written to the other.
bool overlap(std::string_view path, std::string_view other);

/// The cells of one record, as views of the bytes that they were read from.
class cells {
 public:
  /// The entry that a tag stands for.
  using id_of = std::function<dot(std::uint64_t tag)>;

  const std::vector<cell>& all() const { return all_; }
  std::vector<cell>& all() { return all_; }
  const cell* find(std::string_view id) const;
  /// It is there from now on; drop_empty() ends that if nothing was put into it.
  cell& at(std::string_view id);
  void drop_empty();

  /// f(std::uint64_t& tag), of each version and share.
  template <class F>
  void each_tag(F&& f) {
    for (auto& each : all_) {
      for (auto& version : each.versions) f(version.tag);
      for (auto& added : each.shares) f(added.tag);
    }
  }

  /// `tag`: of the entry. Values become views of the change.
  void apply(const cells_change& made, const entry& e, std::uint64_t tag, const id_of& id);
  /// Takes the versions that the entry had seen. Who takes shares has to say their sums: apply().
  void take_versions(const entry& e, const id_of& id);
  /// What a write that takes everything says of what it saw.
  cells_change taken(const id_of& id) const;
  /// What this origin adds to a counter that its handler was shown at `was` and left at `now`.
  /// nullopt: 64 bits cannot tell the difference, or `was` may stand for more (cell::sum()). Then
  /// the counter has to be written anew, as the handler left it.
  std::optional<cell_change::addition> adding(origin_id by, std::string_view cell, std::int64_t was,
                                              std::int64_t now, const id_of& id) const;

  void encode(std::string& to) const;
  /// Of encode()'s bytes. nullopt: malformed, which only a peer's bytes can be.
  static std::optional<cells> decode(std::string_view bytes);

 private:
  std::vector<cell> all_;  ///< by id
};

/// What a write that takes a cell says of the additions that it saw.
std::vector<seen_sum> sums_of(const cell& seen, const cells::id_of& id);

/// The origin's additions up to that entry, whose sum was `sum`, are taken.
void take_share(cell& from, const dot& until, std::int64_t sum, const cells::id_of& id);

}  // namespace us::versions
