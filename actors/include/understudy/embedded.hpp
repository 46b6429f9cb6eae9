#pragma once
/// A node inside a program that has its own `main()`, threads and signal handling. Link with
/// `understudy::embedded`. docs/write/embedding.md is the guide, and apps/embedded is a sample.
///
/// @code
///   understudy::embedded_node node{counter_service, {.config_file = "counter.toml", .name = "a"}};
///   if (auto ready = node.wait_until_ready(30s); !ready) warn(ready.error().text);
///   auto total = node.call<Add>(understudy::ref<counter>{"visitors"}).wait();
/// @endcode

#include <understudy/app.hpp>
#include <understudy/caller.hpp>

#include <chrono>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

/// The settings of an embedded node.
struct embedded_node_options {
  /// The path of the configuration file. A node that joins needs no configuration.
  std::string config_file = {};
  /// The configuration as TOML text, in place of `config_file`.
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
  /// Installs handlers for SIGABRT, SIGSEGV, SIGBUS, SIGFPE and SIGILL, which record the message or
  /// timer that has crashed the process, print its name, and pass the signal on. Without that
  /// record, each new leader would run the same work, and crash in turn.
  bool records_crashes = false;
  /// The lowest severity that `on_log` receives.
  severity log_level = severity::info;
  /// Receives the lines of the node's log, one at a time, on any of the node's threads. Must not
  /// block.
  std::function<void(severity, const std::string& line)> on_log = {};
  /// Is called at most once, on the thread of the callbacks, if the node has failed permanently or
  /// a handler has not returned within `stall_timeout_ms`. The node serves no further call. A
  /// handler cannot be interrupted, so the program should exit and be restarted.
  std::function<void(const std::string& reason)> on_failure = {};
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

  /// Blocks until the node meets the condition of `/readyz`, or for `timeout`. With a timeout of 0,
  /// checks once.
  /// @returns the reason why the node is not ready.
  status wait_until_ready(std::chrono::milliseconds timeout);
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
