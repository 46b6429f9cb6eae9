#pragma once
/// The paths of the HTTP API that list and inspect entities, park pending work, and broadcast a
/// message. docs/reference/commands.md lists the paths.
///
/// A handler sends an OperatorRequest (runtime/entity/inspection.hpp) to all partitions at once, or
/// to one partition after another until a page is full. The node keeps no state between pages.

#include "actors/http/http_access.hpp"
#include "runtime/net/http/http_server.hpp"

#include <string_view>

namespace understudy {

/// Returns true for the paths of handle_operator_request(), which need the role `operate`.
bool is_operator_path(std::string_view path);
void handle_operator_request(const node_ptr& node, const http_request& request,
                             const http_reply& reply);

/// Responds with a page of the keys of the entity type `entity`.
void list_entity_keys(const node_ptr& node, const std::string& service, const std::string& entity,
                      const http_request& request, const http_access& access,
                      const http_reply& reply);

}  // namespace understudy
