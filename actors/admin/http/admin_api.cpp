// The file has three parts: helpers that parse the options of a call, the route table, and the
// handlers that need the list of services. The other handlers are in the *_api.cpp files.
//
// A client's request to a service takes this path, all on a socket thread:
// 1. handle() passes it to serve_route() (route.cpp), which finds its row and checks the client.
// 2. call_service() or call_entity() finds the request type that the path names.
// 3. execute_call() reads the options from the headers and the query, and checks them against the
//    service's replication pattern.
// 4. The call_batcher sends the request to the service's gateway, and later responds.

#include "actors/admin/http/admin_api.hpp"

#include "actors/admin/http/admin_responses.hpp"
#include "actors/admin/http/backup_api.hpp"
#include "actors/admin/http/leaders_api.hpp"
#include "actors/admin/http/node_metrics.hpp"
#include "actors/admin/http/nodes_api.hpp"
#include "actors/admin/http/openapi.hpp"
#include "actors/admin/http/operator_api.hpp"
#include "actors/admin/http/settings_api.hpp"
#include "actors/admin/http/token_api.hpp"
#include "actors/admin/status/admin_actor.hpp"
#include "actors/admin/status/partition_status.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/admin/status/resource_status.hpp"
#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/singleton/keys.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "actors/heartbeat/crash_reporter.hpp"
#include "runtime/core/calls/temporary_key.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/users/idempotency_key.hpp"
#include "runtime/entity/entity_host.hpp"

#include <algorithm>
#include <charconv>

#include "actors/admin/http/api.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// How long a request for the status waits for the admin actor before it gets status 503.
constexpr milliseconds status_timeout{2000};

constexpr query_parameter page_limit{"limit", query_parameter::kind::number, 1, 1000};
constexpr query_parameter boolean_parameter(std::string_view name) {
  return {name, query_parameter::kind::boolean};
}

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
    const auto* end = header->second.data() + header->second.size();
    const auto parsed = std::from_chars(header->second.data(), end, options.retry_age_ms);
    // A number that is out of range leaves the age at 0.
    if (parsed.ptr != end || options.retry_age_ms == 0)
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

/// Returns a response if the request names a different node or cluster, otherwise nullopt.
std::optional<http_response> reject_if_misdirected(const node_context& node,
                                                   const http_request& request) {
  const auto target = request.headers.find(target_node_header);
  if (target == request.headers.end() || target->second == node.cluster + "/" + node.name)
    return std::nullopt;
  if (is_from_public(request)) return http_error(http_misdirected_request, "this is another node");
  return http_error(http_misdirected_request,
                    "this is node " + node.name + " of cluster " + node.cluster);
}

/// Asks this node to give up a singleton that runs here, so that another node starts it.
void hand_over_singleton(const routed_request& call) {
  const auto& name = call.names[0];
  const auto& registry = call.node->registry;
  if (!registry->find(singletons::manager_key(name)))
    return call.reply.send(http_error(404, "there is no singleton " + name));
  if (!registry->find(plain_actor_key(name)))
    return call.reply.send(http_error(409, name + " does not run on this node"));

  // The supervisor of the lease carries the handover out. The response does not wait for it.
  const auto group_supervisor = registry->find(replica_key(name));
  if (!group_supervisor) return call.reply.send(http_error(503, "the node is not serving"));
  post(group_supervisor, active_passive::handover_command{});
  call.reply.send(http_status(202, "accepted"));
}

/// Returns a clause that names the handler that is blocking `node`, or an empty string. The only
/// node of a cluster has no peer that could report that handler.
std::string describe_silence(const node_context& node) {
  for (const auto& each : node.ports.busy_heartbeat->blocking_handlers())
    if (each.node == node.id) return ", and was last seen in the handler " + each.handler;
  return {};
}

bool is_stopping(const node_context& node) {
  return node.departure->stopping_since_ms != 0;
}

void resume_parked(const routed_request& call) {
  post(call.node->registry->find(crash_reporter_key()), resume_parked_work{});
  call.reply.send(http_status(202, "accepted"));
}

