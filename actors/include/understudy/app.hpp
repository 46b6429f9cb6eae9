#pragma once
/// The definition of a program, and the entry point that runs the program as a cluster node.
///
/// An `app` lists the services and actors of a program. A program with a single service needs only
/// one line:
///
///   int main(int argc, char** argv) { return understudy::main(argc, argv, counter_service); }
///
/// Link with `understudy::app`.

#include <understudy/authenticate.hpp>
#include <understudy/commit_hook.hpp>
#include <understudy/config.hpp>
#include <understudy/connection.hpp>
#include <understudy/entity.hpp>
#include <understudy/plain_actor.hpp>
#include <understudy/service.hpp>
#include <understudy/span.hpp>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

struct frontend;

/// A static file that the nodes serve over HTTP, such as a web page. The CMake function
/// `understudy_embed()` compiles files into a program.
struct page {
  /// The value of the Content-Type header, such as "text/html; charset=utf-8".
  std::string content_type;
  /// The bytes of the file.
  std::string body;
};

/// The parts of a program. Every node of a cluster runs the same parts.
struct app {
  /// The name of the program in `--help` and in error messages.
  std::string name;
  /// The services. The table `[service.NAME]` of the configuration selects the replication.
  std::vector<service> services = {};
  /// @internal The protocol frontends of the bundled programs.
  std::vector<std::shared_ptr<const frontend>> frontends = {};
  /// The plain actors, from on_each_node(), on_one_node() and on_each_connection().
  std::vector<app_actor> actors = {};
  /// The files that each node serves at its `http` address to clients with the role `read`, keyed
  /// by path, such as "/", "/shop" or "/shop/logo.png". The segments of a path consist of letters,
  /// digits, '-', '_' and '.', and do not start with '.'. The program refuses to start if a path is
  /// invalid, or if its first segment is `api`, `healthz`, `readyz` or `metrics`.
  std::map<std::string, page> pages = {};
  /// Identifies the end user of each request at `http`. See `<understudy/authenticate.hpp>`.
  authenticate_hook authenticate = {};
  /// The names of additional top-level tables that the configuration file may contain.
  std::vector<std::string> config_tables = {};
  /// Reads the tables of `config_tables`, after the framework has parsed the rest of the file. The
  /// function reports invalid input by throwing `config_error`. See
  /// `<understudy/config_reader.hpp>`. Only the first app of an `app_factory` gets this call, and
  /// each node runs a later one, so store the values outside the factory, as apps/kv/main.cpp does.
  /// The function may run several times before a node starts. Only the last call has the tables
  /// that are in effect, so set all values in each call.
  std::function<void(const toml_reader&, const cluster_config&)> read_config = {};
  /// Observes the committed changes of the replicas on each node. See
  /// `<understudy/commit_hook.hpp>`.
  commit_hook on_commit = {};
  /// Receives the spans of each node, for a program that exports them with its own OpenTelemetry
  /// SDK. Setting the hook turns tracing on. See `<understudy/span.hpp>`.
  span_hook on_span = {};
  /// A one-line description for `--help`.
  std::string description = "a program made with understudy";
  /// The version of the program, such as "2.4.1". Each node reports the version in its status and
  /// its metrics, which shows the progress of a rolling upgrade.
  std::string version = {};
};

/// Creates the program. The framework calls the factory again for each start of a node. State that
/// handlers capture therefore ends with the node, even if several nodes share a process.
using app_factory = std::function<app()>;

/// Returns a factory for a program that has one service and the name of that service.
app_factory single_service_app(std::function<service()> make_service);

/// Parses the command line and runs the subcommand, such as `run`, `cluster`, `status` or `call`.
/// @returns the exit code of the process: 0 on success, 1 if the subcommand failed, and 2 for an
/// invalid command line or configuration. Error messages go to the standard error stream.
int main(int argc, char** argv, const app_factory& make_app);

/// Runs a program that has one service. Pass the function that creates the service
/// (`counter_service`, not `counter_service()`), so that each node gets its own instance.
int main(int argc, char** argv, std::function<service()> single_service);

/// Runs a program whose captured state is shared by all nodes of this process.
int main(int argc, char** argv, app application);

/// Runs one service whose captured state is shared by all nodes of this process.
int main(int argc, char** argv, service single_service);

}  // namespace understudy
