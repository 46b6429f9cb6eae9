#include "actors/http/admin_api.hpp"

#include <understudy/version.hpp>

#include "actors/active_passive/roles.hpp"
#include "actors/entity/crash_reporter.hpp"
#include "actors/http/admin_responses.hpp"
#include "actors/http/backup_api.hpp"
#include "actors/http/leaders_api.hpp"
#include "actors/http/nodes_api.hpp"
#include "actors/http/operator_api.hpp"
#include "actors/http/settings_api.hpp"
#include "actors/http/token_api.hpp"
#include "actors/singleton/keys.hpp"
#include "actors/status/admin_actor.hpp"
#include "actors/status/node_metrics.hpp"
#include "actors/status/partition_status.hpp"
#include "actors/status/readiness.hpp"
#include "actors/status/resource_status.hpp"
#include "runtime/json/json.hpp"

#include <capnp/dynamic.h>

#include <algorithm>
#include <charconv>

#include "actors/http/api.capnp.h"
#include "messages/status.capnp.h"

namespace understudy {

namespace {

using std::chrono::milliseconds;

constexpr std::string_view services_path = "/api/v1/services/";
constexpr std::string_view singletons_path = "/api/v1/singletons/";
constexpr std::string_view leaders_path = "/api/v1/leaders/";
constexpr std::string_view dead_letters_path = "/api/v1/dead-letters/";
constexpr const char* no_caller_text =
    "only a request to an entity has a caller; omit Understudy-Caller, --as or on_behalf_of";
constexpr milliseconds status_timeout{2000};

std::optional<std::uint64_t> parse_uint64(std::string_view text) {
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  return error == std::errc{} && end == text.data() + text.size() ? std::optional{number}
                                                                  : std::nullopt;
}

/// Parses the query parameters `acknowledge`, `reads` and `after`, and the headers Idempotency-Key
/// and If-Match.
result<submit_options> parse_submit_options(const http_request& request,
                                            const http_access& access) {
  const auto& query = request.query;
  submit_options options;
  if (const auto header = request.headers.find("Idempotency-Key");
      header != request.headers.end()) {
    const auto& key = header->second;
    if (key.empty()) return failure{errc::invalid_input, "Idempotency-Key: must not be empty"};
    options.idempotency_key = idempotency_key_of(access.user_name(), access.caller().name, key);
  }
  if (const auto parameter = query.find("acknowledge"); parameter != query.end()) {
    options.acknowledge = parse_acknowledgement(parameter->second);
    if (!options.acknowledge)
      return failure{errc::invalid_input, "acknowledge: must be async, quorum or all"};
  }
  if (const auto parameter = query.find("reads"); parameter != query.end()) {
    const auto policy = parse_read_policy(parameter->second);
    if (!policy)
      return failure{
          errc::invalid_input,
          "reads: must be linearizable, quorum, all, local, or a maximum staleness such as 50ms "
          "or 2s"};
    options.reads = *policy;
    options.read_only = true;
  }
  if (const auto parameter = query.find("after"); parameter != query.end())
    if (!apply_read_token(parameter->second, options.reads))
      return failure{errc::invalid_input,
                     "after: must be the Understudy-Index of an earlier response"};
  if (const auto header = request.headers.find(if_match_header); header != request.headers.end()) {
    const auto digest = parse_etag(header->second);
    if (!digest)
      return failure{errc::invalid_input,
                     if_match_header + std::string{": must be the ETag of an earlier response"}};
    options.if_match = *digest;
  }
  return options;
}

/// In a leaderless service, `reads` selects R, and the request may still write. The default is this
/// node's configured level, even if the request is forwarded to a node with another setting.
void adapt_to_leaderless(submit_options& options, const read_policy& configured) {
  options.read_only = false;
  if (options.reads.mode != read_policy::kind::configured) return;
  options.reads.mode = configured.mode;
  options.reads.staleness = configured.staleness;
}

/// Returns true if the path has an encoded slash outside the key of an entity. No name contains a
/// slash, and a proxy that filters by path does not take %2F for a separator either.
bool has_slash_in_name(const http_request& request) {
  if (request.encoded_slashes.empty()) return false;
  if (!is_service_request(request)) return true;
  const auto end_of_service = request.path.find('/', services_path.size());
  return request.encoded_slashes.front() <= request.path.find('/', end_of_service + 1);
}

/// Returns the response of /readyz for a client that may not read the status. The reasons and the
/// warnings contain the names and addresses of nodes.
http_response readiness_without_details(bool is_ready) {
  return is_ready ? http_status(200, "ready")
                  : http_error(503, "the node is not ready; the reason needs the role read");
}

/// Returns a response if the request names a different node or cluster, otherwise nullopt.
std::optional<http_response> reject_if_misdirected(const node_context& node,
                                                   const http_request& request) {
  const auto target = request.headers.find(target_node_header);
  if (target == request.headers.end() || target->second == node.cluster + "/" + node.name)
    return std::nullopt;
  return http_error(http_misdirected_request,
                    "this is node " + node.name + " of cluster " + node.cluster);
}

bool is_set(const http_request& request, const char* parameter) {
  const auto found = request.query.find(parameter);
  return found != request.query.end() && found->second == "true";
}

bool accepts_event_stream(const http_request& request) {
  const auto accept = request.headers.find("Accept");
  return accept != request.headers.end() &&
         accept->second.find("text/event-stream") != std::string::npos;
}

}  // namespace

static_assert(version_string == UNDERSTUDY_VERSION && version_major == UNDERSTUDY_VERSION_MAJOR &&
                  version_minor == UNDERSTUDY_VERSION_MINOR &&
                  version_patch == UNDERSTUDY_VERSION_PATCH,
              "<understudy/version.hpp> must match project(VERSION) in CMakeLists.txt");

std::string_view version() {
  return version_string;
}

admin_api::admin_api(node_ptr node, std::vector<service> services,
                     std::vector<service_config> service_configs, status_extension extension)
    : node_(std::move(node)),
      services_(std::move(services)),
      service_configs_(std::move(service_configs)),
      extension_(std::move(extension)),
      calls_(node_) {
  for (const auto& each : services_) reported_.push_back({each.name(), partitions_of(each.name())});
}

void admin_api::handle(http_request request, const http_reply& reply) const {
  if (const auto rejection = reject_if_misdirected(*node_, request)) return reply.send(*rejection);
  if (has_slash_in_name(request)) return reply.send(http_error(404, "no such path"));
  http_access access{*node_, request};
  if (const auto refusal = access.identify_caller(request)) return reply.send(*refusal);
  if (is_service_request(request)) return handle_call(std::move(request), access, reply);
  // A client needs the description or a page before its first call, even if the client may access
  // only some keys, or acts for an end user.
  const bool is_description = request.method == "GET" && request.path == "/api/v1/services";
  const bool is_page = request.method == "GET" && pages_.contains(request.path);
  if (access.is_impersonating() && !is_description && !is_page)
    return reply.send(http_error(400, no_caller_text));
  if (request.path == backup::api_path)
    return backup::handle_http_request(*node_, std::move(request), access, reply);
  if (request.path.starts_with(tokens_path))
    return handle_token_request(*node_, request, access, reply);
  if (request.path == settings_path || request.path == users_path)
    return handle_shared_text(node_, std::move(request), access, reply);
  if (!(is_description || is_page) || access.rights()->role < user_role::read)
    if (const auto refusal = access.check_by_default(request, reply)) return reply.send(*refusal);
  if (request.method == "GET" && request.path == "/healthz") return handle_health(reply);
  if (is_description)
    return reply.send({.body = describe_services(*node_, services_, service_configs_),
                       .headers = {{"Understudy-User", access.user_name()}}});
  if (is_operator_path(request.path)) return handle_operator_request(node_, request, reply);
  if (request.path.starts_with(dead_letters_path))
    return handle_dead_letters(
        node_, std::string_view{request.path}.substr(dead_letters_path.size()), request, reply);
  reply.run_on_worker([this, request = std::move(request), reply] {
    return request.method == "GET" ? handle_get(request, reply) : handle_post(request, reply);
  });
}

void admin_api::handle_get(const http_request& request, const http_reply& reply) const {
  const auto& path = request.path;
  if (path == "/api/v1/status") {
    const bool per_partition = is_set(request, "partitions");
    if (const auto error = validate_query(request, {"partitions"}); !error.empty())
      return reply.send(http_error(400, error));
    return with_node_snapshot(reply, [this, reply, per_partition](const node_snapshot& view) {
      reply.send({200, node_status_json(*node_, view, reported_, per_partition, extension_)});
    });
  }
  if (path == "/readyz")
    return with_node_snapshot(
        reply, [this, reply, access = http_access{*node_, request}](const node_snapshot& view) {
          const auto reason = unready_reason(*node_, view, reported_);
          if (!access.allows(user_role::read))
            return reply.send(readiness_without_details(reason.empty()));
          reply.send(reason.empty()
                         ? http_status(200, "ready",
                                       readiness_warning(*node_, services_with_full_disk(view),
                                                         metadata_problem(view)))
                         : http_error(503, reason + dial_errors_text(*node_)));
        });
  if (path == "/metrics") return send_metrics(*node_, reported_, reply);
  if (path == node_keys_path) return reply.send(describe_node_keys(*node_));
  if (path == view_path) return reply.send(describe_view(*node_));
  if (path == cluster_path || path == nodes_path) {
    const auto error =
        path == nodes_path ? validate_query(request, {}) : validate_query(request, {"status"});
    if (!error.empty()) return reply.send(http_error(400, error));
    if (path == nodes_path) return send_node_list(*node_, reply);
    const bool is_operator = http_access{*node_, request}.allows(user_role::operate);
    return cluster_.handle(*node_,
                           is_set(request, "status") ? document_form::with_status
                           : is_operator             ? document_form::for_operator
                                                     : document_form::for_reader,
                           reply);
  }
  if (auto file = dashboard_file(path)) return reply.send(std::move(*file));
  if (const auto found = pages_.find(path); found != pages_.end()) return reply.send(found->second);
  if (path.starts_with(services_path))
    return reply.send(http_error(405, "send requests with POST and a JSON body"));
  reply.send(http_error(404, "no such path"));
}

void admin_api::handle_post(const http_request& request, const http_reply& reply) const {
  const std::string_view path = request.path;
  if (path.starts_with(services_path))
    return reply.send(
        http_error(404, "the path of a request is " + std::string{services_path} + "SERVICE/TYPE"));
  if (path.starts_with(nodes_path)) return handle_node_command(*node_, request, reply);
  if (path == "/api/v1/tasks/resume") {
    understudy::post(node_->registry->find(entities::crash_reporter_key()),
                     entities::resume_parked_tasks{});
    return reply.send(http_status(202, "accepted"));
  }
  if (path.starts_with(singletons_path))
    return reply.send(handle_singleton_handover(path.substr(singletons_path.size())));
  if (path.starts_with(leaders_path))
    return handle_leader_transfer(std::string{path.substr(leaders_path.size())}, request, reply);
  if (const auto action = actions_.find(request.path); action != actions_.end())
    return reply.send(action->second() ? http_status(202, "accepted")
                                       : http_error(503, "the node is not serving"));
  reply.send(http_error(404, "no such path"));
}

void admin_api::handle_health(const http_reply& reply) const {
  // A node that is busy with one long task counts as alive, because a restart would cost more than
  // waiting.
  const bool is_busy =
      node_->ports.clock->now() - node_->ports.busy_heartbeat->last_busy_at(node_->id) <
      event_loop_grace;
  reply.set_fallback(event_loop_grace,
                     is_busy ? http_status(200, "busy")
                             : http_error(503, "the node's event loop did not respond within 1 s"));
  if (auto admin = node_->registry->find(admin_key()))
    understudy::post(admin, task{[reply] { reply.send(http_status(200, "ok")); }});
}

void admin_api::with_node_snapshot(const http_reply& reply,
                                   std::function<void(const node_snapshot&)> callback) const {
  reply.set_fallback(status_timeout, http_error(503, "the node does not respond"));
  if (auto admin = node_->registry->find(admin_key()))
    understudy::post(admin, node_snapshot_query{
                                [reply, callback = std::move(callback)](const snapshot_ptr& view) {
                                  reply.run_on_worker([view, callback] { callback(*view); });
                                }});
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
  const auto* settings = find_config(service);
  return settings != nullptr && settings->replication != replication_pattern::none;
}

std::uint32_t admin_api::partitions_of(std::string_view service) const {
  const auto* settings = find_config(service);
  return settings == nullptr ? 1 : settings->partitions;
}

result<std::optional<std::uint32_t>> admin_api::parse_partition(const std::string& service,
                                                                const http_request& request) const {
  const auto parameter = request.query.find("partition");
  if (parameter == request.query.end()) return std::optional<std::uint32_t>{};
  const auto selected = parse_uint64(parameter->second);
  if (!selected || *selected >= partitions_of(service))
    return failure{errc::invalid_input, "partition: " + service + " has partitions 0 to " +
                                            std::to_string(partitions_of(service) - 1)};
  return std::optional{static_cast<std::uint32_t>(*selected)};
}

void admin_api::handle_call(http_request request, const http_access& access,
                            const http_reply& reply) const {
  const auto path = std::string_view{request.path}.substr(services_path.size());
  const std::string name{path.substr(0, path.find('/'))};
  const auto reject = [&](int status, const std::string& reason) {
    calls_.refuse(name, http_error(status, reason), reply);
  };
  if (access.rights()->role < user_role::read)
    return calls_.refuse(name, access.refuse("the role read"), reply);
  const auto rest = path.substr(name.size() + 1);
  const auto* owner = find_service(name);
  if (owner == nullptr) return reject(404, "there is no service " + name);
  if (rest.find('/') == std::string_view::npos) {
    const bool is_receiver =
        std::ranges::count(owner->receivers(), rest, &detail::receiver_info::name) > 0;
    if (is_receiver && request.method == "GET")
      return list_entity_keys(node_, name, std::string{rest}, request, access, reply);
    if (is_receiver)
      return reject(
          404, "the path of an entity is " + std::string{services_path} + "SERVICE/ENTITY/KEY");
    if (request.method != "POST") return reject(405, "send requests with POST and a JSON body");
    if (access.is_impersonating()) return reject(400, no_caller_text);
    const auto* type = owner->find(rest);
    if (type == nullptr || type->is_internal)
      return reject(404, "service " + name + " has no request " + std::string{rest});
    if (const auto error = validate_query(request, {"acknowledge", "reads", "after"});
        !error.empty())
      return reject(400, error);
    return execute_call(name, type, std::move(request), access, reply);
  }
  auto target = resolve_entity(*owner, rest, request);
  if (!target)
    return reject(target.error().code == errc::not_found ? 404 : 400, target.error().text);
  const bool is_watch =
      request.method == "GET" && accepts_event_stream(request) && target->resumed.empty();
  const bool is_query = request.method == "GET" && target->handler != nullptr;
  const auto error = !target->resumed.empty() ? validate_query(request, {"key", "id"})
                     : is_watch && is_query ? validate_query(request, {"key", "request", "cursor"})
                     : is_watch             ? validate_query(request, {"key"})
                     : is_query
                         ? validate_query(request, {"reads", "after", "key", "request", "cursor"})
                         : validate_query(request, {"acknowledge", "reads", "after", "key"});
  if (!error.empty()) return reject(400, error);
  if (const auto given = request.query.find("request"); request.method == "GET")
    request.body = given == request.query.end() ? "" : given->second;
  if (!is_watch) return execute_call(name, *target, std::move(request), access, reply);
  if (!access.allows(user_role::read, (*target).key))
    return reply.send(access.refuse("access to the entity's key"));
  stream_entity(*node_, name, *target, request.body, access, reply);
}

void admin_api::execute_call(const std::string& name, const call_target& target,
                             http_request request, const http_access& access,
                             const http_reply& reply) const {
  const auto reject = [&](int status, const std::string& reason) {
    calls_.refuse(name, http_error(status, reason), reply);
  };
  auto options = parse_submit_options(request, access);
  if (!options) return reject(400, options.error().text);
  if (*options != submit_options{} && !is_replicated(name))
    return reject(
        400, name + " is not replicated: omit acknowledge, reads, after and " + "Idempotency-Key");
  using reads = read_policy::kind;
  const auto* settings = find_config(name);
  const bool needs_other_replicas =
      (*options).reads.mode == reads::linearizable || (*options).reads.mode == reads::all;
  if (request.query.contains("reads") && needs_other_replicas && settings != nullptr &&
      settings->replication == replication_pattern::leader_leader)
    return reject(400, "reads: every node leads " + name +
                           ", so another leader may have a newer write; omit this parameter");
  if (settings != nullptr && settings->replication == replication_pattern::leaderless)
    adapt_to_leaderless(*options, settings->reads);
  if (const auto* entity = std::get_if<entity_target>(&target))
    options->read_only |= request.method == "GET" || entity->handler->is_read_only;
  if (!access.restrict_to_role(*options, is_replicated(name)))
    return calls_.refuse(name, access.refuse("the role write"), reply);
  calls_.execute(name, target, std::move(request.body), *options, access, reply);
}

http_response admin_api::handle_singleton_handover(std::string_view target) const {
  const auto slash = target.find('/');
  const auto name = target.substr(0, slash);
  if (slash == std::string_view::npos || target.substr(slash + 1) != "handover")
    return http_error(404, "the path is " + std::string{singletons_path} + "NAME/handover");
  if (!node_->registry->find(singletons::manager_key(name)))
    return http_error(404, "there is no singleton " + std::string{name});
  if (!node_->registry->find(singletons::instance_key(name)))
    return http_error(409, std::string{name} + " does not run on this node");
  auto group_supervisor = node_->registry->find(replica_key(name));
  if (!group_supervisor) return http_error(503, "the node is not serving");
  understudy::post(group_supervisor, active_passive::handover_command{});
  return http_status(202, "accepted");
}

void admin_api::handle_leader_transfer(const std::string& service, const http_request& request,
                                       const http_reply& reply) const {
  if (find_service(service) == nullptr)
    return reply.send(http_error(404, "there is no service " + service));
  if (const auto error = validate_query(request, {"partition"}); !error.empty())
    return reply.send(http_error(400, error));
  capnp::MallocMessageBuilder arena;
  auto transfer = arena.initRoot<message::LeaderTransferRequest>();
  if (auto parsed = from_json(request.body, transfer); !parsed)
    return reply.send(http_error(400, parsed.error().text));
  const auto selected = parse_partition(service, request);
  if (!selected) return reply.send(http_error(400, selected.error().text));
  const std::string name{transfer.getNode().cStr()};
  const auto target = node_id_of(name);
  if (!node_->has_node(target)) return reply.send(http_error(400, "there is no node " + name));
  const auto count = partitions_of(service);
  std::vector<partition_id> led;
  for (std::uint32_t i = 0; i < count; ++i)
    if (*selected ? **selected == i
                  : count == 1 ||
                        node_->leaders->find(replica_key(service, {i, count})).leader == node_->id)
      led.push_back({i, count});
  if (led.empty())
    return reply.send(http_failure(409, "rejected", "rejected",
                                   node_->name + " leads no partition of " + service));
  transfer_group_leaders(*node_, service, target, led, reply);
}

}  // namespace understudy
