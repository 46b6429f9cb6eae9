#include "apps/kv/frontend/redis_frontend.hpp"

#include "apps/kv/frontend/redis_broker.hpp"

#include <caf/actor_system.hpp>
#include <caf/io/middleman.hpp>

#include <algorithm>
#include <sys/resource.h>
#include <sys/socket.h>

namespace kv {

namespace {

/// Many clients connect at once after a failover.
constexpr int listen_backlog = 4096;

/// Reduces the limits on connections to fit the process's limit of open files.
void limit_to_open_files(redis_options& options, bool uses_tls) {
  constexpr std::size_t reserved_files = 256;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) return;
  const auto files = static_cast<std::size_t>(limit.rlim_cur);
  options.handshakes_max = uses_tls ? std::min(options.handshakes_max, files / 4) : 0;
  const auto available = files > 2 * reserved_files ? files - reserved_files : files / 2;
  options.clients_max = std::min(options.clients_max, available - options.handshakes_max);
}

understudy::result<caf::actor> start_frontend(redis_options options, caf::actor_system& system,
                                              const understudy::node_ptr& node,
                                              const understudy::endpoint& address,
                                              const understudy::service_config& service) {
  options.reads = service.reads;
  options.leaderless = service.replication == understudy::replication_pattern::leaderless;
  auto listeners = understudy::listen_on_all(address, "redis");
  if (!listeners) return listeners.error();
  for (const auto& each : *listeners) (void)::listen(each.get(), listen_backlog);
  const auto requested = options.clients_max;
  limit_to_open_files(options, node->certificates != nullptr);
  if (options.clients_max < requested)
    node->ports.log->write(
        understudy::severity::warning, "redis_clients_limited",
        {{"clients_max", options.clients_max}, {"reason", "the limit of open files (ulimit -n)"}});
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
