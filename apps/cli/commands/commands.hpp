#pragma once
/// What the command line can be told to do. Each returns the process's exit code:
/// 0 it went well; 1 it failed at run time; 2 the command or the configuration is wrong.

#include <understudy/app.hpp>

#include "runtime/ports/log_sink.hpp"

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

constexpr int exit_ok = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;

/// Tells a person what went wrong; returns `code`.
inline int report_failure(const std::string& text, int code = exit_failed) {
  std::fprintf(stderr, "%s\n", text.c_str());
  return code;
}
/// The same of the command line or the file.
inline int usage_error(const std::string& text) {
  return report_failure(text, exit_usage);
}

struct logging_options {
  bool json = false;
  severity level = severity::info;
};

struct run_options {
  std::string node;  ///< empty: every node of the file
  logging_options log;
  int ready_fd = -1;  ///< a byte is written here once everything listens
};

struct call_options {
  std::string node;     ///< empty: the first that is reached
  std::string service;  ///< empty: the only one
  std::string type;
  std::string json;
  std::string acknowledge;  ///< empty: as the service is configured
  std::string reads;        ///< as read_policy_of() takes it; empty: linearizable
};

struct status_options {
  bool json = false;
  bool partitions = false;  ///< a line for each, instead of one for a service on a node
};

struct losses_options {
  std::vector<std::string> data_directories;  ///< nodes' data directories
  bool json = false;
  bool replay = false;
  bool include_copies = false;  ///< replay also what other nodes noted of a leader that executed it
  bool include_uncertain = false;    ///< replay also what may have been executed again
  bool overwrite = false;            ///< replay also what changes records that were written since
  std::vector<std::string> entries;  ///< replay only these, "EPOCH/ENTRY" as listed; empty: all
};

struct members_options {
  std::string action = "list";  ///< list, add, promote, remove
  std::string service;          ///< empty: the only replicated one
  std::string node;
  std::string address;                          ///< add: empty: as the configuration file says
  bool witness = false;                         ///< add: to become one
  std::optional<std::uint32_t> partition = {};  ///< nullopt: all of the service
};

struct lead_options {
  std::string node;                             ///< that is to lead
  std::string service;                          ///< empty: the only one
  std::optional<std::uint32_t> partition = {};  ///< nullopt: all of the service
};

/// Runs nodes in this process until a signal, or until one of them gives up.
int run_nodes(const app_factory& make_app, const cluster_config& config,
              const run_options& options);

/// Runs a process per node, restarts those that die, until a signal.
int run_cluster(const cluster_config& config, const logging_options& log);

/// Prints what each node says of itself; exit_failed when a service has no leader.
int show_status(const cluster_config& config, const status_options& options);

/// Lists what is in the loss journals of data directories. Nodes may be running meanwhile.
int list_losses(const app& application, const losses_options& options);
/// Submits what is lost again to the running cluster; exit_failed unless all of it is done.
int replay_losses(const app& application, const cluster_config& config,
                  const losses_options& options);

/// Lists or changes the members of a replicated service; exit_failed unless it is committed.
int run_members_command(const cluster_config& config, const members_options& options);

/// Has another node lead, in order; exit_failed when it does not.
int transfer_leadership(const cluster_config& config, lead_options options);

int call_service(const app& application, const cluster_config& config, const call_options& options);

}  // namespace understudy
