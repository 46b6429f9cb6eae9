#pragma once
/// Opens TCP connections to the actors of on_each_connection() during the storm.
///
/// A client sends lines that ask for a reply at once, or after a call, a job or a pause, or that
/// make the actor close or throw. It may flood, stop reading, end its input, or leave. Under all
/// faults, a client gets only replies to its own lines, each at most once. It gets all of them
/// unless its actor or its node had a reason to end the connection.

#include <understudy/simulated_connection.hpp>

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Returns the actors of the key "lines".
app_actor make_line_actors();

class connection_trial {
 public:
  connection_trial(deployment& cluster, const scenario& plan)
      : cluster_(cluster), plan_(plan), random_(choices{plan.seed}.stream("connections")) {}

  /// Connects to a random node, and schedules what the client does.
  void start_client();
  /// Ends the input of all clients, and waits for their connections to close. Requires a healthy
  /// cluster. Describes a broken promise, or returns an empty string.
  std::string finish(duration limit);

 private:
  struct client {
    simulated_connection socket;
    std::string node;
    std::uint64_t process = 0;
    std::set<std::string> unanswered = {};
    bool has_ended_input = false;
    bool may_lose_replies = false;
    bool is_checked = false;
  };

  void act(client& self);
  bool has_lost_clients(const client& of) const;

  deployment& cluster_;
  const scenario& plan_;
  sim::random_stream random_;
  std::deque<client> clients_;
  std::uint64_t line_count_ = 0;
};

}  // namespace understudy::swarm
