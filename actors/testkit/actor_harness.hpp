#pragma once
/// Runs one plain actor on a single simulated node, for understudy::alone. The actor's timers, and
/// CAF's, follow virtual time. Every call and watch of the actor goes to a probe. The node runs the
/// real job runner, and scripted_nodes in place of the heartbeat monitor.

#include <understudy/plain_actor.hpp>
#include <understudy/simulated_connection.hpp>

#include "actors/testkit/alone_options.hpp"
#include "actors/testkit/probe_state.hpp"

#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace understudy {
class accepted_socket;
class simulation;
class socket_server;
}  // namespace understudy

namespace understudy::detail {

class actor_harness final : private call_transport {
 public:
  /// Starts `object`. This constructor and all functions that run the actor throw actor_failure if
  /// the actor fails. The public functions implement those of `alone` with the same names.
  actor_harness(receiver_info receiver, std::shared_ptr<actor> object,
                const alone_options& options);
  ~actor_harness() override;

  /// Passes a request to the actor, and runs the actor until it is idle. Without `caller`, the
  /// request comes from the program. `origin` describes the send of an entity, if it has an id.
  std::shared_ptr<call_state> call(std::uint64_t type, std::shared_ptr<capnp::MessageBuilder> body,
                                   std::chrono::milliseconds timeout,
                                   const std::optional<principal>& caller,
                                   const request_origin& origin);
  void advance(duration length);
  void set_job_duration(duration length);
  void set_reachable(const std::string& name, bool is_reachable);
  void stop();
  /// Returns the client's end. Throws std::logic_error unless the actor is a `connection`.
  const simulated_connection& client() const;
  /// Calls `f` with client(), and runs the actor until it is idle.
  void run_client(const std::function<void(const simulated_connection&)>& f);
  probe_table& probes() { return probes_; }
  const std::vector<std::string>& log_lines() const { return *log_lines_; }

 private:
  std::shared_ptr<call_state> start_call(call_request request) override;
  void start_watch(std::shared_ptr<watch_state> watch) override;
  monitor_token start_monitor(monitor_request request) override;
  void connect();
  caf::actor spawn_tested_actor(caf::actor_system& system, const node_ptr& node,
                                std::shared_ptr<actor> object, const alone_options& options);
  /// Ends `call` after the timeout of `options`, unless the probe has responded by then.
  void schedule_timeout(const outcome_handler& complete, const submit_options& options);
  /// Runs `f` in the actor's context.
  void run_in_actor(std::function<void()> f);
  /// Runs `step`, which lets the simulation run, and then all that is due at the current time.
  /// Throws actor_failure if the actor has failed meanwhile.
  void run_simulation(const std::function<void()>& step);

  receiver_info receiver_;
  std::string node_;
  duration stop_timeout_;
  probe_table probes_;
  std::shared_ptr<std::vector<std::string>> log_lines_ =
      std::make_shared<std::vector<std::string>>();
  std::optional<std::string> failure_;  ///< The failure that the test has not been told yet.
  bool is_running_ = false;             ///< True while the simulation is running actors.
  std::unique_ptr<simulation> simulation_;
  // Only for a connection.
  std::unique_ptr<socket_server> server_;
  std::shared_ptr<accepted_socket> socket_;
  std::optional<simulated_connection> client_;
  caf::actor tested_;
};

}  // namespace understudy::detail
