#pragma once
/// Determines which concurrent writes to a record are lost under last-write-wins. Pure: no actor,
/// no I/O.
///
/// Each write names its *base*, the version that its handler read. The winning version, its base,
/// the base of that base and so on form the winner's *lineage*. A write outside that lineage is
/// *lost*: its client was told of success, but the record shows no trace of the write.
///
/// Suppose that a and b are cut off from each other. Node a writes a1, and then a2 with the base
/// a1. Node b writes b1, which has the latest timestamp and wins. Only a2 competes with b1
/// directly, but a1 is lost too. In model tests, reporting only the directly overwritten version
/// missed half of the lost writes.
///
/// The decision must wait. If c has read a2 and written an even later c1 that is still on its way,
/// c1 wins, a1 and a2 survive, and b1 is lost. A conflict is therefore decided only once its writes
/// are *causally stable*: every replica has them, and this replica has all entries that the peers
/// had written by then.
///
/// A write that found no record descends from the delete that it had seen, if any. In a record
/// whose fields merge independently, each field has its own lineage.
///
/// The result is correct only if an origin never forgets what it has seen. If a writes a1 and then
/// a2, the causal context of a2 (the version vector of the writes that a2 had seen) must cover both
/// a1 and the context of a1. The search for the winner can then skip all but the last write of each
/// origin. The decision runs in O(n log n) for n writes, which matters because a hot record can
/// receive thousands of writes per second.

#include "actors/replication/multi_writer/crdt/cells.hpp"
#include "actors/replication/multi_writer/crdt/entry.hpp"
#include "messages/ids.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::multi_writer {

/// The path of a write's effect on the fields that it has only read (crdt::repeats_fields()). That
/// effect is never lost, and undoes nothing but a concurrent delete.
inline constexpr std::string_view repeated_fields_path = crdt::fallback_prefix;

/// The effect of one log entry on a record, or on one field of the record.
struct concurrent_write {
  crdt::dot id;
  crdt::hlc_timestamp timestamp;
  std::string node;  ///< The node that executed the write.
  crdt::dot base;    ///< The version that the handler read. None if the record was absent.
  crdt::version_vector context;
  crdt::change_kind kind = crdt::change_kind::put;  ///< The entry's last change.
  /// True if the write replaces all siblings that its context covers, so that `base` says nothing.
  /// A write of the whole record was then built on all of them.
  bool resolves_siblings = false;
  /// The changed field (see crdt::write_effect), or empty for the whole record.
  std::string path = {};
  std::string metadata = {};  ///< The encoded request_metadata. Not used for the decision.

  bool is_put() const { return kind == crdt::change_kind::put; }
  bool is_note() const { return kind == crdt::change_kind::merge; }  ///< See write_notes.hpp.
  bool erases_record() const { return kind == crdt::change_kind::erase && path.empty(); }
  bool has_seen(const concurrent_write& other) const { return context.covers(other.id); }
};

/// Orders writes by their timestamps. This order is consistent with causal order.
bool is_earlier(const concurrent_write& a, const concurrent_write& b);

/// Returns how many writes at the front of `writes`, which must be sorted, can be decided now.
/// Every replica must have these writes, and each later write must have seen all of them. A later
/// write that is concurrent with one of them is part of the same conflict, and may still change the
/// winner.
std::size_t count_stable(const std::vector<concurrent_write>& writes,
                         const crdt::version_vector& stable_vector);

struct conflict_outcome {
  std::size_t winner = 0;         ///< The write that the record shows, or that deleted the record.
  std::vector<std::size_t> lost;  ///< Indexes into `writes`.
  /// For each lost write, the last write in the winner's lineage that had not seen the lost write.
  std::vector<std::size_t> overwritten_by;
  std::vector<std::size_t> lineage = {};  ///< The winner and its ancestors, in ascending order.
};
/// Decides the first `count` writes, which must be sorted and must affect the same field. `count`
/// must be positive. A write is not lost if a delete in the winner's lineage has seen the write.
/// A clear is never lost, because the clear still removes the other records.
conflict_outcome resolve_conflict(const std::vector<concurrent_write>& writes, std::size_t count);

struct lost_write {
  std::size_t index;
  std::size_t overwritten_by;  ///< See conflict_outcome::overwritten_by.
  std::size_t parts = 1;       ///< How many changes of the record the entry has lost.
};
/// Returns the lost writes among the first `count` writes, deciding each field separately. An entry
/// that is lost in several fields is returned once.
std::vector<lost_write> find_lost_writes(const std::vector<concurrent_write>& writes,
                                         std::size_t count);

}  // namespace understudy::multi_writer
