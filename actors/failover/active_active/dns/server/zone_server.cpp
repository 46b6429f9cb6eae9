// Connects the zone actor to the live UDP and TCP listeners and to the live prober.
#include "actors/failover/active_active/dns/server/zone_server.hpp"

#include "actors/failover/active_active/dns/server/dns_tcp.hpp"
#include "actors/failover/active_active/dns/server/dns_udp.hpp"
#include "actors/failover/active_active/dns/zone_actor.hpp"
#include "runtime/live/file_modes.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/live/probes/live_prober.hpp"

#include <set>

namespace understudy::dns {

namespace {

/// Keeps the two sockets open for as long as the zone actor holds them.
struct responders {
  std::unique_ptr<dns_server> udp;
  std::unique_ptr<dns_server> tcp;
};

/// Returns the checks of `options`, each with the variables that tell a command its backend.
std::vector<check_target> checks_with_environment(const zone_server_options& options) {
  auto checks = options.checks;
  for (std::size_t i = 0; i < checks.size(); ++i) {
    const auto& each = options.zone.backends[i];
    auto& variables = checks[i].check.probe.environment;
    variables.insert(variables.end(), {"UNDERSTUDY_BACKEND=" + each.name,
                                       "UNDERSTUDY_BACKEND_ADDRESS=" +
                                           understudy::to_string(endpoint{each.address, each.port}),
                                       "UNDERSTUDY_BACKEND_IP=" + each.address,
                                       "UNDERSTUDY_BACKEND_PORT=" + std::to_string(each.port)});
  }
  return checks;
}

/// Checks the program of each command, once even if several backends use it.
void check_program_files(log_sink& log, const std::vector<check_target>& checks) {
  std::set<std::string> seen;
  for (const auto& each : checks) {
    const auto& command = each.check.probe.command;
    if (command.empty()) continue;
    const bool is_new = seen.insert(command.front()).second;
    if (is_new) check_program_file(log, command.front());
  }
}

}  // namespace

result<caf::actor> zone_server::start(caf::actor_system& system, const node_ptr& node,
                                      const endpoint& address, const zone_server_options& options) {
  if (options.checks.size() != options.zone.backends.size())
    return failure{errc::invalid_config, "the zone needs exactly one check for each backend"};
  check_program_files(*node->ports.log, options.checks);

  // Both listeners answer from one table, which the zone actor replaces as the health changes.
  const auto answers = std::make_shared<answer_table_holder>();
  const dns_udp_options udp_options{options.responses_per_second, node->ports.random->next()};
  auto udp = open_dns_udp(address, udp_options, answers, node->metrics);
  if (!udp) return udp.error();
  const dns_tcp_options tcp_options{
      .connections_max = std::min<std::size_t>(options.tcp_connections_max,
                                               process_descriptor_budget().frontend_connections)};
  auto tcp = open_dns_tcp(address, tcp_options, answers, node->metrics);
  if (!tcp) return tcp.error();

  // The actor owns the listeners, so the sockets close when it exits.
  auto listeners = std::make_shared<responders>(responders{std::move(*udp), std::move(*tcp)});
  node->ports.log->write(severity::info, "dns_listening",
                         {{"at", understudy::to_string(address)}, {"zone", options.zone.name}});
  return spawn_zone_actor(
      system, node,
      {options.zone, checks_with_environment(options), std::make_shared<live_prober>(), answers,
       table_of(node->id), std::move(listeners), options.name_server_of});
}

void zone_server::add_status(const node_context& node, message::NodeStatus::Builder status) {
  const auto backends = table_of(node.id)->snapshot();
  auto list = status.initBackends(static_cast<unsigned>(backends.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& each = backends[i];
    list[i].setName(each.name);
    list[i].setState(each.healthy ? "up" : "down");
    list[i].setLocal(understudy::to_string(each.local_state));
    list[i].setVotesUp(static_cast<std::uint32_t>(each.votes.up));
    list[i].setVotesDown(static_cast<std::uint32_t>(each.votes.down));
    list[i].setReason(each.reason);
    list[i].setFailsOpen(each.fails_open);
    auto serves = list[i].initServes(static_cast<unsigned>(each.serves.size()));
    for (unsigned j = 0; j < serves.size(); ++j) serves.set(j, each.serves[j]);
  }
}

std::shared_ptr<backend_table> zone_server::table_of(node_id node) {
  const std::lock_guard lock{mutex_};
  auto& table = tables_[node];
  if (!table) table = std::make_shared<backend_table>();
  return table;
}

}  // namespace understudy::dns
