#include "actors/cluster/metadata/placement/move_steps.hpp"

#include <algorithm>
#include <utility>

namespace understudy::metadata {

namespace {

/// Returns `row` with the version `version`, and without the data of nodes that it no longer lists.
assignment with_version(assignment row, std::uint64_t version) {
  row.version = version;
  std::erase_if(row.added_at, [&](const auto& each) { return !row.involves(each.first); });
  return row;
}

/// Replaces the leaving replica by the joining node, at the same rank.
assignment switched(assignment row) {
  row.step = move_phase::switching;
  row.previous = row.replicas;
  row.replicas.insert(std::ranges::find(row.replicas, row.leaving), row.joining.begin(),
                      row.joining.end());
  if (std::erase(row.replicas, row.leaving) > 0) row.retiring.push_back(row.leaving);
  return row;
}

/// Returns `row` with its move ended. The retiring nodes stay, unless the caller drops them.
assignment without_move(assignment row) {
  row.step = move_phase::none;
  row.joining.clear();
  row.leaving = {};
  row.previous.clear();
  row.joining_disk = 0;
  row.joining_memory = 0;
  row.surviving_disk = 0;
  row.is_reversal = false;
  return row;
}

/// Returns the report in which `node` has completed its part, or null. None matches any node.
const move_report* completion_by(std::span<const move_report> reports, node_id node) {
  const auto found = std::ranges::find_if(reports, [node](const move_report& each) {
    return each.is_done && (node.is_none() || each.node == node);
  });
  return found == reports.end() ? nullptr : &*found;
}

// -- Raft

/// Ends the step `frozen` of a forced recovery, by choosing the log from which the group restarts.
///
/// That is the log with the highest last epoch, and then index. By Raft's election restriction, it
/// has every entry that any survivor has committed. A replica without a usable log, such as a
/// witness, reports no disk id, and starts empty.
std::optional<assignment> keep_best_log(assignment row, std::span<const move_report> reports,
                                        std::uint64_t version) {
  const move_report* best = nullptr;
  // The choice needs the report of every replica, because a missing one may have the best log.
  for (const auto node : row.replicas) {
    const auto* own = completion_by(reports, node);
    if (own == nullptr) return std::nullopt;
    if (own->disk_id == 0)
      row.added_at[node] = version;
    else if (best == nullptr || std::pair{own->last_epoch, own->progress} >
                                    std::pair{best->last_epoch, best->progress})
      best = own;
  }
  if (best == nullptr) return std::nullopt;

  // The group restarts from that one replica, and all others join it.
  row.step = move_phase::switching;
  row.previous = {best->node};
  row.joining = row.replicas;
  std::erase(row.joining, best->node);
  row.surviving_disk = best->disk_id;
  return row;
}

std::optional<assignment> advance_raft(assignment row, std::span<const move_report> reports,
                                       std::uint64_t version) {
  if (row.step == move_phase::frozen) return keep_best_log(std::move(row), reports, version);
  // Only the leader reports, once it has committed the new members.
  if (!row.is_moving() || completion_by(reports, {}) == nullptr) return std::nullopt;
  row.retiring.clear();
  row.is_bootstrapped = true;
  return without_move(std::move(row));
}

/// Turns the move around. The leader may have committed the new members already, without having
/// reported it, so the move cannot simply be dropped.
assignment cancel_raft(assignment row) {
  std::swap(row.replicas, row.previous);
  std::swap(row.joining, row.retiring);
  row.leaving = row.retiring.empty() ? node_id{} : row.retiring.front();
  row.is_reversal = !row.is_reversal;
  return row;
}

// -- Multi-writer

std::optional<assignment> advance_multi_writer(assignment row,
                                               std::span<const move_report> reports) {
  const auto has_completed = [&](node_id node) { return completion_by(reports, node); };
  // A forced recovery ends once any replica has started. In a switch, a report is about the switch.
  const bool may_end_recovery = row.is_recovering() && row.step != move_phase::switching;
  if (may_end_recovery && std::ranges::any_of(row.replicas, has_completed)) {
    row.is_bootstrapped = true;
    return row;
  }

  // After the move, each retiring replica is dropped once it has handed over its entries.
  if (!row.is_moving()) {
    const auto dropped = std::erase_if(row.retiring, has_completed);
    if (dropped == 0) return std::nullopt;
    return row;
  }
  // The joining node ends a step. Any remaining replica ends the switch of a removal.
  const auto report = std::ranges::find_if(reports, [&](const move_report& each) {
    return each.is_done &&
           (row.joining.empty() ? row.has_replica(each.node) : each.node == row.joining.front());
  });
  if (report == reports.end()) return std::nullopt;
  row.is_bootstrapped = true;
  if (row.step == move_phase::switching) return without_move(std::move(row));
  row.joining_disk = report->disk_id;
  return switched(std::move(row));
}

/// Ends a multi-writer move early, or returns nullopt if the move must go on.
///
/// - Before the switch, the joining node is simply dropped.
/// - The switch itself cannot be undone. If d has replaced a among a, b and c, then b and d may
///   have acknowledged a write, and a read from a and c would miss that write. So d stays a
///   replica, is treated as if it had lost its disk, and can be replaced by a further move. This is
///   safe because b or c has each write that a majority acknowledged before the switch.
/// - If a was the only replica, there is no such b or c, and the move must go on.
/// - A move that only removes a replica begins with its switch, and must go on too.
std::optional<assignment> cancel_multi_writer(assignment row) {
  const bool is_removal = row.joining.empty();
  if (row.step == move_phase::switching && (is_removal || row.replicas.size() == 1))
    return std::nullopt;
  return without_move(std::move(row));
}

// -- Leases

/// Returns true if a majority of the replicas has completed its part.
bool is_completed_by_majority(const assignment& row, std::span<const move_report> reports) {
  const auto has_completed = [&](node_id node) { return completion_by(reports, node) != nullptr; };
  return 2 * std::ranges::count_if(row.replicas, has_completed) > std::ssize(row.replicas);
}

std::optional<assignment> advance_lease(assignment row, std::span<const move_report> reports) {
  if (!row.is_moving()) return std::nullopt;

  // The joining node ends a step. A removal has none, and needs a majority of the granters.
  const auto* joined = row.joining.empty() ? nullptr : completion_by(reports, row.joining[0]);
  const bool is_step_complete =
      row.joining.empty() ? is_completed_by_majority(row, reports) : joined != nullptr;
  if (!is_step_complete) return std::nullopt;
  if (row.step == move_phase::copying) {
    row.joining_disk = joined->disk_id;
    return switched(std::move(row));
  }
  row.retiring.clear();
  return without_move(std::move(row));
}

/// After the switch from a to d, d may have granted a lease of which a knows nothing. The
/// cancellation is then a move from d back to a, in which a learns the newest grants like any
/// joining node (promise_merge.hpp). A move that only removes a cannot be reversed in this way: a
/// would ask only the remaining granters, which may not have learned the newest grant yet.
std::optional<assignment> cancel_lease(assignment row, std::uint64_t version) {
  if (row.step == move_phase::copying) return without_move(std::move(row));
  if (row.joining.empty()) return std::nullopt;
  std::swap(row.replicas, row.previous);
  std::swap(row.joining, row.retiring);
  row.leaving = row.retiring.front();
  row.joining_disk = 0;
  for (const auto each : row.joining) row.added_at[each] = version;
  return row;
}

}  // namespace

std::optional<assignment> begin_move(move_protocol protocol, const assignment& current, node_id add,
                                     node_id remove, std::uint64_t version) {
  // A partition has one move at a time, and never loses its last replica.
  if (current.is_moving() || current.involves(add)) return std::nullopt;
  if (!remove.is_none() && !current.has_replica(remove)) return std::nullopt;
  if (add.is_none() && (remove.is_none() || current.replicas.size() == 1)) return std::nullopt;
  auto next = current;
  next.leaving = remove;
  if (!add.is_none()) {
    next.joining = {add};
    next.added_at[add] = version;
  }

  // Raft copies the records by its own means, and a removal copies nothing. Both begin with the
  // switch.
  next.step = move_phase::copying;
  if (protocol == move_protocol::consensus || add.is_none()) next = switched(std::move(next));
  return with_version(std::move(next), version);
}

std::optional<assignment> advance_move(move_protocol protocol, const assignment& current,
                                       std::span<const move_report> reports,
                                       std::uint64_t version) {
  std::optional<assignment> next;
  if (protocol == move_protocol::consensus)
    next = advance_raft(current, reports, version);
  else if (protocol == move_protocol::merge)
    next = advance_multi_writer(current, reports);
  else
    next = advance_lease(current, reports);
  if (!next) return std::nullopt;
  return with_version(std::move(*next), version);
}

bool is_still_copying(move_protocol protocol, const assignment& current) {
  if (protocol != move_protocol::consensus) return current.step == move_phase::copying;
  // A Raft move has no step `copying`. A move back and a recovery are not the planner's moves.
  return !current.joining.empty() && !current.is_reversal && current.surviving_disk == 0;
}

std::optional<assignment> drop_joining_node(assignment current, node_id node,
                                            std::uint64_t version) {
  if (current.replicas.size() == 1) return std::nullopt;
  std::erase(current.joining, node);
  std::erase(current.replicas, node);
  current.retiring.push_back(node);
  return with_version(std::move(current), version);
}

assignment retarget_move(assignment current, node_id lost, std::uint64_t version) {
  const auto kept = std::exchange(current.leaving, lost);
  std::ranges::replace(current.replicas, lost, kept);
  std::ranges::replace(current.retiring, kept, lost);
  return with_version(std::move(current), version);
}

std::optional<assignment> cancel_move(move_protocol protocol, const assignment& current,
                                      std::uint64_t version) {
  if (!current.is_moving() || current.step == move_phase::frozen) return std::nullopt;
  std::optional<assignment> next;
  if (protocol == move_protocol::consensus)
    next = cancel_raft(current);
  else if (protocol == move_protocol::merge)
    next = cancel_multi_writer(current);
  else
    next = cancel_lease(current, version);
  if (!next) return std::nullopt;
  return with_version(std::move(*next), version);
}

}  // namespace understudy::metadata
