#pragma once
/// Detects the parts of a request that come from a newer version of the request's schema.
///
/// Cap'n Proto lets an old reader ignore new fields. That is harmless for a reply, but a handler
/// that ignores a field of a request does something else than the client has asked for.
///
/// The check compares the encoded request with the layout of the local schema. Cap'n Proto stores
/// each field XOR its default, so a field at its default is all zeros and needs no schema. See
/// capnproto.org/encoding.html. Each thread compiles a schema's layout once. The check then reads
/// the structs and enums of the request, and skips texts, data and lists of numbers.

#include <capnp/any.h>
#include <capnp/schema.h>

#include <optional>
#include <string>

namespace understudy {

/// Describes the first field, union member or enumerant that `body` sets and that `schema` lacks,
/// for example as "a field of Pay that this version of the program lacks". Returns nullopt
/// if there is none. An empty text, list or struct counts as not set. The content of an AnyPointer
/// field is not checked. Thread-safe.
/// @throws kj::Exception if `body` exceeds the nesting limit or the traversal limit of its reader.
std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader body);
/// Like the previous function, for a body that the caller has opened already.
std::optional<std::string> find_unknown_field(capnp::StructSchema schema,
                                              capnp::AnyStruct::Reader body);

}  // namespace understudy
