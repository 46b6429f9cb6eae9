#include "apps/lab/compare/real/understudy_system.hpp"

#include <understudy/app.hpp>
#include <understudy/lab.hpp>

#include "actors/active_passive/address_follows_leader.hpp"
#include "actors/replica/reporting.hpp"
#include "messages/text.hpp"
#include "runtime/json/json.hpp"
#include "runtime/net/http/entity_path.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <fstream>
#include <stdexcept>

#include "messages/entity.capnp.h"
#include "messages/status.capnp.h"

namespace understudy::compare {

namespace {

constexpr const char* vip_address = "10.79.0.200";

/// The first command-line argument of a node process. The argument selects the service to run.
constexpr const char* tracked_node_arg = "node-with-write-ids";
constexpr const char* stateful_node_arg = "node-with-records";
constexpr const char* stateless_node_arg = "node-without-records";

/// True once run_as_node() has been called. Node processes run the current executable. If main()
/// did not call run_as_node() first, each node would start another comparison and spawn processes
/// without limit.
bool run_as_node_called = false;

/// Encodes `bytes` as a JSON array of numbers, because a JSON string must be valid UTF-8.
std::string json_bytes(kj::ArrayPtr<const kj::byte> bytes) {
  return fmt::format("[{}]", fmt::join(bytes, ","));
}

/// Returns the HTTP request for an entity call that read_workload() has validated.
http_request to_entity_request(const understudy::service& owner,
                               understudy::message::Invoke::Reader call) {
  const std::string name = call.getEntity();
  const std::string key{text_of(call.getKey())};
  const auto entity = std::ranges::find(owner.receivers(), name, &detail::receiver_info::name);
  const auto* handler = entity->find(call.getType());
  if (handler == nullptr) return make_entity_request(owner.name(), name, key, "", "");
  return make_entity_request(owner.name(), name, key, handler->name(),
                             to_json(call.getBody().getAs<capnp::DynamicStruct>(handler->request)));
}

}  // namespace

std::optional<int> run_as_node(int argc, char** argv, const experiment& spec) {
  run_as_node_called = true;
  const std::string_view first = argc > 1 ? argv[1] : "";
  if (first == tracked_node_arg)
    return understudy::main(argc - 1, argv + 1,
                            [factory = spec.service] { return with_write_tracking(factory()); });
  if (first == stateful_node_arg) return understudy::main(argc - 1, argv + 1, spec.service);
  if (first == stateless_node_arg)
    return understudy::main(argc - 1, argv + 1, spec.stateless_service);
  return std::nullopt;
}

std::vector<node_command> understudy_system::configure(const std::string& directory,
                                                       const std::vector<node_layout>& nodes) {
  if (!run_as_node_called)
    throw std::invalid_argument{
        "a comparison with real nodes needs a program whose main() begins "
        "with understudy::compare::run_as_node()"};
  nodes_ = nodes;
  vip_ = {vip_address, nodes.front().client_address.port};
  const auto config_path = directory + "/cluster.toml";
  std::ofstream out{config_path};
  out << "[cluster]\nname = \"compare\"\nprofile = \"local\"\ninsecure = true\nauto_init = true\n\n"
      << "[log]\nsegment_bytes = 262144\nsnapshot_bytes = 262144\nretain_bytes = 16777216\n\n"
      << "[service." << service_.name() << "]\nfailover = \""
      << (combo_.uses_vip() ? "active-passive" : "active-active") << "\"\nreplication = \""
      << traits_of(combo_.replication).name << "\"\n";
  if (combo_.is_stateful()) out << "acknowledge = \"" << name_of(combo_.acknowledge) << "\"\n";
  if (combo_.clients_coordinate) out << "coordinator = \"client\"\n";
  if (combo_.uses_vip()) out << "addresses = [\"" << vip_address << "/24\"]\ninterface = \"e0\"\n";
  for (const auto& each : nodes)
    out << fmt::format(
        "\n[[node]]\nname = \"{}\"\naddress = \"{}\"\nadmin = \"{}:{}\"\ndata = \"{}\"\n",
        each.name, to_string(each.peer_address),
        combo_.uses_vip() ? "0.0.0.0" : each.client_address.host, each.client_address.port,
        each.data_directory);
  if (!out.flush()) throw std::runtime_error{config_path + " cannot be written"};
  const auto* mode = !combo_.is_stateful() ? stateless_node_arg
                     : track_writes_       ? tracked_node_arg
                                           : stateful_node_arg;
  std::vector<node_command> programs;
  for (const auto& each : nodes)
    programs.push_back({"/proc/self/exe",
                        {"compare", mode, "run", "--config", config_path, "--node", each.name,
                         "--log-level", "warning"}});
  return programs;
}

// -- clients

http_request understudy_system::to_http_request(const tracked_request& request) const {
  const auto path = "/api/v1/services/" + service_.name() + "/";
  if (track_writes_)
    return {"POST", path + "TrackedRequest",
            fmt::format(R"({{"key":{},"writeId":"{}","type":"{}","body":{}}})",
                        json_bytes(data_of(request.key)), request.write_id, request.type,
                        json_bytes(request.body.asBytes()))};
  capnp::FlatArrayMessageReader body{request.body};
  if (request.type == capnp::typeId<understudy::message::Invoke>())
    return to_entity_request(service_, body.getRoot<understudy::message::Invoke>());
  const auto* type = service_.find(request.type);
  if (type == nullptr)
    throw std::invalid_argument{"the workload has a request type that the service does not handle"};
  return {"POST", path + type->request.getShortDisplayName().cStr(),
          to_json(body.getRoot<capnp::DynamicStruct>(type->request))};
}

tcp_request understudy_system::encode_request(std::size_t node,
                                              const tracked_request& request) const {
  const auto& address = combo_.uses_vip() ? vip_ : nodes_[node].client_address;
  return {address, serialize_http(to_http_request(request), to_string(address))};
}

node_reply understudy_system::decode_reply(const tcp_client::tcp_response& raw) const {
  using kind = node_reply::kind;
  if (!raw) return {raw.error().code == errc::unreachable ? kind::rejected : kind::unknown};
  const auto response = read_response(*raw);
  if (!response) return {kind::unknown};
  switch (response->status) {
    case 200: break;
    case 422:
    case 500: return {kind::handler_failed};
    case 503: return {kind::rejected};
    case 400:
    case 404:
      throw std::runtime_error{"a node rejected a client request as invalid: " + response->body};
    default: return {kind::unknown};
  }
  if (!track_writes_) return {kind::done};
  capnp::MallocMessageBuilder memory;
  auto reply = memory.initRoot<message::TrackedReply>();
  if (const auto read = from_json(response->body, capnp::toDynamic(reply), unknown_fields::skip);
      !read)
    throw std::runtime_error{read.error().text};
  return {kind::done, write_id_set{reply.asReader().getWriteIds()}, reply.getChanged()};
}

// -- monitoring

std::optional<std::size_t> understudy_system::index_of(std::string_view name) const {
  const auto it = std::ranges::find(nodes_, name, &node_layout::name);
  if (it == nodes_.end()) return std::nullopt;
  return static_cast<std::size_t>(it - nodes_.begin());
}

/// With active-passive failover, the reported leader is the node that holds the virtual IP address.
std::optional<role_report> understudy_system::decode_status(const std::string& raw) const {
  const auto response = read_response(raw);
  if (!response || response->status != 200) return std::nullopt;
  capnp::MallocMessageBuilder memory;
  auto status = memory.initRoot<understudy::message::NodeStatus>();
  if (!from_json(response->body, capnp::toDynamic(status), unknown_fields::skip))
    return std::nullopt;
  const auto group = combo_.uses_vip() ? leader_address_name(service_.name()) : service_.name();
  role_report found;
  for (const auto each : status.asReader().getServices()) {
    const std::string_view name = each.getName().cStr();
    if (name == service_.name()) found.role = role_name(each.getRole());
    if (name != group) continue;
    found.leader = index_of(each.getLeader().cStr());
    found.epoch = each.getEpoch();
  }
  return found.role.empty() ? std::nullopt : std::optional{found};
}

}  // namespace understudy::compare
