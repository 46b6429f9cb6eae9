#pragma once
/// Defines `balance`, a DNS load balancer for arbitrary servers. Every node runs health checks
/// against all backends.

#include <understudy/app.hpp>

namespace balance {

understudy::app make_app();

}  // namespace balance
