#pragma once
/// A node inside a program that has its own `main()`, threads and signal handling. Link with
/// `understudy::embedded`. docs/write/embedding.md is the guide, and apps/samples/embedded is a
/// sample.
///
/// @code
///   understudy::embedded_node node{counter_service, {.config_file = "counter.toml", .name = "a"}};
///   if (auto ready = node.wait_until_ready(30s); !ready) warn(ready.error().text);
///   auto total = node.call<Add>(understudy::ref<counter>{"visitors"}).wait();
/// @endcode

#include <understudy/app.hpp>
#include <understudy/caller.hpp>
#include <understudy/json.hpp>  // IWYU pragma: export

#include "runtime/ports/log_sink.hpp"  // IWYU pragma: export

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The settings of an embedded node.
struct embedded_node_options {
  /// The path of the configuration file. A node that joins needs no configuration.
  std::string config_file = {};
  /// The configuration as TOML text, in place of `config_file`. A relative path in it starts at the
  /// working directory.
  std::string config_text = {};
  /// The name of this node.
  std::string name = {};
  /// The addresses of some nodes of the cluster to join, as for `run --join`.
  std::vector<std::string> join = {};
  /// With `join`: the keys of this node's `[[node]]` table, such as `address` and `data`.
  std::map<std::string, std::string> node_keys = {};
  /// With `join`: the file with the join token. The default is UNDERSTUDY_JOIN_TOKEN.
  std::string token_file = {};
  /// See the option `--accept-schema-change` of `run`.
  std::string accepted_schema_change = {};
  /// The file descriptors that the node may use. 0 selects half of the process's limit.
  std::size_t descriptors_max = 0;
  /// Installs handlers for SIGABRT, SIGSEGV, SIGBUS, SIGFPE and SIGILL, which record the work
  /// that has crashed the process, print its name, and pass the signal on. Without that
  /// record, each new leader would run the same work, and crash in turn.
  bool records_crashes = false;
  /// The lowest severity that `on_log` receives.
  severity log_level = severity::info;
  /// Receives the lines of the node's log, one at a time, on any of the node's threads. Must not
  /// block.
  shared_function<void(severity, const std::string& line)> on_log = {};
  /// Is called at most once, on the thread of the callbacks, if the node has failed permanently or
  /// a handler has not returned within timing::handler_timeout(). The node serves no further call.
  /// A handler cannot be interrupted, so the program should exit and be restarted.
  shared_function<void(const std::string& reason)> on_failure = {};
};

/// An HTTP request that the program's own web server has received. See embedded_node::serve().
struct served_request {
  /// The method, such as "POST".
  std::string method = "GET";
  /// The path and the query as the client has sent them, without decoding, such as
  /// "/api/v1/services/shop/cart/ann/Put?acknowledge=all".
  std::string target = {};
  /// The client's headers. The case of a name does not matter.
  std::multimap<std::string, std::string> headers = {};
  /// The whole body, of at most 1 MiB.
  std::string body = {};
};

/// The response that the program's own web server must send.
struct served_response {
  /// The HTTP status, such as 200.
  int status = 0;
  /// The value of the header Content-Type.
  std::string content_type = {};
  /// The other headers, such as Location. The web server adds those that frame the body.
  std::map<std::string, std::string> headers = {};
  /// The whole body, unless `is_stream` is true.
  std::string body = {};
  /// True if the body is a stream of server-sent events. See served_exchange::read_events().
  bool is_stream = false;
};

class local_exchange;

/// A handle to one request of embedded_node::serve(). Any thread may use the handle, also after the
/// node has stopped. All copies refer to the same request. Destroying the last copy calls cancel(),
/// unless a callback waits.
///
/// A callback runs exactly once, on the node's thread for callbacks, unless a later callback of the
/// same function replaces it. After the node has stopped, a callback runs at once.
class [[nodiscard]] served_exchange {
 public:
  /// @internal Wraps `exchange`. `check_may_block` throws on the threads that must not wait.
  served_exchange(const std::shared_ptr<local_exchange>& exchange,
                  std::function<void()> check_may_block);

