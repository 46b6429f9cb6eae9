#include "actors/admin/status/backend_findings.hpp"

#include "runtime/node/findings/cluster_findings.hpp"
#include "runtime/node/findings/merging.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <map>

namespace understudy {

namespace {

/// Leaves room for the other findings, and for the cause at the end of a finding.
constexpr std::size_t backend_findings_max = 5;
constexpr std::size_t listed_names_max = 4;

/// What the name servers report about the backends of one DNS name.
struct served_name {
  std::vector<std::string> backends;
  std::vector<std::string> down;  ///< The backends that at least one server takes for dead.
  std::string cause;              ///< The error of a check of the first backend in `down`.
  std::size_t servers = 0;
  std::vector<std::string> failing_servers;  ///< The servers that take all backends for dead.
  bool fails_open = false;
};

/// Joins `names`, and replaces the end of a long list by a count, as in "a, b, c and 5 more".
std::string short_list(std::vector<std::string> names) {
  if (const auto count = names.size(); count > listed_names_max) {
    names.resize(listed_names_max - 1);
    names.push_back(fmt::format("{} more", count - names.size()));
  }
  return join_names(names);
}

void add_once(std::vector<std::string>& names, const std::string& name) {
  if (std::ranges::count(names, name) == 0) names.push_back(name);
}

/// Adds the report of one name server about the `backends` of a name.
void add_server(served_name& name, const std::string& server,
                const std::vector<message::Backend::Reader>& backends) {
  bool has_live_backend = false;
  for (const auto each : backends) {
    add_once(name.backends, each.getName());
    if (each.getState() != "down") {
      has_live_backend = true;
      continue;
    }
    add_once(name.down, each.getName());
    if (name.cause.empty() && each.getName() == name.down.front()) name.cause = each.getReason();
    name.fails_open = each.getFailsOpen();
  }
  ++name.servers;
  if (!has_live_backend) name.failing_servers.push_back(server);
}

/// Merges the reports of all name servers, by DNS name.
std::map<std::string, served_name> served_names(const cluster_health& health) {
  std::map<std::string, served_name> names;
  for (const auto& node : health.nodes) {
    // Group this server's backends by the names that they serve.
    std::map<std::string, std::vector<message::Backend::Reader>> reported;
    for (const auto each : node.status.value_or(message::NodeStatus::Reader{}).getBackends())
      // A node that has just started has no opinion yet.
      if (each.getVotesUp() > 0 || each.getVotesDown() > 0)
        for (const auto name : each.getServes()) reported[name].push_back(each);
    for (const auto& [name, backends] : reported) add_server(names[name], node.name, backends);
  }
  return names;
}

/// Returns the finding for a name with at least one dead backend.
finding name_finding(const std::string& name, const served_name& state) {
  // Name the dead backends, and the cause for the first of them.
  const bool is_one = state.down.size() == 1;
  auto down = fmt::format("{} {} down", short_list(state.down), is_one ? "is" : "are");
  if (!state.cause.empty())
    down += is_one ? ": " + state.cause : fmt::format("; {}: {}", state.down.front(), state.cause);
  const findings::dead_backends dead{
      .names = short_list(state.down), .description = down, .fails_open = state.fails_open};

  // The severity depends on how many name servers have no live backend left: none, all, or some.
  const auto all = state.backends.size();
  if (state.failing_servers.empty())
    return findings::backend_down(name, all - state.down.size(), all, dead);
  if (state.failing_servers.size() == state.servers) return findings::name_down(name, dead);
  return findings::name_servers_disagree(state.failing_servers, name, dead);
}

/// Adds one warning for each node whose failed checks the other nodes outvote.
void add_outvoted_checks(const cluster_health& health, std::vector<finding>& found) {
  for (const auto& node : health.nodes) {
    std::vector<std::string> backends;
    std::string cause;
    for (const auto each : node.status.value_or(message::NodeStatus::Reader{}).getBackends()) {
      const bool is_outvoted = each.getLocal() == "down" && each.getState() != "down";
      if (!is_outvoted) continue;
      if (backends.empty()) cause = each.getReason();
      backends.push_back(each.getName());
    }
    if (!backends.empty())
      found.push_back(findings::check_outvoted({node.name}, short_list(backends), cause));
  }
}

}  // namespace

std::vector<finding> backend_findings(const cluster_health& health) {
  std::vector<finding> found;
  for (const auto& [name, state] : served_names(health))
    if (!state.down.empty()) found.push_back(name_finding(name, state));
  add_outvoted_checks(health, found);

  // A large zone could crowd out all other findings, so keep the first few of each code.
  std::map<finding_code, std::size_t> counts;
  std::vector<finding> listed;
  for (auto& each : rank_and_merge(std::move(found))) {
    auto& count = counts[each.code];
    ++count;
    if (count <= backend_findings_max) listed.push_back(std::move(each));
  }
  return listed;
}

}  // namespace understudy
