#pragma once
/// The options with which `alone` starts a plain actor, and the exception that reports its failure.

#include <understudy/plain_actor.hpp>

#include <stdexcept>
#include <string>
#include <vector>

namespace understudy {

/// The surroundings in which `alone` starts a plain actor.
struct alone_options {
  /// The name of the actor's node.
  std::string node = "a";
  /// The other nodes of the cluster, all of which are reachable at first.
  std::vector<std::string> other_nodes = {};
  /// The virtual time that each job takes. See alone::set_job_duration().
  duration job_duration = {};
  /// True to give the actor the time of a singleton for its stop, which is the default `drain_ms`.
  bool is_singleton = false;
  /// What actor::start_context() returns.
  singleton_context start = {};
};

/// Thrown by the function of `alone` during which the plain actor has failed. The text contains
/// the actor's exception.
class actor_failure : public std::runtime_error {
 public:
  /// @internal Creates the exception.
  explicit actor_failure(const std::string& text) : std::runtime_error(text) {}
};

}  // namespace understudy
