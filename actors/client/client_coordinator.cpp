#include "actors/client/client_coordinator.hpp"

#include <vector>

namespace understudy {

namespace {

/// A larger batch is not sent to all replicas, because the copies would saturate the links.
constexpr std::size_t fanout_bytes_max = 64u << 10;

}  // namespace

void client_coordinator::update_replicas(message::LeaderChanged::Reader notice) {
  std::vector<node_id> replicas;
  for (const auto id : notice.getReplicas()) replicas.push_back({id});
  acks_.set_replicas(replicas, channel_.now());
}

node_id client_coordinator::choose_executor(node_id leader, std::size_t bytes) const {
  return bytes <= fanout_bytes_max && !acks_.replicas().empty() ? leader : node_id{};
}

bool client_coordinator::has_standby_copy(const fanout& state, node_id replica,
                                          node_id frame_executor) const {
  return !state.executor.is_none() && replica != state.executor && replica != frame_executor &&
         acks_.was_serving_at(replica, state.sent_at);
}

errc client_coordinator::send_to_replicas(fanout& state, node_id executor, const frame& batch) {
  state = {executor, channel_.now()};
  auto executor_result = errc::unreachable;
  for (const auto& replica : acks_.replicas()) {
    const auto result = channel_.node().send(replica.node, batch);
    if (replica.node == executor) executor_result = result;
  }
  return executor_result;
}

errc client_coordinator::execute_standby_copy(fanout& state, node_id executor, session_id session,
                                              request_sequence first) {
  state.executor = executor;
  const auto fill = [&](message::ExecuteStandby::Builder request) {
    request.setSession(session.value);
    request.setFirstSequence(first.value);
  };
  return channel_.node().send(executor, make_frame<message::ExecuteStandby>(
                                            channel_.make_envelope(/*overtakes=*/true), fill, 4));
}

bool client_coordinator::acknowledge(message::ReplyBatch::Reader replies,
                                     message::Reply::Reader reply, node_id replica) {
  return replies.getAcksRequired() <= 1 || reply.getEntryId() == 0 ||
         acks_.record_ack({reply.getSequence()}, reply.getEntryId(), replica,
                          replies.getAcksRequired());
}

}  // namespace understudy
