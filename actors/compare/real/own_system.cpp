#include "actors/compare/real/own_system.hpp"

#include "actors/active_passive/address_follows_leader.hpp"
#include "actors/app/admin/json.hpp"
#include "actors/app/app.hpp"
#include "actors/compare/compare.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <stdexcept>

#include "messages/status.capnp.h"

namespace us::compare {

namespace {

constexpr const char* moving_address = "10.79.0.200";

/// The first word of a process that is a node, by what its service does.
constexpr const char* leaves_marks = "node-with-marks";
constexpr const char* keeps_records = "node-with-records";
constexpr const char* keeps_nothing = "node-without-records";

/// Nodes are this program again. One that does not begin with run_as_node() would do there what it
/// does here, and start others without end.
bool begins_as_node = false;

/// As an array: a string would have to be UTF-8.
std::string json_bytes(kj::ArrayPtr<const kj::byte> bytes) {
  std::string text = "[";
  for (const auto byte : bytes) text += (text.size() > 1 ? "," : "") + std::to_string(byte);
  return text + "]";
}

}  // namespace

std::optional<int> run_as_node(int argc, char** argv, const experiment& what) {
  begins_as_node = true;
  const std::string_view first = argc > 1 ? argv[1] : "";
  if (first == leaves_marks)
    return us::main(argc - 1, argv + 1, [make = what.service] { return marked(make()); });
  if (first == keeps_records) return us::main(argc - 1, argv + 1, what.service);
  if (first == keeps_nothing) return us::main(argc - 1, argv + 1, what.stateless);
  return std::nullopt;
}

void own_system::configure(const std::string& directory, const std::vector<node_place>& nodes) {
  if (!begins_as_node)
    throw std::invalid_argument{
        "a comparison with real nodes needs a program whose main() begins "
        "with us::compare::run_as_node()"};
  nodes_ = nodes;
  moving_ = {moving_address, nodes.front().clients.port};
  config_ = directory + "/cluster.toml";
  std::ofstream out{config_};
  out << "[cluster]\nname = \"compare\"\ninsecure = true\n\n"
      << "[log]\nsegment_bytes = 262144\nsnapshot_bytes = 262144\nretain_bytes = 16777216\n\n"
      << "[service." << service_.name() << "]\nfailover = \""
      << (under_.one_address() ? "active-passive" : "active-active") << "\"\nreplication = \""
      << traits_of(under_.replication).name << "\"\n";
  if (under_.keeps_records()) out << "acknowledge = \"" << name_of(under_.acknowledge) << "\"\n";
  if (under_.clients_coordinate) out << "coordinator = \"client\"\n";
  if (under_.one_address())
    out << "addresses = [\"" << moving_address << "/24\"]\ninterface = \"e0\"\n";
  for (const auto& each : nodes)
    out << fmt::format(
        "\n[[node]]\nname = \"{}\"\naddress = \"{}\"\nadmin = \"{}:{}\"\ndata = \"{}\"\n",
        each.name, to_string(each.links), under_.one_address() ? "0.0.0.0" : each.clients.host,
        each.clients.port, each.data);
  if (!out.flush()) throw std::runtime_error{config_ + " cannot be written"};
}

std::vector<system_under_test::program> own_system::programs(std::size_t node) const {
  const auto* first_word = !under_.keeps_records() ? keeps_nothing
                           : marks_                ? leaves_marks
                                                   : keeps_records;
  return {{"/proc/self/exe",
           {"compare", first_word, "run", "--config", config_, "--node", nodes_[node].name,
            "--log-level", "warning"}}};
}

// -- clients

http_request own_system::request_of(const marked_request& what) const {
  const auto path = "/api/v1/services/" + service_.name() + "/";
  if (marks_)
    return {"POST", path + "Marked",
            fmt::format(
                R"({{"key":{},"mark":"{}","type":"{}","body":{}}})",
                json_bytes({reinterpret_cast<const kj::byte*>(what.key.data()), what.key.size()}),
                what.mark, what.type, json_bytes(what.body.asBytes()))};
  const auto* type = service_.find(what.type);
  if (type == nullptr) throw std::invalid_argument{"clients ask what the service does not have"};
  capnp::FlatArrayMessageReader body{what.body};
  return {"POST", path + type->request.getShortDisplayName().cStr(),
          to_json(body.getRoot<capnp::DynamicStruct>(type->request))};
}

question own_system::ask(std::size_t node, const marked_request& what) const {
  const auto& where = under_.one_address() ? moving_ : nodes_[node].clients;
  return {where, http_text(request_of(what), to_string(where))};
}

node_reply own_system::decode_reply(const exchange_loop::tcp_response& came) const {
  using kind = node_reply::kind;
  if (!came) return {came.error().code == errc::unreachable ? kind::rejected : kind::unknown};
  const auto response = read_response(*came);
  if (!response) return {kind::unknown};
  switch (response->status) {
    case 200: break;
    case 422: return {kind::handler_failed};
    case 503: return {kind::rejected};
    case 400:
    case 404: throw std::runtime_error{"a node does not understand its clients: " + response->body};
    default: return {kind::unknown};
  }
  if (!marks_) return {kind::done};
  capnp::MallocMessageBuilder memory;
  auto reply = memory.initRoot<message::MarkedReply>();
  if (const auto read = from_json(response->body, capnp::toDynamic(reply), unknown_fields::skip);
      !read)
    throw std::runtime_error{read.error().text};
  return {kind::done, mark_set{reply.asReader().getMarks()}, reply.getChanged()};
}

// -- what its nodes tell

question own_system::get(std::size_t node, const std::string& path) const {
  const auto& where = nodes_[node].clients;
  return {where, http_text(http_request{"GET", path, ""}, to_string(where))};
}

std::optional<std::size_t> own_system::place_of(std::string_view name) const {
  const auto at = std::ranges::find(nodes_, name, &node_place::name);
  if (at == nodes_.end()) return std::nullopt;
  return static_cast<std::size_t>(at - nodes_.begin());
}

/// Where clients ask one address, who holds it leads.
std::optional<node_standing> own_system::read_standing(std::size_t, const std::string& came) const {
  const auto response = read_response(came);
  if (!response || response->status != 200) return std::nullopt;
  capnp::MallocMessageBuilder memory;
  auto status = memory.initRoot<us::message::NodeStatus>();
  if (!from_json(response->body, capnp::toDynamic(status), unknown_fields::skip))
    return std::nullopt;
  const auto led = under_.one_address() ? leader_address_name(service_.name()) : service_.name();
  node_standing found;
  for (const auto each : status.asReader().getServices()) {
    const std::string_view name = each.getName().cStr();
    if (name == service_.name()) found.role = each.getRole();
    if (name != led) continue;
    found.leader = place_of(each.getLeader().cStr());
    found.epoch = each.getEpoch();
  }
  return found.role.empty() ? std::nullopt : std::optional{found};
}

}  // namespace us::compare
