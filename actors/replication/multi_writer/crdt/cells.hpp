#pragma once
/// Cells are the independently merged parts of a CRDT record. This module defines cells and the
/// effect of a write on cells.
///
/// A cell is a field, a set element or a map entry. Each cell is a multi-value register that can
/// hold several concurrent versions. A version survives until a write that has observed the version
/// replaces it. A counter cell also holds the sum of the increments of each origin (a writing
/// replica). Cells are independent of the schema, so replicas with different schema versions apply
/// a write identically.
///
/// Counters are observed-reset counters. An increment replaces nothing, and an overwrite resets
/// only the increments that the overwrite has observed. To avoid storing each increment, a cell
/// keeps two numbers per origin: the running total of all increments, and the running total at the
/// last reset. The difference is the origin's contribution. A write that resets a counter must
/// therefore include the running totals that the write observed. counter_compaction.hpp keeps the
/// number of contributions proportional to the number of nodes.

#include "actors/replication/multi_writer/crdt/entry.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// One surviving version of a record or cell. `value` points into the stored record and is valid
/// until the record is next written.
struct sibling {
  crdt::hlc_timestamp timestamp;
  /// Identifies the log entry that wrote this version, by writer and entry number packed into 64
  /// bits. See sibling_store.hpp.
  std::uint64_t tag = 0;
  std::string_view value;
};

/// Reads one version of an encoded cell.
inline sibling read_sibling(varint_reader& in) {
  return {{in.fixed64()}, in.fixed64(), in.text()};
}

/// The sum of earlier origins' contributions that counter compaction has moved into a contribution.
/// The sum is absolute, so concurrent compactions do not add up: the greatest carried_sum wins.
struct carried_sum {
  /// Number of the log entry with the receiving contribution's latest increment at the time of the
  /// compaction. A counter reset that has observed this entry cancels the sum. 0 means no sum.
  std::uint64_t number = 0;
  /// Grows with the increments that the sum includes, so that the more complete sum wins.
  std::uint64_t rank = 0;
  std::int64_t amount = 0;

  friend auto operator<=>(const carried_sum&, const carried_sum&) = default;
};

/// The contribution of one origin (writer) to a counter cell. The contribution's value is `total -
/// reset_total + carried.amount`.
struct contribution {
  /// Packed id (writer and number) of the log entry with this writer's latest increment.
  std::uint64_t tag = 0;
  std::int64_t total = 0;  ///< Sum of all increments that this writer has made to the counter.
  /// Number of this writer's last log entry whose increment a counter reset has cancelled.
  std::uint64_t reset_until = 0;
  /// Sum of this writer's increments that counter resets have cancelled.
  std::int64_t reset_total = 0;
  /// Lamport clock: greater than the generation of every contribution that the writer saw in the
  /// cell when the writer began this contribution.
  std::uint64_t generation = 0;
  /// The record's expiry time as of the latest increment, in milliseconds since 1970. 0 is never.
  std::int64_t expires_at_ms = 0;
  carried_sum carried = {};

  std::int64_t net_value() const;
  /// Merges another replica's state of the same origin's contribution into this state.
  void merge(const contribution& other);
};

struct cell {
  std::string_view id;
  std::vector<sibling> siblings = {};  ///< Concurrent versions, in no guaranteed order.
  std::vector<contribution> contributions = {};

  bool empty() const { return siblings.empty() && contributions.empty(); }
  /// Writes the id, the count of the versions, each version, and the contributions.
  void encode(std::string& out) const;
  /// Reverses encode(). Malformed input leaves `in` in the failed state.
  static cell decode(varint_reader& in);
  /// Returns `base` plus all contributions. The sum saturates at the limits of int64_t, so that
  /// every replica computes the same value on overflow.
  std::int64_t counter_value(std::int64_t base) const;
};

/// The sum of one origin's (writer's) increments to a counter, as seen by a write that resets the
/// counter.
struct observed_total {
  origin_id origin;
  std::int64_t total = 0;
};

