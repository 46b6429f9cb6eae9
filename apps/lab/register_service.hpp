#pragma once
/// The service that `lab simulate` tests: one integer register per key. See register.capnp.

#include <understudy/service.hpp>

namespace lab {

understudy::service register_service();

}  // namespace lab
