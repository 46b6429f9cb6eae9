#include "runtime/client/service_directory.hpp"

#include "runtime/client/responses.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/net/entity_path.hpp"
#include "runtime/core/printable.hpp"

#include <nlohmann/json.hpp>

namespace understudy::outside {

namespace {

constexpr std::size_t learned_nodes_max = 256;

const nlohmann::json& array_at(const nlohmann::json& object, const char* name) {
  static const auto& empty = *new auto(nlohmann::json::array());
  const auto& value = member_of(object, name);
  return value.is_array() ? value : empty;
}

std::set<std::string> strings_at(const nlohmann::json& object, const char* name) {
  std::set<std::string> strings;
  for (const auto& each : array_at(object, name)) strings.insert(string_of(each));
  return strings;
}

/// Adds the options of `call` to `request` and chooses the resend rule. `cannot_write` is true for
/// the read of a state and for a const handler.
result<routed_call> with_options(http_request request, const encoded_call& call,
                                 const std::string& replication, bool cannot_write) {
  if (call.options.on_behalf_of)
    if (const auto named = name_caller(request, *call.options.on_behalf_of); !named)
      return named.error();
  // The node ignores an invalid trace context, but would refuse an invalid or huge header.
  if (const auto& parent = call.options.traceparent;
      !parent.empty() && parent.size() <= 512 && printable(parent) == parent)
    request.headers["traceparent"] = parent;
  if (replication == "none") return routed_call{std::move(request), resend_rule::never};
  const auto& options = call.options;
  const auto& reads = options.reads;
  // The parameter `reads` makes a node reject writes, unless it selects R in a leaderless service.
  // A request counts as a read only if the node enforces that the request does not write.
  const bool has_level = reads.mode != read_policy::kind::configured;
  const bool selects_r = has_level && replication == "leaderless";
  if (selects_r && options.read_only && !cannot_write)
    return failure{errc::invalid_input,
                   "read_only: a leaderless service takes either this option or reads from a "
                   "client outside the cluster; omit one of them"};
  const bool forbids_writes = !selects_r && (options.read_only || !reads.allows_writes());
  if (forbids_writes || selects_r || (has_level && cannot_write))
    request.query.emplace("reads", to_string(reads));
  if (auto token = format_read_token(reads.min_index, reads.min_vector); !token.empty())
    request.query.emplace("after", std::move(token));
  if (cannot_write || forbids_writes) return routed_call{std::move(request), resend_rule::read};

  if (options.acknowledge) request.query.emplace("acknowledge", name_of(*options.acknowledge));
  if (options.if_match != 0)
    request.headers["If-Match"] = '"' + std::to_string(options.if_match) + '"';
  const bool has_one_leader = replication == "leader-follower";
  if (options.idempotency_key != 0)
    request.headers["Idempotency-Key"] = std::to_string(options.idempotency_key);
  else if (has_one_leader)
    request.headers["Idempotency-Key"] = call.random_key;
  return routed_call{std::move(request),
                     has_one_leader ? resend_rule::deduplicated : resend_rule::never};
}

}  // namespace

std::optional<service_directory> service_directory::parse(std::string_view json) {
  const auto root = parse_json(json);
  if (!member_of(root, "services").is_array()) return std::nullopt;
  service_directory directory;
  for (const auto& described : array_at(root, "services")) {
    const auto name = string_of(member_of(described, "name"));
    directory.services_[name] = {
        string_of(member_of(described, "replication")), strings_at(described, "requests"),
        string_of(member_of(described, "class")), member_of(described, "on_each_node") == true,
        member_of(described, "any_node") == true};
    for (const auto& entity : array_at(described, "entities")) {
      directory.entities_[string_of(member_of(entity, "class"))] = {
          name, string_of(member_of(entity, "name")), member_of(entity, "public_state") == true,
          strings_at(entity, "requests"), strings_at(entity, "read_only")};
    }
  }
  for (const auto& node : array_at(root, "nodes"))
    if (const auto admin = parse_endpoint(string_of(member_of(node, "admin")));
        admin && directory.nodes_.size() < learned_nodes_max)
      directory.nodes_.push_back({*admin, string_of(member_of(node, "certificate_name")),
                                  string_of(member_of(node, "identity"))});
  return directory;
}

result<routed_call> service_directory::route(const encoded_call& call) const {
  const auto& [receiver_class, key] = call.to;
  for (const auto& [name, entry] : services_)
    if (!entry.actor_class.empty() &&
        (receiver_class != nullptr ? receiver_class == entry.actor_class : key == name))
      return route_to_actor(name, call);
  return receiver_class != nullptr ? route_to_entity(call) : route_to_service(key, call);
}

result<routed_call> service_directory::apply_options(http_request request, const encoded_call& call,
                                                     const service_entry& service,
                                                     bool cannot_write) {
  for (const auto& each : all_patterns())
    if (each.name == service.replication)
      if (auto error = unsupported_option_error(each.pattern, call.options); !error.empty())
        return failure{errc::invalid_input, std::move(error)};
  auto routed = with_options(std::move(request), call, service.replication, cannot_write);
  if (!routed) return routed;
  const auto& acknowledge = call.options.acknowledge;
  const bool is_async =
      acknowledge ? acknowledge == acknowledgement::async : !service.suits_any_node;
  routed->suits_any_node =
      service.suits_any_node && !is_async && call.options.reads.allows_writes();
  // A request that may write cannot carry `reads`, so it asks for the majority as a write does.
  if (routed->resend == resend_rule::deduplicated && is_async &&
      call.options.reads.mode != read_policy::kind::configured) {
    routed->request.query.erase("acknowledge");
    routed->request.query.emplace("acknowledge", "quorum");
  }
  return routed;
}

result<routed_call> service_directory::route_to_service(const std::string& name,
                                                        const encoded_call& call) const {
  const auto found = services_.find(name);
  if (found == services_.end())
    return failure{errc::not_found, "the cluster has no service " + name};
  if (!found->second.requests.contains(call.request_name))
    return failure{errc::not_found, "service " + name + " has no request " + call.request_name};
  return apply_options({"POST", "/api/v1/services/" + name + "/" + call.request_name, call.json},
                       call, found->second, false);
}

result<routed_call> service_directory::route_to_actor(const std::string& name,
                                                      const encoded_call& call) const {
  const auto& actor = services_.at(name);
  if (call.to.receiver_class == nullptr || actor.is_on_each_node == call.to.key.empty())
    return failure{errc::invalid_input,
                   detail::actor_address_error(name, actor.actor_class, !actor.is_on_each_node)};
  try {
    detail::check_actor_options(call.options);
  } catch (const rejected& e) {
    return failure{errc::invalid_input, e.what()};
  }
  auto routed = route_to_service(name, call);
  if (!routed) return routed;
  routed->is_for_plain_actor = true;
  if (actor.is_on_each_node) routed->request.query.emplace("node", call.to.key);
  return routed;
}

result<routed_call> service_directory::route_to_entity(const encoded_call& call) const {
  const auto found = entities_.find(call.to.receiver_class);
  if (found == entities_.end())
    return failure{errc::not_found,
                   "the class " + detail::class_name(call.to.receiver_class) +
                       " is not an entity type or a plain actor of this cluster; a client outside "
                       "the cluster must use the same class name and namespace as the cluster's "
                       "program"};
  const auto& entity = found->second;
  if (call.to.key.empty())
    return failure{errc::invalid_input, "the key of " + entity.name + " must not be empty"};
  const auto& request = call.request_name;
  if (request.empty() && !entity.has_public_state)
    return failure{errc::not_found,
                   "the state of " + entity.name +
                       " is private; to publish the state, declare `static constexpr bool "
                       "public_state = true;` in the entity's class"};
  if (!request.empty() && !entity.requests.contains(request))
    return failure{errc::not_found,
                   entity.name + " has no public request " + request +
                       "; a client outside the cluster can send only the types in `requests`"};
  if (!call.resumed.empty()) {
    auto fetch = make_entity_request(entity.service, entity.name, call.to.key, request);
    fetch.method = "GET";
    fetch.query.emplace("id", call.resumed);
    return with_options(std::move(fetch),
                        {.to = {},
                         .options = {.on_behalf_of = call.options.on_behalf_of,
                                     .traceparent = call.options.traceparent}},
                        "leader-follower", true);
  }
  return apply_options(
      make_entity_request(entity.service, entity.name, call.to.key, request, call.json), call,
      services_.at(entity.service), request.empty() || entity.read_only_requests.contains(request));
}

}  // namespace understudy::outside
