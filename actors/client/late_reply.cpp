#include "actors/client/late_reply.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/stored_record.hpp"

namespace understudy {

namespace {

/// Converts the serialized message::LateReply `bytes` to the outcome that the caller sees.
call_outcome outcome_of_late_reply(const std::string& bytes, log_index index) {
  const entities::stored_record<message::LateReply> late{bytes};
  if (late->isReply())
    return {.kind = outcome_kind::done,
            .reply = std::string{text_of(late->getReply())},
            .index = index};
  if (late->isCancelled())
    return {.kind = outcome_kind::cancelled,
            .text = std::string{"the request was executed, but has ended without a reply: "} +
                    late->getCancelled().cStr(),
            .index = index,
            .code = late->getErrorCode()};
  if (late->isOpen()) return call_outcome::accepted(late->getId().cStr());
  return {outcome_kind::unknown, message::Reason::NONE,
          std::string{"this caller has no request with the id "} + late->getId().cStr() +
              " at this entity, or the reply has expired"};
}

/// Watches the record of a reply, and calls `on_end` once the request is no longer open.
class reply_subscription final : public subscription {
 public:
  reply_subscription(std::string id, outcome_handler on_end, std::function<bool()> is_abandoned)
      : id_(std::move(id)), on_end_(std::move(on_end)), is_abandoned_(std::move(is_abandoned)) {}

  bool offer(const std::shared_ptr<const watched_value>& value) override {
    if (is_closed()) return false;

    // Keep waiting while the partition is unreachable, and while the request is open.
    if (value->is_stale) return true;
    auto result = outcome_of_late_reply(value->bytes, value->index);
    if (result.kind == outcome_kind::accepted) return true;

    // The request was open, so a missing record means that the reply has expired.
    if (result.kind == outcome_kind::unknown)
      result = {outcome_kind::unknown, message::Reason::FORGOTTEN,
                "the request " + id_ + " was executed, but its reply is no longer kept"};

    const auto on_end = std::exchange(on_end_, nullptr);  // Closes this subscription.
    on_end(std::move(result));
    return false;
  }
  bool is_closed() const override { return !on_end_ || is_abandoned_(); }

 private:
  std::string id_;
  outcome_handler on_end_;
  std::function<bool()> is_abandoned_;
};

}  // namespace

late_reply::late_reply(const node_context& node, std::string service, execute_request& call,
                       std::string resumed, bool cancels)
    : service_(std::move(service)),
      resumed_(std::move(resumed)),
      cancels_(cancels),
      read_(std::make_shared<capnp::MallocMessageBuilder>(32)) {
  call.has_late_reply = true;

  // Keep the address of the call, which wait() needs after the gateway has taken the body.
  auto invoke = call.body->getRoot<message::Invoke>();
  const auto asked = invoke.asReader();
  auto read = read_->initRoot<message::Invoke>();
  read.setEntity(asked.getEntity());
  read.setKey(asked.getKey());
  read.setType(asked.getType());
  read.setCaller(asked.getCaller());

  if (cancels_) {
    invoke.setResume(resumed_);
    invoke.setCancels(true);
    // A cancellation needs no idempotency key, because repeating it is harmless. The key may also
    // be that of the original call, and would make the cancellation look like a duplicate.
    call.options.idempotency_key = 0;
  } else if (!resumed_.empty()) {
    // Resuming only reads the record of the reply.
    invoke.setResume(resumed_);
    call.options = {.read_only = true, .traceparent = call.options.traceparent};
    call.options.reads.mode = read_policy::kind::bounded;  // Committed, with a staleness of 0.
    return;
  }

  invoke.setAcceptsLateReply(true);
  invoke.setIdempotencyKey(call.options.idempotency_key);
  // The id, the reply and a cancellation must survive a failover.
  const auto configured = node.entity_host->find_service(service_)->acknowledge;
  if (call.options.acknowledge.value_or(configured) == acknowledgement::async)
    call.options.acknowledge = acknowledgement::quorum;
}

call_outcome late_reply::unwrap(call_outcome result) const {
  if (result.kind == outcome_kind::done) return outcome_of_late_reply(result.reply, result.index);
  // If the read of a resumed request has failed, that request is still open as far as anybody
  // knows.
  return resumed_.empty() || cancels_ ? std::move(result) : call_outcome::accepted(resumed_);
}

start_watch late_reply::wait(const std::string& id, outcome_handler on_end,
                             std::function<bool()> is_abandoned) const {
  read_->getRoot<message::Invoke>().setResume(id);
  return {service_, read_,
          std::make_shared<reply_subscription>(id, std::move(on_end), std::move(is_abandoned))};
}

}  // namespace understudy
