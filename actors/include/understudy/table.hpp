#pragma once
/// Tables: ordered rows that belong to one entity, and that are committed together with its state,
/// messages and timers. A change costs the size of the row, whatever the size of the table.
///
/// @code
///   struct room : understudy::entity<Room> {
///     using tables = understudy::list<understudy::table<Post, "posts">>;
///     using requests = understudy::list<Say, Since>;
///     void on(Say::Reader say) { rows<Post>().append().setText(say.getText()); }
///     void on(Since::Reader since, Posts::Builder out) const {
///       const auto page = rows<Post>().after(since.getCursor(), 100);
///       page.copy_to(out.initPosts(page.size()));
///       out.setCursor(page.cursor());
///     }
///   };
/// @endcode
///
/// A row's key has 1 to 1,024 bytes, and rows are ordered by the bytes of their keys. A serialized
/// row may have at most 1 MiB. Functions throw `rejected` for an invalid key, limit or cursor. All
/// Readers and Builders are valid until the handler returns.

#include <understudy/ref.hpp>

#include "actors/entity/table_access.hpp"

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <vector>

namespace understudy {

/// Declares, in an entity's `tables`, the table `Name` whose rows are the Cap'n Proto struct `Row`.
/// The name is stored, and must never change.
template <class Row, detail::fixed_string Name>
struct table {
  /// The Cap'n Proto struct type of the rows.
  using row_type = Row;
  /// The name of the table.
  static constexpr std::string_view name{Name.text};
};

/// Builds a row's key that sorts by the first part, then by the second part, and so on. A part is
/// an integer, a floating-point number or a text. Use the same kind of part at the same position of
/// all keys of a table. The key is valid text if the parts are.
///
/// @code
///   rows<Score>().edit(understudy::key(points, player));  // -3 < 9 < 10; "al" < "al b" < "ala"
/// @endcode
template <class... Parts>
std::string key(const Parts&... parts) {
  std::string built;
  const auto append = [&built]<class Part>(const Part& part) {
    if constexpr (std::signed_integral<Part>)
      detail::append_key_part(built, part < 0, static_cast<std::uint64_t>(part));
    else if constexpr (std::unsigned_integral<Part>)
      detail::append_key_part(built, false, part);
    else if constexpr (std::floating_point<Part>)
      detail::append_key_part(built, static_cast<double>(part));
    else
      detail::append_key_part(built, std::string_view{text_view{part}});
  };
  (append(parts), ...);
  return built;
}

/// One row of a row_page.
template <class Row>
struct row {
  /// The key of the row.
  std::string key;
  /// The content of the row.
  typename Row::Reader value;
};

/// The result of a range read: a vector of rows in the order of reading. A page ends early once its
/// rows have 4 MiB, or sooner if a stream needs smaller events. The handler then fails, unless it
/// calls has_more() or cursor().
template <class Row>
class row_page {
 public:
  /// @internal Gives the rows of `page` their type.
  explicit row_page(detail::raw_page page)
      : cursor_(std::move(page.cursor)),
        has_more_(page.has_more),
        has_gap_(page.has_gap),
        is_end_unnoticed_(page.is_end_unnoticed),
        is_gap_unnoticed_(page.is_gap_unnoticed) {
    rows_.reserve(page.rows.size());
    for (auto& [key, value] : page.rows)
      rows_.push_back({std::move(key), value.template getAs<Row>()});
  }

  /// Returns an iterator to the first row.
  auto begin() const { return rows_.begin(); }
  /// Returns the end of the rows.
  auto end() const { return rows_.end(); }
  /// Returns the number of rows.
  unsigned size() const { return static_cast<unsigned>(rows_.size()); }
  /// Returns true if the page has no row.
  bool empty() const { return rows_.empty(); }
  /// Returns the row at `index`. Throws std::out_of_range if there is none.
  row<Row> operator[](unsigned index) const { return rows_.at(index); }
  /// Returns the position of the last row, or the position at which an empty page has started.
  std::string cursor() const {
    notice(is_end_unnoticed_);
    return cursor_;
  }
  /// Returns true if the range has further rows.
  bool has_more() const {
    notice(is_end_unnoticed_);
    return has_more_;
  }
  /// For table_reader::after(): returns true if the given cursor lies before the start of the
  /// table, so that the reader may have missed deleted rows. A table that has been empty keeps no
  /// record of its former rows, so all their cursors have a gap. An empty cursor never has a gap.
  /// If trim() has caused the gap, the handler fails unless it calls this function.
  bool has_gap() const {
    notice(is_gap_unnoticed_);
    return has_gap_;
  }
  /// Copies the rows into `list`.
  /// @throws std::invalid_argument unless `list` has size() elements.
  void copy_to(typename capnp::List<Row>::Builder list) const {
    if (list.size() != size())
      throw std::invalid_argument{"copy_to() needs a list that was initialized with page.size()"};
    for (unsigned i = 0; i < size(); ++i) list.setWithCaveats(i, rows_[i].value);
  }

