#pragma once
/// A system under test with its clients, on this machine: started, answering, and ready for faults.
/// Errors: does_not_work when it does not begin to.

#include "apps/lab/compare/clients/load_generator.hpp"
#include "apps/lab/compare/real/node_processes.hpp"
#include "apps/lab/compare/real/role_poller.hpp"
#include "apps/lab/compare/real/socket_transport.hpp"
#include "runtime/simulation/random_stream.hpp"

#include <memory>
#include <optional>
#include <set>

namespace understudy::compare {

class real_testbed {
 public:
  /// `marks`: writes leave theirs.
  real_testbed(const experiment& spec, const combination& combo, std::uint64_t seed,
               const workload& load, bool track_writes);

  compare::load_generator& clients() { return clients_; }
  node_processes& nodes() { return nodes_; }
  role_poller& roles() { return roles_; }

  /// The machine's time goes on.
  void advance(duration length);
  /// To begin at its time from now on, and to undo itself.
  void play(const fault& spec);
  /// Everything runs, and everybody hears everybody.
  void heal();
  std::set<write_ref> journaled_writes();

  struct traffic {
    double bytes_sent = 0;        ///< bytes between the nodes
    std::optional<double> syncs;  ///< of their disks; nullopt: they do not count them
  };
  /// So far.
  traffic read_traffic();

 private:
  void start(std::size_t node);
  void heal(std::size_t node);

  understudy::service service_;
  sim::random_stream random_;
  std::unique_ptr<system_under_test> system_;
  node_processes nodes_;
  socket_transport transport_;
  compare::load_generator clients_;
  role_poller roles_;
};

}  // namespace understudy::compare
