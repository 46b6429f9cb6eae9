#include "runtime/live/addresses/live_vip_manager.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"

#include <utility>

namespace us {

namespace {

/// `then` in the receiver's context, with a copy of what the worker found.
template <class Function>
auto bind_to_actor(caf::actor receiver, Function then) {
  return [receiver = std::move(receiver), then = std::move(then)](auto found) {
    if (receiver) post(receiver, task{[then, found = std::move(found)] { then(found); }});
  };
}

}  // namespace

result<std::shared_ptr<live_vip_manager>> live_vip_manager::open(vip_options setup,
                                                                     std::vector<ip_prefix>& left) {
  auto worker = address_worker::open(std::move(setup), left);
  if (!worker) return worker.error();
  return std::shared_ptr<live_vip_manager>{new live_vip_manager{std::move(*worker)}};
}

void live_vip_manager::watch(caf::actor watcher, watch_function f) {
  if (!watcher) return worker_->watch({});
  worker_->watch(bind_to_actor(std::move(watcher), std::move(f)));
}

void live_vip_manager::assume(time_point until, caf::actor receiver, status_callback then) {
  worker_->assume(until, bind_to_actor(std::move(receiver), std::move(then)));
}

void live_vip_manager::hold_until(time_point until) {
  worker_->hold_until(until);
}

void live_vip_manager::release(caf::actor receiver, status_callback then) {
  worker_->release(bind_to_actor(std::move(receiver), std::move(then)));
}

void live_vip_manager::announce() {
  worker_->announce();
}

void live_vip_manager::probe(duration wait, caf::actor receiver, probe_callback then) {
  worker_->probe(wait, bind_to_actor(std::move(receiver), std::move(then)));
}

const std::vector<ip_prefix>& live_vip_manager::addresses() const {
  return worker_->setup().addresses;
}

hardware_address live_vip_manager::hardware() const {
  return worker_->interface().hardware;
}

bool live_vip_manager::is_link_up() const {
  return worker_->interface().up;
}

}  // namespace us
