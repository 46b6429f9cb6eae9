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

acknowledgement read_level(const read_policy& policy, acknowledgement acknowledge,
                           std::optional<duration> staleness) {
  // One replica suffices on request, by default if writes are asynchronous too, and for a bounded
  // read if the local replica is fresh enough.
  const bool local = policy.mode == level::local ||
                     (policy.mode == level::configured && acknowledge == acknowledgement::async) ||
                     (policy.mode == level::bounded && staleness && *staleness <= policy.staleness);
  if (local) return acknowledgement::async;
  return policy.mode == level::all ? acknowledgement::all : acknowledgement::quorum;
}

quorum_levels levels_of(message::SubmitBatch::Reader batch,
                        const multi_writer::group& replica_group, const read_policy& service_reads,
                        std::optional<duration> staleness) {
  const auto acknowledge = replica_group.acknowledge;
  const auto reads = read_level(requested_reads(batch, service_reads), acknowledge, staleness);
  return {.reads = replica_group.required_acks(reads),
          .writes = replica_group.required_acks(acknowledgement_of(batch, acknowledge))};
}

}  // namespace understudy::leaderless
