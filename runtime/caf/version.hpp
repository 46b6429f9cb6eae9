#pragma once
/// The names that differ between CAF 0.17 and CAF 1.x. Only this folder tests the version of CAF.

#include <caf/config.hpp>
#include <caf/fwd.hpp>

#include <string>

#define UNDERSTUDY_CAF_1 (CAF_MAJOR_VERSION >= 1)

namespace understudy {

/// The event loop thread that runs the actors of a node.
#if UNDERSTUDY_CAF_1
using actor_loop = caf::scheduler;
#else
using actor_loop = caf::execution_unit;
#endif

/// Returns the text for the exit reason `reason` of an actor of `system`.
std::string exit_reason_text(caf::actor_system& system, const caf::error& reason);

}  // namespace understudy
