#pragma once
/// Reports the status and the metrics of a multi-writer replica, including the lag of its peers.

#include "actors/multi_writer/anti_entropy.hpp"

#include <cstddef>

#include "messages/status.capnp.h"

namespace understudy::multi_writer {

/// How many entries have been applied.
std::uint64_t entry_count(const crdt::version_vector& applied);

/// Of the group's names and settings; nothing yet of what it holds.
void fill_settings(message::ServiceStatus::Builder status, const node_context& node,
                   const group& replica_group);
void fill_state(message::ServiceStatus::Builder status, const node_context& node,
                store& local_store, const anti_entropy& replication);

/// Updates the replica's gauges. `unresolved` is the number of records with unresolved conflicts.
void update_metrics(const node_context& node, const group& replica_group, store& local_store,
                    const anti_entropy& replication, std::size_t unresolved);
void count_conflict(const node_context& node, const group& replica_group,
                    const crdt::conflict& detected);

}  // namespace understudy::multi_writer
