#pragma once
/// What every replica's status and metrics say, whatever its pattern.

#include "runtime/metrics.hpp"
#include "runtime/service/acknowledgement.hpp"
#include "runtime/service/partition.hpp"
#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/loss_journal/loss_journal.hpp"

#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// What is said of a service that has no data yet. `missing`: nodes that were not reached, by name.
std::string waiting_for_nodes_text(
    const std::vector<std::string>& missing,
    const std::string& reason = "a new cluster begins once all nodes were reached");
/// `existing = true`: it never begins empty.
std::string no_data_text(const std::string& service);
std::string starts_empty_text(const std::string& service);

/// `sync_interval`: 0: each entry is synced before it counts.
void fill_settings(message::ServiceStatus::Builder out, const std::string& service,
                   const partition_id& partition, acknowledgement default_mode,
                   duration sync_interval);
/// `losses`: may be null.
void fill_disk_status(message::ServiceStatus::Builder out, const change_log& log,
                      const loss_journal* losses);

/// Of a group's metrics, with more.
metrics::labels group_labels(const std::string& service, const partition_id& partition,
                             metrics::labels extra = {});
/// How much is lost now, by kind. `of`: the group's labels.
void update_loss_metrics(metrics& registry, const metrics::labels& base_labels,
                         const loss_journal& losses);

}  // namespace understudy
