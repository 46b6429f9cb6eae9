#include "runtime/live/addresses/addresses_component.hpp"

#include <utility>

namespace understudy {

namespace {

result<std::shared_ptr<vip_manager>> open_live_manager(vip_options options,
                                                       std::vector<ip_prefix>& stale_addresses) {
  auto opened = live_vip_manager::open(std::move(options), stale_addresses);
  if (!opened) return opened.error();
  return std::shared_ptr<vip_manager>{*opened};
}

}  // namespace

extern "C" const addresses_component understudy_addresses_component{.open_manager =
                                                                        open_live_manager};

}  // namespace understudy