/// The effect of one write on one cell (an independently merged part of a record). If `resets` is
/// true, the versions that the write observed are removed first. The increments in
/// `observed_totals` are cancelled. Then `value`, `carries` and `increment` are applied.
struct cell_change {
  struct counter_increment {
    std::int64_t amount = 0;
    /// Sum of all of this writer's increments to the counter, including `amount`.
    std::int64_t total = 0;
    std::uint64_t generation = 0;    ///< See contribution::generation.
    std::int64_t expires_at_ms = 0;  ///< See contribution::expires_at_ms.
  };
  struct carry {
    origin_id origin;  ///< The writer whose contribution receives the sum.
    carried_sum sum;
  };

  std::string_view id;
  bool resets = false;
  std::vector<observed_total> observed_totals = {};
  std::optional<std::string_view> value = std::nullopt;
  std::optional<counter_increment> increment = std::nullopt;
  std::vector<carry> carries = {};
};

/// The effect of one write on all cells of a record.
struct cell_delta {
  /// If true, the write also resets the record's cells that `changes` does not list.
  bool resets_all = false;
  std::vector<cell_change> changes = {};  ///< Sorted by cell id.

  /// Returns the change of cell `id`, inserting an empty change if necessary.
  cell_change& change_for(std::string_view id);
  void encode(std::string& out) const;
  /// Decodes the output of encode(). The result points into `bytes`. Returns nullopt if the input
  /// is malformed.
  static std::optional<cell_delta> decode(std::string_view bytes);
};

/// Id of the cell that holds a record which is stored as one value.
constexpr std::string_view whole_record_cell_id{};
/// Id of the cell that holds all last-write-wins fields, which are the fields without a merge
/// annotation (see lww_fields.hpp). The id of any other field's cell starts with the field's
/// number, counted from 1.
constexpr std::string_view lww_cell_id{"\0\0", 2};
/// Id of the cell that holds the renewals of a record (see renewal.hpp).
constexpr std::string_view renewal_cell_id{"\0", 1};
/// Starts the id of a counter within a map entry (see crdt_codec.cpp).
constexpr std::string_view entry_counter_prefix{"\xff\xfe"};
/// Starts the id of a fallback cell. The id of the cell that it stands in for follows. A fallback
/// repeats a value that a write has only read, and counts only while that cell has no version. A
/// fallback thus never overwrites a concurrent change, and is never a lost write.
constexpr std::string_view fallback_prefix{"\xff\xff"};
inline std::string fallback_id(std::string_view id) {
  return std::string{fallback_prefix}.append(id);
}
/// Returns the id of the cell for which the fallback cell `id` stands in, or else `id` itself.
constexpr std::string_view without_fallback_prefix(std::string_view id) {
  return id.starts_with(fallback_prefix) ? id.substr(fallback_prefix.size()) : id;
}

using field_numbers = std::vector<std::uint64_t>;
/// Returns the numbers of the fields that a write changed, given the value that the write stored in
/// the last-write-wins cell. Returns nullopt if the write replaced all fields.
std::optional<field_numbers> changed_fields(std::string_view value);

/// The effect of a change on a whole record, or on one independently merged part of the record (a
/// field or a map entry).
struct write_effect {
  /// Identifies the field or map entry that the write changed. Empty for the whole record.
  std::string path;
  change_kind kind;  ///< Never change_kind::merge.
};
/// Returns the effects of a change that a concurrent write could overwrite, and an `erase` for each
/// cell that the change empties. Counter increments, added set elements, fallbacks and renewals are
/// omitted, because a concurrent write never replaces them.
std::vector<write_effect> effects_of(const change& record_change);
/// Returns true if a write stores last-write-wins fields that it has only read. Such a write brings
/// these fields back after a concurrent delete, and so undoes that delete.
bool repeats_fields(const cell_delta& delta);
bool repeats_fields(const change& record_change);
/// Returns true if a write to one of the two write_effect paths can overwrite a write to the other
/// path.
bool paths_overlap(std::string_view path, std::string_view other);

