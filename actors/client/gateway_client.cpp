#include "actors/client/gateway_client.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace understudy {

namespace {

/// Passes exactly one outcome to an actor: the real one, or else `unknown` on destruction.
class outcome_forwarder {
 public:
  outcome_forwarder(caf::actor_addr host, outcome_handler handler)
      : host_(std::move(host)), handler_(std::move(handler)) {}
  outcome_forwarder(const outcome_forwarder&) = delete;
  ~outcome_forwarder() {
    forward({outcome_kind::unknown, message::Reason::STOPPING,
             "the node stopped serving before the request had an outcome"});
  }

  void forward(call_outcome result) {
    if (!handler_) return;
    post(caf::actor_cast<caf::actor>(host_),
         task{[handler = std::exchange(handler_, nullptr), owned = std::move(result)]() mutable {
           handler(std::move(owned));
         }});
  }

 private:
  caf::actor_addr host_;  ///< A weak reference, so that a pending request keeps no actor alive.
  outcome_handler handler_;
};

}  // namespace

outcome_handler deliver_in(node_actor& host, outcome_handler handler) {
  return [forwarder = std::make_shared<outcome_forwarder>(host.address(), std::move(handler))](
             call_outcome result) { forwarder->forward(std::move(result)); };
}

void gateway_client::submit(const std::string& name, execute_request request) {
  auto& waiting = queues_[name];
  // The first request of a step schedules the flush, so that the later ones travel with it.
  if (waiting.requests.empty()) {
    waiting.since = host_.now();
    host_.defer([this, name] { flush(name); });
  }

  // A *flow* is a queue in the replica's scheduler. Each actor gets its own, so that one actor's
  // backlog does not hold up another actor.
  request.flow.flow =
      static_cast<std::uint32_t>(actor_key_of(host_.name()).value ^ host_.key().value);
  waiting.requests.push_back(std::move(request));
}

std::size_t gateway_client::send_or_drop_queued() {
  std::size_t dropped = 0;
  while (!queues_.empty()) {
    const auto name = queues_.begin()->first;  // A copy, because both branches erase the queue.
    if (!try_send(name)) dropped += queues_.extract(name).mapped().requests.size();
  }
  return dropped;
}

bool gateway_client::try_send(const std::string& name) {
  const auto receiver = host_.node().registry->find(gateway_key(name));
  if (!receiver) return false;

  // A callback would run in the gateway, so wrap it to return to the host.
  auto requests = std::move(queues_.extract(name).mapped().requests);
  for (auto& each : requests) each.callback = deliver_in(host_, std::move(each.callback));
  post(receiver, execute_batch{std::move(requests), name});
  return true;
}

void gateway_client::flush(const std::string& name) {
  // send_or_drop_queued() may have emptied the queue since this task was scheduled.
  if (!queues_.contains(name) || try_send(name)) return;

  // The gateway is not running, as during a start or a restart. Give up on the requests whose
  // timeout has passed.
  auto& waiting = queues_.at(name);
  const auto end = waiting.requests.end();
  std::set<std::uint64_t> failed;  // The calls that are ordered behind a late call end with it.
  const auto late = std::stable_partition(waiting.requests.begin(), end, [&](const auto& each) {
    const bool is_late =
        host_.now() - waiting.since >=
        detail::timeout_or(each.options.timeout, host_.node().timing.request_timeout);
    if (is_late && each.order != 0) failed.insert(each.order);
    return !is_late && !failed.contains(each.order);
  });
  const std::vector<execute_request> expired{late, end};
  waiting.requests.erase(late, end);

  // The others try again soon.
  if (waiting.requests.empty())
    queues_.erase(name);
  else
    host_.after(std::chrono::milliseconds{10}, [this, name] { flush(name); });

  // The callbacks run last, because they may submit further requests.
  for (const auto& each : expired) {
    count_request(host_.node(), name, each.counted_as, request_result::unavailable);
    each.callback({outcome_kind::rejected, message::Reason::UNREACHABLE,
                   "no service named " + name + " is running on " + host_.node().name});
  }
}

}  // namespace understudy
