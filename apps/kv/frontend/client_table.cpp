#include "apps/kv/frontend/client_table.hpp"

namespace kv {

redis_client& client_table::add(std::shared_ptr<understudy::accepted_socket> socket,
                                session initial) {
  auto& added = clients_[socket->id];
  added.reset(new redis_client{socket->id, connection{std::move(initial)}, std::move(socket)});
  return *added;
}

void client_table::request_iteration() {
  if (iteration_timer_.is_running()) return;
  auto iterate = iteration_timer_.arm([this] { run_iteration_(); });
  const bool must_pause = std::exchange(pauses_, false);
  if (must_pause)
    context_.after(std::chrono::microseconds{100}, std::move(iterate));
  else
    context_.in_next_round(std::move(iterate));
}

void client_table::mark_ready(redis_client& client) {
  if (client.ready || client.protocol.busy() || !client.protocol.has_input()) return;
  client.ready = true;
  ready_.push_back(client.id);
  request_iteration();
}

void client_table::mark_dirty(redis_client& client) {
  if (!std::exchange(client.dirty, true)) dirty_.push_back(client.id);
}

}  // namespace kv
