#pragma once
/// The undecided writes of one record with an unresolved conflict. Pure: no actor, no I/O.
///
/// conflict_resolution.hpp decides a complete history: it follows the chain of versions on which
/// the winning write was built, and reports the writes outside that chain as lost. This class also
/// handles a history with a *gap*, in which some writes to the record are unknown, because the log
/// was compacted or because the writes arrived inside a snapshot.
///
/// Suppose that a writes a1, b reads a1 and writes b1, and c reads b1 and writes the winner c1. If
/// a has received b1 only inside a snapshot, the chain from c1 breaks off at b1, and a1 seems lost
/// although it survives. An operator who replayed a1 would apply that request twice.
///
/// A history with a gap therefore reports a write as lost only if no unknown ancestor of the winner
/// can have seen that write. The result may omit lost writes, but never contains a surviving write.

#include "actors/replication/multi_writer/conflicts/conflict_resolution.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy::multi_writer {

class conflict_history {
 public:
  struct lost_request {
    concurrent_write write;    ///< Has no metadata if the write is known only as a sibling.
    std::string winning_node;  ///< Empty if unknown.
    /// How many records the request must have lost to be lost as a whole. 0 if a part of its change
    /// of this record has counted.
    std::uint64_t records_of_whole = 1;
  };
  struct decision {
    /// The lost writes of all nodes. Omits writes without a client request, and requests of which
    /// another execution survives.
    std::vector<lost_request> lost;
    bool incomplete = false;  ///< True if the decided part of the history had a gap.
  };

  /// Marks the present writes as those from before a scan of the log.
  void begin_scan();
  /// Adds a write. Adding a write twice is harmless, and takes no memory if the first copy is from
  /// before the scan.
  void add_write(concurrent_write write);
  /// Returns true if a write with `context` has not seen the latest delete, of the record or of a
  /// part of it, by a local request.
  bool has_erase_unseen_by(const crdt::version_vector& context) const {
    return !last_erase_.none() && !context.covers(last_erase_);
  }
  /// Frees the writes that were added since begin_scan().
  void undo_scan();
  /// Records that the version `id`, which `node` wrote, is concurrent with the other `siblings`.
  /// The version can then be reported as lost even if its log entry is gone.
  void add_sibling(const crdt::dot& id, crdt::hlc_timestamp timestamp, const std::string& node,
                   const std::vector<crdt::dot>& siblings);
  /// Records that writes may be missing. `bound` must cover the missing writes and their contexts.
  void add_gap(const crdt::version_vector& bound) { gap_.merge(bound); }
  /// Frees the added writes. The caller must add the writes again, or must add a gap.
  void drop_writes();

  /// Removes the writes that are causally stable, and returns the lost writes among them. `winner`
  /// is the version that the record shows after all added writes: none if the record is absent, and
  /// nullopt if the caller cannot tell.
  decision decide(const crdt::version_vector& stable_vector, std::optional<crdt::dot> winner);

  bool has_gap() const { return !gap_.empty(); }
  bool is_resolved() const { return writes_.empty() && gap_.empty(); }
  /// Returns the approximate memory use of the added writes, in bytes.
  std::size_t bytes() const { return bytes_; }

  void encode(std::string& out) const;
  /// Adds the output of encode() from the front of `input`, and advances `input`. Ignores writes
  /// that `applied` does not cover, which a crash has removed from the log. Returns false if the
  /// input is malformed.
  bool merge_encoded(std::string_view& input, const crdt::version_vector& applied);

 private:
  struct observed_sibling {
    crdt::dot id;
    crdt::hlc_timestamp timestamp;
    std::string node;
    std::vector<crdt::dot> concurrent;
  };
  /// The ancestors of the winner, as far as they are known.
  struct lineage {
    std::vector<bool> contains;                ///< By index into `writes_`.
    const concurrent_write* oldest = nullptr;  ///< Null if the winner itself is unknown.
    crdt::dot unknown_base;                    ///< The unknown write at which the lineage ends.
  };

  void append(concurrent_write write);
  void sort_and_deduplicate();
  void release_erased();
  std::optional<crdt::dot> winner_after(std::size_t count, std::optional<crdt::dot> current) const;
  lineage trace_lineage(std::size_t count, crdt::dot winner) const;
  bool may_precede(const crdt::dot& id, const lineage& known) const;
  std::vector<lost_write> find_lost_despite_gap(std::size_t count, const lineage& known) const;
  void append_lost_siblings(const lineage& known, std::vector<lost_request>& out) const;
  std::vector<lost_request> to_requests(const std::vector<lost_write>& lost) const;

  std::vector<concurrent_write> writes_;
  std::size_t earlier_count_ = 0;  ///< The writes from before the scan. They are sorted.
  std::size_t bytes_ = 0;          ///< See bytes().
  std::vector<observed_sibling> siblings_;
  crdt::dot last_erase_;      ///< See has_erase_unseen_by().
  crdt::version_vector gap_;  ///< Covers the unknown writes and their contexts.
};

}  // namespace understudy::multi_writer