 private:
  static void notice(bool* is_unnoticed) {
    if (is_unnoticed != nullptr) *is_unnoticed = false;
  }

  std::vector<row<Row>> rows_;
  std::string cursor_;
  bool has_more_;
  bool has_gap_;
  bool* is_end_unnoticed_;
  bool* is_gap_unnoticed_;
};

/// Reads one table, including the changes that the running handler has made. See entity::rows().
///
/// A range read returns at most `limit` rows, where `limit` is 1 to 10,000. A *cursor* is a text
/// that names a position in one table, whether or not a row is there. Clients may store cursors.
template <class Row>
class table_reader {
 public:
  /// @internal Wraps `access`.
  explicit table_reader(detail::table_access& access) : access_(&access) {}

  /// Returns the number of rows, in constant time.
  std::uint64_t size() const { return access_->size(); }
  /// Returns true if the row `key` exists.
  bool contains(text_view key) const { return access_->contains(key); }
  /// Returns the row `key`, or the default values of `Row` if there is no such row.
  typename Row::Reader read(text_view key) const {
    return access_->find(key).value_or(capnp::AnyPointer::Reader{}).template getAs<Row>();
  }
  /// Returns the rows after `cursor` in ascending order. An empty cursor stands for the start.
  row_page<Row> after(text_view cursor, std::size_t limit) const {
    return row_page<Row>{access_->read_from(cursor, /*is_reverse=*/false, limit)};
  }
  /// Returns the rows before `cursor` in descending order. An empty cursor stands for the end.
  row_page<Row> before(text_view cursor, std::size_t limit) const {
    return row_page<Row>{access_->read_from(cursor, /*is_reverse=*/true, limit)};
  }
  /// Returns the rows whose keys are at least `from` and less than `to`, in ascending order.
  row_page<Row> between(text_view from, text_view to, std::size_t limit) const {
    return row_page<Row>{access_->read_between(from, to, limit)};
  }
  /// Returns the cursor of the position `key`.
  std::string cursor_at(text_view key) const { return access_->cursor_at(key); }

  /// @internal Explains that a range read needs a limit.
  template <class Unused = void>
  void after(text_view = {}) const {
    static_assert(!std::is_void_v<Unused>, "a range read needs a limit, as in after(cursor, 100)");
  }
  /// @internal Explains that a range read needs a limit.
  template <class Unused = void>
  void before(text_view = {}) const {
    static_assert(!std::is_void_v<Unused>, "a range read needs a limit, as in before(cursor, 100)");
  }
  /// @internal Returns the untyped table.
  detail::table_access& access() const { return *access_; }

 private:
  detail::table_access* access_;
};

/// Reads and changes one table. Writing a row creates the entity, as entity::edit() does.
template <class Row>
class table_writer : public table_reader<Row> {
 public:
  using table_reader<Row>::table_reader;

  /// Returns a Builder for changing the row `key`. Creates the row if it does not exist.
  typename Row::Builder edit(text_view key) const {
    return this->access().edit(key).template getAs<Row>();
  }
  /// Sets the row `key` to a copy of `value`, and returns the Builder of the copy. Earlier Readers
  /// and Builders keep referring to the replaced row.
  typename Row::Builder edit(text_view key, typename Row::Reader value) const {
    auto root = this->access().replace(key);
    root.template setAs<Row>(value);
    return root.template getAs<Row>();
  }
  /// Adds a row whose key is higher than all earlier results of next_key(), and returns its
  /// Builder.
  typename Row::Builder append() const { return edit(next_key()); }
  /// Returns a new key of 16 characters for edit(), if the handler needs the key of an appended
  /// row. The keys ascend, also after the entity was erased.
  std::string next_key() const { return this->access().next_key(); }
  /// Deletes the row `key`, if it exists.
  void erase(text_view key) const { this->access().erase(key); }
  /// Deletes the first rows until `rows_kept` are left. One call deletes at most about 15,000 rows,
  /// so that a long table cannot make the handler exceed its limits. See row_page::has_gap().
  void trim(std::uint64_t rows_kept) const { this->access().trim(rows_kept); }
  /// Deletes all rows at once. Their memory is freed in the background.
  void clear() const { this->access().clear(); }
};

}  // namespace understudy
