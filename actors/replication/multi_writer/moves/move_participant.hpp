#pragma once
/// The part of one multi-writer replica in a move, which adds a node to a partition, removes a
/// node, or both. Runs inside the replica's actor. move_rules.hpp defines the terms.
///
/// Anti-entropy carries all data, because joining and retiring nodes are ordinary peers. The
/// participant only observes the peers (peer_table.hpp), decides when the node has completed the
/// current step (move_rules.hpp), and repeats that result to the controller with report_move().
/// All durable state is in the assignment and in the log, so a restart repeats the current step.

#include "actors/replication/multi_writer/conflicts/lost_write_tracker.hpp"
#include "actors/replication/multi_writer/moves/move_rules.hpp"
#include "actors/replication/replica/catch_up_tracker.hpp"
#include "runtime/node/controller_client.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy::multi_writer {

class move_participant {
 public:
  move_participant(node_actor& self, const group& replica_group, store& local_store,
                   const peer_table& peers, const lost_write_tracker& lost_writes)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        peers_(peers),
        lost_writes_(lost_writes) {}

  /// Advances the current step, and reports the progress if a report is due. Call on each
  /// heartbeat. `snapshot_bytes` is the size of the snapshot that has arrived so far.
  void tick(std::uint64_t snapshot_bytes);
  /// Starts the step of the group's new assignment.
  void on_assignment_changed() { step_ = {}; }
  /// Records that a client has sent a request. A retiring replica stays for the client's retries.
  void record_request() { last_request_at_ = self_.now(); }

  /// Returns true if this node has just become a replica by a move, does not count toward quorums
  /// yet, and still has the directory into which it copied the records. has_merged() then decides
  /// when the node counts. With any other new directory, the node catches up as after the loss of a
  /// disk.
  bool is_switching_in() const;
  /// Returns true if this node has copied enough from the previous replicas to count toward
  /// quorums.
  bool has_merged() const;

 private:
  /// The state of the step under one assignment version.
  struct step_state {
    /// See replica_entries::at_adoption. A retiring replica hands over these entries.
    std::optional<crdt::version_vector> local_entries = {};
    catch_up_tracker<crdt::version_vector> copy = {};
    std::optional<time_point> handed_over_at = {};
    bool is_done = false;  ///< The newest result.
    time_point next_report_at{};
  };

  std::optional<move_report> advance();
  move_report copy_records();
  move_report merge_with_previous() const;
  move_report spread_earlier_writes();
  move_report hand_over();
  bool awaits_lost_writes();
  std::vector<replica_entries> known_peers() const;
  std::string waiting_for(const std::vector<node_id>& nodes) const;

  node_actor& self_;
  const group& group_;
  store& store_;
  const peer_table& peers_;
  const lost_write_tracker& lost_writes_;
  step_state step_;
  std::optional<time_point> last_request_at_;
  bool is_drawing_id_ = false;  ///< True while a new directory id is being written.
};

}  // namespace understudy::multi_writer
