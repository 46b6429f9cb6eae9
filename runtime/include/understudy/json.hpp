#pragma once
/// Converts Cap'n Proto structs to and from JSON, in the format of the node's HTTP API
/// (docs/reference/commands.md). `capnp::JsonCodec` has another format: it writes every 64-bit
/// integer as a string, and ignores unknown members.
///
/// @code
///   capnp::MallocMessageBuilder memory;
///   auto bid = memory.initRoot<Bid>();
///   if (auto parsed = understudy::from_json(body, bid); !parsed) return parsed.error().text;
///   return understudy::to_json(bid.asReader());
/// @endcode

#include <understudy/error.hpp>

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <string>
#include <string_view>

namespace understudy {

/// Returns `value`, which is the Reader of any struct, as a JSON object.
/// @throws kj::Exception for a field of the type AnyPointer or of an interface type.
std::string to_json(capnp::DynamicStruct::Reader value);

/// Parses the JSON object `text` into `out`, which is the Builder of a newly initialized struct.
/// @returns errc::invalid_input with one line for the client if `text` is malformed, has a member
///   that the struct lacks, has NaN or an infinity in a field without `$Check.allowNonFinite`, or
///   exceeds the limits of a request: 32 levels of nesting, and 8 MiB of structs. `out` may then be
///   partly written.
status from_json(std::string_view text, capnp::DynamicStruct::Builder out);

}  // namespace understudy
