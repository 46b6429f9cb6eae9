// A client's request to a service takes this path, all on a socket thread:
// 1. serve_route() (route.cpp) finds its row and checks the client.
// 2. call_service() or call_entity() finds the request type that the path names.
// 3. execute_call() reads the options from the headers and the query, and checks them against the
//    service's replication pattern.
// 4. The call_batcher sends the request to the service's gateway, and later responds.

#include "actors/service_api/service_api.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/core/calls/temporary_key.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/core/users/idempotency_key.hpp"

#include <algorithm>

namespace understudy {

namespace {

/// Reads the headers Idempotency-Key and Understudy-Retry-Age, which make a retry safe.
status read_retry_headers(const http_request& request, const http_access& access,
                          submit_options& options) {
  const auto& headers = request.headers;
  if (const auto header = headers.find("Idempotency-Key"); header != headers.end()) {
    const auto& key = header->second;
    if (key.empty()) return failure{errc::invalid_input, "Idempotency-Key: must not be empty"};
    // The key is combined with the user and the caller, so that nobody gets another's reply.
    options.idempotency_key = idempotency_key_of(access.user_name(), access.caller().name, key);
    options.temporary_key_seconds = temporary_key_seconds(key);
  }

  if (const auto header = headers.find("Understudy-Retry-Age"); header != headers.end()) {
    options.retry_age_ms = parse_number<std::uint32_t>(header->second).value_or(0);
    if (options.retry_age_ms == 0)
      return failure{errc::invalid_input,
                     "Understudy-Retry-Age: must be from 1 to 4294967295 milliseconds"};
    if (options.idempotency_key == 0)
      return failure{errc::invalid_input, "Understudy-Retry-Age: needs an Idempotency-Key"};
  }
  return done{};
}

/// Reads the query parameters `acknowledge`, `reads` and `after`, which select the consistency.
status read_consistency_parameters(const http_request& request, submit_options& options) {
  const auto& query = request.query;
  if (const auto parameter = query.find("acknowledge"); parameter != query.end()) {
    options.acknowledge = parse_acknowledgement(parameter->second);
    if (!options.acknowledge)
      return failure{errc::invalid_input, "acknowledge: must be async, quorum or all"};
  }

  // A client that selects a read policy declares that its request only reads.
  if (const auto parameter = query.find("reads"); parameter != query.end()) {
    const auto policy = parse_read_policy(parameter->second);
    if (!policy)
      return failure{errc::invalid_input,
                     "reads: must be default, linearizable, quorum, all, local, or a maximum "
                     "staleness such as 50ms or 2s"};
    options.reads = *policy;
    options.read_only = true;
  }

  // The read-your-writes token comes last, because `reads` replaces the whole policy.
  if (const auto parameter = query.find("after"); parameter != query.end())
    if (!apply_read_token(parameter->second, options.reads))
      return failure{errc::invalid_input,
                     "after: must be the Understudy-Index of an earlier response"};
  return done{};
}

/// Returns the options that the headers and the query parameters of a call select.
result<submit_options> parse_submit_options(const http_request& request,
                                            const http_access& access) {
  submit_options options;
  if (const auto header = request.headers.find("traceparent"); header != request.headers.end())
    options.traceparent = header->second;
  if (const auto read = read_retry_headers(request, access, options); !read) return read.error();
  if (const auto read = read_consistency_parameters(request, options); !read) return read.error();

  // A conditional write runs only if its records still have the digest of an earlier response.
  if (const auto header = request.headers.find(if_match_header); header != request.headers.end()) {
    const auto digest = parse_etag(header->second);
    if (!digest)
      return failure{errc::invalid_input,
                     if_match_header + std::string{": must be the ETag of an earlier response"}};
    options.if_match = *digest;
  }
  return options;
}

/// Adjusts `options` for a leaderless service. There, a level in `reads` only selects how many
/// replicas are read, so it does not make the request read-only.
///
/// Without a level, the request gets this node's `configured` level. It keeps that level even if it
/// is forwarded to a node with another setting.
void adapt_to_leaderless(submit_options& options, const read_policy& configured) {
  if (options.reads.mode != read_policy::kind::configured) {
    options.read_only = false;
    return;
  }
  options.reads.mode = configured.mode;
  options.reads.staleness = configured.staleness;
}

}  // namespace

std::vector<route> service_api::routes(std::function<void(routed_request&)> list_keys) const {
  constexpr auto read = user_role::read;  // execute_call() decides whether a request may write.
  constexpr auto by_key = route::some_keys | route::socket_thread | route::both_ports;
  constexpr auto with_caller = by_key | route::end_users;
  const auto call = std::bind_front(&service_api::call_entity, this);
  const auto watch = std::bind_front(&service_api::watch_entity, this);
  const auto execute = std::bind_front(&service_api::call_service, this);
  const auto list = [this, list_keys](routed_request& listing) {
    const auto* owner = find_service(listing.names[0]);
    // The path may name a record-level request instead of an entity type.
    if (owner != nullptr && owner->find(listing.names[1]) != nullptr)
      return reject_call(listing, 405, "send requests with POST and a JSON body");
    // No handler could refuse the list, and keys are often the names of the end users.
    if (listing.access.is_end_user() || listing.request.port != http_port::admin)
      return reject_call(listing, 403, "the keys are not public; list them at the admin address");
    list_keys(listing);
  };
  const auto describe = [this](const routed_request& asked) {
    asked.reply.send({.body = describe_services(*node_, services_, service_configs_, asked.request),
                      .headers = {{"Understudy-User", asked.access.user_name()}}});
  };
  // clang-format off
  return {
      {"POST", "/api/v1/services/{service}/{entity}/{key}/{request}", read, call,
       {{"acknowledge"}, {"reads"}, {"after"}, {"key"}}, opaque_body{}, with_caller},
      {"POST", "/api/v1/services/{service}/{type}", read, execute,
       {{"acknowledge"}, {"reads"}, {"after"}, {"node"}}, opaque_body{}, with_caller},
      {"GET", "/api/v1/services/{service}/{entity}/{key}/{request}", read, call,
       {{"id"}, {"key"}}, {}, with_caller | route::by_first_parameter},
      {"DELETE", "/api/v1/services/{service}/{entity}/{key}/{request}", user_role::write, call,
       {{"id"}, {"key"}}, {}, with_caller},
      {"GET", "/api/v1/services/{service}/{entity}/{key}[/{request}]", read, watch,
       {{"key"}, {"request"}, {"cursor"}}, {}, with_caller | route::event_stream},
      {"GET", "/api/v1/services/{service}/{entity}/{key}[/{request}]", read, call,
       {{"reads"}, {"after"}, {"key"}, {"request"}, {"cursor"}}, {}, with_caller},
      {"GET", "/api/v1/services/{service}/{entity}", read, list,
       {{"prefix"}, {"cursor"}, page_limit}, {}, by_key},
      {"GET", "/api/v1/services", read, describe, {}, {}, with_caller}};
  // clang-format on
}

const service* service_api::find_service(std::string_view name) const {
  const auto it = std::ranges::find(services_, name, &service::name);
  return it == services_.end() ? nullptr : &*it;
}

const service_config* service_api::find_config(std::string_view service) const {
  const auto it = std::ranges::find(service_configs_, service, &service_config::name);
  return it == service_configs_.end() ? nullptr : &*it;
}

bool service_api::is_replicated(std::string_view service) const {
  return find_config(service) != nullptr;
}

std::uint32_t service_api::partitions_of(std::string_view service) const {
  const auto* settings = find_config(service);
  return settings == nullptr ? 1 : settings->partitions;
}

void service_api::reject_call(const routed_request& call, int status,
                              const std::string& reason) const {
  calls_.refuse(call.names[0], http_error(status, reason), call.reply);
}

void service_api::call_service(routed_request& call) const {
  // A handler that sees no caller could not keep an end user away from other users' records.
  const auto* actor = node_->entity_host->find_actor(call.names[0]);
  if (actor == nullptr || actor->is_caf_actor) {
    if (call.access.is_end_user())
      return reject_call(
          call, 403, "end users and visitors may send only the requests of entities and actors");
    if (call.access.is_impersonating())
      return calls_.refuse(call.names[0], no_caller_response(), call.reply);
  }

  // Find the request type. An internal request is reported as missing, like an unknown one.
  const auto& name = call.names[1];
  const auto* owner = find_service(call.names[0]);
  if (owner == nullptr) return reject_call(call, 404, "there is no service " + call.names[0]);
  if (std::ranges::count(owner->receivers(), name, &detail::receiver_info::name) > 0)
    return reject_call(call, 404, "the path of an entity is /api/v1/services/SERVICE/ENTITY/KEY");
  const auto* type = owner->find(name);
  if (type == nullptr || type->is_internal)
    return reject_call(call, 404, "service " + owner->name() + " has no request " + name);
  execute_call(type, call);
}

std::optional<entity_target> service_api::find_entity(const routed_request& call) const {
  const auto* owner = find_service(call.names[0]);
  auto target = owner != nullptr
                    ? resolve_entity(*owner, call.names[1], call.names[2], call.request)
                    : failure{errc::not_found, "there is no service " + call.names[0]};
  if (target) return std::move(*target);
  reject_call(call, target.error().code == errc::not_found ? 404 : 400, target.error().text);
  return std::nullopt;
}

void service_api::call_entity(routed_request& call) const {
  if (auto target = find_entity(call)) execute_call(std::move(*target), call);
}

void service_api::watch_entity(routed_request& call) const {
  const auto target = find_entity(call);
  if (!target) return;
  if (const auto refusal =
          call.access.authorize(user_role::read, {.keys = {target->key}}, call.reply))
    return call.reply.send(*refusal);
  stream_entity(*node_, call.names[0], *target, call_body::take_from(call), call.access,
                call.reply);
}

void service_api::execute_call(const call_target& target, routed_request& call) const {
  const auto& name = call.names[0];
  auto& request = call.request;
  const auto& access = call.access;

  // Only a replicated service can honor an option other than tracing.
  auto options = parse_submit_options(request, access);
  if (!options) return reject_call(call, 400, options.error().text);
  const bool has_replication_options =
      *options != submit_options{.traceparent = options->traceparent};
  if (has_replication_options && !is_replicated(name))
    return reject_call(
        call, 400,
        name + " is not replicated: omit acknowledge, reads, after, If-Match and Idempotency-Key");

  // Decide whether the request only reads.
  const auto* settings = find_config(name);
  if (settings != nullptr && has_coordinator(settings->replication))
    adapt_to_leaderless(*options, settings->reads);
  if (const auto* entity = std::get_if<entity_target>(&target))
    options->read_only |= request.has_method("GET") || entity->handler->is_read_only;

  // The parameter `node` selects one instance of an actor that runs on each node.
  const auto* actor = node_->entity_host->find_actor(name);
  const bool runs_on_each_node = actor != nullptr && !actor->is_singleton;
  if (request.query.contains("node") && !runs_on_each_node)
    return reject_call(call, 400, "node: " + name + " is not an actor on each node; omit it");
  if (actor != nullptr && !access.caller().name.empty()) options->on_behalf_of = access.caller();

  // The header `Prefer: wait=N` sets how long the client waits for the reply.
  const auto wait = parse_wait_preference(request);
  if (!wait) return reject_call(call, 400, wait.error().text);
  if (actor != nullptr && *wait == std::chrono::seconds{0})
    return reject_call(call, 400,
                       "Prefer: a call to a plain actor cannot be resumed; wait at least 1 second");
  // A shorter wait applies to an entity only after the commit, so that it gets the status 202.
  const std::optional<std::chrono::seconds> preferred_wait = *wait;
  if (preferred_wait && (actor != nullptr || *preferred_wait > node_->timing.request_timeout))
    options->timeout = *preferred_wait;

  // A client that may not write can still send a request that turns out only to read.
  if (!access.restrict_to_role(*options, is_replicated(name)))
    return calls_.refuse(name, access.refuse("the role write"), call.reply);
  calls_.execute(name, target, call_body::take_from(call), *options, access, call.reply,
                 call.text("node"));
}

}  // namespace understudy
