#pragma once
/// The records of one partition with several writers: a map of multi-value registers (a CRDT) with
/// dotted version vectors. A version of a record survives until a write that has observed the
/// version replaces it.
///
/// The state depends only on the set of applied entries, not on their order, so replicas with equal
/// version vectors hold equal records. There are no tombstones: an erase is a write that adds no
/// version, and the version vector proves which versions the erase has observed. Among concurrent
/// versions (siblings), reads return the winner: the version with the highest timestamp. Ties are
/// broken by node name and then by origin, the random id of the writing replica.
///
/// A record type can declare merge rules for its fields (merge_plan.hpp). Such a record consists of
/// independently merged parts, called cells (cells.hpp). Each cell is a multi-value register of its
/// own.
///
/// A record with one version needs 16 bytes in addition to its key and value. At most 65,520
/// origins can have surviving versions. The class is not thread-safe. Entries and snapshot chunks
/// come from peers and disks, so both are validated. Rejected input changes nothing.

#include <understudy/error.hpp>

#include "actors/replication/multi_writer/crdt/counters/reset_log.hpp"
#include "actors/replication/multi_writer/crdt/sibling_store.hpp"

#include <map>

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
  dot incoming;  ///< Id of the log entry whose application revealed the conflict.
  /// Id of the record version that is concurrent with `incoming`. None if another write had erased
  /// that version.
  dot existing;
  /// True if the conflicting log entry arrived late: the entry's writer had not yet seen some
  /// entries that every replica has applied by now.
  bool is_late = false;
};

enum class apply_outcome : unsigned char {
  applied,
  duplicate,  ///< the entry is a duplicate and was ignored
  /// The entry depends on entries that are not applied yet. Retry after applying those entries.
  missing_dependencies
};

class record_store {
 public:
  // -- reading
  struct winner {
    record_bytes value;  ///< 8-byte aligned; valid until this record is changed
    /// Id of the winning version. A later change stores this id as the version that was read.
    dot id;
    /// How the record is stored. For a record of independently merged parts (`cells`), `value` and
    /// `id` are empty: use cells_of() instead.
    record_form form = record_form::single;
  };
  winner get(std::string_view key) const;
  bool contains(std::string_view key) const { return siblings_.find(key).has_value(); }
  /// See understudy::large_slot_bytes().
  std::size_t large_slot_bytes(std::string_view key) const {
    return siblings_.large_slot_bytes(key);
  }
  /// Prefetches the records with these key_hash() values. See state::prefetch().
  void prefetch(std::span<const std::uint64_t> hashes) const { siblings_.prefetch(hashes); }
  /// Returns all concurrent versions of a record, starting with the version that reads return.
  /// Returns an empty vector for a record whose parts merge independently (see cells_of()).
  std::vector<version> siblings_of(std::string_view key) const;
  /// Returns a canonical encoding of all versions and counter contributions of a record. Replicas
  /// that applied the same entries return the same bytes.
  std::string fingerprint(std::string_view key) const;
  /// Returns the independently merged parts (cells) of a record. A record that merges as a whole
  /// has one cell with the id "".
  cell_map cells_of(std::string_view key) const { return siblings_.read_cells(key); }
  /// See sibling_store::open_cells().
  stored_cells open_cells(std::string_view key) const { return siblings_.open_cells(key); }
  /// Returns the cache of the records that were assembled from their cells. See materialize.hpp.
  record_cache& cache() const { return siblings_.cache(); }
  void share_cache(std::shared_ptr<record_cache> shared) const {
    siblings_.share_cache(std::move(shared));
  }
  cell_map::tag_resolver tag_resolver() const {
    return [this](std::uint64_t tag) { return siblings_.dot_of(tag); };
  }
  struct entry_info {
    dot id;
    std::string_view node;   ///< The node that wrote the entry. Valid until the store changes.
    bool is_stable = false;  ///< True if the vector of set_stable_vector() covers the entry.
  };
  /// Describes the log entry that the tag of a version or contribution identifies.
  entry_info info_of(std::uint64_t tag) const {
    const auto id = siblings_.dot_of(tag);
    return {id, siblings_.writer_of(tag).node, stable_.covers(id)};
  }
  /// Returns the revision of a key that has no record. See absent_revisions.hpp.
  std::uint64_t revision_of_absent(std::string_view key) const {
    return siblings_.absent_keys().revision(key, applied_);
  }
  std::uint64_t size() const { return siblings_.size(); }
  /// What the store holds, and what a snapshot or causal stability would let it drop.
  struct usage_figures {
    std::uint64_t bytes = 0;  ///< The total size of the keys and of all versions.
    /// The origins that have written since the last complete snapshot.
    std::size_t new_origins = 0;
    /// The counter resets that are retained for replicas that may lack them.
    std::size_t resets = 0;
  };
  usage_figures usage() const {
    return {siblings_.bytes(), siblings_.new_writer_count(), reset_log_.size()};
  }
  void read_range(const key_range& range, const range_visitor& visit) const {
    siblings_.read_range(range, visit);
  }
  /// Scans like state::scan(), and calls visit(key, get(key)) for each record.
  template <class F>
  std::uint32_t scan(std::uint32_t first_slot, scan_budget& budget, F&& visit) const {
    return siblings_.scan(first_slot, budget,
                          [&](std::string_view key, const sibling_store::record_summary& found) {
                            visit(key, winner_of(found));
                          });
  }

