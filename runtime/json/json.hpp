#pragma once
/// Converts Cap'n Proto structs to and from JSON, for the HTTP API and the CLI.
///
/// The format follows capnp::JsonCodec and honors $Json.name, with these differences:
/// - 64-bit integers are written as exact JSON numbers. The parser also accepts strings, and
///   requires a string above 2^53 because JSON numbers are parsed as doubles.
/// - Data is written as a string if the bytes are valid UTF-8, and as an array of bytes otherwise.

#include <understudy/error.hpp>
#include <understudy/service.hpp>

#include <capnp/dynamic.h>

#include <string>
#include <string_view>

namespace understudy {

/// Encodes a struct as JSON. Throws kj::Exception for a field of type AnyPointer or of an interface
/// type. With HasMode::NON_DEFAULT, omits the numbers, booleans and enums that have their defaults.
std::string to_json(capnp::DynamicStruct::Reader value,
                    capnp::HasMode written = capnp::HasMode::NON_NULL);
/// Encodes `text` as a quoted JSON string.
std::string to_json(std::string_view text);

/// Selects how from_json() treats a JSON member that the schema lacks. Use `reject` for user input,
/// and `skip` for responses of nodes that may run a newer version.
enum class unknown_fields { reject, skip };

/// Parses a JSON object into the newly initialized struct `out`. Returns errc::invalid_config with
/// a one-line description if the input is invalid.
status from_json(std::string_view text, capnp::DynamicStruct::Builder out,
                 unknown_fields unknown = unknown_fields::reject);

/// Parses a request of `type` into the root of `out`, like from_json(). Also fails if `text` omits
/// a field that determines the record key of the request.
status request_from_json(std::string_view text, const service::request_type& type,
                         capnp::MessageBuilder& out);

}  // namespace understudy
