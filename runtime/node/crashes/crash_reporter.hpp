#pragma once
/// The actor that stores a node's crash ledger (runtime/node/crashes/crash_ledger.hpp), exchanges
/// it with the other nodes, and shows the parked work in the status, the metrics and the log.
///
/// Each node passes on the crashes of all nodes (anti-entropy). Suppose that node a crashes while
/// node c is down, and that c returns first. Only node b can then tell c what is parked. A reporter
/// sends its whole ledger after each change, and whenever a node appears.
///
/// Receives: CrashLedger, CrashLedgerReceived, crash_announced, resume_parked_work,
/// watch_crashes, node_status_changed. Sends: CrashLedger, CrashLedgerReceived.

#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy {

/// Ends all pauses, on all nodes.
struct resume_parked_work {};

/// Fills the ledger of a starting node from its file. Blocks. `version` is that of the program, and
/// `settings` are the shared settings with which the node starts. See release_id.
void load_crashes(const node_context& node, std::string_view version, std::string_view settings);

/// Spawns the reporter. The heartbeat monitor must be running.
caf::actor spawn_crash_reporter(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
