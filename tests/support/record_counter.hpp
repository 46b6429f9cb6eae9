#pragma once
/// A record-level service for tests: named counters. `Add` increments a counter, and `Get` reads
/// one.

#include <understudy/service.hpp>

/// Creates the counter service.
understudy::service record_counter_service();