  /// Returns the version vector of the applied entries. A new local entry uses this vector as its
  /// causal context.
  const version_vector& applied() const { return applied_; }
  /// Returns the base vectors: shared version vectors against which the causal contexts of log
  /// entries are delta-encoded. An entry_batch_reader needs the base vectors for decoding.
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
  /// Sets the version vector of the log entries that every replica has applied. Discards the
  /// records of counter resets and clears that only lagging replicas needed. The vector must be
  /// causally stable: this replica must have applied every entry that a replica wrote before
  /// applying the vector's entries. Counter compaction and expiry rely on this condition.
  void set_stable_vector(const version_vector& stable_vector);
  /// Hands over cleared records for destruction on another thread. See state::release_cleared().
  std::shared_ptr<const void> release_cleared() { return siblings_.release_cleared(); }

  /// Appends one chunk of a snapshot of the records to `out`. The chunk holds one or more whole
  /// hash slots (buckets of keys), starting at `first_slot`, and ends when the chunk reaches
  /// `bytes_max` or `budget` is spent. Returns the first slot of the next chunk, or 0 after the
  /// last chunk. Requires is_consistent().
  std::uint32_t write_chunk(std::uint32_t first_slot, std::size_t bytes_max, scan_budget& budget,
                            std::string& out);
  /// Merges a snapshot chunk into the local records. Chunks may arrive in any order, from several
  /// replicas, and more than once. applied() advances once the merged chunks cover every hash slot
  /// (bucket of keys). `conflicts` receives a conflict for each losing sibling of the merged
  /// records.
  status merge_chunk(std::string_view chunk, std::vector<conflict>* conflicts = nullptr);
  /// Returns false while a partly merged snapshot has left some records newer than the version
  /// vector applied(). Callers must not read or write records until the log entries up to the
  /// newest snapshot chunk's version vector are applied.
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
  std::optional<conflict> find_overridden_write(const cell_map& record_cells,
                                                const entry& writer_entry, std::uint64_t tag) const;
  std::optional<conflict> find_undone_removal(const entry& writer_entry, std::string_view key,
                                              const cell_delta& delta) const;
  void record_removals(const entry& writer_entry, std::string_view key, const cell_delta& delta,
                       const cell_map& after);
  void record_resets(const entry& writer_entry, std::string_view key, const cell_delta& delta);
  void add_base_vector(const entry& writer_entry);
  void apply_clear(const entry& writer_entry, bool context_covers_all,
                   std::vector<conflict>* conflicts);
  /// Returns true if the record `key` already reflects the log entry `id`, because the entry was
  /// applied or was included in a merged snapshot chunk.
  bool slot_covers(std::string_view key, const dot& id) const;
  void write_record(std::string_view key, const sibling_store::record_summary& summary,
                    std::vector<sibling>& versions, std::string& out);
  void encode_resets(std::uint32_t begin, std::uint32_t end, std::string& out) const;
  void decode_reset(varint_reader& in, decoded_chunk& chunk);
  std::uint64_t local_tag(const decoded_chunk& from, std::uint64_t writer_index,
                          std::uint64_t number);
  void read_record(varint_reader& in, decoded_chunk& chunk);
  result<decoded_chunk> decode_chunk(std::string_view bytes);
  void merge_record(std::string_view key, cell_map& remote, const version_vector& remote_seen,
                    std::vector<conflict>* conflicts);
  void append_sibling_conflicts(std::string_view key, std::vector<conflict>& out) const;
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
  /// For each writer, the last log entry that erased all records. Dropped once every replica has
  /// applied that entry.
  version_vector clears_;
  /// For a hash of a key and a cell id, each writer's last log entry that has emptied that cell. A
  /// removal leaves no tombstone, so only this shows a conflict with it. Dropped like `clears_`.
  std::map<std::pair<std::size_t, origin_id>, std::uint64_t> removals_;
  /// For each hash slot (bucket of keys), the version vector of the snapshot chunks that were
  /// merged into the slot, or null if there were none. Empty while is_consistent() is true.
  std::vector<std::shared_ptr<const version_vector>> slot_contexts_;
  /// Version vector of all log entries that any merged snapshot chunk includes.
  version_vector ahead_union_;
};

/// Returns the range [begin, end) of the slots of a valid chunk from record_store::write_chunk().
std::pair<std::uint64_t, std::uint64_t> slots_of_chunk(std::string_view chunk);

/// Returns the entries that a snapshot chunk includes, or nullopt if the chunk is malformed.
std::optional<version_vector> vector_of_chunk(std::string_view chunk);

}  // namespace understudy::crdt
