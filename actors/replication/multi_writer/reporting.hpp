#pragma once
/// Reports the status and the metrics of a multi-writer replica, including the lag of its peers.

#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"
#include "runtime/node/node_actor.hpp"

#include <cstddef>
#include <string>

#include "messages/status.capnp.h"

namespace understudy::multi_writer {

/// Returns the number of entries that `applied` covers.
std::uint64_t entry_count(const crdt::version_vector& applied);
/// Returns a message such as "2 of 3 replicas needed, 1 reachable".
std::string quorum_unavailable_text(std::size_t needed, std::size_t replicas,
                                    std::size_t reachable);

/// Sets the fields of `status` that follow from the configuration.
void fill_settings(message::ServiceStatus::Builder status, const node_context& node,
                   const group& replica_group);
/// Sets the fields of `status` that describe the log, the records and the peers.
void fill_state(message::ServiceStatus::Builder status, const node_context& node,
                store& local_store, const peer_table& peers);

/// Updates the replica's gauges. `unresolved` is the number of records with unresolved conflicts.
void update_metrics(const node_context& node, const group& replica_group, store& local_store,
                    const peer_table& peers, std::size_t unresolved);
/// Sets the lag of `peer`, which is no longer a replica, to 0.
void clear_peer_metrics(const node_context& node, const group& replica_group, node_id peer);
void count_conflict(const node_context& node, const group& replica_group,
                    const crdt::conflict& detected);

}  // namespace understudy::multi_writer
