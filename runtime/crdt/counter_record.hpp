#pragma once
/// Support for counter records: CRDT records that consist only of counters and an optional expiry
/// time.
///
/// Unlike other records with counters, a counter record is not split into independently merged
/// parts. The record is stored as a single value, with the usual 16 bytes of overhead. Next to that
/// value, the sum of each writer's increments is kept (see cells.hpp). A read adds these sums to
/// the value. A write that replaces the whole record resets the increments that the write has
/// observed. A counter is an Int64, or a Text or Data that holds a decimal number.

#include "runtime/crdt/crdt_codec.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy::crdt {

/// Returns the encoded increments (a cell_delta) if `write` only increments counters of the record.
/// Returns nullopt for any other write, which the caller must store as a replacement of the whole
/// record.
std::optional<std::string> encode_increments(const merge_plan& plan, const record_write& write,
                                             const cell_map& current,
                                             const cell_map::tag_resolver& dot_of);

/// Returns `base_record` with the increments of all writers added to the counter fields.
/// `base_record` is the last value that was written as a whole, or nullopt if the record was only
/// ever incremented.
std::string apply_contributions(const merge_plan& plan, std::optional<std::string_view> base_record,
                                const cell_map& record_cells);

}  // namespace understudy::crdt
