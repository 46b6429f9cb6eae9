#include "actors/application/calls/instance_pool.hpp"

#include "runtime/node/crashes/crash_ledger.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

instance_pool::instance_pool(const node_context& node, std::string actor,
                             const actor_locator& instances, const std::set<node_id>& suspected)
    : node_(node),
      actor_(std::move(actor)),
      instances_(instances),
      suspected_(suspected),
      budget_(node.ports.clock->now()) {}

void instance_pool::refresh(time_point now) {
  refreshed_at_ = now;
  // Each node of the view may run an instance.
  if (auto current = node_.view(); current != view_) {
    view_ = std::move(current);
    auto nodes = view_->nodes;
    // A node that is joining or has been removed is not in its own view.
    if (view_->find(node_.id) == nullptr) nodes.push_back({node_.id, node_.name});
    targets_.set_nodes(nodes);
  }

  // A node that does not hear this one would never get the request, whatever it has announced.
  const auto deaf = node_.observed->links.reporters_deaf_to(node_.id);
  std::vector<observed_instance> observed;
  for (auto& each : targets_.all()) {
    const auto* location = instances_.find(each.node, now);
    if (suspected_.contains(each.node) || std::ranges::count(deaf, each.node) > 0)
      each.set_state(instance_state::unreachable, now);
    else if (location == nullptr)
      each.set_state(instance_state::down, now);
    else if (location->is_starting)
      each.set_state(instance_state::starting, now);
    else
      each.set_state(instance_state::running, now);

    // A congested link still delivers its heartbeats, only late, so nobody suspects the node.
    const auto round_trip = node_.observed->speeds.of(each.node).round_trip;
    each.is_too_far = each.node != node_.id && round_trip >= node_.timing.request_timeout;
    observed.push_back({each.node, each.state, each.health.ejected_until(), each.handled_calls});
  }
  node_.observed->instances.publish(actor_, std::move(observed));
}

void instance_pool::tick(time_point now, std::set<node_id>& wanted) {
  refresh(now);
  if (!is_in_demand_) return;
  is_in_demand_ = false;
  for (const auto& each : targets_.all())
    if (each.state == instance_state::down || each.state == instance_state::starting)
      wanted.insert(each.node);
}

bool instance_pool::is_unreachable(node_id at) {
  const auto* found = targets_.find(at);
  return found != nullptr && found->state == instance_state::unreachable;
}

void instance_pool::add_call(time_point now) {
  budget_.deposit();
  // refresh() usually runs at each tick, but an idle proxy has no ticks. Some changes also cause no
  // event, such as a link that is cut in one direction. Refresh if the states are old.
  if (now - refreshed_at_ > node_.timing.heartbeat) refresh(now);
}

const actor_location* instance_pool::choose(spread_call& call, time_point now) {
  is_in_demand_ = true;
  auto& random = *node_.ports.random;
  const auto* chosen = targets_.choose(now, random, call.refused_by);
  if (chosen == nullptr && !call.refused_by.empty()) {
    // Only instances that have refused the call are left. They may have room by now, so try them
    // again.
    call.refused_by.clear();
    chosen = targets_.choose(now, random);
  }
  if (chosen == nullptr) return nullptr;
  // Without a token, the call waits. Retries must not multiply the load on instances that fail.
  if (call.needs_retry_token && !take_retry_token(call, now)) return nullptr;
  call.needs_retry_token = false;
  return instances_.find(chosen->node, now);
}

/// Returns false if `call` must wait for the retry budget. An overdue call goes even without a
/// token.
bool instance_pool::take_retry_token(const spread_call& call, time_point now) {
  if (!is_overdue(call, now)) return budget_.try_withdraw(now);
  budget_.force_withdraw(now);
  return true;
}

load_ticket instance_pool::start_attempt(spread_call& call, node_id at, time_point now) {
  call.sent_at = now;
  return targets_.find(at)->load;
}

bool instance_pool::has_candidate(const spread_call& call, time_point now) {
  return targets_.choose(now, *node_.ports.random, call.refused_by) != nullptr;
}

void instance_pool::record_outcome(node_id at, const call_outcome& outcome, answer_source source,
                                   time_point now) {
  auto* instance = targets_.find(at);
  // The node has left the view since the attempt began.
  if (instance == nullptr) return;
  if (!counts_toward_ejection(outcome, source)) {
    instance->health.record_success();
    instance->handled_calls.add(now);
  } else if (targets_.record_failure(*instance, now)) {
    node_.ports.log->write(severity::info, "instance_ejected",
                           {{"actor", actor_}, {"node", node_.name_of(at)}});
  }
}

/// A call that has crashed one node must not go on to crash the next. A dying process announces its
/// crash before its connections close, so the crash is known by now. A crash in any handler of the
/// actor counts, because this call may have damaged the object that a later handler used.
bool instance_pool::may_repeat(const spread_call& call, node_id at) const {
  if (!call.is_idempotent) return false;
  const auto label_end = " to " + actor_;
  return std::ranges::none_of(node_.crashes->crashes(), [&](const crash_record& each) {
    return each.node == at && each.at >= call.sent_at && each.handler.ends_with(label_end);
  });
}

}  // namespace understudy
