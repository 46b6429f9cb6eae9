#pragma once
/// A program made of services and edges: what understudy::main runs.

#include <understudy/config.hpp>
#include <understudy/service.hpp>
#include <understudy/singleton.hpp>

#include "runtime/node/program.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "messages/status.capnp.h"

namespace understudy {

/// A way in for clients of one protocol, e.g. Redis: an actor per node that listens where
/// the node's configuration key `key` says and is a service_client of the service.
struct frontend {
  std::string config_key;  ///< in [[node]]
  std::string service;
  /// Starts it, with the configuration of its service. Errors (port in use) are one line for a
  /// person.
  std::function<result<caf::actor>(caf::actor_system&, const node_ptr&, const endpoint&,
                                   const service_config&)>
      start;
  /// Meant for strangers: its address may be beyond loopback without further words.
  bool is_public = false;
};

/// An actor of the program's own, one on each node: a job, a way in without an address, a client of
/// several services. Its supervisor starts it after the services and stops it before them.
struct app_actor {
  std::string name;
  std::function<caf::actor(caf::actor_system&, const node_ptr&)> start;  ///< may throw: tried again
};

struct app {
  std::string name;
  std::vector<service> services = {};
  std::vector<frontend> frontends = {};
  /// Actors of which one lives in the cluster; set by [singleton.NAME].
  std::vector<singleton> singletons = {};
  std::vector<app_actor> actors = {};
  /// Tables of the configuration that are the app's own, and what reads them (see config_language).
  std::vector<std::string> config_tables = {};
  std::function<void(const toml_reader&, const cluster_config&)> read_config = {};
  /// Adds what the app knows to a node's status. Called from HTTP threads.
  std::function<void(const node_context&, message::NodeStatus::Builder)> add_status = {};
  std::string description = "a program made with understudy";  ///< in one line, for --help
};

/// What clients can ask of it by name: its services, and its singletons in the same terms.
std::vector<service> callable_services(const app& application);

/// The same and the groups that hold the services' addresses: all that a node tells the status of.
std::vector<service> reported_services(const app& application, const cluster_config& config);

/// A node's owner of the addresses that follow the leader of a service.
using vip_manager_factory =
    std::function<std::shared_ptr<vip_manager>(const node_ptr&, const std::string& service)>;

/// The program of a node of this app: heartbeat monitor, a seat per configured service with its
/// addresses, and each singleton's part, under one supervisor. `owners`: needed when a service has
/// addresses.
node_program make_program(const app& application, const cluster_config& config,
                          const vip_manager_factory& make_vip_manager = {});

/// Throws std::invalid_argument for a service that cannot work: see service::mistake().
void validate_services(const app& application);

/// Makes sure that the data directory of a node holds each service by the pattern that is
/// configured, and in as many partitions; see claim_partitions().
status validate_data_directory(const cluster_config& config, disk& data);

/// Called for each start of a node: what handlers keep beside the records ends with the node, also
/// where several nodes share a process.
using app_factory = std::function<app()>;
app_factory single_service_app(std::function<service()> make_service);

/// Runs the command line: run, cluster, status, call. Returns the process's exit code. Give it the
/// function that makes the service or the app (counter_service, not counter_service()).
int main(int argc, char** argv, const app_factory& make_app);
int main(int argc, char** argv, std::function<service()> single_service);
/// One that all nodes of the process share.
int main(int argc, char** argv, app application);
int main(int argc, char** argv, service single_service);

}  // namespace understudy
