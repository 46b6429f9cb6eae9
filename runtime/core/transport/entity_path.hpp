#pragma once
/// The HTTP address of an entity: /api/v1/services/SERVICE/ENTITY/KEY[/REQUEST].
///
/// URL parsers remove empty and dot segments from a path. The query parameter `key` therefore
/// replaces KEY, for the keys that would not survive. Two headers name the end user for whom
/// the request is made.

#include "runtime/core/calls/principal.hpp"
#include "runtime/core/transport/message.hpp"

#include <string>

namespace understudy {

inline constexpr const char* caller_header = "Understudy-Caller";
inline constexpr const char* groups_header = "Understudy-Groups";  ///< Separated by commas.
/// Marks an operator's replay of a lost write. The two headers above then name its first caller.
inline constexpr const char* replay_header = "Understudy-Replay";

/// Makes `request` a request on behalf of `caller`. Fails with `invalid_input` if `caller` is
/// invalid.
inline status name_caller(http_request& request, const principal& caller) {
  if (const auto valid = validate_principal(caller); !valid && !caller.is_anonymous())
    return valid.error();
  request.headers[caller_header] = caller.name;
  for (const auto& group : caller.groups) {
    auto& list = request.headers[groups_header];
    list += list.empty() ? group : "," + group;
  }
  return done{};
}

/// Returns the refusal of a request that has `header`, one of the two above, although the program
/// identifies the end users itself.
inline http_response caller_header_refusal(const std::string& header) {
  return http_failure(403, "rejected", "notPermitted",
                      "the server determines the caller; omit the header " + header);
}

/// Returns the POST request that sends `request_name` with `body` to an entity. If
/// `request_name` is empty, returns the GET request that reads the entity.
inline http_request make_entity_request(const std::string& service, const std::string& entity,
                                        const std::string& key,
                                        const std::string& request_name = {},
                                        std::string body = {}) {
  const bool fits_path = !key.empty() && key != "." && key != ".." &&
                         key.find_first_of(std::string{"/\0", 2}) == std::string::npos;
  http_request request{request_name.empty() ? "GET" : "POST",
                       "/api/v1/services/" + service + "/" + entity + "/" + (fits_path ? key : "-"),
                       std::move(body)};
  if (!request_name.empty()) request.path += "/" + request_name;
  if (!fits_path) request.query.emplace("key", key);
  return request;
}

}  // namespace understudy
