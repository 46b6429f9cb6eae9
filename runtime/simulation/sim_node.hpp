#pragma once
/// A simulated node: a disk and a clock that persist across restarts, and at most one running
/// process.
///
/// The node owns the context and the root actor of the running process. Each start creates a new
/// context with new instances of the I/O interfaces. After a process has ended, its timers and disk
/// work items never complete, and its outgoing messages are dropped.
///
/// Invariant: no actor of a process is alive after the process has ended.

#include "messages/ids.hpp"
#include "runtime/node/program.hpp"
#include "runtime/simulation/machine/sim_clock.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "messages/crash.capnp.h"

namespace understudy {
struct running_work;
class inspectable;
}  // namespace understudy

namespace understudy::sim {

class world;
class incarnation;
struct event;

/// Identifies a node of a foreign cluster: a second, misconfigured cluster that has the same name
/// as the tested cluster. See foreign_cluster.hpp.
struct foreign_identity {
  std::string claimed_name;  ///< The node name that the foreign node presents to peers.
  /// The node of the tested cluster whose address appears in the foreign node's configuration.
  std::string target_node;
};

/// One simulated machine, and the functions that start, stop and crash its process.
class node {
 public:
  /// @internal
  node(world& sim, std::size_t index, std::string name, node_program program, bool is_member,
       std::optional<foreign_identity> identity = {});
  ~node();

  /// Returns the node's name, such as "a".
  const std::string& name() const { return name_; }
  /// Returns the node's id.
  node_id id() const { return id_; }
  /// Returns true if the node is in the cluster's configuration.
  bool is_member() const { return is_member_; }
  /// Returns the identity that this node presents if the node belongs to a foreign cluster (a
  /// misconfigured second cluster with the same name). Returns nullopt for any other node.
  const std::optional<foreign_identity>& foreign() const { return foreign_; }
  /// Returns the program that this simulated node runs when the node is next started.
  /// @internal
  const node_program& program() const { return program_; }

  /// Starts a new process on this node, with the existing disk contents. Does nothing if the node
  /// is running. If the node is shutting down, the new process starts after the shutdown completes.
  void start();
  /// Simulates a power loss. Each unsynced write is lost, kept or torn, and running disk work items
  /// are interrupted partway. Does nothing if the node is down.
  void crash();
  /// Simulates `kill -9` of the node's process. Unlike in the power loss that crash() simulates,
  /// unsynced writes survive in the page cache.
  void kill();
  /// Crashes the node if the node is running, and then starts the node.
  void restart();
  /// Crashes the node if the node is running, and then starts the node with an empty disk.
  void restart_empty();
  /// Simulates SIGSTOP. Events for the node are deferred until resume(). The node's clocks keep
  /// running.
  void pause();
  /// Simulates an event loop that is blocked by a long-running handler. The node handles no events
  /// until resume(). Unlike after pause(), peers still receive busy heartbeats, which tell that the
  /// process is alive but blocked.
  void stall();
  /// Ends a pause or a stall, and delivers the deferred events.
  void resume();
  /// Requests a graceful shutdown and runs the simulation until the node has stopped. Returns false
  /// if the node is still running after `limit` of virtual time.
  [[nodiscard]] bool stop(duration limit = std::chrono::seconds{10});
  /// Sends `user_shutdown` to the root actor and returns without waiting for the node to stop.
  void request_stop();
  /// Sets the program, such as a newer version, that upgrade() and the `upgrade` fault install.
  /// @internal
  void set_next_program(node_program next) { next_program_ = std::move(next); }
  /// Installs the program from set_next_program() for all later starts. Does nothing if no next
  /// program is set.
  void upgrade();

  /// Returns true if the node has a process, even if the process is paused or stopping.
  bool running() const { return incarnation_ != nullptr; }
  /// Returns true if the node is down after a power loss. Such a node has no kernel that could
  /// refuse connections.
  bool powered_off() const { return powered_off_; }
  /// Returns true between pause() or stall() and the next resume().
  bool paused() const { return paused_; }
  /// Returns true if a graceful shutdown was requested since the last start. A stopping node first
  /// closes its listening sockets, so clients cannot connect.
  bool stopping() const { return stopping_; }
  /// Returns the virtual time of the node's last busy heartbeat, the signal that a node sends while
  /// its event loop is blocked. Returns nullopt if the node is down or has not been blocked
  /// since the last start.
  std::optional<duration> last_busy_heartbeat() const;
  /// Returns the number of times that the node has been started.
  std::uint64_t start_count() const { return start_count_; }
  /// Returns the number of the node's processes that a handler has ended, by a crash or a hang.
  std::uint64_t crash_count() const { return crash_count_; }
  /// Returns the reason why the node's last process exited or failed to start, or an empty string.
  const std::string& exit_message() const { return exit_message_; }

