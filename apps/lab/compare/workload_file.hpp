#pragma once
/// A workload as data, for any service:
///
///   [[ask]]
///   request = "Note"                # of the service, by its name in the schema
///   body = '{"name":"note-{1..9}"}' # {1..9}: by chance one of these
///   reads = false                   # true: it changes nothing
///   share = 3                       # how often, against the others (1)
///
/// Errors: config_error, naming file, line and key.

#include <understudy/lab.hpp>

#include "runtime/config/toml_reader.hpp"

namespace understudy::compare {

/// The requests of the table's `ask`.
workload read_workload(const toml_reader& reader, const service& target);

}  // namespace understudy::compare
