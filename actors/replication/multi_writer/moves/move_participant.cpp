// A move replaces the replica a by the node d in three steps. For each step, the controller
// publishes a new version of the assignment, the list of the partition's nodes. Entries flow
// between all nodes, but a node accepts an answer for a quorum only from a peer that has the same
// version. move_rules.hpp defines the terms.
//
// | step         | replicas | ends when                                                         |
// |--------------|----------|-------------------------------------------------------------------|
// | 1. Copy      | a b c    | d is close to the replicas, and reports the id of its directory   |
// | 2. Switch    | b c d    | that directory has merged with at least half of a, b and c        |
// | 3. Hand over | b c d    | a majority of the replicas has all entries of a                   |
//
// Nodes learn of the switch at different times, so a may still use the old replicas while c already
// uses the new replicas. A read under the new version nevertheless sees every write that a majority
// acknowledges under the old version:
// - If the read quorum contains d, then d has completed step 2. It has copied the entries of two of
//   a, b and c, after these two had adopted the new version.
// - Otherwise the read quorum is b and c, which are themselves two of a, b and c with the new
//   version.
//
// In both cases, one of the two nodes has each write of the old version. No further write can reach
// a majority under the old version, because at most one of its three replicas still follows it.
//
// A move that only adds a node has no step 3. A move that only removes a node has no step 1, and
// its step 2 copies the earlier writes to a majority of the remaining replicas.
#include "actors/replication/multi_writer/moves/move_participant.hpp"

#include "actors/replication/multi_writer/reporting.hpp"
#include "runtime/node/limits/disk_limit.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

/// How long a retiring replica waits for its conflicts to be decided, which needs all replicas.
constexpr duration lost_writes_wait_max = std::chrono::seconds{5};
/// A client retries a request after at most six election timeouts (attempt_history.hpp).
constexpr int retry_window_election_timeouts = 8;

/// Returns the report of a step that is not complete. tick() adds the partition.
move_report waiting(std::string reason, std::uint8_t percent = 100) {
  return {.group = {}, .percent = percent, .detail = std::move(reason)};
}

/// Returns the report of a complete step. Only the copy names a directory.
move_report completed(std::uint64_t directory_id = 0) {
  return {.group = {}, .is_done = true, .disk_id = directory_id, .percent = 100};
}

/// Returns the share of the entries of `all` that `some` covers, from 0 to 99.
std::uint8_t percent_of(crdt::version_vector some, const crdt::version_vector& all) {
  some.intersect(all);
  return static_cast<std::uint8_t>(100 * entry_count(some) / (entry_count(all) + 1));
}

}  // namespace

void move_participant::tick(std::uint64_t snapshot_bytes) {
  auto next = advance();
  if (!next) return;
  // Report a change of the result at once, and otherwise repeat the report with each heartbeat.
  const bool is_news = next->is_done != step_.is_done;
  step_.is_done = next->is_done;
  if (!is_news && self_.now() < step_.next_report_at) return;
  step_.next_report_at = self_.now() + self_.node().timing.heartbeat;

  // The version lets the controller ignore a report about an earlier step.
  next->group = group_.service.name();
  next->partition = group_.partition.index;
  next->assignment_version = group_.assignment.version;
  next->progress = snapshot_bytes + entry_count(store_.log().durable_vector());
  report_move(self_.node(), std::move(*next));
}

/// Returns nullopt if the move needs nothing from this node.
std::optional<move_report> move_participant::advance() {
  const auto& nodes = group_.assignment;
  const auto role = role_in(nodes, self_.node().id);
  if (role == replica_role::joining) return copy_records();
  if (role == replica_role::retiring) return hand_over();

  // A forced recovery accepts one loss of data. Report its end, or the replicas would also start
  // empty after the next loss, of which the operator knows nothing. That must not wait for the
  // rebuild, during which the partition may have a single copy for hours.
  if (nodes.step != move_phase::switching) {
    if (nodes.is_recovering() && store_.log().is_durably_initialized()) return completed();
    return std::nullopt;
  }

  // In the switch, the new replica does the work. If the move adds none, all replicas do.
  if (nodes.joining.empty()) return spread_earlier_writes();
  if (nodes.joining.front() == self_.node().id) return merge_with_previous();
  return std::nullopt;
}

// -- 1. Copy

/// Lets the joining node catch up before any quorum depends on it. Safety does not need this step,
/// but the partition is one replica short from the switch until the merge, and the copy keeps that
/// time short. A switch cannot be undone, so the step also waits until enough replicas for the
/// merge are reachable.
move_report move_participant::copy_records() {
  // The report names this directory, so it needs an id (see is_switching_in()).
  auto& log = store_.log();
  if (log.directory_id() == 0 && !is_drawing_id_) {
    is_drawing_id_ = true;
    log.draw_directory_id(*self_.node().ports.random, [this] { is_drawing_id_ = false; });
  }

  // The target is everything that the reachable replicas have stored.
  crdt::version_vector wanted;
  std::size_t sources = 0;
  for (const auto& each : known_peers()) {
    if (!group_.assignment.has_replica(each.node)) continue;
    wanted.merge(each.durable);
    ++sources;
  }

  const auto percent = percent_of(log.durable_vector(), wanted);
  if (sources < intersecting_count(group_.replicas().size()))
    return waiting(waiting_for(group_.replicas()), percent);
  if (log.is_full() || self_.node().disk_space->is_exhausted())
    return waiting("the disk of " + self_.node().name + " is full", percent);

  // A busy partition never stands still, so the tracker decides when the copy is close enough.
  step_.copy.update(wanted, self_.now(), [&](const crdt::version_vector& target) {
    return log.durable_vector().covers(target);
  });
  if (!step_.copy.is_caught_up() || is_drawing_id_) return waiting("copying the records", percent);
  return completed(log.directory_id());
}

