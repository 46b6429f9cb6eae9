#include "actors/singleton/execution_table.hpp"

namespace understudy::singletons {

namespace {

/// Returns the session of the request's origin. The id is unique, because incarnations are random.
session_id origin_session(const request_id& id) {
  return {id.origin.node.value ^ id.origin.incarnation};
}

}  // namespace

execution_table::request_state execution_table::lookup(const request_id& id,
                                                       request_sequence first_open) {
  const auto session = origin_session(id);
  if (origins_.find(session) == nullptr && origins_.size() >= limits_.origins_max)
    return request_state::full;
  origins_.touch(session, 0);
  origins_.advance(session, first_open);
  const auto& window = *origins_.find(session);
  if (id.sequence < window.first_open) return request_state::stale;
  if (const auto* known = window.replies.find(id.sequence))
    return known->has_value() ? request_state::completed : request_state::in_progress;
  return window.replies.size() < limits_.requests_max ? request_state::unseen : request_state::full;
}

void execution_table::mark_started(const request_id& id) {
  origins_.put(origin_session(id), id.sequence, std::nullopt, 0);
}

bool execution_table::complete(const request_id& id, request_result result) {
  const auto* known = origins_.find(origin_session(id), id.sequence);
  if (known == nullptr || known->has_value()) return false;
  entry stored{std::move(result)};
  if (bytes() + size_of(stored) > limits_.bytes_max)
    stored = request_result{message::SingletonOutcome::UNKNOWN, message::Reason::OVERLOADED};
  origins_.put(origin_session(id), id.sequence, std::move(stored), 0);
  return true;
}

const request_result* execution_table::find_result(const request_id& id) const {
  const auto* known = origins_.find(origin_session(id), id.sequence);
  return known != nullptr && known->has_value() ? &known->value() : nullptr;
}

}  // namespace understudy::singletons
