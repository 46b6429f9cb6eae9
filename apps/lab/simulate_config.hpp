#pragma once
/// Reads the TOML configuration file of `lab simulate`.
///
///   [simulation]
///   nodes = 5
///   partitions = 1
///   clients = 20                  # each client has at most one request in flight
///   requests_per_second = 200     # total of all clients, in virtual time
///   keys = 5
///
///   [generate]                    # with [[fault]] and length: a fault plan (plan_file.hpp)
///   intensity = "rough"           # calm | rough | brutal
///   length = "10s"

#include <understudy/error.hpp>

#include "apps/lab/register_run.hpp"

#include <string>

namespace lab {

/// Loads the run options from `file`. An error is one line with the file, the line number and the
/// key.
understudy::result<run_options> load_run_options(const std::string& file);

}  // namespace lab
