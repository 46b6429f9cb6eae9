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

  // One replica suffices on request, by default if writes are asynchronous too, and for a bounded
  // read if the local replica is fresh enough.
  const bool local =
      policy.mode == level::local ||
      (policy.mode == level::configured && replica_group.acknowledge == acknowledgement::async) ||
      (policy.mode == level::bounded && staleness && *staleness <= policy.staleness);
  auto reads = replica_group.majority();
  if (local)
    reads = 1;
  else if (policy.mode == level::all)
    reads = replica_group.replicas().size();

  const auto write_level = acknowledgement_of(batch, replica_group.acknowledge);
  return {.reads = reads, .writes = replica_group.required_acks(write_level)};
}

}  // namespace understudy::leaderless
