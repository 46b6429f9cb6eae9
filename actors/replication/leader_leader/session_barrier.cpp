#include "actors/replication/leader_leader/session_barrier.hpp"

#include "messages/text.hpp"

namespace understudy::leader_leader {

std::optional<rejection> session_barrier::check(const held_request& held) const {
  if (core_.is_merging()) return merging_rejection();
  if (!core_.local_store().records().applied().covers(held.client_vector))
    return rejection{message::Reason::UNREACHABLE,
                     "this replica has not yet received the writes that the client saw at another "
                     "replica"};
  if (!held.staleness_max) return std::nullopt;
  const auto synchronized_at = core_.replication().peers().synchronized_at();
  if (synchronized_at && self_.now() - *synchronized_at <= *held.staleness_max) return std::nullopt;
  return rejection{message::Reason::UNREACHABLE,
                   "this replica may be staler than the read allows: it has not synchronized with "
                   "all peers within the staleness bound"};
}

void session_barrier::submit(const frame& request, const sender& from) {
  opened_frame opened{request};
  const auto batch = opened.body<message::SubmitBatch>();
  auto bytes = text_of(batch.getMinVector());
  auto seen = bytes.empty() ? crdt::version_vector{} : crdt::version_vector::decode(bytes);
  if (!seen)
    return execute_(request, from,
                    rejection{message::Reason::MALFORMED, multi_writer::malformed_vector_text});
  held_request next{request, from, std::move(*seen), std::nullopt};
  if (batch.getReads() != message::ReadMode::LEADER && batch.getReads() != message::ReadMode::LOCAL)
    next.staleness_max = std::chrono::microseconds{batch.getStalenessMicros()};
  if (!check(next)) return execute_(request, from, std::nullopt);
  if (!held_requests_.has_room(request.size()))
    return execute_(
        request, from,
        rejection{message::Reason::OVERLOADED,
                  "too many requests are waiting for writes from other leaders, try again"});
  const auto deadline =
      !core_.is_merging() && core_.local_store().records().applied().covers(next.client_vector)
          ? self_.now() + 2 * self_.node().timing.leader_heartbeat
          : multi_writer::reply_deadline(self_.node(), batch, 0);
  held_requests_.push(std::move(next), request.size(), deadline);
  core_.replication().refresh_staleness();
}

void session_barrier::release_ready() {
  held_requests_.release(self_.now(), [this](const held_request& each, bool overdue) {
    auto reason = check(each);
    if (reason && !overdue) return false;
    execute_(each.request, each.from, std::move(reason));
    return true;
  });
  // Keep the heartbeats frequent, because they drive the deadlines.
  if (!held_requests_.empty()) core_.record_activity();
}

}  // namespace understudy::leader_leader
