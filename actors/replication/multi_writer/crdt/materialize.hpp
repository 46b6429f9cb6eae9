#pragma once
/// Assembles the record that handlers read from its cells, and so reverses crdt_codec.hpp.
///
/// Assembling a large set or map takes far longer than a request. The result is therefore cached
/// (record_cache.hpp), and after a write, it is derived from the previous result. Either way gives
/// the same bytes, so no reader can tell what the cache held.

#include "actors/replication/multi_writer/crdt/merge_plan.hpp"
#include "actors/replication/multi_writer/crdt/record_cache.hpp"
#include "actors/replication/multi_writer/crdt/records.hpp"

#include <string_view>

namespace understudy::crdt {

/// Assembles a record from all of its cells. Requires `plan.uses_cells`.
materialized_record materialize(const merge_plan& plan, const stored_cells& cells);

/// Returns the same as materialize() for the record `key`, with the help of the cache of `records`.
materialized_ptr read_materialized(const merge_plan& plan, const record_store& records,
                                   std::string_view key);

}  // namespace understudy::crdt
