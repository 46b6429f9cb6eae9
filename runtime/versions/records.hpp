#pragma once
/// The records of one partition where several replicas write, by one rule:
///
///     A version of a record lives until a write that had seen it replaces it.
///
/// So what is here follows from the set of entries that were applied, whatever their order, and
/// replicas with equal vectors hold the same. There are no tombstones: an erase is a write that
/// adds nothing, and the vector proves that it had seen what it took. Of several living versions
/// the newest is shown: the highest stamp, then node name, then origin.
///
/// A record whose type declares merges (merge_plan.hpp) holds cells, each by this rule (cells.hpp).
///
/// Keeps 16 bytes beside the key and value of a record that has one version. 65,520 origins may
/// have versions that live. Not thread-safe. Errors: what entries and pieces of snapshots say is
/// checked, since they come from peers and disks; what is refused has changed nothing.

#include "runtime/error.hpp"
#include "runtime/versions/living.hpp"
#include "runtime/versions/taken.hpp"

namespace us::versions {

class number_reader;

struct version {
  dot id;
  versions::stamp stamp;
  std::string node;  ///< that wrote it
  std::string value;
};

/// Two writes of a record that had not seen each other.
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
  dot met;      ///< the version that it had not seen; none: another write had erased it
  dot shown;    ///< what the record shows now; none: it is gone
  /// The entry that was applied had not seen all that every replica has: it was made long ago.
  bool late = false;
};

enum class verdict : unsigned char {
  applied,
  known,  ///< it was applied before: nothing has changed
  early   ///< it builds on entries that are not here: apply those first, then this one again
};

class records {
 public:
  // -- reading
  struct shown {
    record_bytes value;                   ///< 8-byte aligned; valid until this record is changed
    dot id;                               ///< what a change that builds on this names as its base
    record_form form = record_form::one;  ///< `parts`: neither value nor id, see parts()
  };
  shown get(std::string_view key) const;
  bool has(std::string_view key) const { return living_.find(key).has_value(); }
  /// The keys with these key_hash() are looked up or written next: see expect_lookups().
  void expect(std::span<const std::uint64_t> hashes) const { living_.expect(hashes); }
  /// All living versions, what is shown first. Of a record in parts none.
  std::vector<version> all(std::string_view key) const;
  /// What there is of a record, all versions and what was added: the same text wherever the same
  /// entries were applied.
  std::string content(std::string_view key) const;
  /// The cells of any record; one that is a single value is the cell "".
  cells parts(std::string_view key) const { return living_.read_cells(key); }
  cells::id_of ids() const {
    return [this](std::uint64_t tag) { return living_.id(tag); };
  }
  std::uint64_t size() const { return living_.size(); }
  /// How many origins have written since all records were copied last.
  std::size_t new_origins() const { return living_.new_writers(); }
  /// As state::walk(): f(key, what get() gives).
  template <class F>
  std::uint32_t walk(std::uint32_t from, walk_budget& budget, F&& f) const {
    return living_.walk(from, budget, [&](std::string_view key, const living_records::held& found) {
      f(key, shown_of(found));
    });
  }

  // -- writing
  /// What has been applied here. A new entry of this replica has it as `seen`.
  const vector& applied() const { return applied_; }
  /// Readers of bundles need them.
  const versions::landmarks& landmarks() const { return landmarks_; }
  /// The highest stamp of what has been applied: a stamp_clock hears it before it makes the next.
  stamp latest() const { return latest_; }
  /// An entry of this replica or of another. The writes that it met and had not seen are added to
  /// `conflicts`.
  result<verdict> apply(const entry& next, std::vector<conflict>* conflicts = nullptr);
  /// As apply(), without its comparisons: for the next entry of an origin, whose `seen` is
  /// applied().
  result<verdict> apply_own(const entry& next) { return make(next, true, nullptr); }
  /// Whether apply() is certain to apply all entries of one bundle, now that it has applied the
  /// first. False also where that would take long to find out.
  bool will_apply_rest(std::span<const entry> bundle) const;
  /// Every replica has applied this much: what was kept for those that had not is forgotten.
  void have_all(const vector& everywhere);
  /// How many sums of what was taken are kept for replicas that may not know it.
  std::size_t taken() const { return taken_.size(); }
  /// See state::take_cleared().
  std::shared_ptr<const void> take_cleared() { return living_.take_cleared(); }

  // -- snapshots, piece by piece, while writing goes on
  /// Appends a piece to `to`: the records of the slot `from` and of those after it, one whole slot
  /// at least, until it has `bytes_max` or the budget is spent. Returns the slot to go on with; 0:
  /// it was the last piece. Only while settled().
  std::uint32_t copy(std::uint32_t from, std::size_t bytes_max, walk_budget& budget,
                     std::string& to);
  /// Merges a piece into what is here, be it nothing or more. Pieces may come in any order, from
  /// several replicas, and twice. applied() grows once there was one of each slot. Of the records
  /// that both sides have written, only those that both still have can be added to `conflicts`.
  status merge(std::string_view piece, std::vector<conflict>* conflicts = nullptr);
  /// False while some slots have seen more than others: until the entries from applied() on have
  /// been applied, up to what the newest piece had seen, nobody may read or write here.
  bool settled() const { return ahead_.empty(); }

 private:
  struct piece;

  shown shown_of(const living_records::held& found) const;
  result<verdict> make(const entry& next, bool saw_all, std::vector<conflict>* conflicts);
  status read_merges(const entry& next);
  void change_one(const entry& e, const change& c, std::uint64_t tag,
                  std::vector<conflict>* conflicts);
  void change_parts(const entry& e, const change& c, const cells_change* made, std::uint64_t tag,
                    std::vector<conflict>* conflicts);
  std::optional<conflict> met_in(const cells& all, const entry& e, std::uint64_t tag) const;
  void note_taken(const entry& e, std::string_view key, const cells_change& made);
  void note_landmark(const entry& e);
  void clear(const entry& e, bool all, std::vector<conflict>* conflicts);
  /// Whether the key's slot has seen that entry, by applied_ or beyond it.
  bool has_seen(std::string_view key, const dot& of) const;
  void copy_taken(std::uint32_t begin, std::uint32_t end, std::string& to) const;
  void read_taken(number_reader& in, piece& into);
  std::uint64_t translate(const piece& from, std::uint64_t place, std::uint64_t number);
  void read_record(number_reader& in, piece& into);
  result<piece> read_piece(std::string_view bytes);
  void merge_record(std::string_view key, cells& theirs, const vector& they_saw,
                    std::vector<conflict>* conflicts);
  std::optional<conflict> meeting(std::string_view key, const cells& mine, const cells& theirs,
                                  const vector& they_saw) const;
  void merge_cell(std::string_view key, cell& mine, const cell& theirs,
                  const vector& they_saw) const;
  void advance(const piece& merged);
  void settle();

  living_records living_;
  vector applied_;
  versions::landmarks landmarks_;
  stamp latest_;
  std::vector<living> found_;         ///< of the record that is being changed
  std::vector<cells_change> merges_;  ///< of the entry that is being applied
  std::string piece_;                 ///< memory for the next one of a copy
  vector everywhere_;                 ///< what every replica is known to have
  taken_shares taken_;
  vector clears_;  ///< of all records, that some replica may not have: the last of each origin
  /// While not settled: what each slot has seen beside applied_; null: nothing.
  std::vector<std::shared_ptr<const vector>> ahead_;
  vector ahead_most_;  ///< all of these together
};

}  // namespace us::versions
