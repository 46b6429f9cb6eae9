#pragma once
/// Copies a Cap'n Proto struct out of a frame or a stored record with a single memcpy.
///
/// Cap'n Proto pointers are relative, so a struct can be copied verbatim if the struct and all
/// objects that it points to are contiguous. That is the case when the fields were filled in schema
/// order. The library's own copy rebuilds the message object by object, which takes several times
/// as long. See capnproto.org/encoding.html.

#include <capnp/any.h>

#include <string>
#include <string_view>

namespace understudy {

/// Returns true if `segment` is a whole message whose objects are contiguous and fill it. It then
/// has no holes, and no pointer leaves it or shares its target. `segment` may hold any bytes.
[[nodiscard]] bool is_flat_segment(kj::ArrayPtr<const capnp::word> segment);

using bytes_predicate = bool (*)(std::string_view);
/// Returns true if the objects below the elements of `list` are contiguous, and each text or other
/// list of bytes among them satisfies `accepts`. `list` must belong to a frame or to a builder,
/// because this function checks no bounds.
[[nodiscard]] bool is_flat_list_of(capnp::List<capnp::AnyStruct>::Reader list,
                                   bytes_predicate accepts);

/// Replaces `out` with a serialized Cap'n Proto message whose root is a copy of `source`. Returns
/// false and leaves `out` unchanged if `source` is empty or not contiguous. The caller must then
/// copy the struct with a MessageBuilder.
///
/// `source` must belong to a frame. The pointers of a frame are already bounds-checked, and this
/// function does not check the pointers again.
[[nodiscard]] bool flat_copy(capnp::AnyStruct::Reader source, std::string& out);

}  // namespace understudy
