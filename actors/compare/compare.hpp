#pragma once
/// What would a service of one's own lose, and how long would its clients wait, if ...?
///
/// The same service, clients and faults under every combination of failover and replication that
/// the configuration knows, in this process, under virtual time. From a test:
///
///   us::compare::workload visitors;
///   visitors.writes<Add>([](Add::Builder add, us::random_source& chance) {...});
///   visitors.reads<Get>([](Get::Builder get, us::random_source& chance) {...});
///
///   auto seen = us::compare::run({.service = counter_service, .load = visitors, .nodes = 5,
///                                 .faults = {{.name = "a rack fails", .plan = {...}}}});
///   EXPECT_EQ(seen["leader-follower quorum, active-active"].lost, 0u);
///
/// or as a program: `return us::compare::main(argc, argv, {.service = ..., .load = ...});`.
/// The service needs nothing for it: what it lost is found out by marks that are stored beside what
/// its requests change (marks.hpp).

#include "actors/compare/combinations.hpp"
#include "actors/compare/fault_choices.hpp"
#include "actors/compare/figures.hpp"
#include "runtime/ports/random.hpp"
#include "runtime/service/service.hpp"

#include <capnp/any.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace us::compare {

/// What clients ask for, again and again, each time one of these by chance.
class workload {
 public:
  /// Requests that change something: `fill(Request::Builder, random_source&)`. `share`: how often,
  /// against the others.
  template <class Request, class Fill>
  workload& writes(Fill fill, unsigned share = 1) {
    return ask<Request>(fill, share, seen_request::kind::write);
  }
  template <class Request, class Fill>
  workload& reads(Fill fill, unsigned share = 1) {
    return ask<Request>(fill, share, seen_request::kind::read);
  }

  struct question {
    std::uint64_t type;
    seen_request::kind what;
    unsigned share;
    std::function<void(capnp::AnyPointer::Builder, random_source&)> fill;
  };
  workload& add(question one) {
    questions_.push_back(std::move(one));
    return *this;
  }
  const std::vector<question>& questions() const { return questions_; }
  const question& choose(random_source& chance) const;
  /// Only what changes something; all when nothing does.
  workload only_writes() const;

 private:
  template <class Request, class Fill>
  workload& ask(Fill fill, unsigned share, seen_request::kind what) {
    return add({capnp::typeId<Request>(), what, share,
                [fill](capnp::AnyPointer::Builder body, random_source& chance) {
                  fill(body.initAs<Request>(), chance);
                }});
  }

  std::vector<question> questions_;
};

struct clients_options {
  std::uint32_t clients = 6;
  duration interval = std::chrono::milliseconds{10};  ///< between two requests of a client
  duration timeout = std::chrono::seconds{1};        ///< until it gives a request up
  /// Of a node that answers a client nothing at all, until the client asks the next one. Longer
  /// than an election, in which the nodes that live are silent too.
  duration silence = std::chrono::milliseconds{250};
  /// Sends a request that may have been executed again, as a new one: what clients do that number
  /// no requests. Some are then executed twice.
  bool repeat_unknown = false;
};

struct experiment {
  /// Called for each start of a node.
  std::function<us::service()> service;
  workload load;
  /// What keeps no records, for the ways that keep none. Without it they are left out.
  std::function<us::service()> stateless = {};
  workload stateless_load = {};

  std::size_t nodes = 3;  ///< named "a", "b", ...
  clients_options clients = {};
  /// For the figure of requests that are answered in time.
  duration bound = std::chrono::milliseconds{100};
  std::vector<named_plan> faults = named_plans();  ///< each is played on a new cluster
  std::vector<std::string> only = {};              ///< ways, by a part of their names; empty: all
  std::uint64_t seed = 1;
  std::uint64_t seeds = 1;  ///< runs of each
  unsigned jobs = 0;        ///< runs at a time; 0: as many as there are processors
  std::function<void(std::size_t done, std::size_t all)> progress = {};
  /// Processes on this machine instead of a simulation: only in a program that begins with
  /// run_as_node().
  bool real = false;
};

/// One way to keep the service available.
struct row {
  std::string name;
  choice records, clients;  ///< the parts of the name, explained
  bool keeps_records = true;
  figures all;                       ///< of all plans and seeds
  std::vector<figures> by_faults;    ///< by plan, of all seeds
  std::vector<run_record> examples;  ///< by plan: the run of the first seed
};

struct comparison {
  std::vector<named_plan> faults;
  duration bound{0};  ///< of the experiment
  std::vector<row> rows;
  /// Other systems that did not begin or go on to work, which have no row: one line each.
  std::vector<std::string> left_out = {};

  /// The figures of that way; throws std::out_of_range when there is none of that name.
  const figures& operator[](std::string_view name) const;
};

/// Throws us::simulation_failure when a replica breaks an invariant, or when a healed cluster does
/// not answer; std::invalid_argument for an experiment that cannot be made; std::runtime_error when
/// processes do not work.
comparison run(const experiment& what);

/// With `real`, each node is this program again, which has to begin with this. Returns the exit
/// code when the process is such a node; nullopt: it is not, go on.
std::optional<int> run_as_node(int argc, char** argv, const experiment& what);

/// The command line of `lab compare`, for this service. Returns the exit code.
int main(int argc, char** argv, const experiment& what);

}  // namespace us::compare
