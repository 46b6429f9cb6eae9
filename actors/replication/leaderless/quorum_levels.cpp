#include "actors/replication/leaderless/quorum_levels.hpp"

#include "actors/replication/replica/requests/client_messages.hpp"

namespace understudy::leaderless {

namespace {

using level = read_policy::kind;

/// Treats an unknown mode from a newer version as the strongest mode.
read_policy requested_reads(message::SubmitBatch::Reader batch, const read_policy& service_reads) {
  switch (batch.getReads()) {
    case message::ReadMode::LEADER:
      return batch.getExplicitReads() ? read_policy{level::quorum} : service_reads;
    case message::ReadMode::BOUNDED:
      return {level::bounded, std::chrono::microseconds{batch.getStalenessMicros()}};
    case message::ReadMode::LOCAL: return {level::local};
    case message::ReadMode::ALL: break;
  }
  return {level::all};
}

}  // namespace

quorum_levels levels_of(message::SubmitBatch::Reader batch,
                        const multi_writer::group& replica_group, const read_policy& service_reads,
                        std::optional<duration> staleness) {
  const auto policy = requested_reads(batch, service_reads);
  const bool local =
      policy.mode == level::local ||
      (policy.mode == level::configured && replica_group.acknowledge == acknowledgement::async) ||
      (policy.mode == level::bounded && staleness && *staleness <= policy.staleness);
  return {
      .reads = local                       ? 1
               : policy.mode == level::all ? replica_group.replicas().size()
                                           : replica_group.majority(),
      .writes = replica_group.required_acks(acknowledgement_of(batch, replica_group.acknowledge))};
}

}  // namespace understudy::leaderless
