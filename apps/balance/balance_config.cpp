#include "apps/balance/balance_config.hpp"

#include <understudy/config_reader.hpp>

#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/health_checks/check_reader.hpp"

#include <functional>
#include <map>
#include <optional>
#include <set>

namespace balance {

namespace {

constexpr std::int64_t day_s = 86'400;
constexpr std::size_t backends_max = 1000;

std::string read_name(const understudy::toml_reader& from, const char* key,
                      const std::string& name) {
  if (name != understudy::dns::apex && !understudy::dns::is_valid_name(name))
    from.fail(key, "\"" + name +
                       "\" is not a valid name: use labels of a-z, 0-9, - and _ separated by dots");
  return name;
}

std::uint32_t read_seconds(const understudy::toml_reader& from, const char* key,
                           std::uint32_t fallback) {
  return static_cast<std::uint32_t>(from.integer_or(key, 0, day_s, fallback));
}

void read_zone(const understudy::toml_reader& file, understudy::dns::zone& out) {
  auto from = file.table("zone");
  if (!from) file.fail("zone", "missing; add a table [zone] with the name of the zone");
  from->allow_only(
      {"name", "ttl_s", "negative_ttl_s", "static_ttl_s", "all_down", "answers_max", "ns"});
  out.name = from->string("name");
  if (!understudy::dns::is_valid_name(out.name))
    from->fail("name", "\"" + out.name + "\" is not a valid zone name, such as \"example.test\"");
  out.ttl_s = read_seconds(*from, "ttl_s", out.ttl_s);
  out.negative_ttl_s = read_seconds(*from, "negative_ttl_s", out.negative_ttl_s);
  out.static_ttl_s = read_seconds(*from, "static_ttl_s", out.static_ttl_s);
  out.all_down = from->choice_or("all_down", {"open", "servfail"}, "open") == "open"
                     ? understudy::dns::all_down_policy::answer_all
                     : understudy::dns::all_down_policy::servfail;
  out.answers_max = static_cast<std::size_t>(
      from->integer_or("answers_max", 1, backends_max, static_cast<std::int64_t>(out.answers_max)));
}

/// Returns the name server that `node` runs, at the address in `public_addresses` or else at the
/// listening address. Returns nullopt if the node has no listener, or none that clients can use.
std::optional<understudy::dns::name_server> name_server_of(
    const std::map<std::string, std::string>& public_addresses,
    const understudy::node_config& node) {
  if (!node.frontends.contains("dns")) return std::nullopt;
  const auto listed = public_addresses.find(node.name);
  auto address = listed != public_addresses.end() ? listed->second : node.frontends.at("dns").host;
  if (address == "localhost") address = "127.0.0.1";
  if (address == "0.0.0.0" || address == "::" || !understudy::is_ip_address(address))
    return std::nullopt;
  return understudy::dns::name_server{"ns-" + node.name, address};
}

/// Reads the key `ns`, and adds a name server for each node that serves DNS.
///
/// A file must match its own nodes. The settings that the cluster has stored need not: `ns` may
/// name a node that has not joined yet or has been removed, and that must not keep the other nodes
/// from starting. With stored settings, only the local node is checked, which comes first.
void read_name_servers(const understudy::toml_reader& file,
                       const understudy::cluster_config& cluster, config& out) {
  const auto zone = *file.table("zone");
  std::vector<std::string> dns_nodes;
  for (const auto& node : cluster.nodes)
    if (node.frontends.contains("dns")) dns_nodes.push_back(node.name);
  if (dns_nodes.empty() && !cluster.is_received())
    file.fail("node", "no node has the key dns, so no node would answer queries");
  std::map<std::string, std::string> public_addresses;
  if (const auto listed = zone.table("ns")) {
    if (!cluster.is_received()) listed->allow_only(dns_nodes);
    for (const auto& name : listed->keys()) public_addresses[name] = listed->string(name);
  }
  out.name_server_of = std::bind_front(name_server_of, public_addresses);
  for (const auto& name : dns_nodes) {
    const auto& node = *cluster.find_node(name);
    if (const auto server = out.name_server_of(node))
      out.zone.name_servers.push_back(*server);
    else if (public_addresses.contains(name))
      zone.table("ns")->fail(name, "must be the IP address that clients use");
    else if (!cluster.is_received() || name == cluster.nodes.front().name)
      zone.fail("ns", "node " + name + " listens at " + node.frontends.at("dns").host +
                          "; set the address that clients use: ns = { " + name +
                          " = \"192.0.2.1\" }");
  }
}

/// Rejects backends with a duplicate name or a duplicate endpoint.
class backend_validator {
 public:
  explicit backend_validator(const understudy::dns::zone& zone) {
    for (const auto& server : zone.name_servers) hosts_.insert(server.name);
  }
  void add(const understudy::toml_reader& from, const understudy::dns::backend& b) {
    if (!hosts_.insert(b.name).second)
      from.fail("name", "\"" + b.name + "\" is taken by another backend or name server");
    services_.insert(b.service);
    for (const auto& service : services_)
      if (hosts_.contains(service))
        from.fail("name", "\"" + service +
                              "\" is the name of both a backend and a service; rename "
                              "the backend or the service");
    auto description = b.service + " at " + b.address + " port " + std::to_string(b.port);
    if (!endpoints_.insert(description).second)
      from.fail("address", "another backend serves " + description);
  }

