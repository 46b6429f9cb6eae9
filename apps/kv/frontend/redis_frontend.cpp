#include "apps/kv/frontend/redis_frontend.hpp"

#include "apps/kv/frontend/redis_broker.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <functional>

namespace kv {

namespace {

constexpr std::size_t idle_client_bytes = 3u << 10;
constexpr char clients_max_error[] = "-ERR max number of clients reached\r\n";
constexpr char cleartext_error[] =
    "-ERR this port uses TLS; connect with TLS, for example with redis-cli --tls\r\n";

understudy::result<caf::actor> start_frontend(redis_options options, caf::actor_system& system,
                                              const understudy::node_ptr& node,
                                              const understudy::endpoint& address,
                                              const understudy::service_config& service) {
  options.reads = service.reads;
  options.replication = service.replication;
  const auto account = understudy::memory_account_of(node.get());
  options.buffer_bytes_max =
      std::min(options.buffer_bytes_max, account->bound(understudy::memory_use::frontend_buffers));
  auto sockets =
      understudy::socket_server::open(node, address,
                                      {.listening = {"redis", options.clients_max, cleartext_error},
                                       .idle_bytes = idle_client_bytes,
                                       .refusal = clients_max_error,
                                       .output_bytes_max = options.output_bytes_max,
                                       .buffer_bytes_max = options.buffer_bytes_max});
  if (!sockets) return sockets.error();
  options.clients_max = (*sockets)->size_max();
  caf::actor_config config{node->ports.loop};
  return system.spawn_class<redis_broker, caf::no_spawn_options>(
      config, node, options, address, service.partitions, std::move(*sockets));
}

}  // namespace

understudy::frontend redis_frontend(redis_options options) {
  return {"redis", "kv", std::bind_front(start_frontend, options)};
}

}  // namespace kv
