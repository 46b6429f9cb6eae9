#pragma once
/// Cap'n Proto messages as the bodies of HTTP calls: the counterpart of runtime/core/json/json.hpp.
///
/// A message can hold more than its schema shows, such as the former member of a union, or one text
/// behind a thousand pointers. No message is therefore passed on. Each is rebuilt field by field,
/// so a handler receives, and a client learns, only what JSON could have carried.

#include "runtime/core/json/json.hpp"

namespace understudy {

inline constexpr const char* capnp_content_type = "application/x-capnp";

/// Like from_json(), for one message in the stream format. `bytes` must be aligned to 8 bytes.
status from_capnp(std::string_view bytes, capnp::DynamicStruct::Builder out);
/// Like request_from_json(). Only a null pointer counts as an omitted field.
status request_from_capnp(std::string_view bytes, const service::request_type& type,
                          capnp::MessageBuilder& out);
/// Like to_bounded_json(). Throws kj::Exception if `value` is malformed or has an AnyPointer.
std::optional<std::string> to_bounded_capnp(capnp::DynamicStruct::Reader value,
                                            std::size_t bytes_max);
/// Decodes a message from a URL or an event. Returns "", which is no message, for invalid Base64.
std::string from_base64(std::string_view text);

}  // namespace understudy
