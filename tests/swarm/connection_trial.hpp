#pragma once
/// Opens TCP connections to the actors of on_each_connection() during the storm.
///
/// A client sends lines that ask for a reply at once, or after a call, a job, a watch or a pause,
/// or that make the actor close or throw. It may flood, stop reading, end its input, or leave.
/// Under all faults, a client gets only replies to its own lines, each at most once. It gets all of
/// them unless its actor or its node had a reason to end the connection.
///
/// Other clients send commands and hang up. Each command makes a call, at once or in stop(), which
/// runs at most once, and exactly once without faults.

#include <understudy/simulated_connection.hpp>

#include "tests/swarm/deployment.hpp"
#include "tests/swarm/plain_actors.hpp"

namespace understudy::swarm {

/// Adds the actors of the key "lines", and the receiver of their calls.
void add_line_actors(app& application, actor_ledger& ledger);

class connection_trial {
 public:
  connection_trial(deployment& cluster, const scenario& plan, actor_ledger& ledger)
      : cluster_(cluster),
        plan_(plan),
        ledger_(ledger),
        random_(choices{plan.seed}.stream("connections")) {}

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
    std::vector<std::string> commands = {};  ///< The lines of send_and_hang_up().
    bool has_ended_input = false;
    bool may_lose_replies = false;
    bool is_checked = false;
  };

  void act(client& self);
  void send_and_hang_up(client& self);
  std::string find_miscounted_command(const client& of) const;
  bool has_lost_clients(const client& of) const;

  deployment& cluster_;
  const scenario& plan_;
  actor_ledger& ledger_;
  sim::random_stream random_;
  std::deque<client> clients_;
  std::uint64_t line_count_ = 0;
};

}  // namespace understudy::swarm
