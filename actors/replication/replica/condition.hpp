#pragma once
/// The condition of a replica (message::Condition), which is all that /readyz and the verdict know
/// of its state. Each pattern derives the condition in one pure function, condition_of().

#include "runtime/service/import_records.hpp"

#include "messages/status.capnp.h"

namespace understudy {

using service_state = message::Condition::Service;
using vote_state = message::Condition::Vote;
using condition_cause = message::Condition::Cause;

struct replica_condition {
  service_state service = service_state::UNKNOWN;
  vote_state vote = vote_state::UNKNOWN;
  condition_cause cause = condition_cause::NONE;
  std::size_t read_quorum = 0;
  std::size_t write_quorum = 0;

  friend bool operator==(const replica_condition&, const replica_condition&) = default;
};

inline void write_condition(message::ServiceStatus::Builder status, const replica_condition& from) {
  auto out = status.initCondition();
  out.setService(from.service);
  out.setVote(from.vote);
  out.setCause(from.cause);
  out.setReadQuorum(static_cast<std::uint16_t>(from.read_quorum));
  out.setWriteQuorum(static_cast<std::uint16_t>(from.write_quorum));
}

inline replica_condition read_condition(message::ServiceStatus::Reader status) {
  const auto in = status.getCondition();
  return {in.getService(), in.getVote(), in.getCause(), in.getReadQuorum(), in.getWriteQuorum()};
}

/// Returns FROZEN or RESTORING if `value`, the record at restore_marker_key, is a marker.
inline condition_cause marker_cause(const record_bytes& value) {
  if (marker_reason(value) == nullptr) return condition_cause::NONE;
  return is_freeze_marker(value) ? condition_cause::FROZEN : condition_cause::RESTORING;
}

}  // namespace understudy
