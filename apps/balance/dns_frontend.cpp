#include "apps/balance/dns_frontend.hpp"

#include <understudy/version.hpp>

#include "actors/failover/active_active/dns/server/zone_server.hpp"
#include "actors/node/frontend.hpp"
#include "apps/balance/balance_config.hpp"

#include <memory>

namespace balance {

namespace {

/// The state shared by the callbacks of the app.
struct shared_state {
  config settings;
  understudy::dns::zone_server server;
};

}  // namespace

understudy::app make_app() {
  auto app = std::make_shared<shared_state>();
  understudy::frontend dns{
      "dns", "",
      [app](caf::actor_system& system, const understudy::node_ptr& node,
            const understudy::endpoint& address, const understudy::service_config&) {
        return app->server.start(system, node, address, app->settings);
      },
      true};
  dns.add_status = [app](const auto& node, auto out) { app->server.add_status(node, out); };
  understudy::app result{"balance", {}, {std::make_shared<understudy::frontend>(std::move(dns))}};
  result.description = "a DNS load balancer that answers with healthy backends only";
  result.version = understudy::version_string;
  result.config_tables = config_table_names();
  result.read_config = [app](const understudy::toml_reader& file,
                             const understudy::cluster_config& cluster) {
    app->settings = read_config(file, cluster);
  };
  return result;
}

}  // namespace balance
