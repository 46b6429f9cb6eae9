#include "actors/client/client_coordinator.hpp"

#include "actors/replication/replica/requests/replies.hpp"
#include "messages/text.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// A larger batch is not sent to all replicas, because the copies would saturate the links.
constexpr std::size_t fanout_bytes_max = 64u << 10;

}  // namespace

void client_coordinator::update(message::LeaderChanged::Routing::Reader notice) {
  routing_ = {.executor = read_replica_id(notice.getExecutor()),
              .client_coordinates = notice.getClientCoordinates(),
              .unavailable = notice.getUnavailable()};
  for (const auto each : notice.getReplicas()) routing_->replicas.push_back(read_replica_id(each));

  // Only the replicas of the new routing count towards a write quorum.
  std::erase_if(acks_, [this](const auto& each) {
    return std::ranges::count(routing_->replicas,
                              replica_id{each.first, each.second.incarnation}) == 0;
  });
}

bool client_coordinator::is_running(const replica_id& replica) const {
  if (!routing_) return false;

  // The incarnation 0 is unknown, and so may be that of `replica`.
  return std::ranges::any_of(routing_->replicas, [&](const replica_id& each) {
    return each == replica || (each.node == replica.node && each.incarnation == 0);
  });
}

write_route client_coordinator::choose_route(std::size_t bytes) const {
  if (!routing_ || routing_->executor.is_none()) return {};
  return {routing_->executor, routing_->client_coordinates && bytes <= fanout_bytes_max};
}

/// The coordinator on this node gets every batch, even one for another executor. It probes the
/// replicas only while it sees requests.
errc client_coordinator::send(const write_route& route, const frame& batch) const {
  const auto& node = channel_.node();
  auto result = node.send(node.id, batch);
  if (!route.to_all_replicas) return result;

  // Only the executor's copy decides the result. The other copies just ask for a WriteAck.
  if (route.executor.node != node.id) result = node.send(route.executor.node, batch);
  for (const auto& each : routing_->replicas)
    if (each.node != node.id && each.node != route.executor.node) (void)node.send(each.node, batch);
  return result;
}

void client_coordinator::hold(const frame& replies, message::ReplyBatch::Reader header) {
  if (header.getReplies().size() == 0) return;
  held_.push_back({.replies = replies,
                   .first = {header.getReplies()[0].getSequence()},
                   .entry = {{header.getEntryOrigin()}, header.getEntryNumber()},
                   .acks_required = header.getAcksRequired()});
}

void client_coordinator::record_ack(message::WriteAck::Reader ack, const sender& from) {
  auto bytes = text_of(ack.getDurableVector());
  const auto durable = crdt::version_vector::decode(bytes);
  const replica_id replica{from.node, ack.getIncarnation()};
  const bool is_known_replica = routing_ && std::ranges::count(routing_->replicas, replica) > 0;
  if (!durable || !is_known_replica) return;

  // Acknowledgements under different assignments do not add up, so keep only the newest ones.
  auto& known = acks_[from.node];
  if (from.epoch < known.assignment_version) return;
  if (from.epoch > known.assignment_version) known = {replica.incarnation, from.epoch};
  known.durable.merge(*durable);
}

std::size_t client_coordinator::count_acks(const held_reply& held) const {
  const auto version = held.replies.head().epoch;
  return static_cast<std::size_t>(std::ranges::count_if(acks_, [&](const auto& each) {
    return each.second.assignment_version == version && each.second.durable.covers(held.entry);
  }));
}

std::vector<frame> client_coordinator::take_acknowledged(
    const std::function<bool(request_sequence)>& is_pending) {
  std::vector<frame> ready;
  std::erase_if(held_, [&](const held_reply& each) {
    // A reply without its quorum stays until its request has ended in another way, as by a timeout.
    if (count_acks(each) < each.acks_required) return !is_pending(each.first);
    ready.push_back(each.replies);
    return true;
  });
  return ready;
}

std::string client_coordinator::describe_quorum(request_sequence request) const {
  const auto held = std::ranges::find(held_, request, &held_reply::first);
  if (held == held_.end()) return {};
  return replica_acks_text(count_acks(*held), held->acks_required);
}

}  // namespace understudy
