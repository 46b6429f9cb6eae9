#include "actors/node/vip_setup.hpp"

#include "actors/node/components.hpp"
#include "runtime/core/ensure.hpp"

#include <utility>
#include <vector>

namespace understudy {

result<std::shared_ptr<vip_manager>> open_vip_manager(const node_context& node, vip_options setup) {
  const auto* addresses = linked_addresses();
  ensure(addresses != nullptr);

  const auto interface = setup.interface;
  std::vector<ip_prefix> leftovers;
  auto opened = addresses->open_manager(std::move(setup), leftovers);
  if (!opened) return opened.error();
  // A process that has crashed could not release its addresses.
  for (const auto& address : leftovers)
    node.ports.log->write(severity::event, "removed " + to_string(address) + " from " + interface +
                                               ", left behind by a previous process");
  return opened;
}

status validate_single_host(const cluster_config& config) {
  if (config.nodes.size() < 2) return done{};
  for (const auto& service : config.services)
    if (service.addresses)
      return failure{
          errc::invalid_config,
          config.file + ": the addresses of " + service.name +
              " follow the leader between machines: run each node on a separate machine, "
              "with run --node NAME"};
  return done{};
}

}  // namespace understudy
