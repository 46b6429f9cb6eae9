#pragma once
/// Detects the parts of a request that come from a newer version of the request's schema.
///
/// Cap'n Proto lets an old reader ignore new fields. That is harmless for a reply, but a handler
/// that ignores a field of a request does something else than the client has asked for.
///
/// The check compares the encoded request with the layout of the local schema. Cap'n Proto stores
/// each field XOR its default, so a field at its default is all zeros and needs no schema. The
/// check reads the structs and enums of the request, and skips texts, data and lists of numbers.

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

/// What is wrong with a request.
struct request_fault {
  enum class kind { unknown_field, non_finite_number };
  kind what;
  /// As for find_unknown_field(), or the name of the number's field, such as "Pay.amount".
  std::string part;
};
/// Like find_unknown_field(), for a request that clients may send. Also finds NaN and infinities in
/// the fields that lack the annotation of understudy/check.capnp.
std::optional<request_fault> find_fault_of_request(capnp::StructSchema schema,
                                                   capnp::AnyStruct::Reader body);

/// Returns true if find_fault_of_request() passes whatever the setters of `schema` have written.
/// That holds for a struct of integers, texts and the like.
bool accepts_all_values(capnp::StructSchema schema);

/// Returns the sentence for the client whose request has NaN or an infinity in `field`.
std::string non_finite_text(const std::string& field);

/// Describes, like find_unknown_field(), an unknown part of `stored` that is lost because `written`
/// has a new struct in its place. Removing a whole struct or an element of a list is no such loss.
/// Either value may be null.
std::optional<std::string> find_dropped_field(capnp::StructSchema schema,
                                              capnp::AnyPointer::Reader stored,
                                              capnp::AnyPointer::Reader written);

}  // namespace understudy
