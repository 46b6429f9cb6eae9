#pragma once
/// Describes the public requests of a program as an OpenAPI 3.1 document. The schemas follow the
/// JSON format of runtime/core/json/json.hpp. The module performs no I/O.
///
/// A struct has two schemas. NAMEInput describes a request, in which every field is optional and an
/// unknown field is an error. NAME describes a reply, which always has the fields that are no
/// pointers.

#include <understudy/service.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace understudy {

inline constexpr std::string_view openapi_path = "/api/v1/openapi.json";

/// Returns the document for `services`, which include the plain actors. `version` may be empty.
/// `each_node_actors` repeats the actors that take the parameter `node`.
std::string openapi_document(const std::string& program, const std::string& version,
                             const std::vector<service>& services,
                             const std::vector<service>& each_node_actors = {});

}  // namespace understudy
