#pragma once
/// The records of one partition with several writers: a map of multi-value registers (a CRDT) with
/// dotted version vectors. A version of a record survives until a write that had seen the version
/// replaces it.
///
/// The state depends only on the set of applied entries, not on their order, so replicas with equal
/// version vectors hold equal records. There are no tombstones: an erase is a write that adds no
/// version, and the version vector proves which versions the erase had seen. Among concurrent
/// versions (siblings), reads return the winner: the highest stamp, then node name, then origin.
///
/// A record whose type declares merge rules (merge_plan.hpp) consists of cells. Each cell follows
/// the same rule (cells.hpp).
///
/// A record with one version needs 16 bytes in addition to its key and value. At most 65,520
/// origins can have surviving versions. The class is not thread-safe. Entries and snapshot chunks
/// come from peers and disks, so they are validated; rejected input changes nothing.

#include "runtime/error.hpp"
#include "runtime/versions/living.hpp"
#include "runtime/versions/taken.hpp"

namespace us::versions {

class number_reader;

struct version {
  dot id;
  versions::stamp stamp;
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
  dot arrived;  ///< the entry that was applied
  dot met;      ///< the concurrent version; none if another write had erased that version
  dot shown;    ///< the winning version; none if the record no longer exists
  /// True if the applied entry had not seen the stable vector, which means that the entry is old.
  bool late = false;
};

enum class verdict : unsigned char {
  applied,
  known,  ///< the entry is a duplicate and was ignored
  early   ///< causal dependencies are missing: apply the entry again after them
};

class records {
 public:
  // -- reading
  struct shown {
    record_bytes value;                   ///< 8-byte aligned; valid until this record is changed
    dot id;                               ///< the version that a later change names as its base
    record_form form = record_form::one;  ///< for `parts`, value and id are empty: use parts()
  };
  shown get(std::string_view key) const;
  bool has(std::string_view key) const { return living_.find(key).has_value(); }
  /// Prefetches the records with these key_hash() values. See expect_lookups().
  void expect(std::span<const std::uint64_t> hashes) const { living_.expect(hashes); }
  /// Returns all siblings, the winner first. Returns nothing for a record of cells.
  std::vector<version> all(std::string_view key) const;
  /// Returns a canonical encoding of all versions and counter contributions of a record. Replicas
  /// that applied the same entries return the same bytes.
  std::string content(std::string_view key) const;
  /// Returns the cells of a record. A single-value record has one cell with the id "".
  cells cells_of(std::string_view key) const { return living_.read_cells(key); }
  cells::id_of ids() const {
    return [this](std::uint64_t tag) { return living_.id(tag); };
  }
  std::uint64_t size() const { return living_.size(); }
  /// Returns how many origins have written since the last complete snapshot.
  std::size_t new_origins() const { return living_.new_writers(); }
  /// Scans like state::walk(), and calls f(key, get(key)) for each record.
  template <class F>
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, F&& f) const {
    return living_.scan(from, budget, [&](std::string_view key, const living_records::held& found) {
      f(key, shown_of(found));
    });
  }

  // -- writing
  /// Returns the version vector of the applied entries. A new local entry uses this vector as
  /// `seen`.
  const vector& applied() const { return applied_; }
  /// Returns the landmarks, which a bundle_reader needs to decode version vectors.
  const versions::landmarks& landmarks() const { return landmarks_; }
  /// Returns the highest applied stamp. The stamp_clock must observe this stamp before it issues
  /// the next.
  stamp latest() const { return latest_; }
  /// Applies a local or remote entry. Appends the concurrent writes that the entry meets to
  /// `conflicts`.
  result<verdict> apply(const entry& next, std::vector<conflict>* conflicts = nullptr);
  /// Applies a local entry without the checks of apply(). The entry must be the next of its origin,
  /// and its `seen` must equal applied().
  result<verdict> apply_own(const entry& next) { return apply_changes(next, true, nullptr); }
  /// Returns true if apply() will accept all remaining entries of `bundle`, given that the first
  /// entry is applied. May return false when the check would be expensive.
  bool can_apply_rest(std::span<const entry> bundle) const;
  /// Sets the stable vector, which every replica has applied. Discards the metadata that only
  /// lagging replicas needed.
  void have_all(const vector& everywhere);
  /// Returns how many counter resets are retained for replicas that may not have applied them.
  std::size_t taken() const { return taken_.size(); }
  /// See state::take_cleared().
  std::shared_ptr<const void> take_cleared() { return living_.take_cleared(); }

