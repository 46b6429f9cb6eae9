#pragma once
/// An example of a user's project outside the Understudy source tree. See docs/first-service.md and
/// docs/lab.md.

#include <understudy/service.hpp>

understudy::service shop_service();