 private:
  std::set<std::string> hosts_;
  std::set<std::string> services_;
  std::set<std::string> endpoints_;
};

understudy::dns::backend read_backend(const understudy::toml_reader& from,
                                      const understudy::dns::zone& zone) {
  from.allow_only({"name", "serves", "srv", "address", "weight", "check"});
  understudy::dns::backend b;
  b.name = read_name(from, "name", from.string("name"));
  if (b.name == understudy::dns::apex || b.name.find('.') != std::string::npos ||
      b.name.size() > 63)
    from.fail("name", "\"" + b.name + "\" must be one label");
  b.service = read_name(from, "serves", from.string_or("serves", b.service));
  if (from.has("srv")) b.srv = read_name(from, "srv", from.string("srv"));
  if (!b.srv.empty() && !b.srv.starts_with('_'))
    from.fail("srv", "\"" + b.srv + "\" must be like \"_http._tcp\"");
  for (const auto& name : {understudy::dns::absolute_name(zone, b.name),
                           b.srv + "." + understudy::dns::absolute_name(zone, b.service)})
    if (name.size() > 253)
      from.fail("name", "\"" + name + "\" exceeds the maximum name length (253)");
  auto address = understudy::parse_endpoint(from.string("address"));
  if (!address) from.fail("address", address.error().text);
  if (!understudy::is_ip_address(address->host))
    from.fail("address", "\"" + address->host +
                             "\" must be an IP address, because DNS answers contain this address");
  b.address = address->host;
  b.port = address->port;
  b.weight = static_cast<std::uint16_t>(from.integer_or("weight", 1, 65535, 1));
  return b;
}

void read_backends(const understudy::toml_reader& file, const understudy::cluster_config& cluster,
                   config& out) {
  understudy::check_config fallback;
  if (auto from = file.table("check")) fallback = understudy::read_check(*from, fallback, cluster);
  backend_validator validator{out.zone};
  for (const auto& from : file.elements_of("backend")) {
    auto b = read_backend(from, out.zone);
    validator.add(from, b);
    auto check = fallback;
    check.probe.address = {b.address, b.port};
    if (auto check_table = from.table("check"))
      check = understudy::read_check(*check_table, check, cluster);
    out.checks.push_back({b.name, check});
    out.zone.backends.push_back(std::move(b));
    if (out.checks.size() > backends_max)
      from.fail("name", "more than " + std::to_string(backends_max) + " backends");
  }
  if (out.checks.empty()) file.fail("backend", "missing; add a table [[backend]] for each server");
}

/// Gives each check the command that the node's own file has for its backend, or else in [check].
/// The cluster's settings say which backends get a command check, but never which program runs.
void read_own_commands(const understudy::cluster_config& cluster, config& out) try {
  using command = std::vector<std::string>;
  const auto command_in = [](const understudy::toml_reader& parent, const command& fallback) {
    const auto check = parent.table("check");
    return check ? check->with_variables().strings_or("command", fallback) : fallback;
  };
  const auto table = toml::parse(cluster.file_settings());
  const auto file =
      understudy::toml_reader{table, "", cluster.file}.for_program({config_table_names()});
  const auto fallback = command_in(file, {});
  std::map<std::string, command> listed;
  for (const auto& backend : file.elements_of("backend"))
    listed[backend.string_or("name", "")] = command_in(backend, fallback);
  for (auto& [name, check] : out.checks)
    if (check.probe.kind == understudy::probe_kind::command)
      check.probe.command = listed.contains(name) ? listed[name] : fallback;
} catch (const understudy::unset_variable_error&) {
  throw;  // Without its variable, the node would vote a healthy backend down.
} catch (const understudy::config_error&) {
  // An invalid file does not keep a member from starting. Its command checks fail instead.
}

}  // namespace

std::vector<std::string> config_table_names() {
  return {"zone", "check", "backend", "limits"};
}

config read_config(const understudy::toml_reader& file, const understudy::cluster_config& cluster) {
  config result;
  read_zone(file, result.zone);
  read_name_servers(file, cluster, result);
  read_backends(file, cluster, result);
  if (cluster.is_received()) read_own_commands(cluster, result);
  if (auto limits = file.table("limits")) {
    limits->allow_only({"responses_per_second", "tcp_connections_max"});
    result.responses_per_second = static_cast<std::uint32_t>(
        limits->integer_or("responses_per_second", 0, 1'000'000'000, result.responses_per_second));
    result.tcp_connections_max = static_cast<std::size_t>(limits->integer_or(
        "tcp_connections_max", 1, 10'000, static_cast<std::int64_t>(result.tcp_connections_max)));
  }
  return result;
}

}  // namespace balance
