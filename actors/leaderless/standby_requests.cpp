#include "actors/leaderless/standby_requests.hpp"

#include "messages/request.capnp.h"

namespace understudy::leaderless {

std::map<standby_requests::place, standby_requests::kept>::iterator standby_requests::drop(
    std::map<place, kept>::iterator at) {
  bytes_ -= at->second.what.batch.size();
  return all_.erase(at);
}

bool standby_requests::add(const frame& batch, const sender& from, time_point now,
                           const multi_writer::executed_requests& known) {
  opened_frame opened{batch};
  const auto body = opened.body<message::SubmitBatch>();
  const auto requests = body.getRequests();
  if (requests.size() == 0) return false;
  const session_id session{body.getSession()};
  const request_sequence first{requests[0].getSequence()};
  const request_sequence last{requests[requests.size() - 1].getSequence()};
  const request_sequence open{body.getFirstPending()};
  auto at = all_.lower_bound({session, {}});
  while (at != all_.end() && at->first.first == session && at->second.last < open) at = drop(at);
  if (at = all_.find({session, first}); at != all_.end()) drop(at);
  // One request that waits for long keeps all later ones of its session here: the oldest go.
  for (at = all_.lower_bound({session, {}});
       bytes_ + batch.size() > bytes_max_ && at != all_.end() && at->first.first == session;)
    at = drop(at);
  if (bytes_ + batch.size() <= bytes_max_) {
    bytes_ += batch.size();
    all_.emplace(place{session, first}, kept{{batch, from}, last, now});
  }
  const auto executed = known.first_executed_from(session, first);
  return executed && *executed <= last;
}

standby_requests::standby_batch standby_requests::find(session_id session,
                                                       request_sequence first) const {
  const auto at = all_.find({session, first});
  return at == all_.end() ? standby_batch{} : at->second.what;
}

std::vector<standby_requests::standby_batch> standby_requests::find_containing(
    const std::vector<multi_writer::executed_requests::request_id>& executed) const {
  std::vector<standby_batch> found;
  if (all_.empty()) return found;
  auto newest = all_.end();
  for (const auto& each : executed) {
    auto at = all_.upper_bound({each.session, each.sequence});
    if (at == all_.begin() || --at == newest) continue;
    if (at->first.first != each.session || at->second.last < each.sequence) continue;
    newest = at;
    found.push_back(at->second.what);
  }
  return found;
}

void standby_requests::evict_before(time_point cutoff) {
  for (auto at = all_.begin(); at != all_.end();)
    at = at->second.since < cutoff ? drop(at) : std::next(at);
}

}  // namespace understudy::leaderless
