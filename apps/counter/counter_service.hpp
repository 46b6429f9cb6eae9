#pragma once
/// The tutorial's service: named counters. `Add` increments a counter, and `Get` reads a counter.

#include <understudy/service.hpp>

/// Creates the counter service.
understudy::service counter_service();
