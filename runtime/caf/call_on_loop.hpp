#pragma once
/// Hands work from a background thread to the event loop. Implemented in systems.cpp.

#include "runtime/caf/systems.hpp"

#include <functional>

namespace understudy {

/// Calls `f` on the thread of `loop`, outside any actor. A message from another thread costs one
/// iteration of the loop, so send many messages from `f` instead of sending each one directly.
void call_on_loop(actor_loop& loop, std::function<void()> f);

}  // namespace understudy
