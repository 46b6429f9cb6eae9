// Each function returns a finding from its code, its nodes, a reason and a next step. A finding
// that may be found for single nodes also lists its parameters as text, so that merging.cpp can
// word it again for several nodes.

#include "runtime/node/findings/cluster_findings.hpp"

#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/findings/wording.hpp"

#include <fmt/format.h>

namespace understudy::findings {

namespace {

/// Returns what a name server answers if it takes all backends of a name for dead.
const char* answer_without_backends(const dead_backends& dead) {
  return dead.fails_open ? "only dead backends" : "SERVFAIL";
}

std::string advise_repair(const dead_backends& dead) {
  return fmt::format("start or repair {}, or correct the check", dead.names);
}

std::string advise_on_absence(const absence& absent) {
  const bool is_one = absent.nodes.size() == 1;
  const auto removal = "nodes remove " + (is_one ? absent.nodes.front() : "NAME");
  // A node with revoked keys cannot return, so advice to start it would mislead.
  if (absent.are_revoked)
    return fmt::format("give {} an empty directory and a new certificate, or run {}",
                       join_names(absent.nodes), removal);
  auto advice = fmt::format("start or restart {}, or repair the network", join_names(absent.nodes));

  // A removal is advised only if the metadata group could carry it out.
  if (absent.can_remove)
    advice += fmt::format(
        "; if {} is lost for good, start a new machine under its name, or add a node with run "
        "--join, and run {}",
        is_one ? absent.nodes.front() : "a node", removal);
  return advice;
}

finding lacking_program(finding_code code, const node_names& nodes, const missing_step& missing) {
  const auto reason =
      fmt::format("the program of {} lacks the step {} of {}, which {} unfinished {}",
                  join_names(nodes), missing.step, missing.entity, missing.flows,
                  missing.flows == 1 ? "flow needs" : "flows need");
  const auto next_step = fmt::format(
      "finish the upgrade, declare a renamed step with .formerly(\"{1}\"), or run `entities fail` "
      "for each key of `entities list {0} --needs-step {1}`",
      missing.entity, missing.step);
  return {code, nodes, reason, next_step};
}

}  // namespace

// -- The whole cluster

finding ok(std::size_t members, std::size_t moves) {
  auto reason = members == 1 ? "the only node is" : fmt::format("all {} nodes are", members);
  reason += " up, and every service is available";
  if (moves > 0)
    reason += fmt::format("; {} {} moving", moves, moves == 1 ? "replica is" : "replicas are");
  return {finding_code::ok, {}, reason, ""};
}

finding no_response(const std::string& reason) {
  const auto* next_step =
      "start the nodes if they are stopped; otherwise remove this cause, about which the log of a "
      "node may tell more";
  return {finding_code::no_response, {}, reason, next_step};
}

finding idle_processes(std::size_t processes, std::size_t partitions, std::size_t executors) {
  const auto reason =
      fmt::format("the cluster has {} processes but {} {}, so at most {} of them can run handlers",
                  processes, partitions, partitions == 1 ? "partition" : "partitions", executors);
  const auto* next_step =
      "restore a backup into a cluster with more partitions, or remove processes with `nodes "
      "remove` and lower --processes; http_threads uses more cores without more processes";
  return {finding_code::idle_processes, {}, reason, next_step};
}

// -- Nodes and links

finding node_unreachable(const absence& absent) {
  const auto reason =
      are_unreachable(absent.nodes) +
      if_known("; one more failure can stop {}", join_names(absent.services_at_risk)) +
      if_known("; {}", absent.node_error);
  return {finding_code::node_unreachable, absent.nodes, reason, advise_on_absence(absent)};
}

finding node_silent(const node_names& nodes, const std::string& node_error) {
  const auto reason = fmt::format("{} {} {} heartbeats, but {} not report {} status{}",
                                  agree(nodes, "node", "nodes"), join_names(nodes),
                                  agree(nodes, "sends", "send"), agree(nodes, "does", "do"),
                                  agree(nodes, "its", "their"), if_known("; {}", node_error));
  const auto next_step =
      fmt::format("check the load of {0} and the network to {0}", join_names(nodes));
  return {finding_code::node_silent, nodes, reason, next_step};
}

finding awaits_cluster(const node_names& nodes, bool is_in_cluster) {
  if (!is_in_cluster) {
    const auto reason = fmt::format("{} {} in the file, but not in the cluster", join_names(nodes),
                                    agree(nodes, "is", "are"));
    return {finding_code::awaits_cluster,
            nodes,
            reason,
            "add a new node with run --join",
            {to_value(false)}};
  }
  const auto reason = fmt::format("{0} {1} no data, and {1} not reached the cluster yet",
                                  join_names(nodes), agree(nodes, "has", "have"));
  const auto next_step = fmt::format(
      "check the network between {} and the cluster, restore the data directory, or add a new node "
      "with run --join",
      join_names(nodes));
  return {finding_code::awaits_cluster, nodes, reason, next_step, {to_value(true)}};
}

finding link_cut(const node_names& nodes, const std::string& peer, bool is_mutual) {
  auto reason = fmt::format("{} {} no heartbeats from {}", join_names(nodes),
                            agree(nodes, "receives", "receive"), peer);
  if (is_mutual) reason += fmt::format(", and {} none from {}", peer, join_names(nodes));
  const auto next_step =
      fmt::format("check the network between {} and {}", join_names(nodes), peer);
  return {finding_code::link_cut, nodes, reason, next_step, {peer, to_value(is_mutual)}};
}

finding dial_failed(const node_names& nodes, const std::string& peers,
                    const std::string& address_and_error, const std::string& next_step) {
  const auto reason =
      fmt::format("{} cannot reach {} at {}", join_names(nodes), peers, address_and_error);
  return {
      finding_code::dial_failed, nodes, reason, next_step, {peers, address_and_error, next_step}};
}

// -- The resources of a node

finding disk_full(const node_names& nodes) {
  const auto reason = fmt::format(
      "the {} of {} {} full, and the {} writes", agree(nodes, "disk", "disks"), join_names(nodes),
      agree(nodes, "is", "are"), agree(nodes, "node rejects", "nodes reject"));
  return {
      finding_code::disk_full, nodes, reason, "free some space, delete records, or add nodes", {}};
}

finding memory_full(const node_names& nodes, const message_backlog& backlog) {
  const auto reason = fmt::format("{} {} reached {} memory limit, and {} writes that add data",
                                  join_names(nodes), agree(nodes, "has", "have"),
                                  agree(nodes, "its", "their"), agree(nodes, "rejects", "reject"));

  // A long backlog may be the cause, so its remedy comes before the general advice.
  std::string next_step;
  if (!backlog.type.empty() && !backlog.receiver.empty())
    next_step = fmt::format(
        "{0} messages {1} are waiting for {2}: if they are a runaway chain, run `pending park {2} "
        "{1} --all-keys --discard`; otherwise ",
        backlog.count, backlog.type, backlog.receiver);
  next_step += "delete records, raise memory_max, or add nodes";
  return {finding_code::memory_full,
          nodes,
          reason,
          next_step,
          {std::to_string(backlog.count), backlog.type, backlog.receiver}};
}

finding too_many_files(const node_names& nodes) {
  const auto reason =
      fmt::format("{} {} too many open files, and {} connections", join_names(nodes),
                  agree(nodes, "has", "have"), agree(nodes, "rejects", "reject"));
  const auto* next_step = "close idle clients, or raise the limit on open files";
  return {finding_code::too_many_files, nodes, reason, next_step, {}};
}

finding certificate(const node_names& nodes, const std::string& warning) {
  const auto reason =
      fmt::format("the certificate of {} needs attention: {}", join_names(nodes), warning);
  const auto* next_step = "renew the certificate";
  return {finding_code::certificate, nodes, reason, next_step, {warning}};
}

// -- Replicas and requests

finding replica_behind(const node_names& nodes, const std::vector<std::string>& groups,
                       const std::string& recover_command) {
  const auto reason = fmt::format("{} {} not up to date on {}", join_names(groups),
                                  agree(groups, "is", "are"), join_names(nodes));
  const auto next_step =
      "wait for the replicas to catch up before you stop another node" +
      if_known("; if they wait for a node that has left the cluster, run {}", recover_command);
  return {finding_code::replica_behind, nodes, reason, next_step, {reason, recover_command}};
}

finding requests_refused(const node_names& nodes, const std::string& group,
                         const std::string& error) {
  const auto reason = fmt::format("a request to {} through {} has just been refused: {}", group,
                                  join_names(nodes), error);
  const auto* next_step =
      "reduce the load; `pending list` shows whether messages or effects queue up, and for which "
      "receiver";
  return {finding_code::requests_refused, nodes, reason, next_step, {group, error}};
}

/// Requests fail for any cause, such as a singleton that throws, and most causes have a finding.
constexpr const char* step_after_symptom =
    "see the other findings; if none explains this, check the disks, the network and the load of "
    "the nodes";

finding requests_failed(const node_names& nodes, const std::string& group,
                        const std::string& error) {
  const auto reason = fmt::format("a request to {} through {} has just failed: {}", group,
                                  join_names(nodes), error);
  return {finding_code::requests_failed, nodes, reason, step_after_symptom, {group, error}};
}

finding unserved(const std::string& partition, std::size_t further_partitions) {
  const auto further =
      further_partitions > 0 ? fmt::format(" and {} more partitions", further_partitions) : "";
  const auto reason = fmt::format("the writes to {}{} get no response through any reporting node",
                                  partition, further);
  return {finding_code::unserved, {}, reason, step_after_symptom};
}

// -- Singletons and virtual addresses

finding split_brain(const node_names& nodes, const std::string& group) {
  const auto reason = fmt::format("{} is active on {} at once", group, join_names(nodes));
  const auto* next_step = "repair the network between these nodes";
  return {finding_code::split_brain, nodes, reason, next_step};
}

finding no_eligible_holder(const std::string& task, const std::string& obstacles,
                           const std::string& next_step) {
  const auto reason = fmt::format("no node {}: {}", task, obstacles);
  return {finding_code::no_eligible_holder, {}, reason, next_step};
}

finding no_takeover(const std::string& holder, const std::string& group,
                    const std::string& obstacles, const std::string& next_step) {
  const auto reason =
      fmt::format("no node could take over {} from {}: {}", group, holder, obstacles);
  return {finding_code::no_takeover, {holder}, reason, next_step};
}

// -- Entities

finding messages_blocked(const node_names& nodes, const std::string& service,
                         const std::string& obstacle) {
  const auto reason =
      fmt::format("messages of {} are waiting on {}: {}", service, join_names(nodes), obstacle);
  const auto* next_step =
      "remove the obstacle, and the delivery resumes; `pending list` and `entities inspect` show "
      "the work, and `pending retry` retries a failed effect now";
  return {finding_code::messages_blocked, nodes, reason, next_step, {service, obstacle}};
}

finding step_missing(const node_names& nodes, const missing_step& missing) {
  return lacking_program(finding_code::step_missing, nodes, missing);
}

finding step_missing_in_upgrade(const node_names& nodes, const missing_step& missing) {
  return lacking_program(finding_code::step_missing_in_upgrade, nodes, missing);
}

finding handler_missing(const std::string& receiver, const std::string& type) {
  const auto reason =
      fmt::format("no reporting node has a handler for the pending work {} {}", receiver, type);
  const auto next_step =
      fmt::format("restore the handler, or run `pending park {} {} --all-keys`", receiver, type);
  return {finding_code::handler_missing, {}, reason, next_step};
}

finding entity_type_missing(const std::string& service, const std::string& type) {
  const auto reason = fmt::format(
      "{} stores entities of the type {}, which no reporting node knows", service, type);
  const auto* next_step = "to use or erase them, register the type again";
  return {finding_code::entity_type_missing, {}, reason, next_step};
}

finding work_parked(const std::string& receiver, const std::string& rule) {
  // A longer command would be cut.
  constexpr std::size_t shown_bytes_max = 256;
  const bool shows_rule = rule.size() <= shown_bytes_max;
  const auto reason = fmt::format("the work for {} is parked", shows_rule ? rule : receiver);
  const auto next_step =
      shows_rule
          ? fmt::format("run `pending unpark{}` once the cause is fixed", if_known(" {}", rule))
          : "`pending list` shows the rule; run `pending unpark` once the cause is fixed";
  return {finding_code::work_parked, {}, reason, next_step};
}

// -- The names that `balance` serves

finding name_down(const std::string& name, const dead_backends& dead) {
  const auto reason = fmt::format("queries for {} get {}, because {}", name,
                                  answer_without_backends(dead), dead.description);
  return {finding_code::name_down, {}, reason, advise_repair(dead)};
}

finding name_servers_disagree(const node_names& nodes, const std::string& name,
                              const dead_backends& dead) {
  const auto reason =
      fmt::format("the name servers disagree: queries for {} get {} from {}, for which {}", name,
                  answer_without_backends(dead), join_names(nodes), dead.description);
  const auto next_step = fmt::format(
      "check the network from {} to the backends and to the other nodes", join_names(nodes));
  return {finding_code::name_servers_disagree, nodes, reason, next_step};
}

finding backend_down(const std::string& name, std::size_t live_backends, std::size_t all_backends,
                     const dead_backends& dead) {
  const auto reason = fmt::format("{} has {} of {} backends left, because {}", name, live_backends,
                                  all_backends, dead.description);
  return {finding_code::backend_down, {}, reason, advise_repair(dead)};
}

finding check_outvoted(const node_names& nodes, const std::string& backends,
                       const std::string& error) {
  const auto reason = fmt::format("the check of {} passes on other nodes, but fails on {}: {}",
                                  backends, join_names(nodes), error);
  const auto next_step =
      fmt::format("check the network from {} to the backends", join_names(nodes));
  return {finding_code::check_outvoted, nodes, reason, next_step, {backends, error}};
}

}  // namespace understudy::findings
