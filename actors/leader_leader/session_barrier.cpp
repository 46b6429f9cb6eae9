#include "actors/leader_leader/session_barrier.hpp"

#include "messages/text.hpp"

#include <utility>

#include "messages/request.capnp.h"

namespace understudy::leader_leader {

bool session_barrier::is_fresh(const held_request& held) const {
  const auto age = anti_entropy_.staleness();
  return !held.staleness_max || (age && *age <= *held.staleness_max);
}

void session_barrier::submit(const frame& request, const sender& from) {
  opened_frame opened{request};
  auto batch = opened.body<message::SubmitBatch>();
  const auto reads = batch.getReads();
  const bool bounded = reads != message::ReadMode::LEADER && reads != message::ReadMode::LOCAL;
  if (!batch.hasMinVector() && !bounded) return execute_(request, from, std::nullopt);
  auto bytes = text_of(batch.getMinVector());
  const auto seen = bytes.empty() ? crdt::version_vector{} : crdt::version_vector::decode(bytes);
  if (!seen)
    return execute_(
        request, from,
        rejection{message::Reason::MALFORMED, "the client's version vector is malformed"});
  held_request next{request, from, *seen, std::nullopt, self_.now()};
  if (bounded) next.staleness_max = std::chrono::microseconds{batch.getStalenessMicros()};
  if (covers_client_vector(next) && is_fresh(next)) return execute_(request, from, std::nullopt);
  if (bytes_ + request.size() > group_.limits.pending_request_bytes)
    return execute_(
        request, from,
        rejection{message::Reason::OVERLOADED,
                  "too many requests are waiting for writes from other leaders, try again"});
  const duration timeout = std::chrono::milliseconds{batch.getTimeoutMillis()};
  next.deadline += covers_client_vector(next) ? 2 * duration{self_.node().timing.leader_heartbeat}
                                              : timeout * 9 / 10;
  bytes_ += request.size();
  held_requests_.push_back(std::move(next));
  anti_entropy_.refresh_staleness();
}

void session_barrier::release_ready() {
  if (held_requests_.empty()) return;
  const auto now = self_.now();
  std::vector<held_request> left;
  for (auto& each : std::exchange(held_requests_, {})) {
    const bool has = covers_client_vector(each);
    if (now < each.deadline && !(has && is_fresh(each))) {
      left.push_back(std::move(each));
      continue;
    }
    bytes_ -= each.request.size();
    if (has)
      execute_(each.request, each.from, std::nullopt);
    else
      execute_(each.request, each.from,
               rejection{message::Reason::UNREACHABLE,
                         "this replica has not yet received the writes that the client saw at "
                         "another replica"});
  }
  held_requests_.insert(held_requests_.begin(), std::make_move_iterator(left.begin()),
                        std::make_move_iterator(left.end()));
  if (!held_requests_.empty()) anti_entropy_.unquiesce();  // they end in time
}

}  // namespace understudy::leader_leader