/// Returns the rows for background work. Even the lists need the role `operate`, because they show
/// private messages.
std::vector<route> work_routes() {
  constexpr auto operate = user_role::operate;
  constexpr query_parameter age{"stuck_seconds", query_parameter::kind::number, 0, UINT32_MAX};
  constexpr query_parameter rate{"rate", query_parameter::kind::number, 1, 1'000'000};
  // clang-format off
  return {
      {"GET", "/api/v1/entities/{service}/{entity}", operate, inspect_entity,
       {{"key"}}, {}, route::by_first_parameter},
      {"GET", "/api/v1/entities/{service}/{entity}", operate, search_entities,
       {age, boolean_parameter("unfinished"), {"step"}, {"needs_step"}, {"prefix"}, {"cursor"},
        page_limit}},
      // The name of a message starts with a capital letter, so this row hides no message.
      {"POST", "/api/v1/entities/{service}/{entity}/fail", operate, fail_one_entity,
       {{"key"}, {"reason"}, boolean_parameter("abandon")}},
      {"POST", "/api/v1/entities/{service}/{entity}/{message}", operate, send_to_entities,
       {{"key"}, {"id"}}, opaque_body{}, route::by_first_parameter},
      {"POST", "/api/v1/entities/{service}/{entity}/{message}", operate, send_to_entities,
       {{"id"}, {"prefix"}, rate}, opaque_body{}},
      {"POST", "/api/v1/broadcasts/{id}/cancel", operate, cancel_broadcast},
      {"GET", "/api/v1/pending", operate, summarize_pending_work},
      {"GET", "/api/v1/pending/{service}/{receiver}", operate, list_pending_work,
       {{"type"}, {"key"}, {"cursor"}, page_limit}},
      {"POST", "/api/v1/pending/{service}/{receiver}/park", operate, park_work,
       {{"type"}, {"key"}, boolean_parameter("discard")}},
      {"POST", "/api/v1/pending/{service}/{receiver}/unpark", operate, unpark_work,
       {{"type"}, {"key"}}},
      {"POST", "/api/v1/pending/{service}/{receiver}/retry", operate, retry_effects,
       {{"type"}, {"key"}, {"cursor"}, page_limit}},
      {"GET", "/api/v1/dead-letters/{service}", operate, list_dead_letters, {{"cursor"}}},
      {"POST", "/api/v1/dead-letters/{service}/{id}/replay", operate, replay_dead_letter},
      {"POST", "/api/v1/dead-letters/{service}/{id}/discard", operate, discard_dead_letter},
      {"POST", "/api/v1/tasks/resume", operate, resume_parked}};
  // clang-format on
}

}  // namespace

admin_api::admin_api(node_ptr node, std::vector<service> services,
                     std::vector<service_config> service_configs, status_extension extension,
                     const std::vector<service>& each_node_actors)
    : node_(std::move(node)),
      services_(std::move(services)),
      service_configs_(std::move(service_configs)),
      extension_(std::move(extension)),
      calls_(node_) {
  // Only the services have a status, so list them before the actors on each node join them.
  for (const auto& each : services_) reported_.push_back({each.name(), partitions_of(each.name())});
  services_.insert(services_.end(), each_node_actors.begin(), each_node_actors.end());

  // The first row that matches a request serves it, so the order of the rows matters.
  for (const auto& part : {client_routes(), status_routes(), cluster_routes(), work_routes()})
    routes_.insert(routes_.end(), part.begin(), part.end());
}

// -- The table

