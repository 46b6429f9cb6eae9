#include "apps/kv/frontend/redis_frontend.hpp"

#include "apps/kv/frontend/redis_broker.hpp"

#include <caf/actor_system.hpp>
#include <caf/io/middleman.hpp>

#include <algorithm>
#include <sys/socket.h>

namespace kv {

namespace {

/// Many clients connect at once after a failover.
constexpr int listen_backlog = 4096;

/// Reduces the limits on connections to fit the frontend's share of the file descriptors. TLS
/// handshakes get what the clients leave, but at least a quarter.
void limit_to_open_files(redis_options& options, bool uses_tls) {
  const auto share = understudy::process_descriptor_budget().frontend_connections;
  const auto unused = share - std::min(share, options.clients_max);
  options.handshakes_max =
      uses_tls ? std::min(options.handshakes_max, std::max(unused, share / 4)) : 0;
  options.clients_max = std::min(options.clients_max, share - options.handshakes_max);
}

void limit_to_memory(redis_options& options, const understudy::node_context& node) {
  using enum understudy::memory_use;
  const auto account = understudy::memory_account_of(&node);
  options.buffer_bytes_max = std::min(options.buffer_bytes_max, account->bound(frontend_buffers));
  options.clients_max = std::min(
      options.clients_max, account->bound(connections) / idle_client_bytes(node.access.uses_tls()));
}

understudy::result<caf::actor> start_frontend(redis_options options, caf::actor_system& system,
                                              const understudy::node_ptr& node,
                                              const understudy::endpoint& address,
                                              const understudy::service_config& service) {
  options.reads = service.reads;
  options.replication = service.replication;
  auto listeners = understudy::listen_on_all(address, "redis");
  if (!listeners) return listeners.error();
  for (const auto& each : *listeners) (void)::listen(each.get(), listen_backlog);
  const auto requested = options.clients_max;
  limit_to_memory(options, *node);
  const auto fitting_memory = options.clients_max;
  limit_to_open_files(options, node->access.uses_tls());
  if (options.clients_max < requested)
    node->ports.log->write(
        understudy::severity::warning, "redis_clients_limited",
        {{"clients_max", options.clients_max},
         {"reason", options.clients_max < fitting_memory ? "the limit of open files (ulimit -n)"
                                                         : "the memory limit (memory_max)"}});
  auto bound = address;
  bound.port = understudy::bound_port(listeners->front());
  node->ports.log->write(understudy::severity::info, "redis_listening",
                         {{"at", understudy::to_string(bound)}});
  caf::actor_config config{&system.middleman().backend()};
  return system.spawn_class<redis_broker, caf::no_spawn_options>(
      config, node, options, address, service.partitions,
      std::make_shared<std::vector<understudy::owned_socket>>(std::move(*listeners)));
}

}  // namespace

understudy::frontend redis_frontend(redis_options options) {
  return {
      "redis", "kv",
      [options](caf::actor_system& system, const understudy::node_ptr& node,
                const understudy::endpoint& address, const understudy::service_config& service) {
        return start_frontend(options, system, node, address, service);
      }};
}

}  // namespace kv
