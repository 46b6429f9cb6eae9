#pragma once
/// Copies a struct out of a frame as one block of bytes.
///
/// Cap'n Proto's pointers are relative. So a struct that lies in one piece with all that it points
/// to can be copied as it is. A struct lies so when its fields were filled in the schema's order.
/// The library's copy builds a new message object by object, which takes several times as long.
/// Pure. Source: capnproto.org/encoding.html.

#include <capnp/any.h>

#include <string>

namespace understudy {

/// Replaces `into` by a stream message whose root is a copy of `of`. False: `of` does not lie in
/// one piece, and `into` is unchanged; copy it with a MessageBuilder then.
/// `of` must be a part of a frame. Frames have checked the bounds of their pointers, and this
/// function does not check them again.
[[nodiscard]] bool flat_copy(capnp::AnyStruct::Reader source, std::string& out);

}  // namespace understudy
