#pragma once
/// The cells of one record as a replica keeps them in memory: encoded, and with an index. A set may
/// have many thousand cells, of which a write touches a few. The index lets a caller find, decode
/// and replace those few, while the others are only copied as bytes.
///
/// The layout is the output of cell_map::encode(), followed by 4 bytes for each cell with its
/// offset from the first cell. The index never reaches a disk or a peer. The versions of each cell
/// are sorted newest first. The bytes are trusted, because this module has written them.

#include "actors/replication/multi_writer/crdt/cells.hpp"
#include "runtime/core/records/record_bytes.hpp"

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

/// The id of a cell, and the value of its newest version.
struct cell_value {
  std::string_view id;
  std::string_view value;
};

/// A view of the layout above. Like the results of its functions, the view is valid until the
/// record changes, unless it is_pinned(). A parameter `ids` is sorted, and has no duplicates.
class stored_cells {
 public:
  /// Represents a record that does not exist.
  stored_cells() = default;
  /// Opens the output of encode() or encode_replaced(). The owner of `stored` may be null.
  explicit stored_cells(pinned_bytes stored);

  /// Appends the layout of `cells` to `out`.
  static void encode(const cell_map& cells, std::string& out);
  /// Appends the layout of this record to `out`, with `replacements` in place of the cells `ids`.
  /// Each replacement must have one of these ids.
  void encode_replaced(std::span<const std::string> ids, const cell_map& replacements,
                       std::string& out) const;

  /// Returns the bytes without the index, which cell_map::decode() can read.
  std::string_view encoded() const { return encoded_; }
  /// Returns the size of the layout.
  std::size_t bytes() const { return stored_.bytes.size(); }
  /// Returns true if this view keeps its bytes allocated and unchanged.
  bool is_pinned() const { return stored_.owner != nullptr; }

  bool contains(std::string_view id) const { return position_of(id).has_value(); }
  /// Returns true if the record has a cell that `ids` does not list.
  bool has_other_than(std::span<const std::string> ids) const { return count_of(ids) < size(); }
  std::optional<cell> find(std::string_view id) const;
  /// See cell_map::newest_version().
  std::optional<sibling> newest_version(std::string_view id) const;
  /// Decodes those of the cells `ids` that exist.
  cell_map select(std::span<const std::string> ids) const;
  cell_map decode_all() const;

  /// Returns the sorted ids that start with `prefix`.
  std::vector<std::string_view> ids_below(std::string_view prefix) const;
  /// Returns the cells that have a version and whose ids start with `prefix`, sorted by id.
  std::vector<cell_value> values_below(std::string_view prefix) const;
  /// Returns the sorted ids of the cells that differ from those of `other`, or that one side lacks.
  std::vector<std::string_view> differences_from(const stored_cells& other) const;

 private:
  class writer;

  std::size_t size() const;
  std::size_t offset_at(std::size_t position) const;
  std::string_view bytes_at(std::size_t position, std::size_t count = 1) const;
  std::string_view id_at(std::size_t position) const;
  cell cell_at(std::size_t position) const;
  std::optional<sibling> newest_version_at(std::size_t position) const;
  std::size_t lower_bound(std::string_view id) const;
  std::size_t end_of_prefix(std::string_view prefix) const;
  std::optional<std::size_t> position_of(std::string_view id) const;
  std::size_t count_of(std::span<const std::string> ids) const;

  pinned_bytes stored_;
  std::string_view encoded_;
  std::string_view cells_;  ///< `encoded_` without the count at its front.
  std::string_view index_;
};

}  // namespace understudy::crdt
