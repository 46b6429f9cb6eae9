#pragma once
/// Compares failover and replication strategies for a service: how many writes each strategy loses,
/// and how long clients wait, under a set of faults.
///
/// An experiment runs the same service, workload and faults under every supported combination of
/// failover and replication. The runs are simulated in this process, in virtual time.
///
/// @code
///   understudy::compare::workload load;
///   load.writes<Add>([](Add::Builder add, understudy::random_source& random) {...});
///   load.reads<Get>([](Get::Builder get, understudy::random_source& random) {...});
///
///   auto table = understudy::compare::run({.service = my_service, .load = load, .nodes = 5});
///   EXPECT_EQ(table["leader-follower quorum, active-active"].lost, 0u);
/// @endcode
///
/// The workload of a service with entities comes from a file: see load_experiment().
///
/// To build a command-line program instead, call understudy::compare::main(). The service needs no
/// instrumentation. The lab detects lost writes through a unique ID that is stored together with
/// the changes of each write (see write_tracking.hpp).

#include <understudy/error.hpp>
#include <understudy/plain_actor.hpp>
#include <understudy/service.hpp>

#include "actors/testkit/lab/named_plans.hpp"  // IWYU pragma: export
#include "actors/testkit/lab/results.hpp"      // IWYU pragma: export
#include "runtime/ports/random.hpp"            // IWYU pragma: export

#include <capnp/any.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy::compare {

/// A weighted mix of request types. Each simulated client repeatedly draws a random request from
/// the mix.
class workload {
 public:
  /// Adds a request type that modifies records.
  /// @param fill a function `fill(Request::Builder, random_source&)` that generates one request.
  /// @param weight the frequency of this request type relative to the other types.
  template <class Request, class Fill>
  workload& writes(Fill fill, unsigned weight = 1) {
    return add_typed<Request>(fill, weight, request_record::kind::write);
  }
  /// Adds a read-only request type. The parameters are the same as for writes().
  template <class Request, class Fill>
  workload& reads(Fill fill, unsigned weight = 1) {
    return add_typed<Request>(fill, weight, request_record::kind::read);
  }

  /// One request type of a workload.
  struct request_spec {
    /// The Cap'n Proto type id of the request.
    std::uint64_t type;
    /// Whether the request is a read or a write.
    request_record::kind operation;
    /// The frequency of this request type relative to the other types.
    unsigned weight;
    /// Generates the body of one request.
    std::function<void(capnp::AnyPointer::Builder, random_source&)> fill;
  };
  /// Adds a request type that is known only at run time.
  workload& add(request_spec spec) {
    requests_.push_back(std::move(spec));
    return *this;
  }
  /// Returns the request types in the order in which they were added.
  const std::vector<request_spec>& requests() const { return requests_; }
  /// Draws a request type with a probability proportional to its weight. The workload must not be
  /// empty.
  const request_spec& sample(random_source& random) const;
  /// Returns a workload with only the write requests, or a copy of the whole workload if there are
  /// no write requests.
  workload writes_only() const;

 private:
  template <class Request, class Fill>
  workload& add_typed(Fill fill, unsigned weight, request_record::kind operation) {
    return add({capnp::typeId<Request>(), operation, weight,
                [fill](capnp::AnyPointer::Builder body, random_source& random) {
                  fill(body.initAs<Request>(), random);
                }});
  }

  std::vector<request_spec> requests_;
};

/// The behavior of the clients in an experiment.
struct client_options {
  /// The number of clients.
  std::uint32_t count = 6;
  /// The time between two requests of one client.
  duration interval = std::chrono::milliseconds{10};
  /// How long a client waits for the outcome of a request.
  duration timeout = std::chrono::seconds{1};
  /// How long a client waits for a node that sends no replies at all before the client switches to
  /// the next node. Should be longer than an election, during which healthy nodes send no replies
  /// either.
  duration switch_after = std::chrono::milliseconds{250};
  /// If true, a client resends a request with an unknown outcome as a new request, like a client
  /// without deduplication. Some requests are then executed twice.
  bool retry_unknown = false;
};

/// The description of a comparison: the service, the workload, the faults and the number of runs.
struct experiment {
  /// Creates the service. Called at each start of a node.
  std::function<understudy::service()> service;
  /// The requests that the clients send to `service`.
  workload load;
  /// A plain actor from on_each_node(). The lab calls any instance of it, to evaluate active-active
  /// failover without replication. If nullopt, the lab skips those runs.
  std::optional<app_actor> stateless_actor = {};
  /// The requests that the clients send to `stateless_actor`.
  workload stateless_load = {};

