#pragma once
/// The state kept in memory; restored from the change log at start.
///
/// Owns copies of keys and values, one allocation per record in one small table per slot.
/// Keys and values of up to 4 GiB each.

#include "runtime/storage/state/state.hpp"

#include <memory>
#include <span>
#include <string_view>

namespace understudy {

std::unique_ptr<state> make_memory_state();

/// The keys with these key_hash() are looked up next. What that will read is fetched now: one
/// lookup after another would wait for memory each time. `in`: made by make_memory_state().
void prefetch_keys(const state& records, std::span<const std::uint64_t> hashes);

}  // namespace understudy
