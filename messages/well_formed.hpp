#pragma once
/// Checks a Cap'n Proto message from outside the process against its schema.
///
/// Cap'n Proto checks a pointer only when code follows it, and then throws kj::Exception, possibly
/// in the middle of a change. After the check here, no field that the schema declares throws. The
/// check cannot know the type of an AnyPointer, or of a message in a Data field.

#include <capnp/any.h>
#include <capnp/schema.h>

namespace understudy {

/// Returns true if all pointers below `root` are in bounds and within the limits of its reader, and
/// each field of `schema` has the declared kind of pointer: a text, a list, a struct and so on.
bool is_well_formed(capnp::StructSchema schema, capnp::AnyPointer::Reader root);
/// The same for a serialized message, within the limits of reader_options().
bool is_well_formed(capnp::StructSchema schema, kj::ArrayPtr<const capnp::word> message);

}  // namespace understudy
