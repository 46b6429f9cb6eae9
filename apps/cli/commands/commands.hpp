#pragma once
/// The subcommands of the CLI. Each function returns the process exit code: 0 for success, 1 for a
/// runtime failure, and 2 for invalid usage or configuration.

#include <understudy/app.hpp>

#include "apps/cli/commands/common.hpp"
#include "apps/cli/commands/discovery.hpp"
#include "runtime/core/transport/message.hpp"

#include <cstdint>
#include <cstdio>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// Prints the body of a node's HTTP response, to stdout for status 200 and to stderr otherwise.
/// Returns the exit code that corresponds to the status.
inline int print_response(const http_response& response) {
  print_document(response.body, response.status == 200 ? stdout : stderr);
  if (response.status == 200) return exit_ok;
  return response.status == 400 || response.status == 404 ? exit_usage : exit_failed;
}

struct call_options {
  std::string node;     ///< The node to contact. Empty selects the first reachable node.
  std::string service;  ///< May be empty if the program has only one service.
  std::string entity;   ///< The entity type. Empty for a record-level request.
  std::string key;
  std::string type;  ///< Empty to read an entity.
  std::string json;
  /// The policy for when a write is acknowledged to the client. Empty selects the service's
  /// configured policy.
  std::string acknowledge;
  /// The consistency of a read, as text for parse_read_policy(). Empty selects the service's
  /// configured policy.
  std::string reads;
  std::optional<std::string> caller;  ///< The end user for whom the request is made.
  std::vector<std::string> groups;    ///< The groups of that end user.
};

struct dead_letters_options {
  std::string action = "list";  ///< One of list, replay, discard and resume.
  std::string service;          ///< Empty selects all services with entities.
  std::vector<std::string> ids;
  std::string cursor;  ///< Selects a page of the list. Empty selects the first page.
  bool all = false;
  bool json = false;
};

/// The options of `entities` and `pending`.
struct entities_options {
  std::string action = {};
  std::vector<std::string> words = {};  ///< [SERVICE] RECEIVER, and the further arguments.
  std::string prefix = {};
  std::string stuck = {};  ///< A time such as "5m", or empty.
  std::string step = {};
  std::string needed_step = {};
  std::string reason = {};
  std::string key = {};
  std::string id = {};  ///< Of a broadcast. Empty selects a random id.
  std::uint32_t rate = 1000;
  bool unfinished = false;
  bool abandon = false;
  bool discard = false;
  bool json = false;
};

struct status_options {
  bool json = false;
  /// Prints one row per partition instead of one row per service and node.
  bool partitions = false;
};

struct losses_options {
  /// The directories whose journals of lost writes are read.
  std::vector<std::string> data_directories;
  bool json = false;
  bool replay = false;
  /// If true, also replays the lost writes that a node journaled as a copy of a write that another
  /// node executed.
  bool include_copies = false;
  /// If true, also replays lost requests that may already have been executed a second time.
  bool include_uncertain = false;
  /// If true, also replays lost requests whose records have been modified since the loss.
  bool overwrite = false;
  /// The lost writes to replay, each as "EPOCH/ENTRY". Empty selects all lost writes.
  std::vector<std::string> entries;
};

struct nodes_options {
  std::string action = "list";  ///< Such as list, drain or pause.
  std::string name;             ///< The node to change.
  bool json = false;
  bool no_wait = false;  ///< Returns once the controller has accepted a drain or a removal.
};

struct token_options {
  std::string authority;  ///< The directory of `certs init`, or empty.
  std::string replaces;   ///< The node whose name the holder may take, or empty.
  int valid_seconds = 86'400;
  unsigned uses = 1;
  std::vector<std::string> hosts;
  bool lists = false;
  std::string revoked_id;  ///< The token to revoke, or empty.
  bool revokes_all = false;
};

struct recover_options {
  std::vector<std::string> lost = {};  ///< The nodes or hosts whose disks will not return.
  bool yes = false;                    ///< Skips the confirmation.
};

struct lead_options {
  std::string node;                             ///< The node that should become the leader.
  std::string service;                          ///< May be empty if only one service is configured.
  std::optional<std::uint32_t> partition = {};  ///< nullopt selects all partitions.
};

/// Runs one child process per node and restarts children that exit, until a shutdown signal
/// arrives.
int run_cluster(const cluster_config& config, const logging_options& log);

/// Prints the status of every node. Returns exit_failed if no node is reachable or a service is
/// unavailable.
int show_status(const discovered_cluster& found, const status_options& options);

/// Creates the cluster unless it exists. Returns exit_ok once the first view is committed.
int run_init_command(const cluster_config& config);

/// Lists the nodes and moves, or drains, undrains or removes a node. Returns exit_failed if the
/// controller has rejected the command or has not replied.
int run_nodes_command(const cluster_config& config, const cluster_view& view,
                      const nodes_options& options);

/// Lists or revokes join tokens, or creates one and prints it alone on the last line. `cluster` has
/// the running nodes. Returns the exit code.
int run_token_command(const cluster_config& cluster, const token_options& options);

/// Lists the lost writes in the loss journals of the data directories. Safe to call while the nodes
/// are running.
int list_losses(const app& application, const losses_options& options);
/// Resubmits lost writes to the running cluster. Returns exit_failed if a write was skipped or
/// failed.
int replay_losses(const app& application, const cluster_config& config,
                  const losses_options& options);

/// Gives the groups that have lost their majority to the running nodes (docs/operate/recovery.md).
int run_recover_command(const app& application, const cluster_config& config,
                        const config_schema& schema, const recover_options& options);

/// Transfers leadership to `options.node`. Returns exit_failed if that node does not become the
/// leader.
int transfer_leadership(const discovered_cluster& found, lead_options options);

/// Sends one JSON request to a service or an entity, or reads an entity, and prints the reply.
/// `words` are the positional arguments of `call`.
int call_service(const app& application, const cluster_config& config, call_options options,
                 std::vector<std::string> words);

/// Lists, replays or discards dead letters, or resumes the parked periodic tasks. Returns
/// exit_failed if any of these steps has failed.
int run_dead_letters_command(const app& application, const cluster_config& config,
                             const dead_letters_options& options);

/// Runs `entities`, or with `is_pending` runs `pending`. Returns the exit code.
int run_entities_command(const app& application, const cluster_config& config,
                         const entities_options& options, bool is_pending);

}  // namespace understudy
