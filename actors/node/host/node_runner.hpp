#pragma once
/// Starts nodes, runs them until their owner stops them, and releases their resources. Both
/// `understudy::main` and `embedded_node` run their nodes in this way.

#include <understudy/app.hpp>

#include "actors/node/host/node_assembly.hpp"
#include "actors/node/host/node_owner.hpp"
#include "actors/node/host/run_options.hpp"

namespace understudy {

/// Runs the node `options.node` of `config`, or all nodes, and blocks until they have exited.
/// @returns an exit code or start_again_code, or the reason why a node cannot start.
result<int> run_owned_nodes(node_owner& owner, const assembly_factory& assemble,
                            const cluster_config& config, const run_options& options);

/// Returns the factory for nodes that run an `app`. The arguments must outlive the nodes.
assembly_factory assemble_app(const app_factory& make_app, const cluster_config& config,
                              const start_plan& plan, const run_options& options);

}  // namespace understudy
