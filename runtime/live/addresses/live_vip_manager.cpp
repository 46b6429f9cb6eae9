#include "runtime/live/addresses/live_vip_manager.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"

#include <utility>

namespace understudy {

namespace {

/// Returns a callback for the worker thread that runs `on_done` in the context of `receiver`, with
/// a copy of the callback's argument.
template <class Function>
auto bind_to_actor(caf::actor receiver, Function on_done) {
  return [receiver = std::move(receiver), on_done = std::move(on_done)](auto found) {
    if (receiver) post(receiver, task{[on_done, found = std::move(found)] { on_done(found); }});
  };
}

}  // namespace

result<std::shared_ptr<vip_manager>> live_vip_manager::open(
    vip_options options, std::vector<ip_prefix>& stale_addresses) {
  auto worker = vip_worker::open(std::move(options), stale_addresses);
  if (!worker) return worker.error();
  return std::shared_ptr<vip_manager>{new live_vip_manager{std::move(*worker)}};
}

void live_vip_manager::watch(caf::actor watcher, event_callback f) {
  if (watcher)
    worker_->watch(bind_to_actor(std::move(watcher), std::move(f)));
  else
    worker_->watch({});
}

void live_vip_manager::acquire(time_point until, caf::actor receiver, status_callback on_done) {
  worker_->acquire(until, bind_to_actor(std::move(receiver), std::move(on_done)));
}

void live_vip_manager::release(caf::actor receiver, status_callback on_done) {
  worker_->release(bind_to_actor(std::move(receiver), std::move(on_done)));
}

void live_vip_manager::probe(duration wait, caf::actor receiver, probe_callback on_done) {
  worker_->probe(wait, bind_to_actor(std::move(receiver), std::move(on_done)));
}

}  // namespace understudy
