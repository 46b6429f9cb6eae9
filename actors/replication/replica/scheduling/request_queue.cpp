#include "actors/replication/replica/scheduling/request_queue.hpp"

#include "actors/replication/replica/scheduling/request_scheduler.hpp"
#include "runtime/node/node_actor.hpp"

#include <utility>

namespace understudy {

request_scheduler& request_queue::attach(node_actor& self) {
  if (!scheduler_) {
    auto& shared = *self.node().scheduler;
    if (!shared) shared = std::make_shared<request_scheduler>(self.node());
    scheduler_ = shared;
    self.attach_functor([weak = std::weak_ptr{lifetime_}] {
      if (const auto queue = weak.lock()) (*queue)->clear();
    });
  }
  actor_ = &self;
  return *scheduler_;
}

void request_queue::submit(node_actor& self, const frame& batch, const sender& client,
                           slice_function execute) {
  attach(self).submit(*this, batch, client, std::move(execute));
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
  if (const auto& shared = *node.scheduler; shared && caller != 0)
    shared->cancel(origin, caller, node.ports.clock->now());
}

}  // namespace understudy
