#include "runtime/live/addresses/addresses_component.hpp"

namespace understudy {

extern "C" const addresses_component understudy_addresses_component{live_vip_manager::open};

}  // namespace understudy
