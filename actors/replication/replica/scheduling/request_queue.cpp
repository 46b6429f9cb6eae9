#include "actors/replication/replica/scheduling/request_queue.hpp"

#include "actors/replication/replica/scheduling/request_scheduler.hpp"
#include "runtime/node/node_actor.hpp"

#include <utility>

namespace understudy {

/// Connects this queue to the node's scheduler, which the first queue of the node creates.
request_scheduler& request_queue::attach(node_actor& self) {
  if (!scheduler_) {
    auto& shared = *self.node().scheduler;
    if (!shared) shared = std::make_shared<request_scheduler>(self.node());
    scheduler_ = shared;

    // The scheduler must not keep requests of an actor that has terminated. The queue may be
    // destroyed before the actor, hence the weak pointer.
    self.attach_functor([weak = std::weak_ptr{lifetime_}] {
      if (const auto queue = weak.lock()) (*queue)->clear();
    });
  }
  actor_ = &self;
  return *scheduler_;
}

void request_queue::submit(node_actor& self, const frame& batch, const sender& client,
                           slice_function execute, retry_predicate is_retry) {
  attach(self).submit(*this, batch, client, std::move(execute), std::move(is_retry));
}

void request_queue::submit(node_actor& self, single_request request) {
  attach(self).submit(*this, std::move(request));
}

void request_queue::flush() {
  if (actor_ != nullptr) scheduler_->flush(*this);
}

void request_queue::clear() {
  if (actor_ != nullptr) scheduler_->remove(*this);
  actor_ = nullptr;
}

progress_mark request_queue::progress() const {
  return scheduler_ ? scheduler_->progress(*this) : std::nullopt;
}

void cancel_waiting_requests(const node_context& node, node_id origin, std::uint64_t caller) {
  // The caller 0 stands for no outside client. A node without a scheduler has no waiting requests.
  if (const auto& shared = *node.scheduler; shared && caller != 0)
    shared->cancel(origin, caller, node.ports.clock->now());
}

}  // namespace understudy
