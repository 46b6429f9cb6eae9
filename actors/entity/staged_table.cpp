// A row is stored under the table's id, followed by the row's key. clear() starts a new
// *generation* with a new id, so one run of a handler may hold several generations, of which the
// last is current. A *fan-out* sends a message for each row, in the background, and so may still
// need a generation that has been cleared.
//
// A reader that follows a table with a cursor must learn whether rows were erased before it has
// read them. That is a *gap*, and `highest_erased_` serves to detect it.
#include "actors/entity/staged_table.hpp"

#include "actors/entity/operations/procedures.hpp"
#include "runtime/core/records/write_rules.hpp"
#include "runtime/storage/state/ordered_overlay.hpp"

#include <fmt/format.h>
#include <kj/encoding.h>

#include <bit>
#include <cmath>

namespace understudy::detail {

void append_key_part(std::string& key, bool is_negative, std::uint64_t bits) {
  // '-' sorts before '0', and two's complement keeps the order among negative numbers.
  key += is_negative ? '-' : '0';
  key += entities::sortable_hex(bits);
}

void append_key_part(std::string& key, double number) {
  if (std::isnan(number)) throw rejected{"a part of a key is NaN, which has no order"};
  // Flipping the sign bit, and all bits of a negative number, orders IEEE 754 numbers as integers.
  const auto bits = std::bit_cast<std::uint64_t>(number + 0.0);  // Turns -0.0 into 0.0.
  constexpr auto sign_bit = std::uint64_t{1} << 63;
  const bool is_negative = (bits & sign_bit) != 0;
  key += entities::sortable_hex(is_negative ? ~bits : bits | sign_bit);
}

/// The byte 1 ends the text, so a text sorts before its extensions. The byte 2 escapes 0, 1 and 2.
void append_key_part(std::string& key, std::string_view text) {
  for (const char c : text) {
    if (static_cast<unsigned char>(c) <= 2) {
      key += '\2';
      key += static_cast<char>('0' + c);
    } else {
      key += c;
    }
  }
  key += '\1';
}

}  // namespace understudy::detail

