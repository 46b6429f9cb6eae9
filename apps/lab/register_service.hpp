#pragma once
/// The lab's service: registers (register.capnp).

#include <understudy/service.hpp>

namespace lab {

understudy::service register_service();

}  // namespace lab
