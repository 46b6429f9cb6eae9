#pragma once
/// The environment of one run of `lab compare --real`: the node processes, the clients, and fault
/// injection.

#include "apps/lab/compare/clients/load_generator.hpp"
#include "apps/lab/compare/real/node_processes.hpp"
#include "apps/lab/compare/real/role_poller.hpp"
#include "apps/lab/compare/real/socket_transport.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <set>

namespace understudy::compare {

class real_testbed {
 public:
  /// Starts all nodes and waits until every node serves requests. Throws std::runtime_error if the
  /// wait times out. If `track_writes` is true, each write stores a write ID.
  real_testbed(const experiment& spec, const combination& combo, std::uint64_t seed,
               const workload& load, bool track_writes);

  compare::load_generator& clients() { return clients_; }
  node_processes& nodes() { return nodes_; }
  role_poller& roles() { return roles_; }

  /// Runs the event loop for `length` of real time.
  void advance(duration length);
  /// Schedules the fault `spec`. The fault starts `spec.at` from now and is healed `spec.lasts`
  /// after the start.
  void play(const fault& spec);
  /// Resumes or restarts all nodes and removes all network partitions.
  void heal();
  /// Returns the writes that any node listed in a loss journal, the file in which a replica reports
  /// discarded writes.
  std::set<write_ref> journaled_writes();

  struct traffic {
    double bytes_sent = 0;  ///< The bytes sent between nodes.
    double syncs = 0;
  };
  /// Returns the number of bytes sent between nodes and the number of disk syncs so far, summed
  /// over all nodes.
  traffic read_traffic();

 private:
  void start(std::size_t node);
  void heal(std::size_t node);

  understudy::service service_;
  sim::random_stream random_;
  understudy_system system_;
  node_processes nodes_;
  socket_transport transport_;
  compare::load_generator clients_;
  role_poller roles_;
};

}  // namespace understudy::compare
