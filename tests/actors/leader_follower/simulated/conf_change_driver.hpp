#pragma once
/// Actors that submit membership changes in a simulation: either a continuous random workload or a
/// single requested change.

#include <understudy/actor.hpp>

#include "actors/client/members_client.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy::test {

/// State shared by all conf_change_driver actors of one simulation.
struct conf_change_workload {
  bool running = false;
  bool never_remove = false;  ///< If true, the drivers add and promote but never remove.
  std::vector<std::string> nodes;
  std::vector<std::string> witnesses;  ///< The subset of `nodes` that is added as witnesses.
  sim::random_stream* random = nullptr;
  std::size_t done = 0;
};

/// Submits random membership changes, one at a time.
class conf_change_driver final : public node_actor {
 public:
  conf_change_driver(caf::actor_config& config, node_ptr node,
                     std::shared_ptr<conf_change_workload> work);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  void schedule_next();
  void submit_random_change();

  std::shared_ptr<conf_change_workload> work_;
  std::shared_ptr<members_client> client_;
};

/// Submits one membership change, stores the outcome in `result` and quits.
class conf_change_submitter final : public node_actor {
 public:
  conf_change_submitter(caf::actor_config& config, node_ptr node,
                        members_client::change_request request, std::chrono::milliseconds timeout,
                        std::shared_ptr<std::optional<change_outcome>> result);

  void on_exit() override;

 protected:
  caf::behavior make_behavior() override;

 private:
  members_client::change_request request_;
  std::chrono::milliseconds timeout_;
  std::shared_ptr<std::optional<change_outcome>> result_;
  std::shared_ptr<members_client> client_;
};

}  // namespace understudy::test
