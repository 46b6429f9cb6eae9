// serve_route(), at the end of the file, takes each request through three steps:
// 1. Find the row of the route table that matches the port, the method and the path.
// 2. admit() identifies the caller, checks the role, starts the audit line, and refuses any input
//    that the row does not declare.
// 3. Parse the body and run the row's handler, on the socket thread or on the worker.

#include "actors/service_api/route.hpp"

#include "actors/client/gateway.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/strings.hpp"

#include <capnp/dynamic.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

namespace understudy {

namespace {

/// Returns true if the path of `request` matches `pattern`, and then sets `names`.
bool matches_path(std::string_view pattern, const http_request& request,
                  std::vector<std::string>& names) {
  std::string_view rest = request.path;
  names.clear();

  // Consume the pattern and the path together, one placeholder or literal at a time.
  while (!pattern.empty() && !pattern.starts_with("{key}")) {
    if (pattern.front() == '{') {
      const auto segment = rest.substr(0, rest.find('/'));
      if (segment.empty()) return false;
      names.emplace_back(segment);
      rest.remove_prefix(segment.size());
      pattern.remove_prefix(pattern.find('}') + 1);
    } else {
      const auto literal = pattern.substr(0, pattern.find('{'));
      if (!rest.starts_with(literal)) return false;
      rest.remove_prefix(literal.size());
      pattern.remove_prefix(literal.size());
    }
  }

  // Only a key may contain %2F, because a proxy that filters by path sees no separator there.
  const auto& slashes = request.encoded_slashes;
  if (!slashes.empty() && slashes.front() < request.path.size() - rest.size()) return false;

  // If the pattern goes on, it does so with {key}, which takes the rest of the path.
  if (pattern.empty()) return rest.empty();
  names.emplace_back(rest);
  return true;
}

/// Returns false if `row` shares its path with another row, and is not meant for `request`.
bool is_selected_by(const route& row, const http_request& request) {
  if (row.has(route::by_first_parameter))
    return request.query.contains(row.parameters.front().name);
  return !row.has(route::event_stream) || names_media_type(request, "Accept", "text/event-stream");
}

/// Returns the most helpful error for a request that no row matches.
http_response no_route_response(const std::vector<route>& routes, const http_request& request) {
  // A similar path begins with the same segment after /api/v1/.
  constexpr std::string_view api = "/api/v1/";
  const auto stem = request.path.substr(0, request.path.find('/', api.size())) + '/';
  std::set<std::string> similar;
  bool is_at_other_port = false;
  std::vector<std::string> names;
  for (const auto& row : routes) {
    if (!row.is_served_at(request.port)) {
      is_at_other_port |= matches_path(row.path, request, names);
      continue;
    }
    // The path exists at this port, so the method is wrong.
    if (matches_path(row.path, request, names)) {
      auto response = http_error(405, fmt::format("this path takes only {}", row.method));
      response.headers.emplace("Allow", row.method);
      return response;
    }
    if (stem.size() > api.size() && (row.path + '/').starts_with(stem))
      similar.insert(fmt::format("{} {}", row.method, row.path));
  }
  if (is_at_other_port && !is_from_public(request))
    return http_error(404, fmt::format("this path is served only at the address `{}` of [[node]]",
                                       request.port == http_port::admin ? "http" : "admin"));
  return http_error(404, similar.empty() ? "no such path"
                                         : fmt::format("no such path; similar paths are {}",
                                                       fmt::join(similar, ", ")));
}

status check_query_value(const query_parameter& declared, const std::string& value) {
  using kind = query_parameter::kind;
  if (value.empty())
    return failure{errc::invalid_input, "must not be empty; give a value, or omit the parameter"};
  if (declared.type == kind::boolean && value != "true" && value != "false")
    return failure{errc::invalid_input, "must be true or false"};
  if (declared.type != kind::number) return done{};
  const auto number = parse_number<std::uint64_t>(value);
  if (!number || *number < declared.min || *number > declared.max)
    return failure{errc::invalid_input,
                   fmt::format("must be a number from {} to {}", declared.min, declared.max)};
  return done{};
}

std::string describe_parameters(const route& row) {
  std::string names;
  for (const auto& each : row.parameters) names.append(names.empty() ? "" : ", ").append(each.name);
  return names.empty() ? "this path has no parameters" : "valid parameters are " + names;
}

/// Refuses the preconditions that nothing would evaluate, because the client must not believe that
/// they have held (RFC 9110, 13.1). No resource has a modification date or ranges, so the RFC
/// demands that If-Modified-Since, If-Unmodified-Since and If-Range are ignored.
status check_preconditions(const route& row, const http_request& request) {
  const bool is_read = request.has_method("GET");
  if (request.headers.contains(if_match_header) && (is_read || row.role == user_role::operate))
    return failure{errc::invalid_input, "If-Match: only a write to a service can be conditional"};

  // The response to a GET has no ETag, so it matches none of the tags that a cache may send.
  const auto unwanted = request.headers.find("If-None-Match");
  if (unwanted != request.headers.end() && (!is_read || unwanted->second == "*"))
    return failure{errc::invalid_input,
                   "If-None-Match: the node cannot check this condition; let the handler check "
                   "whether the entity exists"};
  return done{};
}

/// Checks that `request` has no input beyond what `row` declares.
status check_declared_input(const route& row, const http_request& request) {
  const bool has_body = !request.body.empty() && request.body != "{}";
  if (has_body && std::holds_alternative<std::monostate>(row.body))
    return failure{errc::invalid_input, "this request takes no body; " + describe_parameters(row)};
  if (const auto known = check_preconditions(row, request); !known) return known.error();

  if (row.has(route::any_parameters)) return done{};
  for (const auto& [name, value] : request.query) {
    const auto declared = std::ranges::find(row.parameters, name, &query_parameter::name);
    if (declared == row.parameters.end())
      return failure{errc::invalid_input,
                     name + ": unknown parameter; " + describe_parameters(row)};
    if (request.query.count(name) > 1)
      return failure{errc::invalid_input, name + ": duplicate parameter"};
    if (const auto valid = check_query_value(*declared, value); !valid)
      return failure{errc::invalid_input, name + ": " + valid.error().text};
  }
  return done{};
}

/// Returns `json` without indentation, and with "..." for the rest of each long member of the
/// top-level object. If only the end of the body were cut, one padded member could hide the others.
std::string summarize_body(std::string_view json) {
  constexpr std::size_t member_bytes_max = 256;
  constexpr std::size_t summary_bytes_max = 16 * member_bytes_max;
  std::string summary;
  std::size_t member_bytes = 0;
  int depth = 0;
  bool is_quoted = false;
  bool is_escaped = false;
  for (const char c : json) {
    if (summary.size() >= summary_bytes_max) return summary + "...";

    // Whitespace and brackets have a meaning only outside of strings.
    if (c == '"' && !is_escaped) is_quoted = !is_quoted;
    is_escaped = c == '\\' && !is_escaped;
    if (!is_quoted) {
      const bool is_whitespace = c == ' ' || (c >= '\t' && c <= '\r');
      if (is_whitespace) continue;
      const bool ends_member = depth == 1 && (c == ',' || c == '}');
      if (ends_member) member_bytes = 0;
      if (c == '{' || c == '[') ++depth;
      if (c == '}' || c == ']') --depth;
    }

    if (member_bytes < member_bytes_max)
      summary += c;
    else if (member_bytes == member_bytes_max)
      summary += "...";
    ++member_bytes;
  }
  return summary;
}

/// Returns the refusal unless the client has the role that `row` needs.
std::optional<http_response> check_role_of_route(const route& row, const routed_request& call) {
  const auto& access = call.access;
  // The handler checks the keys, once it knows them.
  if (row.has(route::some_keys)) {
    if (access.rights()->role >= row.role) return std::nullopt;
    return access.refuse(std::string{"the role "} + name_of(row.role));
  }
  if (row.role == user_role::none) return std::nullopt;

  // authorize() checks again when the response is sent. That would hide the outcome from a client
  // who has just withdrawn its own rights.
  if (row.has(route::changes_rights)) return access.check(row.role, {});
  return access.authorize(row.role, {}, call.reply);
}

/// Returns the refusal unless `call` may reach the handler of `row`.
std::optional<http_response> admit(const route& row, routed_request& call) {
  const auto& request = call.request;
  auto& access = call.access;
  // This check comes first, because a node adopts the users of a view before it publishes the view.
  if (!row.has(route::before_first_view) && call.node->view()->is_provisional)
    return http_failure(503, "rejected", "noLeader", std::string{no_view_text}, users_pending_code);

  // Find out for whom the client acts, and whether it may use this row.
  if (auto refusal = access.identify_caller(request)) return refusal;
  if (access.is_impersonating() && !row.has(route::end_users))
    return access.is_end_user() ? http_error(403, "this path is closed to end users")
                                : no_caller_response();
  // The loss journal holds only the writes of entities.
  const bool may_be_replay =
      request.has_method("POST") && std::string_view{row.path}.ends_with("{request}");
  if (access.is_replay() && !may_be_replay)
    return http_error(400, "only the POST of an entity's request can replay a lost write");
  if (auto refusal = check_role_of_route(row, call)) return refusal;

  // The audit starts before the input is checked, so that it also records invalid attempts.
  if (access.is_replay())
    access.audit(fmt::format("replay of {} for {} in [{}] {}", encode_target(request),
                             quote_key(access.caller().name),
                             escape_key(fmt::format("{}", fmt::join(access.caller().groups, ","))),
                             escape_key(summarize_body(request.body))),
                 call.reply);
  if (row.role == user_role::operate && !row.has(route::own_audit)) {
    const auto body = escape_key(summarize_body(request.body));
    access.audit(request.method + " " + encode_target(request) + (body.empty() ? "" : " ") + body,
                 call.reply);
  }
  if (const auto valid = check_declared_input(row, request); !valid)
    return http_error(400, valid.error().text);
  return std::nullopt;
}

void parse_body_and_handle(const route& row, routed_request& call) {
  if (const auto* schema = std::get_if<capnp::StructSchema>(&row.body)) {
    call.message = std::make_shared<capnp::MallocMessageBuilder>();
    const auto parsed =
        from_json_body(call.request.body, call.message->initRoot<capnp::DynamicStruct>(*schema));
    if (!parsed) return call.reply.send(http_error(400, parsed.error().text));
  }
  row.handler(call);
}

}  // namespace

std::string routed_request::text(const char* parameter) const {
  const auto found = request.query.find(parameter);
  return found == request.query.end() ? std::string{} : found->second;
}

std::uint64_t routed_request::number(const char* parameter, std::uint64_t fallback) const {
  return parse_number<std::uint64_t>(text(parameter)).value_or(fallback);
}

void serve_route(const std::vector<route>& routes, const node_ptr& node, http_request&& request,
                 const http_reply& reply) {
  // Find the row.
  std::vector<std::string> names;
  names.reserve(3);  // A service, an entity and a key.
  const auto row = std::ranges::find_if(routes, [&](const route& each) {
    return each.method == request.method && each.is_served_at(request.port) &&
           is_selected_by(each, request) && matches_path(each.path, request, names);
  });
  if (row == routes.end()) return reply.send(no_route_response(routes, request));

  // Admit the request. A refused call of a service counts in that service's metrics.
  http_access access{*node, request};
  routed_request call{node, std::move(request), std::move(names), std::move(access), reply};
  if (const auto refusal = admit(*row, call)) {
    if (is_service_request(call.request))
      count_request(*node, call.names.front(), 0, request_result::rejected);
    return reply.send(*refusal);
  }

  // Run the handler, on this thread if it is quick, and otherwise on the worker.
  if (row->has(route::socket_thread)) return parse_body_and_handle(*row, call);
  reply.run_on_worker([row, call = std::move(call)]() mutable {
    // The client may have lost its role while the request waited for the worker.
    if (!row->has(route::some_keys) && row->role != user_role::none)
      if (const auto refusal = call.access.check(row->role, {})) return call.reply.send(*refusal);
    parse_body_and_handle(*row, call);
  });
}

}  // namespace understudy
