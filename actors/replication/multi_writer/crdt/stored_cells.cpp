// A *position* counts the cells of a record from 0, and an *offset* counts their bytes.
#include "actors/replication/multi_writer/crdt/stored_cells.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <utility>

namespace understudy::crdt {
namespace {

/// Suffices, because the in-memory state limits a record to 4 GiB.
using cell_offset = std::uint32_t;

/// Returns the first position below `size` for which `is_before` is false, or else `size`.
template <class Predicate>
std::size_t search_position(std::size_t size, const Predicate& is_before) {
  std::size_t low = 0;
  std::size_t high = size;
  while (low < high) {
    const auto middle = low + (high - low) / 2;
    if (is_before(middle))
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

}  // namespace

// -- Writing

/// Appends the layout of `count` cells to a string. The cells must arrive in the order of their
/// ids.
class stored_cells::writer {
 public:
  writer(std::size_t count, std::string& out) : out_(out), count_(count) {
    put_varint(count, out_);
    first_cell_ = out_.size();
    offsets_.reserve(count);
  }

  void add(const cell& next) {
    offsets_.push_back(static_cast<cell_offset>(out_.size() - first_cell_));
    next.encode(out_);
  }

  /// Adds the cells at the positions [begin, end) of `source`, without decoding them.
  void copy(const stored_cells& source, std::size_t begin, std::size_t end) {
    if (begin == end) return;
    const auto first = offsets_.size();
    offsets_.resize(first + end - begin);
    std::memcpy(&offsets_[first], source.index_.data() + begin * sizeof(cell_offset),
                (end - begin) * sizeof(cell_offset));

    // The cells all move by the same distance. If they move to the front, the sums wrap around.
    const auto shift = static_cast<cell_offset>(out_.size() - first_cell_ - offsets_[first]);
    if (shift != 0)
      for (auto& offset : std::span{offsets_}.subspan(first)) offset += shift;
    out_.append(source.bytes_at(begin, end - begin));
  }

  void finish() {
    ensure(offsets_.size() == count_, offsets_.size(), count_);
    out_.append(reinterpret_cast<const char*>(offsets_.data()), count_ * sizeof(cell_offset));
  }

 private:
  std::string& out_;
  std::size_t count_;
  std::size_t first_cell_ = 0;  ///< Where the first cell starts in `out_`.
  std::vector<cell_offset> offsets_;
};

void stored_cells::encode(const cell_map& cells, std::string& out) {
  writer layout{cells.items().size(), out};
  for (const auto& each : cells.items()) layout.add(each);
  layout.finish();
}

void stored_cells::encode_replaced(std::span<const std::string> ids, const cell_map& replacements,
                                   std::string& out) const {
  writer layout{size() - count_of(ids) + replacements.items().size(), out};
  std::size_t position = 0;
  for (const auto& id : ids) {
    // Keep the cells before this id, and skip the one that has it.
    const auto next = lower_bound(id);
    layout.copy(*this, position, next);
    position = next < size() && id_at(next) == id ? next + 1 : next;
    if (const auto* replacement = replacements.find(id)) layout.add(*replacement);
  }
  layout.copy(*this, position, size());
  layout.finish();
}

// -- Reading

stored_cells::stored_cells(pinned_bytes stored) : stored_(std::move(stored)) {
  auto remaining = stored_.bytes;
  const auto index_bytes = varint_reader{remaining}.varint() * sizeof(cell_offset);
  ensure(index_bytes <= remaining.size(), index_bytes, remaining.size());
  encoded_ = stored_.bytes.substr(0, stored_.bytes.size() - index_bytes);
  cells_ = remaining.substr(0, remaining.size() - index_bytes);
  index_ = remaining.substr(cells_.size());
}

std::optional<cell> stored_cells::find(std::string_view id) const {
  const auto position = position_of(id);
  if (!position) return std::nullopt;
  return cell_at(*position);
}

std::optional<sibling> stored_cells::newest_version(std::string_view id) const {
  if (const auto own = position_of(id))
    if (const auto version = newest_version_at(*own)) return version;
  const auto fallback = position_of(fallback_id(id));
  return fallback ? newest_version_at(*fallback) : std::nullopt;
}

cell_map stored_cells::select(std::span<const std::string> ids) const {
  cell_map selected;
  for (const auto& id : ids)
    if (const auto position = position_of(id)) selected.items().push_back(cell_at(*position));
  return selected;
}

cell_map stored_cells::decode_all() const {
  cell_map all;
  all.items().reserve(size());
  for (std::size_t position = 0; position < size(); ++position)
    all.items().push_back(cell_at(position));
  return all;
}

std::vector<std::string_view> stored_cells::ids_below(std::string_view prefix) const {
  std::vector<std::string_view> ids;
  const auto end = end_of_prefix(prefix);
  for (auto position = lower_bound(prefix); position < end; ++position)
    ids.push_back(id_at(position));
  return ids;
}

std::vector<cell_value> stored_cells::values_below(std::string_view prefix) const {
  const auto begin = lower_bound(prefix);
  const auto end = end_of_prefix(prefix);
  std::vector<cell_value> values;
  values.reserve(end - begin);
  for (auto position = begin; position < end; ++position)
    if (const auto version = newest_version_at(position))
      values.push_back({id_at(position), version->value});
  return values;
}

std::vector<std::string_view> stored_cells::differences_from(const stored_cells& other) const {
  std::vector<std::string_view> ids;
  std::size_t here = 0;
  std::size_t there = 0;

  // Exponential search: compare twice as many cells at once after each match, so that a long
  // stretch of equal cells takes only a few comparisons of bytes.
  std::size_t run = 1;
  while (here < size() && there < other.size()) {
    run = std::min({run, size() - here, other.size() - there});
    if (bytes_at(here, run) == other.bytes_at(there, run)) {
      here += run;
      there += run;
      run *= 2;
    } else if (run > 1) {
      run = 1;
    } else {
      const auto id = std::min(id_at(here), other.id_at(there));
      ids.push_back(id);
      if (id_at(here) == id) ++here;
      if (other.id_at(there) == id) ++there;
    }
  }

  for (; here < size(); ++here) ids.push_back(id_at(here));
  for (; there < other.size(); ++there) ids.push_back(other.id_at(there));
  return ids;
}

// -- The index

std::size_t stored_cells::size() const {
  return index_.size() / sizeof(cell_offset);
}

/// Accepts the position size(), which stands for the end of the last cell.
std::size_t stored_cells::offset_at(std::size_t position) const {
  if (position == size()) return cells_.size();
  cell_offset offset = 0;
  std::memcpy(&offset, index_.data() + position * sizeof offset, sizeof offset);
  return offset;
}

/// Returns the encoding of `count` cells, from `position` on.
std::string_view stored_cells::bytes_at(std::size_t position, std::size_t count) const {
  const auto offset = offset_at(position);
  return cells_.substr(offset, offset_at(position + count) - offset);
}

std::string_view stored_cells::id_at(std::size_t position) const {
  auto remaining = cells_.substr(offset_at(position));
  return varint_reader{remaining}.text();
}

cell stored_cells::cell_at(std::size_t position) const {
  auto remaining = bytes_at(position);
  varint_reader in{remaining};
  auto decoded = cell::decode(in);
  ensure(in.ok() && in.at_end(), position);
  return decoded;
}

/// Reads only the front of the cell, and so allocates nothing. See cell::encode() for the format.
std::optional<sibling> stored_cells::newest_version_at(std::size_t position) const {
  auto remaining = cells_.substr(offset_at(position));
  varint_reader in{remaining};
  (void)in.text();
  if (in.varint() == 0) return std::nullopt;
  return read_sibling(in);
}

std::size_t stored_cells::lower_bound(std::string_view id) const {
  return search_position(size(), [&](std::size_t position) { return id_at(position) < id; });
}

/// Returns the position after the cells whose ids start with `prefix`.
std::size_t stored_cells::end_of_prefix(std::string_view prefix) const {
  return search_position(size(), [&](std::size_t position) {
    return id_at(position).substr(0, prefix.size()) <= prefix;
  });
}

std::optional<std::size_t> stored_cells::position_of(std::string_view id) const {
  const auto position = lower_bound(id);
  if (position == size() || id_at(position) != id) return std::nullopt;
  return position;
}

/// Returns how many of the cells `ids` exist.
std::size_t stored_cells::count_of(std::span<const std::string> ids) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(ids, [this](const std::string& id) { return contains(id); }));
}

}  // namespace understudy::crdt
