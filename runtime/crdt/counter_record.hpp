#pragma once
/// Records that are nothing but counters, and maybe an expiry: a value that can be added to.
///
/// Such a record is written whole, as one without merges, and takes 16 bytes as that. Only what a
/// handler adds to it lies beside it, as shares of cells (cells.hpp), until somebody writes it
/// whole again. A counter may be an Int64, or a Text or Data that holds a decimal number.

#include "runtime/crdt/crdt_codec.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy::crdt {

/// The change of a handler that did nothing but add to counters, as a cells_change's bytes.
/// nullopt: it did something else, and writes the record whole.
std::optional<std::string> encode_increments(const merge_plan& plan, const record_write& write,
                                             const cell_map& current,
                                             const cell_map::tag_resolver& dot_of);

/// The record with what was added to it. `whole`: as it was written last; nullopt: nobody did.
std::string apply_contributions(const merge_plan& plan, std::optional<std::string_view> base_record,
                                const cell_map& record_cells);

}  // namespace understudy::crdt
