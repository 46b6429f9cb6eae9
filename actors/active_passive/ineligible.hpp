#pragma once
/// Stands aside while something forbids this node to be active: a failing check, its link down,
/// maintenance, a stranger that has the address; for ever when it is a witness.
///
/// Sends Beat, so that the others know; receives Beat. While a machine outside of the group has the
/// address, it asks the network again every two seconds.

#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct ineligible_state {};

using ineligible_actor = role_actor<ineligible_state, message::FailoverRole::INELIGIBLE>;
caf::behavior ineligible(ineligible_actor* self);

}  // namespace understudy::active_passive
