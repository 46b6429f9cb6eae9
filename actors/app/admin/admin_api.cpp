#include "actors/app/admin/admin_api.hpp"

#include "actors/active_passive/roles.hpp"
#include "actors/app/admin/admin_actor.hpp"
#include "actors/app/admin/admin_responses.hpp"
#include "actors/app/admin/gateway.hpp"
#include "actors/app/admin/json.hpp"
#include "actors/app/admin/json_mistakes.hpp"
#include "actors/app/commands/node_call.hpp"
#include "actors/app/status/group_requests.hpp"
#include "actors/app/status/partition_status.hpp"
#include "actors/singleton/keys.hpp"

#include <capnp/dynamic.h>
#include <xxhash.h>

#include <algorithm>
#include <charconv>

#include "actors/app/cluster_status.capnp.h"
#include "messages/status.capnp.h"

namespace us {

namespace {

using std::chrono::milliseconds;

constexpr std::string_view services_path = "/api/v1/services/";
constexpr std::string_view singletons_path = "/api/v1/singletons/";
constexpr std::string_view leaders_path = "/api/v1/leaders/";
constexpr milliseconds status_timeout{2000};

std::optional<std::uint64_t> whole_number(std::string_view text) {
  std::uint64_t number = 0;
  const auto [end, wrong] = std::from_chars(text.data(), text.data() + text.size(), number);
  return wrong == std::errc{} && end == text.data() + text.size() ? std::optional{number}
                                                                  : std::nullopt;
}

/// What is wrong with the names of a query; empty: nothing. A parameter that is misspelt or
/// repeated would else be left out in silence, and with it what it was to promise.
std::string wrong_query(const http_request& request,
                        std::initializer_list<std::string_view> known) {
  const auto& query = request.query;
  for (const auto& [name, value] : query) {
    if (std::ranges::find(known, name) == known.end()) {
      std::string names;
      for (const auto each : known) names.append(names.empty() ? "" : ", ").append(each);
      return name + ": there is no such parameter here; " +
             (names.empty() ? "this path takes none" : "there are " + names);
    }
    if (query.count(name) > 1) return name + ": is given twice";
  }
  return {};
}

/// When the request is answered, and by whom: `acknowledge`, `reads`, `after`; under which name it
/// is executed once; and what the records must be that it changes.
result<submit_options> read_options(const http_request& request) {
  const auto& query = request.query;
  submit_options options;
  if (const auto given = request.headers.find("Idempotency-Key"); given != request.headers.end()) {
    const auto& key = given->second;
    if (key.empty()) return failure{errc::invalid_input, "Idempotency-Key: it is empty"};
    options.idempotency_key = std::max<std::uint64_t>(XXH3_64bits(key.data(), key.size()), 1);
  }
  if (const auto asked = query.find("acknowledge"); asked != query.end()) {
    options.acknowledge = parse_acknowledgement(asked->second);
    if (!options.acknowledge)
      return failure{errc::invalid_input, "acknowledge: async, quorum or all"};
  }
  if (const auto asked = query.find("reads"); asked != query.end()) {
    const auto policy = parse_read_policy(asked->second);
    if (!policy)
      return failure{
          errc::invalid_input,
          "reads: linearizable, quorum, all, local, or how old an answer may be, as 50ms "
          "or 2s"};
    options.reads = *policy;
    options.read_only = true;
  }
  if (const auto asked = query.find("after"); asked != query.end())
    if (!apply_read_token(asked->second, options.reads))
      return failure{errc::invalid_input, "after: the Understudy-Index of an earlier answer"};
  if (const auto given = request.headers.find(records_were_header);
      given != request.headers.end()) {
    const auto digest = whole_number(given->second);
    if (!digest)
      return failure{errc::invalid_input, records_were_header + std::string{": a digest"}};
    options.if_match = *digest;
  }
  return options;
}

/// What the client may hand on, and how old the answer is.
http_headers headers_of(const call_outcome& outcome) {
  http_headers headers;
  if (auto seen = format_read_token(outcome.index, outcome.seen); !seen.empty())
    headers.emplace("Understudy-Index", std::move(seen));
  if (outcome.age)
    headers.emplace("Understudy-Age-Ms",
                    std::to_string(std::chrono::ceil<milliseconds>(*outcome.age).count()));
  if (outcome.records_are != 0)
    headers.emplace(records_are_header, std::to_string(outcome.records_are));
  return headers;
}

http_response response_of(const call_outcome& outcome, capnp::StructSchema reply) {
  switch (outcome.kind) {
    case outcome_kind::rejected: return rejected_response(outcome.reason, outcome.text);
    case outcome_kind::unknown: return unknown_response(outcome.text);
    case outcome_kind::done: break;
  }
  capnp::FlatArrayMessageReader read{as_words(outcome.reply)};
  return {.body = to_json(read.getRoot<capnp::DynamicStruct>(reply)),
          .headers = headers_of(outcome)};
}

/// A full disk refuses writes only. Were it a reason not to be ready, balancers would take all
/// nodes out, and their reads too.
std::string ready_text(const std::string& full) {
  const auto warning = full.empty() ? "" : ",\"warning\":" + to_json("disk full: " + full);
  return "{\"status\":\"ready\"" + warning + "}";
}

}  // namespace

std::string_view version() {
  return UNDERSTUDY_VERSION;
}

admin_api::admin_api(node_ptr node, std::vector<service> services,
                     std::vector<service_config> configured, status_extension extension)
    : node_(std::move(node)),
      services_(std::move(services)),
      configured_(std::move(configured)),
      extension_(std::move(extension)) {
  for (const auto& each : services_) shown_.push_back({each.name(), partitions_of(each.name())});
}

void admin_api::handle(http_request request, const http_reply& reply) const {
  if (const auto rejection = reject_if_misdirected(*node_, request)) return reply.give(*rejection);
  if (request.method == "GET" && request.path == "/healthz") return health(reply);
  reply.work([this, request = std::move(request), reply] {
    return request.method == "GET" ? get(request, reply) : post(request, reply);
  });
}

void admin_api::get(const http_request& request, const http_reply& reply) const {
  const auto& path = request.path;
  if (path == "/api/v1/status") {
    const auto asked = request.query.find("partitions");
    const bool each = asked != request.query.end() && asked->second == "true";
    if (const auto wrong = wrong_query(request, {"partitions"}); !wrong.empty())
      return reply.give(error_response(400, wrong));
    return with_view(reply, [this, reply, each](const node_view& seen) {
      reply.give({200, status_of(*node_, seen, shown_, each, extension_)});
    });
  }
  if (path == "/readyz")
    return with_view(reply, [this, reply](const node_view& seen) {
      const auto reason = node_unready_reason(seen, shown_);
      reply.give(reason.empty() ? http_response{200, ready_text(full_disks(seen))}
                             : error_response(503, reason));
    });
  if (path == "/metrics")
    return reply.give({200, node_->metrics->text(), "text/plain; version=0.0.4; charset=utf-8"});
  if (path == "/")
    return reply.give({200, std::string{dashboard_page}, "text/html; charset=utf-8"});
  if (path.starts_with(services_path))
    return reply.give(error_response(405, "send requests with POST and a JSON body"));
  reply.give(error_response(404, "no such path"));
}

void admin_api::post(const http_request& request, const http_reply& reply) const {
  const std::string_view path = request.path;
  if (path.starts_with(services_path))
    return call(path.substr(services_path.size()), request, reply);
  if (path.starts_with(singletons_path))
    return reply.give(move(path.substr(singletons_path.size())));
  if (path.starts_with(leaders_path))
    return lead(std::string{path.substr(leaders_path.size())}, request, reply);
  reply.give(error_response(404, "no such path"));
}

void admin_api::health(const http_reply& reply) const {
  // At one long piece of work it lives, and a restart would cost more than waiting.
  const bool works =
      node_->ports.clock->now() - node_->ports.busy_heartbeat->last_busy_at(node_->id) < event_loop_grace;
  reply.otherwise(event_loop_grace,
                  works ? http_response{200, "{\"status\":\"at work\"}"}
                        : error_response(503, "the node's loop did not answer within 1 s"));
  if (auto admin = node_->directory->find(admin_key()))
    us::post(admin, task{[reply] { reply.give({200, "{\"status\":\"ok\"}"}); }});
}

void admin_api::with_view(const http_reply& reply,
                          std::function<void(const node_view&)> then) const {
  reply.otherwise(status_timeout, error_response(503, "the node does not answer"));
  if (auto admin = node_->directory->find(admin_key()))
    us::post(admin, collect_view{[reply, then = std::move(then)](const view_ptr& seen) {
               reply.work([seen, then] { then(*seen); });
             }});
}

const service* admin_api::find(std::string_view name) const {
  const auto at = std::ranges::find(services_, name, &service::name);
  return at == services_.end() ? nullptr : &*at;
}

const service_config* admin_api::configured(std::string_view service) const {
  const auto at = std::ranges::find(configured_, service, &service_config::name);
  return at == configured_.end() ? nullptr : &*at;
}

bool admin_api::is_replicated(std::string_view service) const {
  const auto* how = configured(service);
  return how != nullptr && how->replication != replication_pattern::none;
}

std::uint32_t admin_api::partitions_of(std::string_view service) const {
  const auto* how = configured(service);
  return how == nullptr ? 1 : how->partitions;
}

result<std::optional<std::uint32_t>> admin_api::asked_partition(const std::string& service,
                                                                const http_request& request) const {
  const auto asked = request.query.find("partition");
  if (asked == request.query.end()) return std::optional<std::uint32_t>{};
  const auto which = whole_number(asked->second);
  if (!which || *which >= partitions_of(service))
    return failure{errc::invalid_input, "partition: " + service + " has 0 to " +
                                            std::to_string(partitions_of(service) - 1)};
  return std::optional{static_cast<std::uint32_t>(*which)};
}

void admin_api::call(std::string_view target, const http_request& request,
                     const http_reply& reply) const {
  const auto reject = [&](int status, const std::string& reason) {
    reply.give(error_response(status, reason));
  };
  auto slash = target.find('/');
  if (slash == std::string_view::npos)
    return reject(404, "the path of a request is " + std::string{services_path} + "SERVICE/TYPE");
  auto name = std::string{target.substr(0, slash)};
  auto type_name = target.substr(slash + 1);
  const auto* called = find(name);
  if (called == nullptr) return reject(404, "there is no service " + name);
  if (type_name == "members") return handle_members_change(name, request, reply);
  const auto* type = called->find(type_name);
  if (type == nullptr)
    return reject(404, "service " + name + " has no request " + std::string{type_name});
  if (const auto wrong = wrong_query(request, {"acknowledge", "reads", "after"}); !wrong.empty())
    return reject(400, wrong);
  const auto options = read_options(request);
  if (!options) return reject(400, options.error().text);
  if (*options != submit_options{} && !is_replicated(name))
    return reject(400, name + " is not replicated: leave out acknowledge, reads, after and " +
                           "Idempotency-Key");
  using reads = read_policy::kind;
  const auto* how = configured(name);
  const bool of_more =
      (*options).reads.mode == reads::linearizable || (*options).reads.mode == reads::all;
  if (request.query.contains("reads") && of_more && how != nullptr &&
      how->replication == replication_pattern::leader_leader)
    return reject(400,
                  "reads: every node leads " + name +
                      ", so none can tell whether another has taken a newer write; leave it out");
  execute(name, *type, request.body, *options, reply);
}

void admin_api::execute(const std::string& name, const service::request_type& type,
                        std::string_view body, const submit_options& options,
                        const http_reply& reply) const {
  auto request = std::make_shared<capnp::MallocMessageBuilder>();
  auto read = from_json(body, request->initRoot<capnp::DynamicStruct>(type.request));
  if (!read) return reply.give(error_response(400, read.error().text));
  const auto missing = missing_key(body, type, request->getRoot<capnp::AnyPointer>().asReader());
  if (!missing.empty()) return reply.give(error_response(400, missing));
  auto gateway = node_->directory->find(gateway_key(name));
  if (!gateway) return reply.give(not_done(503, "rejected", "stopping", "the node is not serving"));
  reply.otherwise(
      node_->timing.request_timeout + event_loop_grace,
      options.read_only
          ? rejected_response(message::Reason::TIMED_OUT,
                              "the node ended or was silent: send it again")
          : unknown_response("the node ended or was silent; it may or may not have happened"));
  auto on_outcome = [reply, schema = type.reply](call_outcome outcome) {
    reply.work(
        [reply, schema, outcome = std::move(outcome)] { reply.give(response_of(outcome, schema)); });
  };
  const auto* how = configured(name);
  const bool chosen = how == nullptr || options.read_only || options.idempotency_key != 0;
  us::post(gateway, execute_request{type.id, std::move(request), std::move(on_outcome), options,
                                    chosen ? read_policy{} : how->reads});
}

void admin_api::handle_members_change(const std::string& name, const http_request& request,
                               const http_reply& reply) const {
  const auto reject = [&](int status, const std::string& reason) {
    reply.give(error_response(status, reason));
  };
  if (const auto wrong = wrong_query(request, {"partition"}); !wrong.empty())
    return reject(400, wrong);
  capnp::MallocMessageBuilder memory;
  auto built = memory.initRoot<message::ConfChangeRequest>();
  if (auto read = from_json(request.body, built); !read) return reject(400, read.error().text);
  auto asked = built.asReader();
  if (asked.getNode().size() == 0) return reject(400, "node: which one?");
  const std::string address = asked.getAddress();
  if (!address.empty())
    if (auto endpoint = parse_endpoint(address); !endpoint)
      return reject(400, "address: " + endpoint.error().text);
  const auto which = asked_partition(name, request);
  if (!which) return reject(400, which.error().text);
  if (!is_replicated(name)) return reject(409, name + " is not replicated: it has no members");
  std::vector<partition_id> groups;
  for (std::uint32_t i = 0; i < partitions_of(name); ++i)
    if (!*which || **which == i) groups.push_back({i, partitions_of(name)});
  const members_client::change_request what{
      name, {}, asked.getAction(), asked.getNode(), address, asked.getWitness()};
  change_group_members(*node_, what, groups, reply);
}

http_response admin_api::move(std::string_view target) const {
  const auto slash = target.find('/');
  const auto name = target.substr(0, slash);
  if (slash == std::string_view::npos || target.substr(slash + 1) != "handover")
    return error_response(404, "the path is " + std::string{singletons_path} + "NAME/handover");
  if (!node_->directory->find(singletons::manager_key(name)))
    return error_response(404, "there is no singleton " + std::string{name});
  if (!node_->directory->find(singletons::instance_key(name)))
    return error_response(409, std::string{name} + " does not live on this node");
  auto group_supervisor = node_->directory->find(replica_key(name));
  if (!group_supervisor) return error_response(503, "the node is not serving");
  us::post(group_supervisor, active_passive::handover_command{});
  return {202, "{\"status\":\"asked\"}"};
}

void admin_api::lead(const std::string& service, const http_request& request,
                     const http_reply& reply) const {
  if (find(service) == nullptr)
    return reply.give(error_response(404, "there is no service " + service));
  if (const auto wrong = wrong_query(request, {"partition"}); !wrong.empty())
    return reply.give(error_response(400, wrong));
  capnp::MallocMessageBuilder memory;
  auto choice = memory.initRoot<message::LeaderChoice>();
  if (auto read = from_json(request.body, choice); !read)
    return reply.give(error_response(400, read.error().text));
  const auto which = asked_partition(service, request);
  if (!which) return reply.give(error_response(400, which.error().text));
  const std::string name{choice.getNode().cStr()};
  with_view(reply, [this, service, to = peer{node_id_of(name), name}, which = *which,
                    reply](const node_view& seen) { lead(service, to, which, seen, reply); });
}

void admin_api::lead(const std::string& service, const peer& to,
                     std::optional<std::uint32_t> partition, const node_view& seen,
                     const http_reply& reply) const {
  // The groups know who belongs to them; the configuration says only where it began.
  if (!node_->has_node(to.id) && !has_member(seen, service, to.name))
    return reply.give(error_response(
        400, "there is no node " + to.name + ", and no member of " + service + " has that name"));
  const auto count = partitions_of(service);
  if (partition) return change_leaders_of(*node_, service, to, {{*partition, count}}, reply);
  if (count == 1) return change_leaders_of(*node_, service, to, {{}}, reply);
  std::vector<partition_id> led;
  if (const auto at = seen.services.find(service); at != seen.services.end())
    for (const auto i : led_here(at->second, node_->name)) led.push_back({i, count});
  if (led.empty())
    return reply.give(
        not_done(409, "rejected", "refused", node_->name + " leads no partition of " + service));
  change_leaders_of(*node_, service, to, led, reply);
}

}  // namespace us