  /// Returns the context (clock, disk, network and other services) of the node's running process,
  /// or null if the node is down.
  /// @internal
  const node_ptr& context() const;
  /// Returns the root actor of the node's running process, or null if the node is down.
  /// @internal
  caf::actor root() const;
  /// Returns the replicas on this node that have registered for invariant checks and inspection by
  /// tests. Returns an empty list if the node is down.
  /// @internal
  /// Omits the replica of the metadata group.
  std::vector<const inspectable*> replicas() const;
  /// Spawns an additional actor, such as a test client, on the running node. The actor is killed
  /// when the incarnation ends.
  /// @internal
  caf::actor spawn(const actor_spawner& factory);
  /// Runs `f` in the node's context and then runs the actors until all actors are idle. Tests use
  /// this function to send messages to the node's actors.
  void call(const std::function<void()>& f);
  /// Runs the whole simulation until `done()` returns true. See simulation::run_until().
  [[nodiscard]] bool run_until(const std::function<bool()>& done, duration limit);

  /// Returns the node's disk, for fault injection and inspection.
  disk_image& disk() { return *disk_; }
  /// Returns the node's clock, for fault injection and inspection.
  clock_state& clock() { return clock_; }

  // -- used by the simulator's event loop (world)
  /// @internal
  std::size_t index() const { return index_; }
  /// @internal
  incarnation* current_incarnation() const { return incarnation_.get(); }
  /// Runs one iteration of the node's event loop: calls `f` and then runs all actors that have
  /// messages. If the node's root actor has exited, then handles that exit. Otherwise checks the
  /// invariants of the node's replicas.
  /// @internal
  void run_iteration(const std::function<void()>& f);
  /// Queues an event that arrived while the node was paused. resume() delivers the event.
  /// @internal
  void defer(event e);

 private:
  friend class world;
  friend bool is_inside_actor(const node& any);
  friend void queue_event(node& any, std::function<void()> f);
  friend bool crash_actor(node& target, std::string_view name);
  friend void limit_memory(node& target, std::optional<std::uint64_t> record_bytes);

  enum class exit_kind { power_loss, process_crash, graceful };

  std::shared_ptr<incarnation> make_incarnation(const starting_node_ptr& context);
  void end_stall();
  void terminate(exit_kind kind);
  void handle_root_exit();
  /// Returns true if the simulation has given the running process a reason to exit.
  bool has_cause_to_exit();
  /// Freezes the process in a handler that crashes at the current time, which may be ahead of the
  /// simulation. Once the simulation gets there, the process records the handler's work and exits.
  void freeze(message::Crash::Cause cause);
  void abort_frozen(const running_work& work, message::Crash::Cause cause);
  void record_crash(const running_work& work, message::Crash::Cause cause);
  void schedule_restart();

  world& world_;
  std::size_t index_;
  std::string name_;
  std::optional<foreign_identity> foreign_;
  node_id id_;
  bool is_member_;
  node_program program_;
  node_program next_program_;
  seed_tree seeds_;
  random_stream lifecycle_random_;
  random_stream executor_random_;
  clock_state clock_;
  std::unique_ptr<disk_image> disk_;
  std::shared_ptr<std::optional<std::uint64_t>> memory_capacity_ =
      std::make_shared<std::optional<std::uint64_t>>();
  std::shared_ptr<incarnation> incarnation_;
  std::uint64_t start_count_ = 0;
  std::uint64_t crash_count_ = 0;
  bool paused_ = false;
  bool powered_off_ = false;
  std::optional<duration> stall_started_at_;  ///< Set while the node is stalled.
  std::optional<duration> last_busy_heartbeat_;
  bool stopping_ = false;
  bool restart_pending_ = false;
  std::vector<event> deferred_events_;
  std::string exit_message_;
};

/// Makes `target` reach its memory limit once the node's records take `record_bytes`. 0 makes the
/// node reject all writes that add data, and nullopt removes the limit. Messages and timers may
/// add 4 KiB more. The limit takes effect with the next heartbeat, and survives restarts.
void limit_memory(node& target, std::optional<std::uint64_t> record_bytes);

/// Returns the names of the application's plain actors and frontends that are running on `target`,
/// sorted. A singleton is listed only on the node of its instance.
std::vector<std::string> running_actors(const node& target);
/// Ends the actor `name` of running_actors() at once, as an exception would. The node then replaces
/// the actor. Returns false, and does nothing, if the actor is not running or the node is paused.
bool crash_actor(node& target, std::string_view name);

/// Returns true while an actor runs on some node of the simulation to which `any` belongs.
/// node::call() and node::spawn() are not allowed then.
/// @internal
bool is_inside_actor(const node& any);
/// Runs `f` as an event of that simulation, at the current time and outside all actors.
/// @internal
void queue_event(node& any, std::function<void()> f);

}  // namespace understudy::sim
