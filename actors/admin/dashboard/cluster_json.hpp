#pragma once
/// Renders the status document of a cluster (message::ClusterStatus). The module performs no I/O.

#include "actors/admin/status/cluster_health.hpp"

#include <string>
#include <vector>

namespace understudy {

struct cluster_snapshot;

/// Selects the parts of the document.
enum class document_form {
  for_reader,    ///< With the history, but without events that may quote messages or the audit log.
  for_operator,  ///< With the whole history.
  /// With the status of each node instead of the history. Only the reports of the snapshot's own
  /// collection count. Beyond 4 MiB of reports, the further nodes are listed without their status.
  with_status,
};

/// Returns the JSON form of `snapshot`. A node whose report is malformed counts as a node without a
/// report.
std::string cluster_json(const cluster_snapshot& snapshot, document_form form);

/// Returns only the `membership` of the document, a message::NodeList.
std::string node_list_json(const cluster_snapshot& snapshot);

/// Returns only the `findings` of the document.
std::vector<finding> cluster_findings(const cluster_snapshot& snapshot);

/// Applies advise_stop() to the node that has collected `snapshot`.
stop_advice advise_stop(const cluster_snapshot& snapshot);

}  // namespace understudy
