#include "apps/balance/dns_frontend.hpp"

#include "actors/dns/zone_actor.hpp"
#include "apps/balance/balance_config.hpp"
#include "runtime/live/probes/live_prober.hpp"
#include "runtime/net/dns/dns_tcp.hpp"
#include "runtime/net/dns/dns_udp.hpp"

#include <map>
#include <memory>
#include <mutex>

namespace balance {

namespace {

/// What the functions of the app share.
struct shared_state {
  config settings;
  std::mutex mutex;
  std::map<understudy::node_id, std::shared_ptr<understudy::dns::backend_table>> tables;

  std::shared_ptr<understudy::dns::backend_table> table_of(understudy::node_id node) {
    const std::lock_guard lock{mutex};
    auto& table = tables[node];
    if (!table) table = std::make_shared<understudy::dns::backend_table>();
    return table;
  }
};
using shared_state_ptr = std::shared_ptr<shared_state>;

struct responders {
  std::unique_ptr<understudy::dns_udp> udp;
  std::unique_ptr<understudy::dns_tcp> tcp;
};

understudy::result<caf::actor> start_frontend(const shared_state_ptr& app,
                                              caf::actor_system& system,
                                              const understudy::node_ptr& node,
                                              const understudy::endpoint& address) {
  const auto& settings = app->settings;
  const auto answers = std::make_shared<understudy::dns::answer_table_holder>();
  const understudy::dns_udp_options udp_options{settings.responses_per_second,
                                                node->ports.random->next()};
  auto udp = understudy::dns_udp::open(address, udp_options, answers, node->metrics);
  if (!udp) return udp.error();
  const understudy::dns_tcp_options tcp_options{.connections_max = settings.tcp_connections_max};
  auto tcp = understudy::dns_tcp::open(address, tcp_options, answers, node->metrics);
  if (!tcp) return tcp.error();
  auto listeners = std::make_shared<responders>(std::move(*udp), std::move(*tcp));
  node->ports.log->write(understudy::severity::info, "dns_listens",
                         {{"at", understudy::to_string(address)}, {"zone", settings.zone.name}});
  return understudy::dns::spawn_zone_actor(
      system, node,
      {settings.zone, settings.checks, std::make_shared<understudy::live_prober>(), answers,
       app->table_of(node->id), std::move(listeners)});
}

void add_status(const shared_state_ptr& app, const understudy::node_context& node,
                understudy::message::NodeStatus::Builder out) {
  const auto backends = app->table_of(node.id)->snapshot();
  auto list = out.initBackends(static_cast<unsigned>(backends.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& each = backends[i];
    list[i].setName(each.name);
    list[i].setState(each.healthy ? "up" : "down");
    list[i].setLocal(to_string(each.local_state));
    list[i].setVotesUp(static_cast<std::uint32_t>(each.votes.up));
    list[i].setVotesDown(static_cast<std::uint32_t>(each.votes.down));
    list[i].setReason(each.reason);
  }
}

}  // namespace

understudy::app make_app() {
  auto app = std::make_shared<shared_state>();
  understudy::frontend dns{
      "dns", "",
      [app](caf::actor_system& system, const understudy::node_ptr& node,
            const understudy::endpoint& address, const understudy::service_config&) {
        return start_frontend(app, system, node, address);
      },
      true};
  understudy::app result{"balance", {}, {std::move(dns)}};
  result.description = "a DNS zone for any servers, which names only those that live";
  result.config_tables = config_table_names();
  result.read_config = [app](const understudy::toml_reader& file,
                             const understudy::cluster_config& cluster) {
    app->settings = read_config(file, cluster);
  };
  result.add_status = [app](const understudy::node_context& node,
                            understudy::message::NodeStatus::Builder out) {
    add_status(app, node, out);
  };
  return result;
}

}  // namespace balance
