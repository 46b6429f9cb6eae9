#include "actors/admin/http/admin_api.hpp"

#include "actors/admin/http/backup_api.hpp"
#include "actors/admin/http/dead_letter_api.hpp"
#include "actors/admin/http/leaders_api.hpp"
#include "actors/admin/http/node_metrics.hpp"
#include "actors/admin/http/nodes_api.hpp"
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
#include "actors/service_api/openapi.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/core/config/patterns.hpp"
#include "runtime/node/crashes/crash_reporter.hpp"

#include "actors/admin/http/api.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

namespace {

using std::chrono::milliseconds;

/// How long a request for the status waits for the admin actor before it gets status 503.
constexpr milliseconds status_timeout{2000};

constexpr query_parameter boolean_parameter(std::string_view name) {
  return {name, query_parameter::kind::boolean};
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

std::vector<service> concatenate(std::vector<service> first, const std::vector<service>& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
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
  constexpr auto all_types = boolean_parameter("all_types");
  constexpr auto all_keys = boolean_parameter("all_keys");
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
       {{"id"}, {"prefix"}, boolean_parameter("all"), rate}, opaque_body{}},
      {"POST", "/api/v1/broadcasts/{id}/cancel", operate, cancel_broadcast},
      {"GET", "/api/v1/pending", operate, summarize_pending_work},
      {"GET", "/api/v1/pending/{service}/{receiver}", operate, list_pending_work,
       {{"type"}, {"key"}, {"cursor"}, page_limit}},
      {"POST", "/api/v1/pending/{service}/{receiver}/park", operate, park_work,
       {{"type"}, all_types, {"key"}, all_keys, boolean_parameter("discard")}},
      {"POST", "/api/v1/pending/{service}/{receiver}/unpark", operate, unpark_work,
       {{"type"}, all_types, {"key"}, all_keys}},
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
      awaited_by_removal_(services_with_lone_writes(service_configs)),
      services_(node_, concatenate(services, each_node_actors), std::move(service_configs)),
      extension_(std::move(extension)) {
  for (const auto& each : services)
    reported_.push_back({each.name(), services_.partitions_of(each.name())});

  // The first row that matches a request serves it, so the order of the rows matters.
  for (const auto& part :
       {services_.routes(list_entity_keys), status_routes(), cluster_routes(), work_routes()})
    routes_.insert(routes_.end(), part.begin(), part.end());
}

// -- The table

std::vector<route> admin_api::status_routes() const {
  constexpr auto anybody = user_role::none, monitor = user_role::monitor;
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
      {"GET", "/metrics", monitor, scrape},
      {"GET", "/api/v1/status", monitor, std::bind_front(&admin_api::send_status, this),
       {boolean_parameter("partitions")}},
      {"GET", "/api/v1/cluster", monitor, std::bind_front(&cluster_api::handle, &cluster_),
       {boolean_parameter("status")}},
      {"GET", "/api/v1/nodes", monitor, send_node_list},
      {"GET", "/api/v1/view", monitor, send_view}};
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
  const auto remove = std::bind_front(remove_node, awaited_by_removal_);
  // clang-format off
  return {
      {"POST", "/api/v1/init", operate, create_cluster,
       {boolean_parameter("hold")}, {}, route::changes_rights | route::before_first_view},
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
      {"POST", "/api/v1/nodes/{name}/remove", operate, remove, {boolean_parameter("lose_writes")}},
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

void admin_api::handle(http_request&& request, const http_reply& reply) const {
  if (const auto rejection = reject_if_misdirected(*node_, request)) return reply.send(*rejection);
  serve_route(routes_, node_, std::move(request), reply);
}

// -- The handlers that need the services

void admin_api::send_status(const routed_request& call) const {
  with_node_snapshot(
      call.reply,
      [this, call](const snapshot_ptr& snapshot) {
        call.reply.send({200, node_status_json(*node_, *snapshot, reported_,
                                               call.is_true("partitions"), extension_)});
      },
      describe_silence(*node_));
}

void admin_api::send_readiness(const routed_request& call) const {
  with_node_snapshot(call.reply, [this, call](const snapshot_ptr& snapshot) {
    // Concurrent probes share a snapshot. Judging it for each would let them occupy the worker.
    if (readiness_.of.lock() != snapshot) readiness_ = {snapshot, judge_readiness(*snapshot)};

    // A load balancer needs only the status code. The texts name nodes and their addresses.
    const auto& verdict = readiness_.response;
    if (!call.access.is_public() && call.access.allows(user_role::monitor))
      call.reply.send(verdict);
    else if (verdict.status == 200)
      call.reply.send(http_status(200, "ready"));
    else
      call.reply.send(http_error(503, "the node is not ready; the reason needs the role monitor"));
  });
}

http_response admin_api::judge_readiness(const node_snapshot& snapshot) const {
  const auto reason = unready_reason(*node_, snapshot, reported_);
  if (!reason.empty()) return http_error(503, reason + dial_errors_text(*node_));

  // A ready node may still have a problem that an operator should know of.
  return http_status(200, "ready",
                     readiness_warning(*node_, services_with_full_disk(snapshot),
                                       metadata_problem(snapshot), lease_warning(snapshot)));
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
    understudy::post(
        admin,
        node_snapshot_query{[reply, callback = std::move(callback)](const snapshot_ptr& snapshot) {
          reply.run_on_worker([snapshot, callback] { callback(snapshot); });
        }});
  else if (is_stopping(*node_))
    reply.send(http_error(503, "the node is stopping"));
}

void admin_api::transfer_leaders(const routed_request& call) const {
  const auto& service = call.names[0];
  const auto& reply = call.reply;
  // Check that the service has leaders to transfer, and that the partition and the target exist.
  if (services_.find_service(service) == nullptr)
    return reply.send(http_error(404, "there is no service " + service));
  if (const auto* settings = services_.find_config(service))
    if (const auto reason = traits_of(settings->replication).labels.lead_unsupported;
        !reason.empty())
      return reply.send(conflict_response(service + " " + std::string{reason}));
  const auto count = services_.partitions_of(service);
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