  std::size_t nodes = 3;  ///< The number of nodes. The nodes are named "a", "b", and so on.
  /// The number and behavior of the clients.
  client_options clients = {};
  /// The latency up to which a request counts as answered in time.
  duration latency_target = std::chrono::milliseconds{100};
  /// The fault plans (schedules of injected faults) to run. Each plan runs on a new cluster.
  std::vector<named_plan> fault_plans = named_plans();
  /// Selects the strategies (combinations of failover and replication) whose names contain one of
  /// these strings. An empty list selects all strategies.
  std::vector<std::string> name_filters = {};
  /// The first random seed.
  std::uint64_t seed = 1;
  /// The number of random seeds to run for each pair of fault plan and failover and replication
  /// strategy.
  std::uint64_t seeds = 1;
  unsigned jobs = 0;  ///< The number of concurrent runs. 0 means one run per processor.
  /// If set, called with the number of finished runs and the total number of runs.
  std::function<void(std::size_t done, std::size_t total)> progress = {};
};

/// The name and the explanation that the reports show for one failover or replication setting.
struct labeled_choice {
  /// The short name of the failover or replication setting, such as "active-passive".
  std::string name;
  /// A one-line explanation of the setting, for report readers who do not know the setting's name.
  std::string description;
};

/// The results of one strategy, that is, one combination of failover and replication.
struct comparison_row {
  /// The name of the strategy, such as "leader-follower quorum, active-active".
  std::string name;
  /// The name and explanation of this row's replication pattern.
  labeled_choice replication_label;
  labeled_choice failover_label;  ///< The name and explanation of this row's failover pattern.
  /// True if this row measures a service that stores records. False if the row measures
  /// experiment::stateless_actor.
  bool is_stateful = true;
  results total;  ///< The results over all fault plans and seeds.
  /// One result per fault plan, merged over all seeds, in the order of comparison::fault_plans.
  std::vector<results> by_plan;
  /// The raw data of one run per fault plan, namely the run with the first seed.
  std::vector<run_record> sample_runs;
};

/// The results of an experiment.
struct comparison {
  /// The fault plans that were run.
  std::vector<named_plan> fault_plans;
  duration latency_target{0};  ///< A copy of experiment::latency_target.
  /// One row of results for each combination of failover and replication patterns.
  std::vector<comparison_row> rows;

  /// Returns the total results of the strategy `name`.
  /// @throws std::out_of_range if no row has that name.
  const results& operator[](std::string_view name) const;
};

/// Reads the nodes, clients, workload and faults of an experiment from a TOML file:
///
///   [compare]
///   nodes = 5                       # named "a", "b", ...
///   clients = 20
///   interval = "10ms"               # time between two requests of one client
///   within = "100ms"                # latency target
///   timeout = "1s"                  # request timeout
///   silence = "250ms"               # time without a reply before a client switches nodes
///   only = ["quorum", "async"]      # substrings that select combinations (default: all)
///   seeds = 3                       # runs per combination and fault plan
///
///   [[ask]]                         # replaces the program's workload (docs/reference/testing.md)
///   request = "PutNote"
///   body = '{"name":"note-{1..200}"}'
///
///   [[ask]]                         # a call of an entity; without `request`, a read of its state
///   entity = "ticket"
///   key = "ticket-{1..500}"
///   request = "Hold"
///   body = '{"customer":"ann"}'
///
///   [racks]                         # named groups of nodes, for use in faults
///   cellar = ["a", "b"]
///
///   [[fault]]                       # with length and [generate]: see docs/reference/testing.md
///   at = "2s"
///   lasts = "4s"
///   kind = "crash"
///   nodes = ["cellar"]
///
/// @returns a copy of `fallback` with the settings from `file` applied, or a one-line error with
/// the file name, the line number and the key.
result<experiment> load_experiment(const std::string& file, const experiment& fallback);

/// Runs the experiment and returns the results of each strategy.
/// @throws simulation_failure if a replica violates an invariant, or if the cluster does not reply
///   after all faults are healed.
/// @throws std::invalid_argument if the experiment is invalid.
comparison run(const experiment& spec);

/// Runs the command-line interface of `lab compare` for the experiment `spec`.
/// @returns the exit code of the program.
int main(int argc, char** argv, const experiment& spec);

}  // namespace understudy::compare
