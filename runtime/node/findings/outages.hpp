#pragma once
/// The findings that say why a partition, a singleton, an address or the metadata group does not
/// serve. The rows of docs/reference/findings.md say what each one means.

#include "runtime/node/findings/finding.hpp"

#include <string>

namespace understudy::findings {

/// The groups that have the same kind of outage, and what the status knows about its cause.
struct outage_facts {
  /// As in "kv and 2 of 8 partitions of shop". For a singleton or an address, the task that no node
  /// performs, as in "runs the singleton mailer".
  std::string subject;
  bool is_plural = false;            ///< True if `subject` names several groups.
  node_names nodes = {};             ///< The nodes that are unreachable, or that have lost data.
  std::string detail = {};           ///< A replica's own explanation, or empty.
  std::string recover_command = {};  ///< Empty unless `recover` would repair the groups.

  // The remaining members describe a quorum that lacks unreachable nodes.

  std::string quorum = {};          ///< As in "2 of 3".
  std::string nodes_to_start = {};  ///< As in "a or b".
  std::string node_error = {};      ///< Why one of `nodes` is absent, as in "c: timeout", or empty.
  node_names recently_heard = {};   ///< The unreachable nodes whose heartbeats have just arrived.
  bool needs_all = false;           ///< True if voters without data wait for all of `nodes`.
};

finding frozen(const outage_facts& facts);
finding restoring(const outage_facts& facts);
finding recovery_unfinished(const outage_facts& facts);
finding only_copy_lost(const outage_facts& facts);
finding quorum_lost(const outage_facts& facts);
finding no_quorum(const outage_facts& facts);
finding no_lease_quorum(const outage_facts& facts);
finding cannot_commit(const outage_facts& facts);
finding no_leader(const outage_facts& facts);
finding too_few_replicas(const outage_facts& facts);
finding awaits_rebuild(const outage_facts& facts);
finding no_holder(const outage_facts& facts);

/// Calls the function above that has the name of `code`.
finding of_outage(finding_code code, const outage_facts& facts);

// -- The metadata group

finding metadata_no_quorum(const outage_facts& facts);
/// Words any other outage of the metadata group. `cause` is its code for of_outage().
finding metadata_unavailable(finding_code cause, const outage_facts& facts);

}  // namespace understudy::findings
