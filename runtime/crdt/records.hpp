#pragma once
/// The records of one partition with several writers: a map of multi-value registers (a CRDT) with
/// dotted version vectors. A version of a record survives until a write that has observed the
/// version replaces it.
///
/// The state depends only on the set of applied entries, not on their order, so replicas with equal
/// version vectors hold equal records. There are no tombstones: an erase is a write that adds no
/// version, and the version vector proves which versions the erase has observed. Among concurrent
/// versions (siblings), reads return the winner: the highest timestamp, then node name, then
/// origin.
///
/// A record whose type declares merge rules (merge_plan.hpp) consists of cells. Each cell follows
/// the same rule (cells.hpp).
///
/// A record with one version needs 16 bytes in addition to its key and value. At most 65,520
/// origins can have surviving versions. The class is not thread-safe. Entries and snapshot chunks
/// come from peers and disks, so both are validated. Rejected input changes nothing.

#include <understudy/error.hpp>

#include "runtime/crdt/reset_log.hpp"
#include "runtime/crdt/sibling_store.hpp"

namespace understudy::crdt {

class varint_reader;

struct version {
  dot id;
  crdt::hlc_timestamp timestamp;
  std::string node;  ///< the node that wrote the version
  std::string value;
};

/// The ways in which two concurrent writes of a record can conflict.
enum class conflict_kind : unsigned char {
  created_both,
  updated_both,
  erased_updated,
  cleared_updated
};

struct conflict {
  conflict_kind kind;
  std::string key;
  dot incoming;   ///< the entry that was applied
  dot existing;   ///< the concurrent version; none if another write had erased that version
  dot winner_id;  ///< the winning version; none if the record no longer exists
  /// True if the applied entry's context does not cover the stable vector (the entries that every
  /// replica has applied), which means that the entry is old.
  bool is_late = false;
};

enum class apply_outcome : unsigned char {
  applied,
  duplicate,            ///< the entry is a duplicate and was ignored
  missing_dependencies  ///< causal dependencies are missing: apply the entry again after them
};

class record_store {
 public:
  // -- reading
  struct winner {
    record_bytes value;  ///< 8-byte aligned; valid until this record is changed
    dot id;              ///< the version that a later change names as its base
    /// If the form is `cells`, `value` and `id` are empty. Use cells_of() instead.
    record_form form = record_form::single;
  };
  winner get(std::string_view key) const;
  bool contains(std::string_view key) const { return siblings_.find(key).has_value(); }
  /// Prefetches the records with these key_hash() values. See prefetch_keys().
  void prefetch(std::span<const std::uint64_t> hashes) const { siblings_.prefetch(hashes); }
  /// Returns all siblings, the winner first. Returns nothing for a record of cells.
  std::vector<version> siblings_of(std::string_view key) const;
  /// Returns a canonical encoding of all versions and counter contributions of a record. Replicas
  /// that applied the same entries return the same bytes.
  std::string fingerprint(std::string_view key) const;
  /// Returns the cells of a record. A single-value record has one cell with the id "".
  cell_map cells_of(std::string_view key) const { return siblings_.read_cells(key); }
  cell_map::tag_resolver tag_resolver() const {
    return [this](std::uint64_t tag) { return siblings_.dot_of(tag); };
  }
  std::uint64_t size() const { return siblings_.size(); }
  /// Returns how many origins have written since the last complete snapshot.
  std::size_t new_origin_count() const { return siblings_.new_writer_count(); }
  /// Scans like state::scan(), and calls visit(key, get(key)) for each record.
  template <class F>
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget, F&& visit) const {
    return siblings_.scan(first_slot, budget,
                          [&](std::string_view key, const sibling_store::record_summary& found) {
                            visit(key, winner_of(found));
                          });
  }

  // Returns the version vector of the applied entries. A new local entry uses this vector as its
  // causal context.
  const version_vector& applied() const { return applied_; }
  /// Returns the base vectors, which an entry_batch_reader needs to decode the contexts of entries.
  const crdt::base_vector_set& bases() const { return bases_; }
  /// Returns the highest applied timestamp. The hybrid_clock must observe this timestamp before
  /// issuing a new timestamp.
  hlc_timestamp latest_timestamp() const { return latest_timestamp_; }
  /// Applies a local or remote entry. Appends any conflicts with concurrent writes to `conflicts`.
  /// Fails with `corrupted` if the entry is invalid.
  result<apply_outcome> apply(const entry& incoming, std::vector<conflict>* conflicts = nullptr);
  /// Applies a local entry without the checks of apply(). The entry must be the next entry of its
  /// origin, and the entry's context must equal applied().
  result<apply_outcome> apply_local(const entry& incoming) {
    return apply_changes(incoming, true, nullptr);
  }
  /// Returns true if apply() will accept all remaining entries of `batch`, given that the first
  /// entry is applied. May return false when the check would be expensive.
  bool can_apply_rest(std::span<const entry> batch) const;
  /// Sets the stable vector, which every replica has applied. Discards the metadata that only
  /// lagging replicas needed.
  void set_stable_vector(const version_vector& stable_vector);
  /// Returns how many counter resets are retained for replicas that may not have applied them.
  std::size_t reset_log_size() const { return reset_log_.size(); }
  /// Hands over cleared records for destruction on another thread. See state::release_cleared().
  std::shared_ptr<const void> release_cleared() { return siblings_.release_cleared(); }

