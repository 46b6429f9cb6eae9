#pragma once
/// Connects the entities, effects and plain actors of a program to one node.

#include <understudy/app.hpp>

#include "runtime/node/context.hpp"

namespace understudy {

class tracer;

/// Checks that `target` can run under leader-leader and leaderless replication.
status check_several_writers(const service& target, conflict_policy conflicts);

/// Returns the plain actors of `application` to which the entity type `sender` sends.
std::vector<const detail::receiver_info*> actors_addressed_by(const detail::receiver_info& sender,
                                                              const app& application);

/// Checks the receivers of `application` against each other and against the replication patterns in
/// `config`.
/// @throws std::invalid_argument with one line that says what to change.
void validate_entities(const app& application, const cluster_config& config);

/// Creates `node.entity_host`, and returns the node's copy of `application`. The copy's services
/// have the built-in requests, and its commit hook also feeds the work indexes and the watch hub.
app attach_entities(const app& application, const cluster_config& config, node_context& node,
                    std::shared_ptr<tracer> spans);

}  // namespace understudy
