#pragma once
/// The rules for a state, a row or a record that a handler has written: it can be read again, and
/// it keeps what a newer version of the program has stored in it.

#include "runtime/core/calls/request_budget.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

namespace understudy {

/// The deepest nesting of structs and lists that a reader of Cap'n Proto accepts by default.
inline constexpr int written_depth_max = 64;
/// The deepest nesting that the framework reads. Release 0.1.0 has stored values beyond
/// `written_depth_max`, which a handler must be able to repair.
inline constexpr int stored_depth_max = 1024;

/// Refuses a write that would drop a field of a newer version. Such work waits, and has not failed.
struct dropped_field_error : unknown_field_error {
  using unknown_field_error::unknown_field_error;
};

/// Throws `limit_error` if `written` is nested too deeply, and more deeply than `stored`, the value
/// that it replaces, which may be null.
void check_depth(capnp::StructSchema type, capnp::AnyPointer::Reader stored,
                 capnp::AnyPointer::Reader written);
/// Throws `dropped_field_error` if `written` lacks a part of `stored` that `type` does not know,
/// unless the service of `view` accepts that.
void check_kept_fields(capnp::StructSchema type, capnp::AnyPointer::Reader stored,
                       capnp::AnyPointer::Reader written, const record_view& view);

}  // namespace understudy
