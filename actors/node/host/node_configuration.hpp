#pragma once
/// Finds the configuration with which the nodes of a file start.
///
/// The file's shared tables and its users file seed a new cluster. A node that has a stored view,
/// or reaches a node of the file that has one, chooses its settings as a node that has joined does
/// (node_start.hpp).

#include <understudy/app.hpp>

#include "actors/cluster/settings/received_config.hpp"
#include "actors/node/host/node_start.hpp"
#include "actors/node/host/run_options.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/settings/node_settings.hpp"

namespace understudy {

/// Returns what a configuration file of `application` may contain.
config_schema config_language_of(const app& application);
/// Like config_language_of(), for a command. An operator's shell need not have the secrets of the
/// nodes, so the check of the program's own tables ends at the first variable that is not set.
config_schema command_language_of(const app& application);

/// Fails if `node` would hold a virtual address at which it refuses all connections. The reader of
/// the configuration cannot decide that, because a program that embeds a node has ports of its own.
status validate_client_ports(const cluster_config& config, const node_config& node);

/// Checks that `application` could start on each node of `view` with `settings`. Does not call
/// app::read_config, which may change the state of the running program.
/// `checks_ports` is false if the program may embed its nodes (see validate_client_ports()).
status check_program_settings(const app& application, const cluster_view& view,
                              const shared_settings& settings, bool uses_tls, bool checks_ports);

/// Gives `settings` the check of `settings apply`, which refers to `application`.
void prepare_changes(node_settings& settings, const app& application, const run_options& options);

/// Returns the configuration for the `local` nodes of the file at `path`. A single local node first
/// asks the other nodes for the newest view, for about 3 s at most.
result<cluster_config> configure_from_file(const std::string& path, node_start& start,
                                           const local_nodes& local, const warning_sink& warn);
/// Like configure_from_file(), for a process that only launches those of the nodes. Asks nobody,
/// and records no start.
result<cluster_config> configure_launcher(const std::string& path, const node_start& start,
                                          const local_nodes& local, const warning_sink& warn);

/// Returns `config`, which a node has received, with the nodes of its file `listed`.
cluster_config with_nodes_of_file(cluster_config config, cluster_config listed);

/// Records the end of a node that has released its data directory: with `error`, or on request.
/// Returns true if the node should start again at once, with its other source of settings.
bool record_end(const node_start& start, const std::optional<std::string>& error);

/// Returns the newest view that the member `own` can obtain before its start, with its offline
/// repair. `stored` is the view in `storage`.
cluster_view current_view(live_disk& storage, const cluster_view& stored, const own_settings& own);

}  // namespace understudy
