#pragma once
/// Support for counter records: CRDT records that consist only of counters and an optional expiry
/// time.
///
/// Unlike other records with counters, a counter record is not split into independently merged
/// parts. The record is stored as a single value, with the usual 16 bytes of overhead. Next to that
/// value, the sum of each writer's increments is kept (see cells.hpp). A read adds these sums to
/// the value. A write that replaces the whole record resets the increments that the write has
/// observed. A counter is an Int64, or a Text or Data that holds a decimal number.
/// single_value_record.hpp combines the increments with the value and the expiry time.

#include "actors/replication/multi_writer/crdt/crdt_codec.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::crdt {

struct field_increment {
  std::string cell_id;
  cell_change::counter_increment increment;
};

/// Returns, for each counter field, the increment that leads from `write.before` to `write.after`.
/// Returns nullopt if a counter is not a number, or if the difference cannot be an increment.
std::optional<std::vector<field_increment>> find_increments(const merge_plan& plan,
                                                            const record_write& write,
                                                            const cell_map& current,
                                                            const cell_map::tag_resolver& dot_of);

/// Returns true if all counter fields of the serialized, 8-byte aligned `record` can be
/// incremented.
bool holds_numbers(const merge_plan& plan, std::string_view record);

/// Returns `base_record` with the increments of all writers added to the counter fields.
/// `base_record` is the last value that was written as a whole, or nullopt if the record was only
/// ever incremented.
std::string apply_contributions(const merge_plan& plan, std::optional<std::string_view> base_record,
                                const cell_map& record_cells);

}  // namespace understudy::crdt
