#pragma once
/// What a leader says of itself and of the others: its status and its metrics.

#include "actors/multi_writer/exchange.hpp"

#include <cstddef>

#include "messages/status.capnp.h"

namespace us::multi_writer {

/// How many entries have been applied.
std::uint64_t entries_in(const crdt::version_vector& applied);

/// Of the group's names and settings; nothing yet of what it holds.
void fill_settings(message::ServiceStatus::Builder into, const node_context& node, const group& of);
void fill_state(message::ServiceStatus::Builder into, const node_context& node, store& of,
                const exchange& others);

/// `contested`: records of which it is not decided yet whose write has no effect.
void measure(const node_context& node, const group& of, store& own, const exchange& others,
             std::size_t contested);
void count_conflict(const node_context& node, const group& of, const crdt::conflict& met);

}  // namespace us::multi_writer
