#pragma once
/// Finds the configuration with which the nodes of a file start.
///
/// The file's shared tables and its users file only seed a new cluster. A node that has a stored
/// view, or reaches a node of the file that has one, takes the shared settings from that view, as a
/// node that has joined does (join_procedure.hpp).

#include <understudy/app.hpp>

#include "actors/node/host/run_options.hpp"
#include "runtime/config_file/command_line.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/received_config.hpp"

namespace understudy {

/// Returns what a configuration file of `application` may contain.
config_schema config_language_of(const app& application);
/// Returns the language for the start of a node, which also refuses incompatible stored types.
config_schema node_language_of(const app& application, const run_options& options);

/// Fails if `node` would hold a virtual address at which it refuses all connections. The reader of
/// the configuration cannot decide that, because a program that embeds a node has ports of its own.
status validate_client_ports(const cluster_config& config, const node_config& node);

/// Checks that `application` could start on each node of `view` with `settings`. Does not call
/// app::read_config, which may change the state of the running program.
/// `checks_ports` is false if the program may embed its nodes (see validate_client_ports()).
status check_program_settings(const app& application, const cluster_view& view,
                              const std::string& settings, bool uses_tls, bool checks_ports);

/// Gives `settings` the file to apply, and the check of a change, which refers to `application`.
void prepare_changes(node_settings& settings, const app& application, const run_options& options);

/// Returns the configuration for the `local` nodes of `file`. With `asks_peers`, a single local
/// node first asks the other nodes for the newest view, for about 3 s at most.
result<cluster_config> configure_from_file(const std::string& file, const config_schema& schema,
                                           const local_nodes& local, bool asks_peers,
                                           const warning_sink& warn);

/// Returns the settings of `view` with the nodes of the file `listed`. `members` are the local
/// nodes.
result<cluster_config> merge_with_file(const cluster_view& view,
                                       const std::vector<own_settings>& members,
                                       cluster_config listed, const config_schema& schema);

/// Returns the newest view that the member `own` can obtain before its start, with its offline
/// repair. `stored` is the view in `storage`.
cluster_view current_view(live_disk& storage, const cluster_view& stored, const own_settings& own);

}  // namespace understudy