  // Appends one snapshot chunk to `out`. The chunk starts at `first_slot`, holds at least one whole
  // hash slot, and ends when the chunk reaches `bytes_max` or the budget is spent. Returns the next
  // slot, or 0 after the last chunk. Requires is_consistent().
  std::uint32_t write_chunk(std::uint32_t first_slot, std::size_t bytes_max, scan_budget& budget,
                            std::string& out);
  /// Merges a snapshot chunk into the local records. Chunks may arrive in any order, from several
  /// replicas, and more than once. applied() advances once every slot has received a chunk.
  /// `conflicts` receives only conflicts in records that both sides still hold.
  status merge_chunk(std::string_view chunk, std::vector<conflict>* conflicts = nullptr);
  /// Returns false while merged chunks have put some slots ahead of applied(). Callers must not
  /// read or write records until the entries up to the newest chunk's version vector are applied.
  bool is_consistent() const { return slot_contexts_.empty(); }

 private:
  struct decoded_chunk;

  winner winner_of(const sibling_store::record_summary& found) const;
  result<apply_outcome> apply_changes(const entry& incoming, bool context_covers_all,
                                      std::vector<conflict>* conflicts);
  status decode_merges(const entry& incoming);
  void change_value(const entry& writer_entry, const change& record_change, std::uint64_t tag,
                    std::vector<conflict>* conflicts);
  void apply_to_cells(const entry& writer_entry, const change& record_change,
                      const cell_delta* delta, std::uint64_t tag, std::vector<conflict>* conflicts);
  std::optional<conflict> find_cell_conflict(const cell_map& record_cells,
                                             const entry& writer_entry, std::uint64_t tag) const;
  void record_resets(const entry& writer_entry, std::string_view key, const cell_delta& delta);
  void add_base_vector(const entry& writer_entry);
  void apply_clear(const entry& writer_entry, bool context_covers_all,
                   std::vector<conflict>* conflicts);
  /// Returns true if the key's slot has seen the entry, through applied_ or through a merged chunk.
  bool slot_covers(std::string_view key, const dot& id) const;
  void encode_resets(std::uint32_t begin, std::uint32_t end, std::string& out) const;
  void decode_reset(varint_reader& in, decoded_chunk& chunk);
  std::uint64_t local_tag(const decoded_chunk& from, std::uint64_t writer_index,
                          std::uint64_t number);
  void read_record(varint_reader& in, decoded_chunk& chunk);
  result<decoded_chunk> decode_chunk(std::string_view bytes);
  void merge_record(std::string_view key, cell_map& remote, const version_vector& remote_seen,
                    std::vector<conflict>* conflicts);
  std::optional<conflict> find_merge_conflict(std::string_view key, const cell_map& local,
                                              const cell_map& remote,
                                              const version_vector& remote_seen) const;
  void merge_cell(std::string_view key, cell& local, const cell& remote,
                  const version_vector& remote_seen) const;
  void advance_slots(const decoded_chunk& merged);
  void finish_merge_if_complete();

  sibling_store siblings_;
  version_vector applied_;
  crdt::base_vector_set bases_;
  hlc_timestamp latest_timestamp_;
  std::vector<sibling> scratch_siblings_;  ///< versions of the record that is being changed
  std::vector<cell_delta> deltas_;         ///< cell changes of the entry that is being applied
  std::string chunk_buffer_;               ///< reused between the chunks of a snapshot
  version_vector stable_;                  ///< entries that every replica has applied
  reset_log reset_log_;
  version_vector clears_;  ///< each origin's last clear, unless the clear is stable
  /// For each hash slot, the version vector of the merged snapshot chunks, or null. Empty while
  /// is_consistent() is true.
  std::vector<std::shared_ptr<const version_vector>> slot_contexts_;
  version_vector ahead_union_;  ///< Union of the vectors in slot_contexts_.
};

}  // namespace understudy::crdt
