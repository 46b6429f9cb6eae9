#pragma once
/// The safety checks at the end of a run: they compare what the clients were told with each other,
/// and with the final state of a cluster at rest. Each returns a violation, or an empty string.

#include "tests/swarm/workload.hpp"

namespace understudy::swarm {

/// Checks that `holder` has the counters' writes that `origin` has acknowledged before `time`.
/// `holder` is `origin` itself, or a cluster into which a backup was restored.
std::string audit_tallies(const client_record& record, deployment& origin, deployment& holder,
                          duration time);
/// Checks that kv was linearizable, if its pattern promises that.
std::string audit_registers(const client_record& record, deployment& cluster);
/// Checks that messages, timers, effects, flows and unreplicated calls ran as often as promised.
std::string audit_jobs(const client_record& record, deployment& cluster);
/// Checks that each watch has seen committed states in order, and has reached the newest state.
std::string audit_watches(const client_record& record, deployment& cluster);
/// Checks that the spans form trees, and report no more work as done than was committed. If no node
/// has stopped (`is_calm`), also checks that no parent is missing.
std::string audit_spans(deployment& cluster, bool is_calm);
/// Checks that a singleton or a virtual address with a lease never had two holders.
std::string audit_leases(deployment& cluster);

}  // namespace understudy::swarm
