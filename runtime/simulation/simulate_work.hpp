#pragma once
/// Lets a handler take virtual time. Without this function, every handler in a simulation takes no
/// time at all.

#include "runtime/core/time.hpp"

namespace understudy {

/// The argument of simulate_work() for a handler that never returns.
inline constexpr duration forever = std::chrono::hours{24 * 365};

/// Makes the calling handler take `length` of virtual time. Does nothing outside a simulation.
///
/// On the event loop, the node's clock advances, and the node handles nothing else meanwhile. Once
/// one handler has taken timing::handler_timeout(), the function throws to end the handler, and the
/// node behaves as a real one does: the node stays frozen for that time, records the work, and
/// exits.
///
/// In an effect or a job, only that attempt or job takes longer, because it has its own thread.
void simulate_work(duration length);

/// Makes the calling handler, effect or job crash its simulated node, as a null pointer would. The
/// function throws to end the handler. Does nothing outside a simulation.
void simulate_crash();

}  // namespace understudy
