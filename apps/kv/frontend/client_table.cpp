#include "apps/kv/frontend/client_table.hpp"

namespace kv {

redis_client& client_table::add(caf::io::connection_handle handle, session initial,
                                std::unique_ptr<understudy::tls_channel> tls) {
  const client_id id{static_cast<int>(handle.id()), initial.id};
  const auto index = static_cast<std::size_t>(id.descriptor);
  if (by_descriptor_.size() <= index) by_descriptor_.resize(index + 64);
  by_descriptor_[index].reset(new redis_client{id, connection{std::move(initial)},
                                               client_socket{context_, handle, std::move(tls)}});
  return *by_descriptor_[index];
}

void client_table::move_to_detached(redis_client& client) {
  detached_.emplace(client.id.serial,
                    std::move(by_descriptor_[static_cast<std::size_t>(client.id.descriptor)]));
}

void client_table::remove(redis_client& client) {
  const auto id = client.id;
  if (client.detached())
    detached_.erase(id.serial);
  else
    by_descriptor_[static_cast<std::size_t>(id.descriptor)].reset();
}

void client_table::clear() {
  by_descriptor_.clear();
  detached_.clear();
}

redis_client* client_table::find(client_id id) {
  const auto index = static_cast<std::size_t>(id.descriptor);
  auto* client = index < by_descriptor_.size() ? by_descriptor_[index].get() : nullptr;
  if (client != nullptr && client->id.serial == id.serial) return client;
  const auto entry = detached_.find(id.serial);
  return entry == detached_.end() ? nullptr : entry->second.get();
}

redis_client* client_table::find(caf::io::connection_handle handle) {
  const auto index = static_cast<std::size_t>(handle.id());
  return index < by_descriptor_.size() ? by_descriptor_[index].get() : nullptr;
}

std::vector<client_id> client_table::detached_ids() const {
  std::vector<client_id> ids;
  for (const auto& [serial, client] : detached_) ids.push_back(client->id);
  return ids;
}

void client_table::request_iteration() {
  if (std::exchange(iteration_scheduled_, true)) return;
  const auto iterate = [this] {
    iteration_scheduled_ = false;
    run_iteration_();
  };
  if (std::exchange(pauses_, false))
    context_.after(std::chrono::microseconds{100}, iterate);
  else
    context_.defer(iterate);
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
