#include "actors/node/vip_setup.hpp"

#include <utility>
#include <vector>

namespace understudy {

#ifdef UNDERSTUDY_WITHOUT_VIRTUAL_ADDRESSES
result<std::shared_ptr<live_vip_manager>> open_vip_manager(const node_context&, vip_options) {
  return failure{errc::invalid_config,
                 "this program was built with UNDERSTUDY_VIRTUAL_ADDRESSES=OFF"};
}
#else
result<std::shared_ptr<live_vip_manager>> open_vip_manager(const node_context& node,
                                                           vip_options setup) {
  const auto interface = setup.interface;
  std::vector<ip_prefix> leftovers;
  auto opened = live_vip_manager::open(std::move(setup), leftovers);
  if (!opened) return opened.error();
  for (const auto& address : leftovers)
    node.ports.log->write(severity::event, "removed " + to_string(address) + " from " + interface +
                                               ", left behind by a previous process");
  return opened;
}
#endif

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
