#include "actors/failover/active_active/router/call_dispatcher.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// Gives the batch's only request the next sequence number in the session of `receiver`.
void number_for_target(message::SubmitBatch::Builder batch, const target& receiver) {
  batch.setSession(receiver.session.value);
  batch.setFirstPending(receiver.first_open().value);
  batch.getRequests()[0].setSequence(receiver.next_sequence.value);
}

/// Returns the current time in the format of SubmitBatch.firstSentAt.
std::uint64_t timestamp_of(const node_context& node) {
  return static_cast<std::uint64_t>(node.ports.clock->wall_ms()) << 16;
}

}  // namespace

call_dispatcher::call_dispatcher(client_channel channel, target_table& targets,
                                 target_monitor& monitor,
                                 const std::set<std::uint64_t>& idempotent_types)
    : channel_(std::move(channel)),
      targets_(targets),
      monitor_(monitor),
      idempotent_types_(idempotent_types) {}

call& call_dispatcher::start(request_sequence id, const fill_request& fill,
                             std::chrono::milliseconds timeout, std::size_t words_hint) {
  call created;
  created.submitted_at = channel_.now();
  created.deadline = created.submitted_at + timeout;
  // The target is chosen first, so that the usual call is encoded only once.
  const auto index = targets_.choose(created.submitted_at, *channel_.node().ports.random);
  const auto build = [&](message::SubmitBatch::Builder batch) {
    batch.setTimeoutMillis(static_cast<std::uint32_t>(timeout.count()));
    batch.setFirstSentAt(timestamp_of(channel_.node()));
    auto request = batch.initRequests(1)[0];
    fill(request);
    created.idempotent = idempotent_types_.contains(request.getType());
    if (index) number_for_target(batch, targets_[*index]);
  };
  created.request_frame =
      make_frame<message::SubmitBatch>(channel_.make_envelope(), build, words_hint);
  auto& pending = calls_.emplace(id, std::move(created)).first->second;
  if (!index || !send_attempt(id, pending, *index)) (void)send_to_any(id, pending);
  return pending;
}

bool call_dispatcher::send_to_any(request_sequence id, call& pending) {
  using tier = target_table::tier;
  std::vector<bool> unreachable(targets_.size(), false);
  for (const auto lowest_tier : {tier::healthy, tier::any})
    for (const bool untried_only : {true, false}) {
      const auto is_excluded = [&](std::size_t index) {
        return unreachable[index] ||
               (untried_only ? pending.has_tried(index) : pending.is_waiting_for(index));
      };
      while (const auto index = targets_.choose(channel_.now(), *channel_.node().ports.random,
                                                is_excluded, lowest_tier)) {
        pending.request_frame = reencode(pending, targets_[*index]);
        if (send_attempt(id, pending, *index)) return true;
        unreachable[*index] = true;
      }
    }
  return false;
}

void call_dispatcher::resend(call& pending) {
  auto& newest = pending.attempts.back();
  if (!newest.timed_out) monitor_.record_failure(newest.target);
  newest.sent_at = channel_.now();
  ++newest.send_count;
  (void)channel_.node().send(targets_[newest.target].node, pending.request_frame);
}

bool call_dispatcher::has_untried_target(const call& pending) {
  const auto is_excluded = [&](std::size_t index) { return pending.has_tried(index); };
  return targets_
      .choose(channel_.now(), *channel_.node().ports.random, is_excluded,
              target_table::tier::healthy)
      .has_value();
}

void call_dispatcher::mark_rejected(attempt& rejected) {
  rejected.rejected = true;
  targets_[rejected.target].in_flight.erase(rejected.sequence);
}

void call_dispatcher::remove(request_sequence id) {
  const auto found = calls_.find(id);
  for (const auto& sent : found->second.attempts)
    targets_[sent.target].in_flight.erase(sent.sequence);
  calls_.erase(found);
}

call* call_dispatcher::find(request_sequence id) {
  const auto found = calls_.find(id);
  return found == calls_.end() ? nullptr : &found->second;
}

std::optional<call_dispatcher::match> call_dispatcher::find_attempt(std::size_t target_index,
                                                                    request_sequence sequence) {
  const auto& open = targets_[target_index].in_flight;
  const auto found = open.find(sequence);
  if (found == open.end()) return std::nullopt;
  auto& pending = calls_.at(found->second);
  auto& replied = *std::ranges::find_if(pending.attempts, [&](const attempt& sent) {
    return sent.target == target_index && sent.sequence == sequence;
  });
  return match{found->second, pending, replied};
}

std::vector<request_sequence> call_dispatcher::calls_at(std::size_t target_index) const {
  std::vector<request_sequence> ids;
  for (const auto& [sequence, id] : targets_[target_index].in_flight) ids.push_back(id);
  return ids;
}

/// Returns a copy of the call's frame for `receiver`, with the remaining time as the timeout.
frame call_dispatcher::reencode(const call& pending, const target& receiver) const {
  opened_frame opened{pending.request_frame};
  auto previous = opened.body<message::SubmitBatch>();
  const auto remaining =
      std::chrono::duration_cast<std::chrono::milliseconds>(pending.deadline - channel_.now());
  const auto build = [&](message::SubmitBatch::Builder batch) {
    batch.setTimeoutMillis(
        static_cast<std::uint32_t>(std::max<std::int64_t>(remaining.count(), 1)));
    batch.setFirstSentAt(timestamp_of(channel_.node()));
    batch.initRequests(1).setWithCaveats(0, previous.getRequests()[0]);
    number_for_target(batch, receiver);
  };
  return make_frame<message::SubmitBatch>(pending.request_frame.head(), build,
                                          pending.request_frame.size() / sizeof(capnp::word));
}

/// Sends the call's frame, which must be numbered for the target. Returns false if the send fails.
bool call_dispatcher::send_attempt(request_sequence id, call& pending, std::size_t target_index) {
  auto& receiver = targets_[target_index];
  if (channel_.node().send(receiver.node, pending.request_frame) != errc::none) {
    monitor_.record_failure(target_index);
    return false;
  }
  pending.attempts.push_back({.target = target_index,
                              .session = receiver.session,
                              .sequence = receiver.next_sequence,
                              .sent_at = channel_.now()});
  receiver.in_flight.emplace_hint(receiver.in_flight.end(), receiver.next_sequence, id);
  receiver.next_sequence = receiver.next_sequence.next();
  return true;
}

}  // namespace understudy
