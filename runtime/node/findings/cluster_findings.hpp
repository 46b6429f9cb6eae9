#pragma once
/// The findings that the status derives from the reports of all nodes, apart from the outages. The
/// rows of docs/reference/findings.md say what each one means.

#include "runtime/node/findings/finding.hpp"

#include <cstdint>
#include <string>
#include <vector>

namespace understudy::findings {

/// Members that no other node hears, and what their absence means.
struct absence {
  node_names nodes;
  std::vector<std::string> services_at_risk;  ///< The services that one more failure can stop.
  std::string node_error;  ///< Why one of `nodes` is absent, as in "c: timeout", or empty.
  bool are_revoked;        ///< True if the keys of `nodes` are revoked, so that a start is in vain.
  bool can_remove;         ///< True if the metadata group could carry out `nodes remove`.
};

/// Many messages of one type that wait for one receiver.
struct message_backlog {
  std::uint64_t count = 0;
  std::string type = {};  ///< Empty if there is no such backlog.
  std::string receiver = {};
};

/// A step that unfinished flows need, and that a program lacks.
struct missing_step {
  std::string entity;
  std::string step;
  std::uint64_t flows;
};

/// The backends of a DNS name that fail their health checks.
struct dead_backends {
  std::string names;        ///< As in "web1 and web2".
  std::string description;  ///< As in "web1 is down: connection refused".
  bool fails_open;          ///< True if a name without live backends resolves to the dead ones.
};

// -- The whole cluster

finding ok(std::size_t members, std::size_t moves);
finding no_response(const std::string& reason);
/// `executors` counts the replicas that run handlers.
finding idle_processes(std::size_t processes, std::size_t partitions, std::size_t executors);

// -- Nodes and links

finding node_unreachable(const absence& absent);
/// `node_error` may be empty.
finding node_silent(const node_names& nodes, const std::string& node_error);
/// Replaces not_initialized() if the other nodes have a cluster.
finding awaits_cluster(const node_names& nodes, bool is_in_cluster);
finding link_cut(const node_names& nodes, const std::string& peer, bool is_mutual);
finding dial_failed(const node_names& nodes, const std::string& peers,
                    const std::string& address_and_error, const std::string& next_step);

// -- The resources of a node

finding disk_full(const node_names& nodes);
/// `backlog` may have filled the memory.
finding memory_full(const node_names& nodes, const message_backlog& backlog);
finding too_many_files(const node_names& nodes);
finding certificate(const node_names& nodes, const std::string& warning);

// -- Replicas and requests

/// `recover_command` is empty unless `recover` would repair one of the groups.
finding replica_behind(const node_names& nodes, const std::vector<std::string>& groups,
                       const std::string& recover_command);
finding requests_refused(const node_names& nodes, const std::string& group,
                         const std::string& error);
finding requests_failed(const node_names& nodes, const std::string& group,
                        const std::string& error);
finding unserved(const std::string& partition, std::size_t further_partitions);

// -- Singletons and virtual addresses

finding split_brain(const node_names& nodes, const std::string& group);
/// `task` is a phrase such as "runs the singleton mailer".
finding no_eligible_holder(const std::string& task, const std::string& obstacles,
                           const std::string& next_step);
finding no_takeover(const std::string& holder, const std::string& group,
                    const std::string& obstacles, const std::string& next_step);

// -- Entities

finding messages_blocked(const node_names& nodes, const std::string& service,
                         const std::string& obstacle);
finding step_missing(const node_names& nodes, const missing_step& missing);
finding step_missing_in_upgrade(const node_names& nodes, const missing_step& missing);
finding handler_missing(const std::string& receiver, const std::string& type);
finding entity_type_missing(const std::string& service, const std::string& type);
/// `rule` has the arguments of `pending park`, which begin with `receiver`.
finding work_parked(const std::string& receiver, const std::string& rule);

// -- The names that `balance` serves

finding name_down(const std::string& name, const dead_backends& dead);
/// `nodes` are the name servers that take all backends for dead.
finding name_servers_disagree(const node_names& nodes, const std::string& name,
                              const dead_backends& dead);
finding backend_down(const std::string& name, std::size_t live_backends, std::size_t all_backends,
                     const dead_backends& dead);
finding check_outvoted(const node_names& nodes, const std::string& backends,
                       const std::string& error);

}  // namespace understudy::findings