// -- 2. Switch

/// Merging with half of the previous replicas yields the earlier writes, but not the writes that d
/// itself has acknowledged since the switch. Suppose that d has merged, b and d acknowledge the
/// write x, and d then loses its disk. If the empty directory counted after merging with a and c,
/// which never saw x, a read from c and d would miss x.
///
/// The assignment therefore names the id of the directory that has completed step 1, and only that
/// directory may begin to count after such a merge. The empty directory has another id, and so has
/// to catch up like any replica that has lost its disk.
bool move_participant::is_switching_in() const {
  const auto& nodes = group_.assignment;
  const auto& log = store_.log();
  if (nodes.step != move_phase::switching || log.is_initialized()) return false;
  return std::ranges::count(nodes.joining, self_.node().id) > 0 &&
         log.directory_id() == nodes.joining_disk;
}

bool move_participant::has_merged() const {
  return has_merged_with_previous(group_.assignment, store_.log().durable_vector(), known_peers());
}

move_report move_participant::merge_with_previous() const {
  // The replica writes this mark once has_merged() is true (replica_core::try_start_serving()).
  if (store_.log().is_durably_initialized()) return completed();
  return waiting(waiting_for(group_.assignment.previous));
}

/// The switch of a move that only removes a node. See are_earlier_writes_on_majority().
move_report move_participant::spread_earlier_writes() {
  const auto& log = store_.log();
  auto known = known_peers();
  // The local replica counts like its peers: only with an initialized directory.
  if (!log.is_initialized()) {
    step_.local_entries.reset();
  } else {
    if (!step_.local_entries) step_.local_entries = log.durable_vector();
    known.push_back({self_.node().id, *step_.local_entries, log.durable_vector()});
  }
  if (are_earlier_writes_on_majority(group_.assignment, known)) return completed();
  return waiting(waiting_for(group_.replicas()));
}

// -- 3. Hand over

/// Keeps the removed replica until its data may be deleted. With W=1, this replica may have the
/// only copy of an acknowledged write, so a majority of the new replicas must first store its
/// entries. One sample of the entries is enough: the replica no longer executes requests, so any
/// later entry comes from another node, which has its own copy.
move_report move_participant::hand_over() {
  if (!step_.local_entries) step_.local_entries = store_.records().applied();

  // A damaged log may hold further writes that exist nowhere else.
  if (!lost_writes_.salvage().is_finished()) return waiting("checking for a damaged log");
  step_.local_entries->merge(lost_writes_.salvage().salvaged_vector());
  if (!is_on_majority(group_.assignment, *step_.local_entries, known_peers()))
    return waiting(waiting_for(group_.replicas()));

  // Only this replica knows the outcomes of its requests, so it stays for their retries.
  const auto retry_window =
      retry_window_election_timeouts * self_.node().timing.election_timeout_min;
  if (last_request_at_ && self_.now() - *last_request_at_ < retry_window)
    return waiting("finishing requests");
  if (awaits_lost_writes()) return waiting("checking for lost writes");
  return completed();
}

/// Returns true while the replica should stay in order to record its lost writes. If a write of
/// this node loses a conflict, no other node adds that write to the loss journal
/// (lost_write_tracker.hpp). A conflict is decided only with all replicas, so the wait is bounded:
/// an unreachable replica must not block the move.
bool move_participant::awaits_lost_writes() {
  if (step_.is_done || lost_writes_.has_decided(*step_.local_entries)) return false;

  // The wait counts only from the time when this replica has the entries that a decision needs.
  const bool is_catching_up =
      !peers_.summarize().caught_up_with_reachable && !store_.log().is_full();
  if (!step_.handed_over_at || is_catching_up) step_.handed_over_at = self_.now();
  if (self_.now() - *step_.handed_over_at < lost_writes_wait_max) return true;

  if (const auto records = lost_writes_.unresolved_count(); records > 0)
    self_.node().ports.log->write(
        severity::event,
        fmt::format("{} gives up its replica of {} while {} records have an unresolved conflict: "
                    "the loss journal may omit lost writes",
                    self_.node().name, group_.name(), records));
  return false;
}

// -- The state of the peers

std::vector<replica_entries> move_participant::known_peers() const {
  std::vector<replica_entries> known;
  for (const auto& each : peers_.all())
    if (peers_.is_trusted(each) && !each.rolled_back && each.adoption_vector)
      known.push_back({each.id, *each.adoption_vector, each.durable_vector});
  return known;
}

/// Names those of `nodes` that do not take part, for the operator.
std::string move_participant::waiting_for(const std::vector<node_id>& nodes) const {
  auto missing = nodes;
  std::erase(missing, self_.node().id);
  for (const auto& each : known_peers()) std::erase(missing, each.node);
  if (missing.empty()) return "exchanging entries with the other replicas";
  return fmt::format("waiting for the replicas on {}",
                     fmt::join(names_of(self_.node(), missing), ", "));
}

}  // namespace understudy::multi_writer
