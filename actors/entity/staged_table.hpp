#pragma once
/// One table of an entity during one run of a handler: an overlay of the handler's changes on the
/// stored rows. Nothing is written before commit(), so a handler that throws changes nothing.
///
/// Each row is a hidden record under the table's id. Clearing a table only retires the id, and a
/// procedure sweeps the old rows later (procedures.hpp). Rows that the handler adds afterwards get
/// a new id, so the sweep cannot erase them.
///
/// A cursor is a tag that names the entity and the table, followed by the row's key in hexadecimal.
/// The cursor does not contain the id, and so outlives a clear(). The tag alone is the cursor of a
/// reader that has found the table empty.

#include "actors/entity/table_access.hpp"
#include "actors/entity/work/outbox.hpp"
#include "runtime/core/records/erased_text_check.hpp"
#include "runtime/core/records/snapshots.hpp"

#include <forward_list>
#include <list>
#include <map>
#include <memory>

namespace understudy::entities {

class staged_table final : public detail::table_access {
 public:
  /// `owner` is the entity's owner_name(). `stored` is empty for a table without stored rows.
  /// Writing a row creates `state`. For `page_bytes_max`, see Invoke.pageBytesMax.
  staged_table(outbox& records, std::string_view owner, detail::staged_state& state,
               std::string name, message::EntitySummary::Table::Reader stored,
               std::size_t page_bytes_max);

  std::uint64_t size() const override { return size_; }
  bool contains(std::string_view key) override { return current(key).has_value(); }
  std::optional<capnp::AnyPointer::Reader> find(std::string_view key) override;
  detail::raw_page read_from(std::string_view cursor, bool is_reverse, std::size_t limit) override;
  detail::raw_page read_between(std::string_view from, std::string_view to,
                                std::size_t limit) override;
  std::string cursor_at(std::string_view key) const override;
  capnp::AnyPointer::Builder edit(std::string_view key) override;
  capnp::AnyPointer::Builder replace(std::string_view key) override;
  std::string next_key() override { return sortable_hex(records_.next_serial()); }
  void erase(std::string_view key) override;
  void trim(std::uint64_t rows_kept) override;
  void clear() override;
  std::uint64_t pin_for_fan_out() override;

  const std::string& name() const { return name_; }
  /// Returns the id of the current rows, or 0 if there are none.
  std::uint64_t id() const { return generations_.back().id; }
  bool has_changes() const {
    return generations_.size() > 1 || !generations_.back().changes.empty();
  }
  /// Returns true if the handler has written a row.
  bool has_edits() const { return !written_.empty(); }
  /// Returns the size of the changes. Throws `rejected` if a row is too large.
  std::size_t check_changes() const;
  /// Throws `rejected` if the handler has taken a page that lacks rows for a whole one.
  void check_pages() const;
  /// Applies write_rules.hpp to the written rows, whose type is `row`, and adds them to `texts`.
  void check_rows(capnp::StructSchema row, erased_text_check& texts);
  /// Writes the changes. Call after the fan-outs have been queued.
  void commit();
  /// Writes the table's entry in the entity's summary.
  void write_summary(message::EntitySummary::Table::Builder out) const;
  bool has_had_rows() const { return size_ > 0 || !highest_erased_.empty(); }

 private:
  struct written_row {
    explicit written_row(capnp::AnyPointer::Reader previous) : replaced(previous) {}

    counted_message_builder message{/*words=*/32};
    capnp::AnyPointer::Reader replaced;  ///< A null pointer for a new row.
    snapshots shown;
  };
  /// The rows under one id.
  struct generation {
    std::uint64_t id = 0;
    bool is_stored = false;  ///< True if the partition may have rows under the id.
    bool is_pinned = false;  ///< True if a fan-out of this handler needs the rows.
    /// The written rows by key. Null stands for an erased row.
    std::map<std::string, written_row*, std::less<>> changes = {};
  };

  /// Like find(), but the result follows later changes.
  std::optional<capnp::AnyPointer::Reader> current(std::string_view key);
  std::optional<capnp::AnyPointer::Reader> load(std::string_view key);
  std::optional<capnp::AnyPointer::Reader> open_row(std::string_view key, record_bytes stored);
  detail::raw_page read(const key_range& keys, std::size_t limit, std::size_t bytes_max);
  void visit_rows(const key_range& keys, const range_visitor& visit);
  std::vector<std::string> first_keys(const key_range& keys, std::size_t count);
  std::string cursor_tag() const;
  bool has_gap_after(const std::string& position);
  capnp::AnyPointer::Builder start_row(std::string_view key,
                                       std::optional<capnp::AnyPointer::Reader> replaced);
  void assign_id();
  void erase_existing(const std::string& key);

  outbox& records_;
  std::string_view owner_;
  detail::staged_state& state_;
  std::string name_;
  std::uint64_t size_;
  std::string highest_erased_;
  std::string last_trimmed_;
  std::size_t page_bytes_max_;
  std::vector<generation> generations_;  ///< The last is the current one.
  // All Readers and Builders stay valid until the handler returns.
  std::vector<capnp::AnyPointer::Reader> loaded_;
  std::vector<record_bytes> copies_;  ///< The bytes of the loaded rows that the store has copied.
  std::forward_list<capnp::FlatArrayMessageReader> readers_;  ///< See root_without_reader().
  std::list<written_row> written_;
  std::list<bool> cut_pages_;      ///< See raw_page::is_end_unnoticed.
  std::list<bool> trimmed_pages_;  ///< See raw_page::is_gap_unnoticed.
  memory_charge charge_;
};

}  // namespace understudy::entities
