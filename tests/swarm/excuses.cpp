#include "tests/swarm/excuses.hpp"

#include "actors/replication/replica/partition_files.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/simulation/incarnation.hpp"
#include "runtime/simulation/machine/sim_file.hpp"

#include "messages/request.capnp.h"

namespace understudy::swarm {
namespace {

/// The usual time of a sync on a simulated disk, with a margin.
constexpr duration usual_sync_time = std::chrono::microseconds{300};

/// Returns how many nodes of the smallest majority of `voters` store the records.
std::size_t copies_in_majority(std::span<const node_id> voters, const cluster_view& view) {
  if (voters.empty()) return SIZE_MAX;
  const auto witnesses = std::ranges::count_if(
      voters, [&](node_id each) { return view.find(each) && view.find(each)->is_witness; });
  return static_cast<std::size_t>(std::max(std::ssize(voters) / 2 + 1 - witnesses, 1L));
}

/// Keeps only the newest time of each `end`, so that a group that cannot commit adds no samples.
void add_log_end(std::deque<std::pair<duration, log_index>>& log_ends, duration time,
                 log_index end) {
  if (!log_ends.empty() && log_ends.back().second == end) log_ends.pop_back();
  log_ends.emplace_back(time, end);
}

/// Drops the times up to the newest one whose entries are all `committed`, and returns that time.
std::optional<duration> take_committed(std::deque<std::pair<duration, log_index>>& log_ends,
                                       log_index committed) {
  std::optional<duration> newest;
  for (const auto& [time, end] : log_ends)
    if (end <= committed && !committed.is_none()) newest = time;
  if (newest) std::erase_if(log_ends, [&](const auto& each) { return each.first <= *newest; });
  return newest;
}

/// Drops the times up to `limit`, and returns the newest of them.
std::optional<duration> take_until(std::deque<duration>& times, duration limit) {
  std::optional<duration> newest;
  for (; !times.empty() && times.front() <= limit; times.pop_front()) newest = times.front();
  return newest;
}

}  // namespace

std::string group_of_file(std::string_view path) {
  constexpr std::string_view label = "/partitions/";
  std::string group{path.substr(0, path.find('/'))};
  if (const auto at = path.find(label); at != path.npos) {
    path.remove_prefix(at + label.size());
    group.append("/").append(path.substr(0, path.find('/')));
  }
  return group;
}

// -- Watching the replicas

excuses::excuses(simulation& world, duration period,
                 std::function<duration(const std::string&)> sync_interval_of)
    : world_(world), period_(period), sync_interval_of_(std::move(sync_interval_of)) {
  world.network().set_observer([this](const sim::frame_event& sent) {
    if (sent.type == capnp::typeId<message::SubmitBatch>())
      forwarded_[sent.to][sent.receiver].insert(sent.sent_at);
  });
}

excuses::~excuses() {
  world_.network().set_observer({});
}

void excuses::observe(const cluster_view& view) {
  std::map<std::string_view, replica_states> running;
  for (const auto& name : world_.nodes())
    for (const auto* replica : world_.node(name).replicas()) {
      const auto state = replica->view();
      running[state.service].emplace(name, state);
    }
  for (const auto& [service, placement] : view.placements) {
    if (placement.is_lease() || service == metadata_group_name) continue;
    const auto count = static_cast<std::uint32_t>(placement.partitions.size());
    for (std::uint32_t i = 0; i < count; ++i) {
      const auto name = group_name(service, {i, count});
      auto& group = groups_[name];
      if (group.service.empty()) group.key = replica_key(service, {i, count});
      group.service = service;
      group.partition = {i, count};
      group.is_raft = placement.has_total_order();
      follow_assignment(group, placement.partitions[i], view, running[name]);
      look_for_copies(group, running[name]);
      look_for_sync(group, view, running[name]);
    }
  }
}

void excuses::follow_assignment(group_history& group, const assignment& row,
                                const cluster_view& view, const replica_states& running) {
  const auto now = world_.now();
  if (row.recoveries != group.row.recoveries) {
    // A recovery also gives up the silent nodes on a lost node's host, whose disks may be intact.
    duration kept_until{};
    for (const auto& [node, replica] : group.replicas)
      if (replica.is_complete && group.row.has_replica(node_id_of(node)) &&
          view.find(node_id_of(node)) != nullptr)
        kept_until = std::max(kept_until, replica.safe_until);
    group.losses.push_back({{}, loss_cause::recovery, kept_until, now});
  }
  // A node that is removed without a drain takes its own writes along. If it is cut off, it still
  // acknowledges `async` writes after the controller has stopped waiting for them.
  for (const auto& [node, replica] : group.replicas) {
    const auto id = node_id_of(node);
    const bool is_abandoned =
        !row.involves(id) && view.find(id) && (group.row.involves(id) || running.contains(node)) &&
        view.find(id)->membership == node_membership::leaving &&
        world_.timeline().count("hand_over_abandoned service=" + group.service + " peer=" + node);
    if (is_abandoned || (group.row.involves(id) && !view.find(id) && row != group.row))
      add_to(group, node, loss_cause::disk, duration{});
  }
  // A replica that has handed over deletes its files, which may have held the second copy.
  if (!group.is_raft && std::ranges::any_of(group.row.involved_nodes(),
                                            [&](node_id each) { return !row.involves(each); }))
    for (auto& [node, replica] : group.replicas) {
      replica.shared_until = replica.safe_until;
      replica.awaiting_disks.clear();
    }
  if (row != group.row) {
    // A new replica was not among those that were in sync at these times.
    if (row.involved_nodes() != group.row.involved_nodes()) group.awaiting_disks.clear();
    group.row = row;
  }
  group.quorum_copies = std::min({group.quorum_copies, copies_in_majority(row.replicas, view),
                                  copies_in_majority(row.previous, view)});
  for (const auto& [node, state] : running)
    group.quorum_copies =
        std::min(group.quorum_copies, copies_in_majority(state.members.first(state.voters), view));
  for (const auto& node : world_.nodes())
    if (running.contains(node) || (row.involves(node_id_of(node)) && world_.node(node).running()))
      group.replicas.try_emplace(node, replica_history{group.safe_until}).first->second.last_seen =
          now;
}

/// Returns true if the disk of `node` syncs what the node has written within a period.
bool excuses::is_working(const std::string& node) const {
  auto& host = world_.node(node);
  return !host.paused() && !host.disk().hanging() &&
         usual_sync_time * host.disk().slowdown() <= period_;
}

void excuses::look_for_copies(group_history& group, const replica_states& running) {
  const auto now = world_.now();
  std::set<std::string> working;
  for (const auto& each : running)
    if (is_working(each.first)) working.insert(each.first);
  if (!std::ranges::includes(working, group.working)) {
    group.awaiting_disks.clear();
    for (auto& each : group.replicas) each.second.awaiting_disks.clear();
  }
  group.working = std::move(working);
  for (const auto& each : running)
    if (sync_interval_of_(group.service) > duration{})
      look_into_cache(group, each.first, group.replicas.at(each.first));
  if (may_delay_sync(group)) return;
  for (const auto& [name, state] : running) {
    auto& replica = group.replicas.at(name);
    if (const auto time = take_until(replica.awaiting_disks, synced_until(group)))
      replica.shared_until = *time;
    if (group.is_raft) add_log_end(replica.log_ends, now, state.last_index);
    if (const auto time = take_committed(replica.log_ends, state.commit_index))
      replica.awaiting_disks.push_back(*time);
    if (!group.is_raft &&
        std::ranges::any_of(group.working, [&, &name = name, &state = state](const auto& other) {
          return other != name && group.row.involves(node_id_of(other)) &&
                 running.at(other).entries_digest == state.entries_digest;
        }))
      replica.awaiting_disks.push_back(now);
  }
}

/// Looks into the page cache of `node`, to find out which writes a power failure would spare.
void excuses::look_into_cache(const group_history& group, const std::string& node,
                              replica_history& replica) {
  const auto& disk = world_.node(node).disk();
  decltype(replica.unsynced) unsynced;
  bool has_log = false;
  for (const auto* pattern : {"", "/leaders", "/replicas"}) {
    const auto directory = log_directory_of(group.service + pattern, group.partition);
    if (!disk.is_directory(directory)) continue;
    has_log = true;
    for (const auto& name : disk.list(directory))
      if (const auto file = disk.find(directory + "/" + name);
          file && name.ends_with(".log") && !file->pending.empty())
        unsynced.emplace(name, file->pending.front().offset);
  }
  if (!has_log || std::ranges::any_of(replica.unsynced,
                                      [&](const auto& each) { return unsynced.contains(each); }))
    return;
  replica.synced_until = unsynced.empty() ? world_.now() : replica.unsynced_at;
  replica.unsynced = std::move(unsynced);
  replica.unsynced_at = world_.now();
}

/// Returns true if handlers may be holding up the timer that syncs a replica of `group`.
bool excuses::may_delay_sync(const group_history& group) const {
  return sync_interval_of_(group.service) > duration{} &&
         std::ranges::any_of(group.working, [this](const auto& node) {
           return world_.node(node).current_incarnation()->busy_until >= world_.now();
         });
}

/// Returns the time up to which the working replicas of `group` have synced what they had applied.
duration excuses::synced_until(const group_history& group) const {
  return world_.now() - sync_interval_of_(group.service) - period_ / 2;
}

void excuses::look_for_sync(group_history& group, const cluster_view& view,
                            const replica_states& running) {
  const bool has_all =
      !running.empty() && std::ranges::all_of(group.row.involved_nodes(), [&](node_id each) {
        return view.find(each) && running.contains(view.find(each)->name);
      });
  if (!has_all) return group.awaiting_disks.clear();
  const bool is_delayed = may_delay_sync(group);
  if (const auto time =
          take_until(group.awaiting_disks, is_delayed ? duration{} : synced_until(group))) {
    group.safe_until = *time;
    for (const auto& [name, state] : running) {
      auto& replica = group.replicas.at(name);
      replica.safe_until = *time;
      replica.shared_until = std::max(replica.shared_until, *time);
      replica.is_complete = !state.witness;
    }
  }
  log_index longest, committed{UINT64_MAX};
  std::set<std::uint64_t> digests;
  for (const auto& [name, state] : running) {
    longest = std::max(longest, state.last_index);
    committed = std::min(committed, state.commit_index);
    digests.insert(state.entries_digest);
  }
  // Raft's followers learn of a commit later, so a busy group is in sync only with an earlier time.
  if (group.is_raft) add_log_end(group.log_ends, world_.now(), longest);
  auto in_sync = take_committed(group.log_ends, committed);
  if (!group.is_raft && digests.size() == 1) in_sync = world_.now();
  if (!in_sync) return;
  group.in_sync_at.push_back(*in_sync);
  if (group.working.size() == running.size() && !is_delayed)
    group.awaiting_disks.push_back(*in_sync);
}

// -- Losses

void excuses::on_start(const std::string& node) {
  started_at_[node] = world_.now();
  for (auto& [name, group] : groups_) {
    if (group.row.involves(node_id_of(node)) && group.replicas.contains(node))
      group.replicas.at(node).last_seen = world_.now();
    for (auto& each : group.losses)
      if (each.node == node && each.until == duration::max()) each.until = world_.now();
  }
}

void excuses::add(const std::string& node, loss_cause cause, std::optional<duration> length,
                  std::string_view path) {
  const auto owner = group_of_file(path);
  const bool is_shared = path.empty() || path.starts_with("_redo");
  for (auto& [name, group] : groups_)
    if ((name == owner || is_shared) && group.replicas.contains(node) &&
        (cause != loss_cause::cache || sync_interval_of_(group.service) > duration{}))
      add_to(group, node, cause, length);
}

void excuses::add_to(group_history& group, const std::string& node, loss_cause cause,
                     std::optional<duration> length) {
  auto& replica = group.replicas.at(node);
  auto until = std::min(world_.now(), replica.last_seen + period_);
  if (length != duration{} && group.row.involves(node_id_of(node)))
    until = length ? world_.now() + *length : duration::max();
  group.losses.push_back({node, cause, replica.safe_until, until,
                          cause == loss_cause::machine ? replica.safe_until : replica.shared_until,
                          world_.now()});
  if (auto& added = group.losses.back(); cause == loss_cause::cache) {
    added.from = std::max(added.from, replica.synced_until);
    added.alone_from = std::max(added.alone_from, replica.synced_until);
  }
  if (cause != loss_cause::cache) replica.is_complete = false;
  group.awaiting_disks.clear();
  group.log_ends.clear();
  for (auto& [name, other] : group.replicas) {
    other.log_ends.clear();
    other.awaiting_disks.clear();
    // The lost copy may have been the second one.
    if (cause != loss_cause::cache) other.shared_until = other.safe_until;
  }
}

void excuses::add_hidden_rollback(const std::string& node, duration time) {
  for (auto& [name, group] : groups_) {
    if (!group.replicas.contains(node)) continue;
    add_to(group, node, loss_cause::unnoticed, duration{});
    // A write that the node has acknowledged earlier is in the image.
    group.losses.back().from = std::max(group.losses.back().from, time);
  }
}

void excuses::withdraw_unnoticed(const std::string& node, std::string_view path) {
  if (const auto group = groups_.find(group_of_file(path)); group != groups_.end())
    std::erase_if(group->second.losses, [&](const auto& each) {
      return each.node == node && each.cause == loss_cause::unnoticed &&
             each.recorded_at == started_at_[node];
    });
}

void excuses::add_journal_gap(const std::string& group) {
  groups_[group].journal_gap_at = world_.now();
}

// -- Questions

std::vector<excuses::loss_window> excuses::losses_during(const write_span& write) const {
  std::vector<loss_window> found;
  if (const auto group = groups_.find(write.group); group != groups_.end())
    for (const auto& each : group->second.losses)
      if (each.from <= write.until && write.from <= each.until) found.push_back(each);
  return found;
}

bool excuses::may_have_executed(const std::string& node, const write_span& write) const {
  if (node.empty() || write.node.empty() || write.node == node) return true;
  const auto received = forwarded_.find(world_.node(node).index());
  if (received == forwarded_.end()) return false;
  return std::ranges::any_of(received->second, [&](const auto& each) {
    const auto& [receiver, times] = each;
    const auto first = times.lower_bound(write.from);
    // A client that coordinates its writes does not send them to the partition's usual actor.
    return first != times.end() && *first <= write.until &&
           std::ranges::none_of(groups_, [&, &receiver = receiver](const auto& other) {
             return other.second.key == receiver && other.first != write.group;
           });
  });
}

bool excuses::may_lose(const write_span& write) const {
  using enum loss_cause;
  const auto losses = losses_during(write);
  if (losses.empty()) return false;
  if (write.level == acknowledgement::async &&
      std::ranges::any_of(losses,
                          [&](const auto& each) { return each.alone_from <= write.until; }) &&
      std::ranges::any_of(losses,
                          [&](const auto& each) { return may_have_executed(each.node, write); }))
    return true;
  const auto& group = groups_.at(write.group);
  const auto has = [&](loss_cause cause) {
    return std::ranges::count(losses, cause, &loss_window::cause) > 0;
  };
  // Raft elects a leader without the write if a single voter denies having stored it.
  if (has(recovery) || (group.is_raft && has(unnoticed))) return true;
  std::set<std::string> nodes;
  for (const auto& each : losses) nodes.insert(each.node);
  if (nodes.size() < group.quorum_copies) return false;
  return group.is_raft
             ? has(cache) && world_.coverage().count(coverage_point::majority_lost_power) > 0
             : has(cache) || has(machine) || has(unnoticed);
}

bool excuses::may_miss(const write_span& write) const {
  return may_lose(write) || std::ranges::any_of(losses_during(write), [&](const auto& each) {
           return !groups_.at(write.group).is_raft &&
                  (each.cause != loss_cause::disk || write.level == acknowledgement::async);
         });
}

bool excuses::may_omit(const write_span& write) const {
  const auto group = groups_.find(write.group);
  // A node journals a conflict only some time after the group is in sync.
  return group != groups_.end() && (group->second.journal_gap_at >= write.from ||
                                    !losses_during({write.group, write.from}).empty());
}

bool excuses::had_replicated(const std::string& group, duration time, duration start,
                             duration end) const {
  if (!groups_.contains(group)) return false;
  const auto& history = groups_.at(group);
  const auto later = std::ranges::upper_bound(history.in_sync_at, start);
  if (later == history.in_sync_at.begin() || later[-1] <= time) return false;
  return losses_during({group, later[-1], end}).empty();
}

bool excuses::trusts_any_majority(const std::string& group) const {
  const auto found = groups_.find(group);
  if (found == groups_.end() || found->second.safe_until == duration{}) return false;
  // A replica that has lost unsynced entries counts again once the leader has admitted it.
  return std::ranges::none_of(found->second.losses, [&](const auto& each) {
    return each.until > found->second.safe_until - 20 * period_;
  });
}

}  // namespace understudy::swarm
