#pragma once
/// Stores the surviving versions (siblings) of CRDT records in an in-memory key-value state. This
/// class is the storage layer of record_store (records.hpp), which implements the merge rules.
///
/// Each record starts with a 16-byte header and has one of three layouts:
/// - One version: [timestamp u64][tag u64][value].
/// - Several versions: [count u64][siblings_tag], then for each version, winner first, [timestamp
///   u64][tag u64][length u64][value, padded to a multiple of 8 bytes].
/// - Independently merged cells: [0][cells_tag][cells with their index, see stored_cells.hpp].
///
/// A tag identifies the log entry that wrote a version. The upper 16 bits identify the entry's
/// origin (writing replica), as an index into this store's writer table. The lower 48 bits are the
/// number that the origin gave the entry. The writer table is garbage-collected by mark and sweep.
/// While a snapshot scans the records, the scan marks each origin that has a surviving version. A
/// complete scan then frees the indexes of the unmarked origins.

#include "actors/replication/multi_writer/crdt/absent_revisions.hpp"
#include "actors/replication/multi_writer/crdt/cells.hpp"
#include "actors/replication/multi_writer/crdt/record_cache.hpp"
#include "actors/replication/multi_writer/crdt/stored_cells.hpp"
#include "runtime/storage/state/state.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace understudy::crdt {

/// The low bits of a tag, which hold the entry's number.
inline constexpr int tag_number_bits = 48;

enum class record_form : unsigned char {
  single,    ///< The record has one version.
  siblings,  ///< The record has several concurrent versions.
  cells      ///< The record consists of cells that merge independently.
};

class sibling_store {
 public:
  struct record_summary {
    /// The version of the record that reads return. For a record of independently merged parts
    /// (cells), the value is the encoding of all cells.
    sibling newest;
    record_form form;
  };
  struct writer {
    origin_id origin;  ///< Id of the writer. None if this element of `writers_` is unused.
    std::string node;
    /// Mark bit for garbage collection of `writers_`: true if this writer has been found in a
    /// record or used since the current snapshot scan began.
    bool referenced = true;
  };

  sibling_store();

  /// Returns a tag, the packed 64-bit id of a log entry that `node` wrote. Adds the entry's origin
  /// (writer) to `writers_` if necessary. Returns nullopt if the origin belongs to another node or
  /// `writers_` is full.
  std::optional<std::uint64_t> make_tag(const dot& entry, std::string_view node);
  dot dot_of(std::uint64_t tag) const { return {writer_of(tag).origin, tag & dot_number_max}; }
  const writer& writer_of(std::uint64_t tag) const { return writers_[tag >> tag_number_bits]; }
  const std::vector<writer>& writers() const { return writers_; }

  /// Returns the record's form and winning version, or nullopt if the record does not exist.
  std::optional<record_summary> find(std::string_view key) const;
  /// Replaces the contents of `out` with the record's versions, winner first. Must not be called
  /// for a record of cells.
  void read(std::string_view key, std::vector<sibling>& out) const;
  /// Returns the cells of a record of any form. A single-value record yields one cell with the
  /// empty id.
  cell_map read_cells(std::string_view key) const;
  /// Like read_cells(), but decodes a cell only on demand. Copies a record that has whole versions.
  stored_cells open_cells(std::string_view key) const;
  /// Sorts `siblings` newest first and stores the siblings as the record's only versions. An empty
  /// vector erases the record. The values may point into the stored record.
  void write(std::string_view key, std::vector<sibling>& siblings);
  void write(std::string_view key, const sibling& version);
  void write(std::string_view key, cell_map& record_cells);
  /// Replaces the cells `ids` of a record of cells with `changed`, and keeps the others. `ids` must
  /// be sorted, and include whole_record_cell_id.
  void write(std::string_view key, cell_map& changed, std::span<const std::string> ids);
  void clear();
  /// Returns the revisions of absent keys. This store reports every erased record to the table.
  absent_revisions& absent_keys() const { return absent_keys_; }
  /// Returns the cache of assembled records. This store frees the copy of each erased record.
  record_cache& cache() const { return *cache_; }
  /// Replaces the cache by one that other stores on the same thread may use too.
  void share_cache(std::shared_ptr<record_cache> shared) const { cache_ = std::move(shared); }

  std::uint64_t size() const { return state_->size(); }
  std::uint64_t bytes() const { return state_->bytes(); }
  /// See understudy::large_slot_bytes().
  std::size_t large_slot_bytes(std::string_view key) const;
  /// Prefetches the records with these key_hash() values. See state::prefetch().
  void prefetch(std::span<const std::uint64_t> hashes) const;
  /// Scans like state::scan(), and calls visit(key, record_summary) for each record.
  template <class F>
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget, F&& visit) const {
    return state_->scan(first_slot, budget, [&](std::string_view key, std::string_view bytes) {
      visit(key, decode_summary(bytes));
    });
  }
  void read_range(const key_range& range, const range_visitor& visit) const {
    state_->read_range(range, visit);
  }
  std::shared_ptr<const void> release_cleared() { return state_->release_cleared(); }

  // -- garbage collection of the writer table during a snapshot scan, which starts at slot 0
  /// Marks the writer of `tag` as still referenced by a record.
  void mark_referenced(std::uint64_t tag) { writers_[tag >> tag_number_bits].referenced = true; }
  void begin_chunk(std::uint32_t first_slot);
  /// Ends the scan of the records for one snapshot chunk. `next_slot` is the hash slot at which the
  /// scan resumes, or 0 if all records were scanned. A complete scan removes from `writers_` every
  /// writer that no record references.
  void end_chunk(std::uint32_t first_slot, std::uint32_t next_slot);
  /// Returns the number of origins that were added since the last complete snapshot scan.
  std::size_t new_writer_count() const { return new_writer_count_; }

 private:
  static constexpr std::uint64_t siblings_tag = std::uint64_t{0xffff} << tag_number_bits;
  static constexpr std::uint64_t cells_tag = std::uint64_t{0xfffe} << tag_number_bits;

  static record_summary decode_summary(std::string_view bytes);
  static void decode_siblings(std::string_view bytes, std::vector<sibling>& out);
  std::optional<std::size_t> intern_origin(origin_id origin, std::string_view node);
  void sort_newest_first(std::vector<sibling>& siblings) const;
  void erase(std::string_view key);
  void apply_change(const state_change& change) { state_->apply({&change, 1}, {}); }

  std::unique_ptr<state> state_;
  mutable absent_revisions absent_keys_;  ///< Mutable because a lookup changes no record.
  mutable std::shared_ptr<record_cache> cache_ =
      std::make_shared<record_cache>();  ///< Mutable for the same reason.
  std::vector<writer> writers_;
  std::vector<std::uint16_t> free_indexes_;  ///< Unused indexes of writers_.
  /// The writer index that make_tag() used last. Consecutive entries usually share an origin.
  std::size_t last_index_ = 0;
  /// The hash slot (bucket of keys) at which the scan of the records for a snapshot resumes, or 0
  /// if no scan is in progress.
  std::uint32_t scanned_to_ = 0;
  std::size_t new_writer_count_ = 0;
  /// Maps an origin to the origin's index in writers_.
  std::unordered_map<std::uint64_t, std::uint16_t> writer_indexes_;
  std::string buffer_;  ///< Scratch space for encoding a record.
};

}  // namespace understudy::crdt
