#pragma once
/// What is wrong with a request in JSON, in words that name the place, what stands there and what
/// would be right. For people: looked for only once the text was refused.

#include <understudy/service.hpp>

#include <capnp/any.h>
#include <capnp/schema.h>

#include <string>
#include <string_view>

namespace understudy {

/// Of a text that the schema does not take: the first place where it is no JSON; else the first
/// member that is no field, or has a value of another type. Empty: none of that.
std::string diagnose_json(std::string_view json, capnp::StructSchema schema);

/// Of a request that was read from `json`: the member that is left out and says which record the
/// request is about. Empty: none is.
std::string find_missing_key_field(std::string_view json, const service::request_type& type,
                                   capnp::AnyPointer::Reader request);

}  // namespace understudy
