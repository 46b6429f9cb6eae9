#pragma once
/// One simulated node: its disk and clock, which stay, and its incarnations, which come and go.
///
/// Owns the running incarnation's context and root. Each start makes a new context with new
/// ports; those of the former incarnation are dead: nothing of it is delivered, its timers and
/// disk jobs never come back, what it sends is dropped.
/// Invariant: once an incarnation has ended, not one of its actors is left.

#include "runtime/node/program.hpp"
#include "runtime/simulation/ports/sim_clock.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace understudy::sim {

class world;
class incarnation;
struct event;

/// Of a node of another cluster that has the same name: see foreign_cluster.hpp.
struct foreign_identity {
  std::string claimed_name;  ///< as it calls itself
  std::string target_node;   ///< whose address its configuration file has from this cluster
};

class node {
 public:
  node(world& sim, std::size_t index, std::string name, node_program program, bool is_member,
       std::optional<foreign_identity> identity = {});
  ~node();

  const std::string& name() const { return name_; }
  node_id id() const { return id_; }
  bool is_member() const { return is_member_; }
  const std::optional<foreign_identity>& foreign() const { return foreign_; }
  const node_program& program() const { return program_; }

  // -- life
  /// Starts a new incarnation on the disk as it is. No effect when it runs; one that was asked to
  /// stop is started once it has.
  void start();
  /// Power loss: at once, the disk's unsynced writes lost, kept or torn, and a job of the executor
  /// cut off in its middle. No effect when it is down.
  void crash();
  /// The process dies (kill -9): as crash, but what was written is kept by the page cache.
  void kill();
  /// Starts it again; a running node is crashed first.
  void restart();
  /// The same with a new, empty disk.
  void restart_empty();
  /// Nothing of the node is scheduled, and what is for it waits (SIGSTOP); clocks go on.
  void pause();
  /// Its loop is at one long piece of work: as pause(), but its pulse says so.
  void stall();
  /// Ends either.
  void resume();
  /// Asks the root to end in order (user_shutdown) and runs until it has. False: it did not
  /// within the limit of virtual time.
  [[nodiscard]] bool stop(duration limit = std::chrono::seconds{10});
  /// Asks the root to end in order and does not wait.
  void request_stop();
  /// The program that upgrade(), and with it the fault of that name, puts in place: another
  /// version, say.
  void set_next_program(node_program next) { next_program_ = std::move(next); }
  /// From the next start on the node runs what upgrade_to() gave; without that, what it ran.
  void upgrade();

  bool running() const { return incarnation_ != nullptr; }
  /// It is down since it lost power: there is no kernel either that would refuse a connection.
  bool powered_off() const { return powered_off_; }
  bool paused() const { return paused_; }
  /// It runs, and was asked to end in order: ways in are closed first, so that no client connects.
  bool stopping() const { return stopping_; }
  /// When its pulse has told last that it is at work, in virtual time; nullopt: not since it
  /// started.
  std::optional<duration> last_busy_heartbeat() const;
  /// How often it was started.
  std::uint64_t start_count() const { return start_count_; }
  /// Why the last incarnation ended by itself or did not start; empty otherwise.
  const std::string& exit_message() const { return exit_message_; }

  // -- inside
  /// The running incarnation's context; null when the node is down.
  const node_ptr& context() const;
  /// The root of the running incarnation; null when the node is down.
  caf::actor root() const;
  /// What can be looked at now; empty when the node is down.
  const std::vector<const inspectable*>& replicas() const;
  /// Starts an actor beside the program's, e.g. a client; it ends with the incarnation.
  caf::actor spawn(const std::function<caf::actor(caf::actor_system&, const node_ptr&)>& factory);
  /// Runs `f` as if an event had come to this node: the way to call into its actors.
  void call(const std::function<void()>& f);
  disk_image& disk() { return *disk_; }
  clock_state& clock() { return clock_; }

  // -- for the world
  std::size_t index() const { return index_; }
  incarnation* current_incarnation() const { return incarnation_.get(); }
  /// Runs `f` and the coordinator, and counts this node's actors.
  void run_iteration(const std::function<void()>& f);
  /// Keeps an event that came while the node was paused.
  void defer(event e);

 private:
  enum class exit_kind { power_loss, process_crash, graceful };

  std::shared_ptr<incarnation> make_incarnation();
  void end_stall();
  void terminate(exit_kind kind);
  void handle_root_exit();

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
  std::shared_ptr<incarnation> incarnation_;
  std::uint64_t start_count_ = 0;
  bool paused_ = false;
  bool powered_off_ = false;
  std::optional<duration> stall_started_at_;  ///< while it is at work
  std::optional<duration> last_busy_heartbeat_;
  bool stopping_ = false;
  bool restart_pending_ = false;
  std::vector<event> deferred_events_;
  std::string exit_message_;
};

}  // namespace understudy::sim
