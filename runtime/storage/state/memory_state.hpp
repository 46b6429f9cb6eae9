#pragma once
/// The in-memory implementation of a replica's key-value state. At startup, the state is rebuilt
/// from a snapshot and the change log.
///
/// The state owns copies of all keys and values. Each record is one allocation. Keys are hashed to
/// a fixed number of buckets (slots), and each slot has its own small hash table, or a tree if it
/// is unusually large. Keys and values may each be up to 4 GiB.

#include "runtime/storage/state/state.hpp"

#include <memory>
#include <string_view>

namespace understudy {

std::unique_ptr<state> make_memory_state();

/// Returns the size of the slot of `key` if the slot is unusually large, and otherwise 0. Each
/// record counts 256 bytes more than it has, so that the result also measures the time to visit the
/// slot. `records` must have been created by make_memory_state().
std::size_t large_slot_bytes(const state& records, std::string_view key);

}  // namespace understudy
