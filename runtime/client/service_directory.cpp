// route() finds the receiver of a call in the cluster's description, and one of the route_to_
// functions builds the URL. apply_options() and with_options() then translate the call's options to
// headers and parameters, and decide whether the request may be sent again after a failure.
//
// A *level* is a consistency level: `reads` says how fresh a read must be, and `acknowledge` says
// how many replicas must have a write.
#include "runtime/client/service_directory.hpp"

#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/calls/receiver_info.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/core/transport/capnp_body.hpp"
#include "runtime/core/transport/entity_path.hpp"

namespace understudy::outside {

namespace {

constexpr std::size_t learned_nodes_max = 256;
constexpr std::size_t traceparent_bytes_max = 512;

bool lists_request(capnp::List<capnp::Text>::Reader names, const encoded_call& call) {
  for (const auto each : names)
    if (each == call.request_name.c_str()) return true;
  return false;
}

/// Adds the options of `call` to `request` and chooses the resend rule. `cannot_write` is true for
/// the read of a state and for a const handler.
result<routed_call> with_options(http_request request, const encoded_call& call,
                                 const std::string& replication, bool cannot_write) {
  request.headers["Content-Type"] = capnp_content_type;
  request.headers["Accept"] = capnp_content_type;
  if (call.options.on_behalf_of)
    if (const auto named = name_caller(request, *call.options.on_behalf_of); !named)
      return named.error();

  // The node ignores an invalid trace context, but would refuse an invalid or huge header.
  const auto& parent = call.options.traceparent;
  const bool is_valid_header =
      parent.size() <= traceparent_bytes_max && printable(parent) == parent;
  if (!parent.empty() && is_valid_header) request.headers["traceparent"] = parent;

  // Without replication, there are no levels, and nothing recognizes a repeated request.
  if (replication == "none") return routed_call{std::move(request), resend_rule::never};

  const auto& options = call.options;
  const auto& reads = options.reads;
  // The parameter `reads` has two meanings. In a leaderless service, a level selects the read
  // quorum R, and the request may still write. Otherwise the parameter makes the node reject any
  // write. The client relies on that: it sends a request again as a read only if the request cannot
  // write, or if the node will forbid it.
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

  // The request may write. Only a single leader sees all keys, and so can deduplicate a retry.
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
  service_directory directory;
  directory.arena_ = std::make_unique<capnp::MallocMessageBuilder>();
  directory.listed_ = read_json<message::ServiceList>(json, *directory.arena_);
  return directory.listed_.hasServices() ? std::optional{std::move(directory)} : std::nullopt;
}

std::vector<node_address> service_directory::nodes() const {
  std::vector<node_address> nodes;
  for (const auto node : listed_.getNodes()) {
    const auto admin = parse_endpoint(node.getAdmin().cStr());
    if (admin && nodes.size() < learned_nodes_max)
      nodes.push_back({*admin, node.getCertificateName(), node.getIdentity()});
  }
  return nodes;
}

result<routed_call> service_directory::route(const encoded_call& call) const {
  // A call names a service by its name, and a plain actor or an entity type by its C++ class.
  const auto& [receiver_class, key] = call.to;
  for (const auto service : listed_.getServices()) {
    const bool is_receiver = receiver_class != nullptr ? service.getClassId() == receiver_class
                                                       : service.getName() == key.c_str();
    if (is_receiver)
      return service.hasClassId() ? route_to_actor(service, call) : route_to_service(service, call);
    for (const auto entity : service.getEntities())
      if (receiver_class != nullptr && entity.getClassId() == receiver_class)
        return route_to_entity(service, entity, call);
  }

  if (receiver_class == nullptr)
    return failure{errc::not_found, "the cluster has no service " + key};
  return failure{errc::not_found,
                 "the class " + detail::class_name(receiver_class) +
                     " is not an entity type or a plain actor of this cluster; a client outside "
                     "the cluster must use the same class name and namespace as the cluster's "
                     "program"};
}

result<routed_call> service_directory::apply_options(http_request request, const encoded_call& call,
                                                     service_entry service, bool cannot_write) {
  // Refuse an option that the service's pattern cannot keep, before anything is sent.
  for (const auto& each : all_patterns())
    if (each.name == service.getReplication().cStr())
      if (const auto supported = check_options_supported(each.pattern, call.options); !supported)
        return supported.error();
  auto routed = with_options(std::move(request), call, service.getReplication(), cannot_write);
  if (!routed) return routed;

  // A client may spread its requests over the nodes only if it sees its own writes everywhere.
  // After an asynchronous write, or with local reads, it sees them only at one node.
  const auto& acknowledge = call.options.acknowledge;
  const bool is_async = acknowledge ? acknowledge == acknowledgement::async : !service.getAnyNode();
  routed->suits_any_node = service.getAnyNode() && !is_async && call.options.reads.allows_writes();

  // The caller has asked for a read level, but the request may write, so with_options() could not
  // send `reads`. Waiting for a quorum gives at least that freshness, because the reply then shows
  // only committed data.
  if (routed->resend == resend_rule::deduplicated && is_async &&
      call.options.reads.mode != read_policy::kind::configured) {
    routed->request.query.erase("acknowledge");
    routed->request.query.emplace("acknowledge", "quorum");
  }
  return routed;
}

result<routed_call> service_directory::route_to_service(service_entry service,
                                                        const encoded_call& call) {
  const std::string name = service.getName();
  if (!lists_request(service.getRequests(), call))
    return failure{errc::not_found, "service " + name + " has no request " + call.request_name};
  return apply_options({"POST", "/api/v1/services/" + name + "/" + call.request_name, call.body},
                       call, service, /*cannot_write=*/false);
}

result<routed_call> service_directory::route_to_actor(service_entry actor,
                                                      const encoded_call& call) {
  // For an actor on each node, the key names the node. A singleton has no key.
  const bool names_node = !call.to.key.empty();
  if (call.to.receiver_class == nullptr || (names_node && !actor.getOnEachNode()))
    return failure{errc::invalid_input,
                   detail::actor_address_error(actor.getName(), actor.getClassId().cStr(),
                                               !actor.getOnEachNode())};
  try {
    detail::check_actor_options(call.options);
  } catch (const rejected& e) {
    return failure{errc::invalid_input, e.what()};
  }

  auto routed = route_to_service(actor, call);
  if (!routed) return routed;
  routed->is_for_plain_actor = true;
  if (actor.getOnEachNode())
    routed->request.query.emplace("node", names_node ? call.to.key : std::string{detail::any_node});
  return routed;
}

result<routed_call> service_directory::route_to_entity(service_entry service, entity_entry entity,
                                                       const encoded_call& call) {
  const std::string name = entity.getName();
  if (call.to.key.empty())
    return failure{errc::invalid_input, "the key of " + name + " must not be empty"};
  const auto& request = call.request_name;
  if (request.empty() && !entity.getPublicState())
    return failure{errc::not_found,
                   "the state of " + name +
                       " is private; to publish the state, declare `static constexpr bool "
                       "public_state = true;` in the entity's class"};
  if (!request.empty() && !lists_request(entity.getRequests(), call))
    return failure{errc::not_found,
                   name + " has no public request " + request +
                       "; a client outside the cluster can send only the types in `requests`"};

  // Resuming an open request only reads its reply, whatever the options of the call were.
  if (!call.resumed.empty()) {
    auto fetch = make_entity_request(service.getName(), name, call.to.key, request);
    fetch.method = "GET";
    fetch.query.emplace("id", call.resumed);
    const encoded_call resumption{.to = {},
                                  .options = {.on_behalf_of = call.options.on_behalf_of,
                                              .traceparent = call.options.traceparent}};
    return with_options(std::move(fetch), resumption, "leader-follower", /*cannot_write=*/true);
  }

  const bool cannot_write = request.empty() || lists_request(entity.getReadOnly(), call);
  return apply_options(
      make_entity_request(service.getName(), name, call.to.key, request, call.body), call, service,
      cannot_write);
}

}  // namespace understudy::outside
