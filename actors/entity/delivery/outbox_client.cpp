#include "actors/entity/delivery/outbox_client.hpp"

#include "actors/replication/multi_writer/requests/request_executor.hpp"

#include <memory>
#include <utility>

namespace understudy::entities {

void outbox_client::submit(std::uint32_t partition, const request_filler& fill,
                           reply_handler on_reply) {
  submit_options options;
  if (!owner_.is_multi_writer) options.acknowledge = acknowledgement::quorum;
  submit_to(owner_.name(), partition, options, fill, std::move(on_reply));
}

void outbox_client::fetch(std::uint32_t partition, const request_filler& fill,
                          reply_handler on_reply, fetch_turn turn) {
  if (!owner_.is_multi_writer) {
    submit_options options;
    options.acknowledge = acknowledgement::quorum;
    submit_to(owner_.name(), partition, options, fill, std::move(on_reply), turn);
    return;
  }

  // With several writers, the read may show changes that are not durable yet. So a write, the
  // *barrier*, goes ahead of it in the same batch, and its reply comes first. Unless the barrier
  // has succeeded, the read counts as failed.
  const auto is_durable = std::make_shared<bool>(false);
  submit(
      partition, [](auto request) { request.setBarrier(); },
      [is_durable](const outbox_reply* reply) { *is_durable = reply != nullptr; });
  submit(partition, fill, [is_durable, on_reply = std::move(on_reply)](const outbox_reply* reply) {
    on_reply(*is_durable ? reply : nullptr);
  });
  gateways_.join_last_two(owner_.name());
}

void outbox_client::submit_to(const std::string& service, std::uint32_t partition,
                              const submit_options& options, const request_filler& fill,
                              reply_handler on_reply, fetch_turn turn) {
  auto body = std::make_shared<capnp::MallocMessageBuilder>(64);
  auto request = body->initRoot<message::OutboxRequest>();
  request.setPartition(partition);
  fill(request);

  // `kind` ties an obstacle to the partition and the action, so that the next success clears it.
  auto on_outcome = [this, on_reply = std::move(on_reply),
                     group = service + '/' + std::to_string(partition),
                     is_scan = request.isRebuildIndex(), only_reclaims = request.getOnlyReclaims(),
                     kind = service + '/' + std::to_string(partition) + '/' +
                            std::to_string(static_cast<int>(request.which()))](
                        const call_outcome& result) {
    --pending_count_;
    if (result.kind != outcome_kind::done) {
      // A freeze and a restore have findings of their own.
      if (result.reason == message::Reason::FROZEN || result.reason == message::Reason::RESTORING) {
        suspended_until_ = obstacle_expiry();
        return on_reply(nullptr);
      }

      // A scan is expected to fail while the local replica starts. Other steps are expected to
      // fail at a node that stops, and at a replica that is outdated.
      const bool is_handler_failure =
          is_handler_rejection(result.reason) || is_handler_bug(result.reason);
      const bool is_passing = result.reason == message::Reason::STOPPING ||
                              result.code == multi_writer::outdated_replica_code;
      const bool is_obstacle = is_scan ? is_handler_failure : !is_passing;
      if (is_obstacle) report_blocked(group + ": " + result.text, {}, kind);
      return on_reply(nullptr);
    }

    // A request that only reclaims space, or that was postponed, does not prove that the obstacle
    // is gone.
    const outbox_reply reply{result.reply};
    if (!only_reclaims && !reply->getIsPostponed()) forget_failures(kind);
    for (const auto event : reply->getEvents())
      relay_.node().ports.log->write(severity::event, event.cStr());
    if (reply->hasBlocked()) report_blocked(reply->getBlocked(), {});
    on_reply(&reply);
  };
  ++pending_count_;

  // Requests that run the program's handlers may be slow. Each such kind gets its own queue in the
  // scheduler, a subflow, so that it does not hold up the others.
  request_source flow;
  if (request.isDeliver() || request.isFireTimers() || request.isFinishEffect())
    flow.subflow = request.which();
  if (turn == fetch_turn::after_results) flow.subflow = message::OutboxRequest::FINISH_EFFECT;
  gateways_.submit(service, {capnp::typeId<message::OutboxRequest>(), std::move(body),
                             std::move(on_outcome), options, std::nullopt, flow});
}

void outbox_client::report_blocked(const std::string& reason, duration retry_delay,
                                   const std::string& failed_request, const std::string& entity,
                                   std::function<bool()> is_current) {
  constexpr std::size_t reasons_max = 16;
  const auto text = entity.empty() ? reason : reason + "; it holds up " + entity;

  // Log only a new reason, because each retry reports its reason again.
  if (!obstacles_.contains(reason)) {
    if (obstacles_.size() == reasons_max) return;
    relay_.node().ports.log->write(severity::event,
                                   "messages of " + owner_.name() + " are waiting: " + text);
    owner_.index.set_blocked(text);
  }
  obstacles_[reason] = {obstacle_expiry() + retry_delay, failed_request, text,
                        std::move(is_current)};
}

time_point outbox_client::obstacle_expiry() const {
  return relay_.now() + relay_.node().timing.request_timeout + std::chrono::seconds{2};
}

void outbox_client::forget_failures(const std::string& request) {
  const auto has_passed = [&](const auto& each) { return each.second.failed_request == request; };
  if (std::erase_if(obstacles_, has_passed) > 0) expire_blocked();
}

void outbox_client::report_stuck(const std::string& symptom, std::function<bool()> is_current) {
  const bool has_other_obstacle = obstacles_.size() > obstacles_.count(symptom);
  const bool is_suspended = relay_.now() < suspended_until_;
  if (!has_other_obstacle && !is_suspended)
    report_blocked(symptom, /*retry_delay=*/{}, /*failed_request=*/{}, /*entity=*/{},
                   std::move(is_current));
}

void outbox_client::expire_blocked() {
  std::erase_if(obstacles_, [this](const auto& each) {
    return each.second.until <= relay_.now() ||
           (each.second.is_current && !each.second.is_current());
  });

  // The node's status has room for one reason.
  owner_.index.set_blocked(obstacles_.empty() ? "" : obstacles_.begin()->second.text);
}

}  // namespace understudy::entities