std::vector<route> admin_api::client_routes() const {
  constexpr auto read = user_role::read;  // execute_call() decides whether a request may write.
  constexpr auto by_key = route::some_keys | route::socket_thread | route::both_ports;
  constexpr auto with_caller = by_key | route::end_users;
  const auto call = std::bind_front(&admin_api::call_entity, this);
  const auto watch = std::bind_front(&admin_api::watch_entity, this);
  const auto execute = std::bind_front(&admin_api::call_service, this);
  const auto list = [this](const routed_request& listing) {
    const auto* owner = find_service(listing.names[0]);
    // The path may name a record-level request instead of an entity type.
    if (owner != nullptr && owner->find(listing.names[1]) != nullptr)
      return reject_call(listing, 405, "send requests with POST and a JSON body");
    // No handler could refuse the list, and keys are often the names of the end users.
    if (listing.access.is_program() || listing.request.port != http_port::admin)
      return reject_call(listing, 403, "the keys are not public; list them at the admin address");
    list_entity_keys(listing);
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

std::vector<route> admin_api::status_routes() const {
  constexpr auto anybody = user_role::none, read = user_role::read;
  const auto scrape = [this](const routed_request& call) {
    send_metrics(*node_, reported_, call.reply);
  };
  // clang-format off
  std::vector<route> rows{
      {"GET", "/healthz", anybody, std::bind_front(&admin_api::send_health, this),
       {}, {}, route::socket_thread | route::any_parameters | route::both_ports},
      {"GET", "/readyz", anybody, std::bind_front(&admin_api::send_readiness, this),
       {}, {}, route::socket_thread | route::any_parameters | route::both_ports},
      {"GET", "/api/v1/node-keys", anybody, send_node_keys},
      {"GET", "/metrics", read, scrape},
      {"GET", "/api/v1/status", read, std::bind_front(&admin_api::send_status, this),
       {boolean_parameter("partitions")}},
      {"GET", "/api/v1/cluster", read, std::bind_front(&cluster_api::handle, &cluster_),
       {boolean_parameter("status")}},
      {"GET", "/api/v1/nodes", read, send_node_list},
      {"GET", "/api/v1/view", read, send_view}};
  // clang-format on
  add_dashboard_routes(rows);

  // An operator must be able to find out why a node has not joined its cluster yet.
  for (auto& each : rows) each.options |= route::before_first_view;
  return rows;
}

std::vector<route> admin_api::cluster_routes() const {
  using capnp::Schema;
  constexpr auto operate = user_role::operate;
  constexpr query_parameter partition{"partition", query_parameter::kind::number, 0, UINT32_MAX};
  constexpr auto upgrade = boolean_parameter("new_tables");
  constexpr auto changes_access = route::own_audit | route::changes_rights;
  const auto text = Schema::from<message::SharedText>();
  const auto apply = [](const routed_request& call) {
    replace_settings(call, /*only_checks=*/false);
  };
  const auto dry_run = [](const routed_request& call) {
    replace_settings(call, /*only_checks=*/true);
  };
  const auto lead = std::bind_front(&admin_api::transfer_leaders, this);
  // clang-format off
  return {
      {"POST", "/api/v1/init", operate, create_cluster,
       {}, {}, route::changes_rights | route::before_first_view},
      {"GET", "/api/v1/settings", user_role::read, send_shared_text},
      {"POST", "/api/v1/settings", operate, apply, {upgrade}, text, changes_access},
      {"POST", "/api/v1/settings/check", operate, dry_run, {upgrade}, text, route::own_audit},
      {"POST", "/api/v1/settings/services/{service}/delete", operate, delete_service},
      {"GET", "/api/v1/users", operate, send_shared_text},
      {"POST", "/api/v1/users", operate, replace_users,
       {boolean_parameter("force")}, text, changes_access},
      {"GET", "/api/v1/tokens", operate, list_join_tokens},
      {"POST", "/api/v1/tokens", operate, create_join_token,
       {}, Schema::from<message::TokenRequest>(), route::own_audit},
      {"POST", "/api/v1/tokens/{id}/revoke", operate, revoke_join_token},
      {"POST", "/api/v1/nodes/{name}/drain", operate, drain_node},
      {"POST", "/api/v1/nodes/{name}/undrain", operate, undrain_node},
      {"POST", "/api/v1/nodes/{name}/remove", operate, remove_node},
      {"POST", "/api/v1/nodes/{name}/revoke", operate, revoke_node_keys},
      {"POST", "/api/v1/nodes/pause", operate, pause_moves},
      {"POST", "/api/v1/nodes/resume", operate, resume_moves},
      {"POST", "/api/v1/nodes/cancel", operate, cancel_moves},
      {"POST", "/api/v1/nodes/recover", operate, recover_cluster,
       {}, Schema::from<message::RecoveryRequest>(), route::own_audit},
      {"POST", "/api/v1/leaders/{service}", operate, lead,
       {partition}, Schema::from<message::LeaderTransferRequest>()},
      {"POST", "/api/v1/singletons/{name}/handover", operate, hand_over_singleton},
      {"POST", "/api/v1/backup", operate, backup::handle_http_request,
       {}, opaque_body{}, route::own_audit | route::socket_thread}};
  // clang-format on
}

void admin_api::add_action(const std::string& path, std::function<bool()> action) {
  const auto run = [action = std::move(action)](const routed_request& call) {
    call.reply.send(action() ? http_status(202, "accepted")
                             : http_error(503, "the node is not serving"));
  };
  routes_.push_back({"POST", path, user_role::operate, run});
}

void admin_api::add_page(const std::string& path, http_response response) {
  response.headers.emplace("Content-Security-Policy", "frame-ancestors 'none'");
  response.shared_body = std::make_shared<const std::string>(std::exchange(response.body, {}));
  const auto send = [page = std::move(response)](const routed_request& call) {
    call.reply.send(page);
  };
  // A client needs the page before its first call, even if it may access only some keys.
  auto options = route::some_keys | route::end_users | route::socket_thread;
  if (path == openapi_path)
    options |= route::both_ports;
  else
    options |= route::application_page | route::any_parameters;
  routes_.push_back({"GET", path, user_role::read, send, {}, {}, options});
}

void admin_api::keep_only_public_paths() {
  std::erase_if(routes_, [](const route& row) {
    return !row.path.starts_with("/api/v1/services/{service}/") && row.path != openapi_path;
  });
}

void admin_api::handle(http_request request, const http_reply& reply) const {
  if (const auto rejection = reject_if_misdirected(*node_, request)) return reply.send(*rejection);
  serve_route(routes_, node_, std::move(request), reply);
}

// -- The handlers that need the services

void admin_api::send_status(const routed_request& call) const {
  with_node_snapshot(
      call.reply,
      [this, call](const snapshot_ptr& view) {
        call.reply.send({200, node_status_json(*node_, *view, reported_, call.is_true("partitions"),
                                               extension_)});
      },
      describe_silence(*node_));
}

void admin_api::send_readiness(const routed_request& call) const {
  with_node_snapshot(call.reply, [this, call](const snapshot_ptr& view) {
    // Concurrent probes share a snapshot. Judging it for each would let them occupy the worker.
    if (readiness_.of.lock() != view) readiness_ = {view, judge_readiness(*view)};

    // A load balancer needs only the status code. The texts name nodes and their addresses.
    const auto& verdict = readiness_.response;
    if (!call.access.is_public() && call.access.allows(user_role::read))
      call.reply.send(verdict);
    else if (verdict.status == 200)
      call.reply.send(http_status(200, "ready"));
    else
      call.reply.send(http_error(503, "the node is not ready; the reason needs the role read"));
  });
}

http_response admin_api::judge_readiness(const node_snapshot& view) const {
  const auto reason = unready_reason(*node_, view, reported_);
  if (!reason.empty()) return http_error(503, reason + dial_errors_text(*node_));

  // A ready node may still have a problem that an operator should know of.
  return http_status(200, "ready",
                     readiness_warning(*node_, services_with_full_disk(view),
                                       metadata_problem(view), lease_warning(view)));
}

void admin_api::send_health(const routed_request& call) const {
  const auto& reply = call.reply;
  // A node that is busy with one long task counts as alive, because a restart would cost more than
  // waiting.
  const bool is_busy =
      node_->ports.clock->now() - node_->ports.busy_heartbeat->last_busy_at(node_->id) <
      event_loop_grace;
  reply.set_fallback(event_loop_grace,
                     is_busy ? http_status(200, "busy")
                             : http_error(503, "the node's event loop did not respond within 1 s"));

  // The admin actor runs on the event loop, so its response proves that the loop makes progress.
  // Otherwise, the fallback is sent.
  if (auto admin = node_->registry->find(admin_key()))
    understudy::post(admin, task{[reply] { reply.send(http_status(200, "ok")); }});
  else if (is_stopping(*node_))  // The rest of a shutdown has its own time limit.
    reply.send(http_status(200, "stopping"));
}

void admin_api::with_node_snapshot(const http_reply& reply,
                                   std::function<void(const snapshot_ptr&)> callback,
                                   const std::string& cause_of_silence) const {
  reply.set_fallback(status_timeout,
                     http_error(503, "the node does not respond" + cause_of_silence));
  // The callback renders JSON, which is too slow for the event loop.
  if (auto admin = node_->registry->find(admin_key()))
    understudy::post(admin, node_snapshot_query{
                                [reply, callback = std::move(callback)](const snapshot_ptr& view) {
                                  reply.run_on_worker([view, callback] { callback(view); });
                                }});
  else if (is_stopping(*node_))
    reply.send(http_error(503, "the node is stopping"));
}

const service* admin_api::find_service(std::string_view name) const {
  const auto it = std::ranges::find(services_, name, &service::name);
  return it == services_.end() ? nullptr : &*it;
}

const service_config* admin_api::find_config(std::string_view service) const {
  const auto it = std::ranges::find(service_configs_, service, &service_config::name);
  return it == service_configs_.end() ? nullptr : &*it;
}

bool admin_api::is_replicated(std::string_view service) const {
  return find_config(service) != nullptr;
}

std::uint32_t admin_api::partitions_of(std::string_view service) const {
  const auto* settings = find_config(service);
  return settings == nullptr ? 1 : settings->partitions;
}

void admin_api::reject_call(const routed_request& call, int status,
                            const std::string& reason) const {
  calls_.refuse(call.names[0], http_error(status, reason), call.reply);
}

void admin_api::call_service(routed_request& call) const {
  // A handler that sees no caller could not keep an end user away from other users' records.
  const auto* actor = node_->entity_host->find_actor(call.names[0]);
  if (actor == nullptr || actor->is_caf_actor) {
    if (call.access.is_program())
      return reject_call(call, 403, "end users may send only the requests of entities and actors");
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

std::optional<entity_target> admin_api::find_entity(const routed_request& call) const {
  const auto* owner = find_service(call.names[0]);
  auto target = owner != nullptr
                    ? resolve_entity(*owner, call.names[1], call.names[2], call.request)
                    : failure{errc::not_found, "there is no service " + call.names[0]};
  if (target) return std::move(*target);
  reject_call(call, target.error().code == errc::not_found ? 404 : 400, target.error().text);
  return std::nullopt;
}

void admin_api::call_entity(routed_request& call) const {
  if (auto target = find_entity(call)) execute_call(std::move(*target), call);
}

void admin_api::watch_entity(routed_request& call) const {
  const auto target = find_entity(call);
  if (!target) return;
  if (const auto refusal =
          call.access.authorize(user_role::read, {.keys = {target->key}}, call.reply))
    return call.reply.send(*refusal);
  stream_entity(*node_, call.names[0], *target, call_body::take_from(call), call.access,
                call.reply);
}

void admin_api::execute_call(const call_target& target, routed_request& call) const {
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
    options->read_only |= request.method == "GET" || entity->handler->is_read_only;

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

void admin_api::transfer_leaders(const routed_request& call) const {
  const auto& service = call.names[0];
  const auto& reply = call.reply;
  // Check that the service has leaders to transfer, and that the partition and the target exist.
  if (find_service(service) == nullptr)
    return reply.send(http_error(404, "there is no service " + service));
  if (const auto* settings = find_config(service))
    if (const auto reason = traits_of(settings->replication).labels.lead_unsupported;
        !reason.empty())
      return reply.send(conflict_response(service + " " + std::string{reason}));
  const auto count = partitions_of(service);
  const auto selected = call.number("partition", 0);
  if (selected >= count)
    return reply.send(http_error(
        400, "partition: " + service + " has partitions 0 to " + std::to_string(count - 1)));
  const std::string name = call.body<message::LeaderTransferRequest>().getNode();
  const auto target = node_id_of(name);
  if (!node_->has_node(target)) return reply.send(http_error(400, "there is no node " + name));

  // Transfer the one partition that the request selects, or else all that this node leads.
  const bool selects_one = count == 1 || !call.text("partition").empty();
  const auto is_led_here = [&](std::uint32_t index) {
    return node_->observed->leaders.find(replica_key(service, {index, count})).leader == node_->id;
  };
  std::vector<partition_id> led;
  for (std::uint32_t i = 0; i < count; ++i) {
    const bool is_included = selects_one ? selected == i : is_led_here(i);
    if (is_included) led.push_back({i, count});
  }
  if (led.empty())
    return reply.send(conflict_response(node_->name + " leads no partition of " + service));
  transfer_group_leaders(*node_, service, target, led, reply);
}

}  // namespace understudy
