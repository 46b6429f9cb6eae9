#pragma once
/// The actor that exchanges the contents of the crash ledgers (runtime/node/crash_ledger.hpp)
/// between nodes, and reports parked periodic tasks.
///
/// A node that has crashes repeats its report, very often at first. The report must reach the other
/// nodes before this node's vote lets one of them become the leader and run the poison work.
///
/// Receives: CrashReport, ResumeTasks, resume_parked_tasks. Sends: CrashReport, ResumeTasks.

#include "runtime/node/node_actor.hpp"

namespace understudy::entities {

/// Makes all reachable nodes forget the crashes of periodic tasks, so that these tasks run again.
struct resume_parked_tasks {};

actor_key crash_reporter_key();

caf::actor spawn_crash_reporter(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy::entities
