#pragma once
/// Reads the client workload of a `lab compare` experiment from TOML. Works for any service.
///
///   [[ask]]
///   request = "PutNote"             # name of the request type in the service's schema
///   body = '{"name":"note-{1..9}"}' # JSON; {1..9} becomes a random number from 1 to 9
///   reads = false                   # true if the request is read-only
///   share = 3                       # relative frequency of this request (default: 1)

#include <understudy/lab.hpp>

#include "runtime/core/config/toml_reader.hpp"

namespace understudy::compare {

/// Returns the workload that the `[[ask]]` tables of `reader` describe for the service `target`.
/// Throws config_error with the file, the line number and the key if a table is invalid.
workload read_workload(const toml_reader& reader, const service& target);

}  // namespace understudy::compare
