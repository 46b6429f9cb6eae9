#include "actors/leader_leader/holding.hpp"

#include "messages/text.hpp"

#include <utility>

#include "messages/request.capnp.h"

namespace us::leader_leader {

bool holding::fresh(const waiting& what) const {
  const auto age = others_.age();
  return !what.bound || (age && *age <= *what.bound);
}

void holding::take(const frame& request, const sender& from) {
  opened_frame opened{request};
  auto batch = opened.body<message::SubmitBatch>();
  const auto reads = batch.getReads();
  const bool bounded = reads != message::Reads::LEADER && reads != message::Reads::LOCAL;
  if (!batch.hasSeen() && !bounded) return execute_(request, from, std::nullopt);
  auto bytes = text_of(batch.getSeen());
  const auto seen = bytes.empty() ? crdt::version_vector{} : crdt::version_vector::decode(bytes);
  if (!seen)
    return execute_(request, from,
                    rejection{message::Reason::MALFORMED, "what the client has seen is malformed"});
  waiting next{request, from, *seen, std::nullopt, self_.now()};
  if (bounded) next.bound = std::chrono::microseconds{batch.getStaleMicros()};
  if (has_all(next) && fresh(next)) return execute_(request, from, std::nullopt);
  if (bytes_ + request.size() > group_.limits.unanswered_bytes)
    return execute_(request, from,
                    rejection{message::Reason::OVERLOADED,
                            "too many requests wait for what other leaders have, try again"});
  const duration timeout = std::chrono::milliseconds{batch.getTimeoutMillis()};
  next.until += has_all(next) ? 2 * duration{self_.node().timing.leader_heartbeat} : timeout * 9 / 10;
  bytes_ += request.size();
  waiting_.push_back(std::move(next));
  others_.refresh();
}

void holding::look() {
  if (waiting_.empty()) return;
  const auto now = self_.now();
  std::vector<waiting> left;
  for (auto& each : std::exchange(waiting_, {})) {
    const bool has = has_all(each);
    if (now < each.until && !(has && fresh(each))) {
      left.push_back(std::move(each));
      continue;
    }
    bytes_ -= each.request.size();
    if (has)
      execute_(each.request, each.from, std::nullopt);
    else
      execute_(each.request, each.from,
               rejection{message::Reason::UNREACHABLE,
                       "this node has not got what its client has seen at another one"});
  }
  waiting_.insert(waiting_.begin(), std::make_move_iterator(left.begin()),
                  std::make_move_iterator(left.end()));
  if (!waiting_.empty()) others_.unquiesce();  // they end in time
}

}  // namespace us::leader_leader
