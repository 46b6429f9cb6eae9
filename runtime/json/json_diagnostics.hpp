#pragma once
/// Produces human-readable errors for invalid JSON requests. An error states the location, the
/// value found and the value expected.

#include <understudy/service.hpp>

#include <capnp/any.h>
#include <capnp/compat/json.h>
#include <capnp/schema.h>

#include <string>
#include <string_view>

namespace understudy {

/// Explains why `json` failed to parse as `schema`. Reports the first syntax error, or else the
/// first unknown field or type mismatch. Returns an empty string if no such error is found.
std::string diagnose_json(std::string_view json, capnp::StructSchema schema);

/// Returns an error message if `json` omits a field that determines the record key of the request,
/// otherwise an empty string. `request` is the struct that was parsed from `json`. Propagates an
/// exception that the key function of the service throws for `request`.
std::string find_missing_key_field(capnp::JsonValue::Reader json, const service::request_type& type,
                                   capnp::AnyPointer::Reader request);

}  // namespace understudy
