#include "actors/client/members_client.hpp"

#include "actors/client/service_client.hpp"

namespace understudy {

namespace {

using std::chrono::milliseconds;

constexpr milliseconds retry_interval{250};

}  // namespace

std::shared_ptr<members_client> members_client::make(node_ptr node, caf::actor host,
                                                     actor_key key) {
  return std::shared_ptr<members_client>{new members_client{std::move(node), std::move(host), key}};
}

typed_handler members_client::handler() {
  return on<message::ConfChangeReply>([weak = weak_from_this()](auto reply, const sender& from) {
    if (auto self = weak.lock()) self->handle_reply(reply, from);
  });
}

void members_client::submit(change_request change, milliseconds timeout, callback on_done) {
  const auto id = ++last_nonce_;
  pending_[id] = {
      std::move(change), node_->ports.clock->now() + timeout, std::move(on_done), {}, {}};
  send_attempt(id);
}

/// Sends one attempt and schedules the next attempt. Completes the change if its deadline has
/// passed.
void members_client::send_attempt(std::uint64_t id) {
  auto it = pending_.find(id);
  if (it == pending_.end()) return;
  auto& pending = it->second;
  if (node_->ports.clock->now() >= pending.deadline) {
    const auto reason = pending.last_reply_text.empty() ? std::string{"no reply was received"}
                                                        : pending.last_reply_text;
    if (pending.outstanding_nonces.empty())
      return finish(id, {change_outcome::kind::rejected, "the change timed out: " + reason});
    return finish(id, {change_outcome::kind::unknown,
                       "the change may or may not have been applied, and may still be applied (" +
                           reason + "): list the members, or repeat the command"});
  }
  const auto nonce = ++last_nonce_;
  pending.outstanding_nonces.insert(nonce);
  const auto replica = replica_key(pending.change.service, pending.change.partition);
  (void)node_->send(node_->id, make_frame<message::ConfChangeRequest>(
                                   {0, {node_->id, key_}, replica, {}},
                                   [&](message::ConfChangeRequest::Builder request) {
                                     request.setNonce(nonce);
                                     request.setAction(pending.change.action);
                                     request.setNode(pending.change.node);
                                     request.setAddress(pending.change.address);
                                     request.setWitness(pending.change.witness);
                                   },
                                   64));
  node_->ports.clock->after(retry_interval, host_, task{[weak = weak_from_this(), id] {
                              if (auto self = weak.lock()) self->send_attempt(id);
                            }});
}

void members_client::handle_reply(message::ConfChangeReply::Reader reply, const sender&) {
  for (auto& [id, pending] : pending_) {
    if (pending.outstanding_nonces.erase(reply.getNonce()) == 0) continue;
    pending.last_reply_text = reply.getText();
    const auto outcome = reply.getOutcome();
    if (outcome == message::ConfChangeReply::Outcome::DONE)
      return finish(id, {change_outcome::kind::done, pending.last_reply_text});
    // A rejection is conclusive only if no other attempt is outstanding, because an outstanding
    // attempt may still be applied.
    if (outcome == message::ConfChangeReply::Outcome::REJECTED &&
        pending.outstanding_nonces.empty())
      return finish(id, {change_outcome::kind::rejected, pending.last_reply_text});
    return;
  }
}

void members_client::finish(std::uint64_t id, change_outcome outcome) {
  auto pending = std::move(pending_.at(id));
  pending_.erase(id);
  pending.on_done(outcome);
}

}  // namespace understudy