namespace understudy::entities {

namespace {

constexpr std::size_t page_rows_max = 10'000;
/// Even with the longest keys, this many deletions stay below the smallest limit of a handler.
constexpr std::uint64_t trimmed_rows_per_read = 1000;
/// The memory that the handler holds for each row that it opens, beside the key and the value.
constexpr std::size_t open_row_bytes = 320;
/// The segment table and the root pointer of a stored row.
constexpr std::size_t row_header_bytes = 2 * sizeof(capnp::word);
/// The length of a table's id in the name of a row.
constexpr std::size_t table_id_bytes = 16;

void check_row_key(const std::string& table, std::string_view key) {
  if (key.empty() || key.size() > detail::entity_key_bytes_max)
    throw rejected{fmt::format("the key of a row of {} has {} bytes, but must have 1 to {}", table,
                               key.size(), detail::entity_key_bytes_max)};
}

/// Returns a key that is greater than every valid key.
std::string end_of_keys() {
  return std::string(detail::entity_key_bytes_max + 1, '\xff');
}

}  // namespace

staged_table::staged_table(outbox& records, std::string_view owner, detail::staged_state& state,
                           std::string name, message::EntitySummary::Table::Reader stored,
                           std::size_t page_bytes_max)
    : records_(records),
      owner_(owner),
      state_(state),
      name_(std::move(name)),
      size_(stored.getSize()),
      highest_erased_(text_of(stored.getHighestErased())),
      last_trimmed_(text_of(stored.getLastTrimmed())),
      page_bytes_max_(page_bytes_max == 0 ? SIZE_MAX : page_bytes_max),
      generations_{{.id = stored.getId(), .is_stored = stored.getId() != 0}} {}

std::optional<capnp::AnyPointer::Reader> staged_table::find(std::string_view key) {
  const auto& changes = generations_.back().changes;
  const auto changed = changes.find(key);
  if (changed == changes.end() || changed->second == nullptr) return current(key);
  return changed->second->shown.show(changed->second->message);
}

std::optional<capnp::AnyPointer::Reader> staged_table::current(std::string_view key) {
  check_row_key(name_, key);

  // The handler sees its own changes before the stored rows.
  const auto& changes = generations_.back().changes;
  const auto changed = changes.find(key);
  if (changed == changes.end()) return load(key);
  if (changed->second == nullptr) return std::nullopt;
  return changed->second->message.getRoot<capnp::AnyPointer>().asReader();
}

std::optional<capnp::AnyPointer::Reader> staged_table::load(std::string_view key) {
  if (!generations_.back().is_stored) return std::nullopt;
  return open_row(key, records_.get(section::row, sortable_hex(id()).append(key)));
}

/// Parses a stored row. Each read counts against the handler's memory budget, which thereby also
/// stops a handler that loops over a huge table.
std::optional<capnp::AnyPointer::Reader> staged_table::open_row(std::string_view key,
                                                                record_bytes stored) {
  charge_.add(open_row_bytes + key.size() + (stored ? stored->size() : 0));
  if (!stored) return std::nullopt;

  auto root = root_without_reader(*stored);
  if (!root) {
    auto& reader = readers_.emplace_front(as_words(*stored), record_reader_options());
    root = reader.getRoot<capnp::AnyPointer>();
  }
  if (stored.is_copy()) copies_.push_back(std::move(stored));
  loaded_.push_back(*root);
  return root;
}

/// Returns the start of each cursor of this table: the last 8 hex digits of a hash of its identity.
std::string staged_table::cursor_tag() const {
  return sortable_hex(key_hash(std::string{owner_} + name_)).substr(8);
}

std::string staged_table::cursor_at(std::string_view key) const {
  check_row_key(name_, key);
  return cursor_tag() + kj::encodeHex(data_of(key)).cStr();
}

detail::raw_page staged_table::read_from(std::string_view cursor, bool is_reverse,
                                         std::size_t limit) {
  key_range keys{"", end_of_keys(), is_reverse};
  bool has_gap = false;
  bool* is_gap_unnoticed = nullptr;

  if (!cursor.empty()) {
    // The cursor comes from a client, so check that it belongs to this table.
    const auto tag = cursor_tag();
    const auto digits = cursor.substr(std::min(cursor.size(), tag.size()));
    const auto key = kj::decodeHex({digits.data(), digits.size()});
    if (!cursor.starts_with(tag) || key.hadErrors || key.size() > detail::entity_key_bytes_max)
      throw rejected{"the cursor does not belong to the table " + name_ +
                     " of this entity; start with an empty cursor"};

    // Continue behind the cursor's row. Appending a zero byte gives the next possible key.
    const std::string position{key.begin(), key.end()};
    if (is_reverse) {
      keys.to = position;
    } else {
      keys.from = position + '\0';
      has_gap = has_gap_after(position);
      // Only after trim() is it certain that rows are missing which no handler has chosen to erase.
      if (has_gap && position < last_trimmed_)
        is_gap_unnoticed = &trimmed_pages_.emplace_back(true);
    }
  }
  auto page = read(keys, limit, page_bytes_max_);

  // Without rows, the reader keeps its position. One who starts at an empty table gets the tag.
  if (page.rows.empty())
    page.cursor = cursor.empty() && !is_reverse ? cursor_tag() : std::string{cursor};
  page.has_gap = has_gap;
  page.is_gap_unnoticed = is_gap_unnoticed;
  return page;
}

/// Returns true if rows behind `position` may have been erased. Suppose that rows 1 to 18 were
/// trimmed. A reader at row 19 or later still finds a row at or before its position, so the
/// trimming has not passed it. A reader at row 18 finds none, but is at the highest erased key, and
/// so has missed nothing. Any other reader, including one from before a clear(), may have missed
/// rows.
bool staged_table::has_gap_after(const std::string& position) {
  return position != highest_erased_ &&
         first_keys({"", position + '\0', /*is_reverse=*/true}, /*count=*/1).empty();
}

detail::raw_page staged_table::read_between(std::string_view from, std::string_view to,
                                            std::size_t limit) {
  return read({std::string{from}, std::string{to}}, limit, SIZE_MAX);
}

detail::raw_page staged_table::read(const key_range& keys, std::size_t limit,
                                    std::size_t bytes_max) {
  if (limit == 0 || limit > page_rows_max)
    throw rejected{fmt::format("a range read of {} needs a limit of 1 to {} rows, but has {}",
                               name_, page_rows_max, limit)};

  // One key beyond the limit tells whether more rows follow. A page has at least one row, however
  // large.
  detail::raw_page page;
  std::size_t bytes = 0;
  bytes_max = std::min(bytes_max, records_.environment().limits().handler_bytes / 4);
  visit_rows(keys, [&](std::string_view key, const value_loader& load_value) {
    page.has_more = page.rows.size() == limit || bytes >= bytes_max;
    if (page.has_more) return false;
    capnp::AnyPointer::Reader row;
    if (generations_.back().changes.contains(key)) {
      row = find(key).value();
      bytes += row.targetSize().wordCount * sizeof(capnp::word);
    } else {
      // A stored row has hardly any holes, so its size spares a walk through its objects.
      auto stored = load_value();
      bytes += stored->size() - std::min(stored->size(), row_header_bytes);
      row = open_row(key, std::move(stored)).value();
    }
    bytes += key.size();
    page.rows.emplace_back(key, row);
    return true;
  });
  if (page.has_more && page.rows.size() < limit)
    page.is_end_unnoticed = &cut_pages_.emplace_back(true);
  if (!page.rows.empty()) page.cursor = cursor_at(page.rows.back().first);
  return page;
}

/// Visits the rows of the range, as the handler sees them with its own changes. A row that the
/// handler has written has no bytes yet, so its loader returns none.
void staged_table::visit_rows(const key_range& keys, const range_visitor& visit) {
  const auto& current = generations_.back();
  const auto load_written = [](std::string_view) { return record_bytes{std::nullopt}; };
  read_through_overlay(current.changes, keys, visit, load_written, [&](const range_visitor& below) {
    if (!current.is_stored) return;
    const auto partition = records_.records().partition().index;
    const auto prefix = hidden_key{partition, section::row, sortable_hex(current.id)}.stored();
    const auto visit_stored = [&](std::string_view stored_key, const value_loader& load_value) {
      // Skipping a row that the handler has erased takes time too, so each key is charged.
      const auto key = stored_key.substr(prefix.size());
      charge_.add(table_id_bytes + key.size());
      return below(key, load_value);
    };
    records_.records().read_range({prefix + keys.from, prefix + keys.to, keys.is_reverse},
                                  visit_stored);
  });
}

/// Returns the first `count` keys that visit_rows() visits. `count` must be at least 1.
std::vector<std::string> staged_table::first_keys(const key_range& keys, std::size_t count) {
  std::vector<std::string> found;
  visit_rows(keys, [&](std::string_view key, const value_loader&) {
    found.emplace_back(key);
    return found.size() < count;
  });
  return found;
}

void staged_table::assign_id() {
  if (id() == 0) generations_.back().id = records_.next_serial();
}

capnp::AnyPointer::Builder staged_table::edit(std::string_view key) {
  auto& changes = generations_.back().changes;
  if (const auto changed = changes.find(key); changed != changes.end() && changed->second)
    return changed->second->message.getRoot<capnp::AnyPointer>();

  // The first edit of a row starts from a copy, so that Readers of the old row stay valid.
  const auto old = current(key);
  auto root = start_row(key, old);
  if (old) root.set(*old);
  return root;
}

capnp::AnyPointer::Builder staged_table::replace(std::string_view key) {
  return start_row(key, current(key));
}

capnp::AnyPointer::Builder staged_table::start_row(
    std::string_view key, std::optional<capnp::AnyPointer::Reader> replaced) {
  charge_.add(open_row_bytes + key.size());
  auto& row = written_.emplace_back(replaced.value_or(capnp::AnyPointer::Reader{}));
  // An entity with rows exists, even if its state is empty.
  if (!state_.exists()) state_.replace().initAsAnyStruct(0, 0);
  assign_id();
  generations_.back().changes[std::string{key}] = &row;
  if (!replaced) ++size_;
  return row.message.getRoot<capnp::AnyPointer>();
}

void staged_table::erase(std::string_view key) {
  if (contains(key)) erase_existing(std::string{key});
}

/// Uses only a part of the handler's limit. Otherwise each handler would fail from the moment at
/// which a release lowers `rows_kept` for a long table.
void staged_table::trim(std::uint64_t rows_kept) {
  const auto bytes_max = records_.environment().limits().handler_bytes / 8;
  key_range rest{"", end_of_keys()};
  for (std::size_t bytes = 0; size_ > rows_kept && bytes < bytes_max;) {
    const auto keys = first_keys(rest, std::min(size_ - rows_kept, trimmed_rows_per_read));
    if (keys.empty()) return;
    for (const auto& key : keys) {
      charge_.add(open_row_bytes + key.size());
      bytes += 2 * request_budget::change_overhead_bytes + key.size();
      erase_existing(key);
    }
    last_trimmed_ = keys.back();
    rest.from = keys.back() + '\0';
  }
}

void staged_table::erase_existing(const std::string& key) {
  generations_.back().changes[key] = nullptr;
  // has_gap_after() needs the highest erased key.
  if (key > highest_erased_) highest_erased_ = key;
  --size_;
}

void staged_table::clear() {
  // The old rows keep their id until a procedure has swept them.
  if (id() != 0) generations_.emplace_back();
  // Every reader must now see a gap, even one that has only ever seen the empty table, and whose
  // position is empty. No reader is at the lowest possible key, so store that one.
  if (has_had_rows()) highest_erased_.assign(1, '\0');
  last_trimmed_.clear();
  size_ = 0;
}

std::uint64_t staged_table::pin_for_fan_out() {
  generations_.back().is_pinned = true;
  assign_id();
  return id();
}

void staged_table::check_pages() const {
  if (std::ranges::count(cut_pages_, true) > 0)
    throw limit_error{
        "the size of the rows has cut a page of " + name_ +
        " short, and the handler has called neither has_more() nor cursor(): ask for fewer rows, "
        "or continue at the cursor"};
  if (std::ranges::count(trimmed_pages_, true) > 0)
    throw limit_error{"trim() has deleted rows of " + name_ +
                      " behind the cursor, and the handler has not called has_gap(): put that flag "
                      "into the reply, or start again with an empty cursor"};
}

void staged_table::check_rows(capnp::StructSchema row, erased_text_check& texts) {
  for (auto& each : written_) {
    const auto written = each.message.getRoot<capnp::AnyPointer>().asReader();
    check_depth(row, each.replaced, written);
    check_kept_fields(row, each.replaced, written, records_.records());
    if (!each.replaced.isNull()) texts.add_stored(row, each.replaced);
    texts.add_output(row, written);
  }
  for (const auto& each : loaded_) texts.add_input(row, each);
}

std::size_t staged_table::check_changes() const {
  const auto row_bytes_max = records_.environment().limits().message_bytes;
  std::size_t total = 0;
  for (const auto& each : generations_)
    for (const auto& [key, row] : each.changes) {
      const auto bytes = row == nullptr ? 0 : size_in_bytes(row->message);
      if (bytes > row_bytes_max)
        throw limit_error{fmt::format("the row {} of {} has {} bytes; the maximum is {}",
                                      quote_key(key), name_, bytes, row_bytes_max)};
      total += 2 * request_budget::change_overhead_bytes + key.size() + bytes;
    }
  return total;
}

void staged_table::commit() {
  for (const auto& each : generations_) {
    const bool is_retired = &each != &generations_.back();

    // The changes before a clear() are written only if a fan-out still has to read them.
    if (!is_retired || each.is_pinned) {
      for (const auto& [key, row] : each.changes) {
        if (row != nullptr)
          records_.put(section::row, sortable_hex(each.id) + key, to_bytes(row->message));
        else
          records_.erase(section::row, sortable_hex(each.id) + key);
      }
    }
    if (is_retired && (each.is_stored || each.is_pinned)) start_sweep(records_, each.id);
  }
}

void staged_table::write_summary(message::EntitySummary::Table::Builder out) const {
  out.setName(name_);
  out.setId(id());
  out.setSize(size_);
  if (!highest_erased_.empty()) out.setHighestErased(data_of(highest_erased_));
  if (!last_trimmed_.empty()) out.setLastTrimmed(data_of(last_trimmed_));
}

}  // namespace understudy::entities
