#pragma once
/// The tutorial's service: counters by name, of which requests add to one or ask for one.

#include <understudy/service.hpp>

understudy::service counter_service();
