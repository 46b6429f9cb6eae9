#pragma once
/// Renders the response of GET /api/v1/cluster. docs/reference/commands.md lists the fields. The
/// module performs no I/O.

#include <string>

namespace understudy {

struct cluster_snapshot;

/// Returns the JSON form of `snapshot`, with the verdict. A node whose report is malformed counts
/// as a node without a report. Unless `for_operator` is true, omits the texts that may quote
/// private messages or the audit log.
std::string cluster_json(const cluster_snapshot& snapshot, bool for_operator);

/// Returns the nodes and the moves of `snapshot` as the JSON of a message::NodeList.
std::string node_list_json(const cluster_snapshot& snapshot);

}  // namespace understudy