/// Returns the ids of cells or of cell changes.
template <class Cell>
std::vector<std::string_view> ids_of(const std::vector<Cell>& cells) {
  std::vector<std::string_view> ids;
  for (const auto& each : cells) ids.push_back(each.id);
  return ids;
}

/// The cells of one record. Cell ids and values point into the bytes that the cells were decoded
/// from.
class cell_map {
 public:
  /// Maps a compact tag to the dot (origin and number) of the entry that the tag identifies.
  using tag_resolver = std::function<dot(std::uint64_t tag)>;

  const std::vector<cell>& items() const { return cells_; }
  std::vector<cell>& items() { return cells_; }
  const cell* find(std::string_view id) const;
  /// Returns the newest version of the cell `id`, or else of its fallback cell, or else null. The
  /// siblings must be sorted newest first.
  const sibling* newest_version(std::string_view id) const;
  /// Returns the cell with this id, inserting an empty cell if necessary. drop_empty() removes the
  /// cell again if the cell stays empty.
  cell& get_or_insert(std::string_view id);
  /// Inserts an empty cell for each of the sorted `ids` that has none. Takes linear time, whereas
  /// get_or_insert() would move the following cells once for each id.
  void insert_missing(const std::vector<std::string_view>& ids);
  void drop_empty();

  /// Calls visit(std::uint64_t& tag) for each sibling and each counter contribution.
  template <class F>
  void for_each_tag(F&& visit) {
    for (auto& each : cells_) {
      for (auto& version : each.siblings) visit(version.tag);
      for (auto& contributed : each.contributions) visit(contributed.tag);
    }
  }

  /// Applies the cell changes in `delta`, which the log entry `writer_entry` carries. `tag` is the
  /// packed 64-bit id of that log entry. The new cell values point into the bytes of `delta`.
  void apply(const cell_delta& delta, const entry& writer_entry, std::uint64_t tag,
             const tag_resolver& dot_of);
  /// Removes from all cells the versions that the log entry `writer_entry` has observed. Leaves
  /// counter increments in place: a counter can be reset only by apply(), whose delta states the
  /// sum of the observed increments.
  void remove_superseded(const entry& writer_entry, const tag_resolver& dot_of);
  /// Returns a delta that resets all cells of the record. For each counter, the delta includes the
  /// current sum of every writer's increments.
  cell_delta make_reset_delta(const tag_resolver& dot_of) const;
  /// Computes the increment that changes the counter in cell `id` from `old_value` to `new_value`.
  /// `old_value` is the value that the request handler read. `origin` identifies the writing
  /// replica, whose running total of increments is also part of the result.
  /// @returns nullopt if the arithmetic would overflow 64 bits, or if a counter at the minimum or
  ///   maximum of int64_t must change. Counter reads saturate at these limits, so the true sum may
  ///   differ from `old_value`. After nullopt, the caller must overwrite the counter with
  ///   `new_value`.
  std::optional<cell_change::counter_increment> make_increment(origin_id origin,
                                                               std::string_view id,
                                                               std::int64_t old_value,
                                                               std::int64_t new_value,
                                                               const tag_resolver& dot_of) const;

  void encode(std::string& out) const;
  /// Decodes the output of encode(). Returns nullopt if the input is malformed, which can happen
  /// only with input from a peer.
  static std::optional<cell_map> decode(std::string_view bytes);

 private:
  std::vector<cell> cells_;  ///< Sorted by cell id.
};

/// Returns the sum of each origin's (writer's) increments to the counter cell `observed`. A write
/// that resets the counter must include these sums.
std::vector<observed_total> observed_totals_of(const cell& observed,
                                               const cell_map::tag_resolver& dot_of);

/// Cancels the increments that the writer `until.origin` made to the counter cell `target`, up to
/// that writer's log entry `until.number`. `total` is the sum of those increments.
void reset_contribution(cell& target, const dot& until, std::int64_t total,
                        const cell_map::tag_resolver& dot_of);

}  // namespace understudy::crdt
