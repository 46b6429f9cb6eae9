#pragma once
/// Converts Cap'n Proto structs to and from JSON, for the HTTP API and the CLI. from_json() accepts
/// what to_json() writes, and restores the same values. docs/reference/commands.md describes the
/// format.
///
/// capnp::JsonCodec is not used. Its version 0.9 decodes Unicode escapes wrongly, rounds 64-bit
/// integers, and silently drops repeated fields and all but one member of a union.

#include <understudy/json.hpp>
#include <understudy/service.hpp>

#include <capnp/dynamic.h>
#include <capnp/message.h>

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// Encodes a struct like to_json(), but stops and returns nullopt as soon as the result exceeds
/// `bytes_max`. JSON can be 48 times as large as the struct.
std::optional<std::string> to_bounded_json(capnp::DynamicStruct::Reader value,
                                           std::size_t bytes_max);
/// Encodes one of the framework's own documents, such as the status or an error. Unlike to_json(),
/// writes each Text as a string, with U+FFFD for invalid UTF-8, and writes NaN as null, which
/// stands for a figure that is not known.
std::string to_json_document(capnp::DynamicStruct::Reader value);

/// Returns the to_json_document() of the struct that `fill(Document::Builder)` writes. All JSON
/// responses that do not come from an application are made this way, so a schema defines each one.
template <class Document, class Fill>
std::string make_json(Fill&& fill) {
  capnp::MallocMessageBuilder arena{64};
  auto document = arena.initRoot<Document>();
  fill(document);
  return to_json_document(document.asReader());
}

/// Encodes `text` as a quoted JSON string. Replaces each byte that is not valid UTF-8 by U+FFFD.
std::string to_json(std::string_view text);

/// Selects how from_json() treats a JSON member that the schema lacks. Use `reject` for user input,
/// and `skip` for responses of nodes that may run a newer version. `reject` also applies the limits
/// of a request: 32 levels of nesting, and 8 MiB of structs.
enum class unknown_fields { reject, skip };

/// Like the public from_json(), which uses `reject`, but accepts any number.
status from_json(std::string_view text, capnp::DynamicStruct::Builder out, unknown_fields unknown);

/// Returns the document in the response body `text`, or an empty Reader if there is none.
template <class Document>
typename Document::Reader read_json(std::string_view text, capnp::MessageBuilder& arena) {
  auto out = arena.initRoot<Document>();
  return from_json(text, out, unknown_fields::skip) ? out.asReader() : typename Document::Reader{};
}

/// Fails unless each field that determines the record key of `request` is given. Propagates an
/// exception that the service's key function throws for `request`.
status check_key_fields(const service::request_type& type, capnp::AnyPointer::Reader request,
                        const std::function<bool(const capnp::StructSchema::Field&)>& is_given);
/// Fails if a struct that came from JSON has NaN or an infinity that its schema does not allow.
status check_numbers(capnp::DynamicStruct::Reader request);
/// Like from_json(), for the body of a request, whose receiver checks the numbers. An empty body
/// fails, unless `out` has no fields.
status from_json_body(std::string_view body, capnp::DynamicStruct::Builder out);
/// Parses a request of `type` into the root of `out`, with from_json() and check_key_fields().
status request_from_json(std::string_view text, const service::request_type& type,
                         capnp::MessageBuilder& out);

}  // namespace understudy
