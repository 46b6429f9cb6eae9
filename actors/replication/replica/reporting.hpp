#pragma once
/// Status fields, metrics and operator messages that the replicas of all replication patterns
/// share.

#include "actors/replication/losses/loss_journal.hpp"
#include "actors/replication/replica/requests/idempotency_table.hpp"
#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <span>
#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// Returns the name of `role` in status output, such as "leader". The text is never freed.
std::string_view role_name(message::Role role);

/// Returns the names of `nodes`.
std::vector<std::string> names_of(const node_context& node, std::span<const node_id> nodes);
/// Returns the status text for a service that is waiting for the nodes named in `missing` before
/// starting.
std::string waiting_for_nodes_text(
    const std::vector<std::string>& missing,
    const std::string& reason = "an empty partition begins once all its replicas were reached");
/// Returns the status text for a service that has existed, but has no data on any node.
std::string no_data_text(const std::string& service);
/// Returns the status text for a replica on `node` that has applied `applied` of the `wanted`
/// entries of the node `source`.
std::string catching_up_text(const std::string& node, const std::string& source,
                             std::uint64_t applied, std::uint64_t wanted);
/// Returns the log message for a service that starts without data.
std::string starts_empty_text(const std::string& service);

/// Adds the service's settings to the status `out`. A `sync_interval` of 0 means that every entry
/// is synced before being acknowledged.
void fill_settings(message::ServiceStatus::Builder out, const std::string& service,
                   const partition_id& partition, acknowledgement default_mode,
                   duration sync_interval);
/// Adds the statistics of the log, the loss journal and the idempotency keys to the status `out`.
/// `losses` may be null.
void fill_storage(message::ServiceStatus::Builder out, const change_log& log,
                  const loss_journal* losses, const idempotency_table& keys, std::int64_t now_ms);

/// Returns the metric labels of one partition of a service, merged with `extra`.
metrics::labels group_labels(const std::string& service, const partition_id& partition,
                             metrics::labels extra = {});
/// Returns the histogram of commit times that all partitions of `service` share.
metrics::histogram commit_histogram(metrics& registry, const std::string& service);
/// Sets the lost-write gauges, one per kind of loss, from the loss journal. `base_labels` are the
/// partition's labels.
void update_loss_metrics(metrics& registry, const metrics::labels& base_labels,
                         const loss_journal& losses);

}  // namespace understudy
