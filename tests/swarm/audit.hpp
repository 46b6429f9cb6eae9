#pragma once
/// The safety checks at the end of a run: they compare what the clients were told with each other,
/// and with the final state of a cluster at rest. Each returns a violation, or an empty string.

#include "tests/swarm/workload.hpp"

namespace understudy::swarm {

/// Checks the reads and the final values of the counters, and adds their writes to `stats`.
std::string audit_tallies(const client_record& record, deployment& cluster, statistics& stats);
/// Checks that `restored` has the counters' writes that `origin` has acknowledged before `time`.
std::string audit_restored_tallies(const client_record& record, deployment& origin,
                                   deployment& restored, duration time);
/// Checks that each acknowledged write to the other keys of kv is present, overwritten or
/// journaled, and adds those writes to `stats`.
std::string audit_keys(const client_record& record, deployment& cluster, statistics& stats);
/// Checks that kv was linearizable, if its pattern promises that.
std::string audit_registers(const client_record& record, deployment& cluster);
/// Checks that messages, timers, effects, flows and unreplicated calls ran as often as promised.
/// `holder` is `origin` itself, or a cluster into which a frozen backup of `origin` was restored.
/// Adds the requests that have started durable work to `stats`.
std::string audit_jobs(const client_record& record, deployment& origin, deployment& holder,
                       statistics& stats);
/// Checks that no cancellation is lost, and no cancelled timer has fired, and adds the
/// cancellations to `stats`. `was_partitioned` is true if faults have kept running nodes apart
/// while the timers were due.
std::string audit_cancellations(const client_record& record, deployment& cluster,
                                bool was_partitioned, statistics& stats);
/// Checks that each watch has seen committed states in order, and has reached the newest state.
std::string audit_watches(const client_record& record, deployment& cluster);
/// Checks that the spans form trees, and report no more work as done than was committed. If no node
/// has stopped (`is_calm`), also checks that no parent is missing.
std::string audit_spans(deployment& cluster, bool is_calm);
/// Checks that a singleton or a virtual address with a lease never had two holders.
std::string audit_leases(deployment& cluster);

}  // namespace understudy::swarm
