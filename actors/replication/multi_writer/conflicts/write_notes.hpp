#pragma once
/// Finds the lost writes that no concurrent version has *replaced*. Pure: no actor, no I/O.
///
/// Two kinds of write leave no version of their own, and can still end without effect:
/// - An increment, if a concurrent write stores a value that is not a number.
/// - A renewal, if an older concurrent write has a later expiry time (crdt::overrides_renewal()).
///
/// A history describes such facts by *notes*. A note is a concurrent_write of the kind `merge`,
/// whose path holds the fact. It thus fits into the checkpoint of release 0.1.0, which ignores it.

#include "actors/replication/multi_writer/conflicts/conflict_resolution.hpp"
#include "actors/replication/multi_writer/crdt/merge_plan.hpp"

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::multi_writer {

/// Ordered like the notes of one log entry.
enum class note_kind : char {
  deadline = 'd',        ///< The stored value expires at this time.
  repeated_entry = 'e',  ///< The write repeats this entry of a map, of which it has only counted.
  increment = 'i',       ///< The write adds to a counter of a single value.
  non_numeric = 'n',     ///< The stored value cannot be incremented.
  renewal = 'r',         ///< The write changes the expiry time to this one.
  extent = 'x',          ///< See request_extent.
};

/// Returns the fact of the note with this `path`, or nullopt if it is no note of `kind`.
std::optional<std::string_view> read_note(std::string_view path, note_kind kind);
/// Returns the paths of the notes for a change of a record with `plan`, except for its extent.
std::vector<std::string> notes_of(const crdt::change& record_change, const crdt::merge_plan* plan);

/// How much a request has changed. It is *partly lost* if it has lost less than that.
struct request_extent {
  std::uint64_t records = 1;
  std::uint64_t parts = 1;  ///< The changes of one record that can be lost independently.
};
/// Returns the path of the note for the extent of `source`, seen from one of its changes. Returns
/// nullopt for the default extent, which needs no note.
std::optional<std::string> extent_note_of(const crdt::entry& source,
                                          const crdt::change& record_change);
/// Returns the extent of the request of `writes.front()`. The writes must be sorted.
request_extent extent_of(std::span<const concurrent_write> writes);

/// Returns the increments and renewals among the sorted `writes` that have no effect. `lineage`
/// holds the indexes of the winning value and its ancestors, in ascending order.
std::vector<lost_write> find_overridden_writes(std::span<const concurrent_write> writes,
                                               const std::vector<std::size_t>& lineage);

}  // namespace understudy::multi_writer
