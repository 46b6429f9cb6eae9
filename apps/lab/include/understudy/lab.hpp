#pragma once
/// What would a service of one's own lose, and how long would its clients wait, if ...?
///
/// The same service, clients and faults under every combination of failover and replication that
/// the configuration knows, in this process, under virtual time. From a test:
///
///   understudy::compare::workload visitors;
///   visitors.writes<Add>([](Add::Builder add, understudy::random_source& chance) {...});
///   visitors.reads<Get>([](Get::Builder get, understudy::random_source& chance) {...});
///
///   auto seen = understudy::compare::run({.service = counter_service, .load = visitors, .nodes =
///   5,
///                                 .faults = {{.name = "a rack fails", .plan = {...}}}});
///   EXPECT_EQ(seen["leader-follower quorum, active-active"].lost, 0u);
///
/// or as a program: `return understudy::compare::main(argc, argv, {.service = ..., .load = ...});`.
/// The service needs nothing for it: what it lost is found out by marks that are stored beside what
/// its requests change (write_tracking.hpp).

#include <understudy/service.hpp>

#include "apps/lab/compare/combinations.hpp"
#include "apps/lab/compare/named_plans.hpp"
#include "apps/lab/compare/results.hpp"
#include "runtime/ports/random.hpp"

#include <capnp/any.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace understudy::compare {

/// What clients ask for, again and again, each time one of these by chance.
class workload {
 public:
  /// Requests that change something: `fill(Request::Builder, random_source&)`. `share`: how often,
  /// against the others.
  template <class Request, class Fill>
  workload& writes(Fill fill, unsigned weight = 1) {
    return add_typed<Request>(fill, weight, request_record::kind::write);
  }
  template <class Request, class Fill>
  workload& reads(Fill fill, unsigned weight = 1) {
    return add_typed<Request>(fill, weight, request_record::kind::read);
  }

  struct request_spec {
    std::uint64_t type;
    request_record::kind operation;
    unsigned weight;
    std::function<void(capnp::AnyPointer::Builder, random_source&)> fill;
  };
  workload& add(request_spec spec) {
    requests_.push_back(std::move(spec));
    return *this;
  }
  const std::vector<request_spec>& requests() const { return requests_; }
  const request_spec& sample(random_source& random) const;
  /// Only what changes something; all when nothing does.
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

struct client_options {
  std::uint32_t count = 6;
  duration interval = std::chrono::milliseconds{10};  ///< between two requests of a client
  duration timeout = std::chrono::seconds{1};         ///< until it gives a request up
  /// Of a node that answers a client nothing at all, until the client asks the next one. Longer
  /// than an election, in which the nodes that live are silent too.
  duration switch_after = std::chrono::milliseconds{250};
  /// Sends a request that may have been executed again, as a new one: what clients do that number
  /// no requests. Some are then executed twice.
  bool retry_unknown = false;
};

struct experiment {
  /// Called for each start of a node.
  std::function<understudy::service()> service;
  workload load;
  /// What keeps no records, for the ways that keep none. Without it they are left out.
  std::function<understudy::service()> stateless_service = {};
  workload stateless_load = {};

  std::size_t nodes = 3;  ///< named "a", "b", ...
  client_options clients = {};
  /// For the figure of requests that are answered in time.
  duration latency_target = std::chrono::milliseconds{100};
  std::vector<named_plan> fault_plans = named_plans();  ///< each is played on a new cluster
  std::vector<std::string> name_filters = {};  ///< ways, by a part of their names; empty: all
  std::uint64_t seed = 1;
  std::uint64_t seeds = 1;  ///< runs of each
  unsigned jobs = 0;        ///< runs at a time; 0: as many as there are processors
  std::function<void(std::size_t done, std::size_t total)> progress = {};
  /// Processes on this machine instead of a simulation: only in a program that begins with
  /// run_as_node().
  bool real_processes = false;
};

/// One way to keep the service available.
struct comparison_row {
  std::string name;
  labeled_choice replication_label, failover_label;  ///< the parts of the name, explained
  bool is_stateful = true;
  results total;                        ///< of all plans and seeds
  std::vector<results> by_plan;         ///< by plan, of all seeds
  std::vector<run_record> sample_runs;  ///< by plan: the run of the first seed
};

struct comparison {
  std::vector<named_plan> fault_plans;
  duration latency_target{0};  ///< of the experiment
  std::vector<comparison_row> rows;
  /// Other systems that did not begin or go on to work, which have no row: one line each.
  std::vector<std::string> skipped = {};

  /// The figures of that way; throws std::out_of_range when there is none of that name.
  const results& operator[](std::string_view name) const;
};

/// Throws understudy::simulation_failure when a replica breaks an invariant, or when a healed
/// cluster does not answer; std::invalid_argument for an experiment that cannot be made;
/// std::runtime_error when processes do not work.
comparison run(const experiment& spec);

/// With `real`, each node is this program again, which has to begin with this. Returns the exit
/// code when the process is such a node; nullopt: it is not, go on.
std::optional<int> run_as_node(int argc, char** argv, const experiment& spec);

/// The command line of `lab compare`, for this service. Returns the exit code.
int main(int argc, char** argv, const experiment& spec);

}  // namespace understudy::compare
