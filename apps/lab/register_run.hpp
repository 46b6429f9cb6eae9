#pragma once
/// One run of `lab simulate`: a service with one integer register per key runs in a simulated
/// cluster while faults are injected. The run then checks liveness and linearizability.
///
/// Each client has at most one request in flight: a read, a write of a unique value, or a
/// compare-and-set (cas). If all clients are busy when a request is due, the request is skipped. A
/// rejected read or write is recorded as failed. A request with an unknown outcome is recorded
/// without an end, so the checker assumes that the request may have taken effect or not.
///
/// These clients deliberately do not use the load generator of `lab compare`. That generator models
/// users, who keep sending during an outage, retry rejected requests and give up after a timeout.
/// The linearizability checker needs few concurrent operations and the true outcome of each one.

#include <understudy/simulated_cluster.hpp>

#include "runtime/checkers/history/history.hpp"

#include <cstdint>
#include <set>

namespace lab {

namespace checkers = understudy::checkers;

/// The settings of a run. The default values apply if there is no configuration file.
struct run_options {
  understudy::cluster_options cluster{.nodes = 5};
  std::uint32_t clients = 20;
  std::uint32_t requests_per_second = 200;  ///< The total of all clients, in virtual time.
  std::uint32_t keys = 5;
};

/// The number of completed requests by outcome, and the size of one or more runs.
struct run_totals {
  std::uint64_t done = 0;
  std::uint64_t rejected = 0;
  std::uint64_t unknown = 0;
  understudy::duration length{0};  ///< The virtual time.
  std::uint64_t events = 0;

  run_totals& operator+=(const run_totals& other);
};

class register_run {
 public:
  explicit register_run(const run_options& options);

  /// Runs the safety phase under the fault plan, heals all faults and runs the liveness phase. Then
  /// waits for all requests to complete and checks that the history is linearizable.
  /// @throws understudy::simulation_failure if a check fails.
  run_totals execute();

  understudy::simulated_cluster& cluster() { return cluster_; }
  /// Returns the operations of the clients so far, also after execute() has thrown.
  const checkers::history& history() const { return history_; }

 private:
  void issue_request();
  void read(std::uint32_t client, const std::string& key);
  void write(std::uint32_t client, const std::string& key);
  void cas(std::uint32_t client, const std::string& key);
  understudy::simulated_client& connection(std::uint32_t client);
  checkers::history::index record_invocation(std::uint32_t client, const char* f,
                                             const std::string& key, checkers::history_value input,
                                             checkers::history_value expected = {});
  void record_completion(std::uint32_t client, checkers::history::index op_index,
                         understudy::outcome_kind outcome, checkers::completion result);
  void check_history();

  const run_options options_;
  understudy::simulated_cluster cluster_;
  checkers::history history_;
  run_totals totals_;
  std::set<std::uint32_t> busy_clients_;  ///< The clients that have a request in flight.
  std::uint32_t next_client_ = 0;
  std::int64_t next_value_ = 1;
  bool stopped_ = false;
};

}  // namespace lab