  // -- snapshots in chunks, concurrent with writes
  /// Appends one chunk to `to`. The chunk starts at slot `from`, holds at least one whole slot, and
  /// ends when it reaches `bytes_max` or the budget is spent. Returns the next slot, or 0 after the
  /// last chunk. Requires settled().
  std::uint32_t copy(std::uint32_t from, std::size_t bytes_max, scan_budget& budget,
                     std::string& to);
  /// Merges a snapshot chunk into the local records. Chunks may arrive in any order, from several
  /// replicas, and more than once. applied() advances once every slot has received a chunk.
  /// `conflicts` receives only conflicts in records that both sides still hold.
  status merge(std::string_view chunk, std::vector<conflict>* conflicts = nullptr);
  /// Returns false while merged chunks have put some slots ahead of applied(). Callers must not
  /// read or write records until the entries up to the newest chunk's version vector are applied.
  bool settled() const { return ahead_.empty(); }

 private:
  struct decoded_chunk;

  shown shown_of(const living_records::held& found) const;
  result<verdict> apply_changes(const entry& next, bool saw_all, std::vector<conflict>* conflicts);
  status decode_merges(const entry& next);
  void change_value(const entry& e, const change& c, std::uint64_t tag,
                    std::vector<conflict>* conflicts);
  void apply_to_cells(const entry& e, const change& c, const cells_change* made, std::uint64_t tag,
                    std::vector<conflict>* conflicts);
  std::optional<conflict> find_cell_conflict(const cells& all, const entry& e,
                                             std::uint64_t tag) const;
  void record_resets(const entry& e, std::string_view key, const cells_change& made);
  void add_landmark(const entry& e);
  void clear(const entry& e, bool all, std::vector<conflict>* conflicts);
  /// Returns true if the key's slot has seen the entry, through applied_ or through a merged chunk.
  bool has_seen(std::string_view key, const dot& of) const;
  void encode_resets(std::uint32_t begin, std::uint32_t end, std::string& to) const;
  void decode_reset(number_reader& in, decoded_chunk& into);
  std::uint64_t local_tag(const decoded_chunk& from, std::uint64_t place, std::uint64_t number);
  void read_record(number_reader& in, decoded_chunk& into);
  result<decoded_chunk> decode_chunk(std::string_view bytes);
  void merge_record(std::string_view key, cells& remote, const vector& remote_seen,
                    std::vector<conflict>* conflicts);
  std::optional<conflict> find_merge_conflict(std::string_view key, const cells& local,
                                              const cells& remote, const vector& remote_seen) const;
  void merge_cell(std::string_view key, cell& local, const cell& remote,
                  const vector& remote_seen) const;
  void advance(const decoded_chunk& merged);
  void settle();

  living_records living_;
  vector applied_;
  versions::landmarks landmarks_;
  stamp latest_;
  std::vector<living> found_;         ///< versions of the record that is being changed
  std::vector<cells_change> merges_;  ///< cell changes of the entry that is being applied
  std::string chunk_buffer_;          ///< reused between the chunks of a snapshot
  vector stable_;                     ///< entries that every replica has applied
  taken_shares taken_;
  vector clears_;  ///< each origin's last clear, unless the clear is stable
  /// For each slot, the entries seen beyond applied_, or null. Empty while settled().
  std::vector<std::shared_ptr<const vector>> ahead_;
  vector ahead_union_;  ///< union of the vectors in ahead_
};

}  // namespace us::versions