  /// Blocks until the response is known, and returns it. Every request gets a response in bounded
  /// time, even if the node stops or a handler never returns.
  /// @throws std::logic_error in a callback or a handler, which must use then().
  served_response wait() const;
  /// Calls `f` with the response, once it is known.
  void then(shared_function<void(served_response)> f) const;

  /// Blocks until a stream has new events, and returns them as bytes to send. Returns an empty
  /// string at the end of the stream. An idle stream has a comment every 5 s, whose failed write
  /// tells the web server that the client has left. While the program does not read, the node holds
  /// further events back.
  /// @throws std::logic_error in a callback or a handler, which must use the other overload.
  std::string read_events() const;
  /// Calls `f` once, with the next result of the other overload. Call again after sending the
  /// bytes.
  void read_events(shared_function<void(std::string)> f) const;

  /// Tells the node that the client has left. Ends a stream, and withdraws a request that still
  /// waits for its turn. A request without a response gets one at once, whose status is 504 if the
  /// request may have been executed. An open request stays open, and gets status 202.
  void cancel() const;

 private:
  std::shared_ptr<local_exchange> exchange_;
  std::function<void()> check_may_block_;
};

/// Runs one node, and is a thread-safe `caller` that needs neither HTTP nor JSON. Like a plain
/// actor, the program reaches private messages and states, and may act for any end user.
///
/// The node takes no signal, changes no limit of the process, and never prints or exits. One thread
/// runs all callbacks and resumes all coroutines. These must not block, and call_result::wait()
/// throws there and in handlers. At most 65,536 calls, or 64 MiB of requests, may be pending.
class embedded_node final : public caller {
 public:
  /// Starts the node, after joining the cluster if necessary. Returns once the node's actors run,
  /// which needs no other node of a configured cluster.
  /// @throws std::runtime_error with one line for the operator if the node cannot start.
  embedded_node(app_factory make_app, embedded_node_options options);
  /// Like the other constructor, for a program with one service.
  embedded_node(std::function<service()> single_service, embedded_node_options options);
  /// Calls stop().
  ~embedded_node();
  embedded_node(const embedded_node&) = delete;
  embedded_node& operator=(const embedded_node&) = delete;

  /// Creates the cluster unless it exists, like the command `init`. All nodes of the configuration
  /// must run. Call it at the installation only, and not at each start: it would otherwise create
  /// an empty cluster when the volumes are missing. Blocks for at most two request timeouts.
  /// @returns the reason why the cluster was not created. The call is safe to repeat.
  /// @throws std::logic_error in a callback or a handler.
  status init();
  /// Blocks until the node meets the condition of `/readyz`, or for `timeout`. With a timeout of 0,
  /// checks once.
  /// @returns the reason why the node is not ready.
  status wait_until_ready(any_duration timeout);
  /// Handles an HTTP request of the program's own web server as the node's `admin` address would,
  /// which the node need not have. Does not block. Serves only the public requests, reads and
  /// watches of entities, and /api/v1/openapi.json.
  /// @param request the request, with all headers of the client.
  /// @param end_user the user whom the program has authenticated, and whom an entity's handler sees
  ///   as `caller()`. The node checks no login of its own.
  served_exchange serve(served_request request, std::optional<principal> end_user = {});
  /// Hands over the node's leaderships, ends the watches, completes the pending calls, and releases
  /// the ports and the data directory. Later calls are rejected. If a handler never returns, gives
  /// up after 20 s, and releases nothing. Any thread may call stop(), also repeatedly.
  /// @throws std::logic_error in a handler.
  void stop();

 private:
  class runner;
  detail::call_transport& transport() override;

  std::shared_ptr<runner> runner_;
};

}  // namespace understudy
