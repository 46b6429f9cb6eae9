// The simulation calls check_replica() for each replica that an event has changed. In this file,
// `view` is what the replica reports now, `previous` is what the checker has kept from its last
// check of that replica, and `group` is what it knows about all replicas of the partition. A digest
// is a hash, which stands in for an entry or for a set of records.
#include "actors/testkit/cluster_invariants.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// Convergence is checked for every state below this number of applied entries, for every second
/// state below twice this number, and so on.
constexpr std::uint64_t full_check_entries = 200;

/// A running node is checked more often than this interval. A longer gap means that the node was
/// paused.
constexpr duration check_interval_max = std::chrono::milliseconds{50};

}  // namespace

std::optional<std::string> cluster_invariants::check_replica(const std::string& node,
                                                             std::uint64_t start_count,
                                                             const inspectable& replica,
                                                             duration time, bool paused) {
  const auto view = replica.view();
  auto& group = group_of(view.service);
  auto& previous = replica_at(group, node);

  // Only leader-leader and leaderless replicas report a digest of their entries.
  if (view.entries_digest != 0) return check_convergence(group, previous, view, replica);

  // The commit index may be lower after a restart, so a reopened replica starts a new record.
  if (previous.start_count != start_count || previous.opened_at != view.opened_at)
    previous = {.node = node,
                .start_count = start_count,
                .opened_at = view.opened_at,
                .epoch = view.epoch,
                .commit = view.commit_index,
                .checked_at = time};

  // While the replica runs, its epoch and its commit index never decrease.
  if (view.epoch < previous.epoch)
    return "the replica's epoch went back from " + std::to_string(previous.epoch.value) + " to " +
           std::to_string(view.epoch.value);
  if (view.commit_index < previous.commit)
    return "the replica's commit went back from " + std::to_string(previous.commit.value) + " to " +
           std::to_string(view.commit_index.value);
  previous.epoch = view.epoch;

  // Remember the voters, which last_known_voters() also reports while this node is down.
  const auto voters = view.members.first(view.voters);
  if (!std::ranges::equal(previous.voters, voters))
    previous.voters.assign(voters.begin(), voters.end());

  // Each epoch has one leader, and a deposed leader steps down in time.
  if (view.role == "leader")
    if (auto violation = check_leader(group, node, view)) return violation;
  // A paused node handles no events, but a test client can still cause a check of it. The leader
  // cannot step down while it is paused, so this time must not count against it.
  if (paused) previous.checked_at = time;
  if (auto violation = check_stale_leader(group, previous, view, time)) return violation;

  // Compare the newly committed entries with those of the other replicas.
  if (view.commit_index <= previous.commit) return std::nullopt;
  return check_entries(group, previous, replica, view.commit_index);
}

std::optional<std::string> cluster_invariants::check_convergence(group_state& group,
                                                                 replica_state& previous,
                                                                 const inspected_replica& view,
                                                                 const inspectable& replica) {
  // A merging replica already holds records whose entries it does not count as applied yet, so its
  // records cannot be compared.
  if (view.role == "merging") return std::nullopt;

  // The last check has covered this set of entries.
  if (previous.entries == view.entries_digest) return std::nullopt;
  previous.entries = view.entries_digest;

  // Computing a state digest reads all records, so only a sample of states is checked. The sample
  // depends only on the entries, so all replicas check the same states.
  const auto sample_period = view.applied_index.value / full_check_entries + 1;
  if ((view.entries_digest >> 1) % sample_period != 0) return std::nullopt;

  // The first replica that reaches this set of entries defines the expected records.
  const auto digest = replica.state_digest();
  const auto expected = group.state_digests.emplace(view.entries_digest, digest).first->second;
  if (digest == expected) return std::nullopt;
  return "divergence: another replica held different records after applying the same entries";
}

std::optional<std::string> cluster_invariants::check_leader(group_state& group,
                                                            const std::string& node,
                                                            const inspected_replica& view) {
  // The first node that is seen to lead an epoch is the only one that may ever lead it.
  const auto known = group.leaders.find(view.epoch);
  if (known == group.leaders.end()) {
    if (view.elected_after_loss) discard_lost_entries(group, view);
    group.leaders.emplace(view.epoch, node);
    return std::nullopt;
  }
  if (known->second == node) return std::nullopt;
  return "epoch " + std::to_string(view.epoch.value) + " has two leaders, this one and " +
         known->second;
}

std::optional<std::string> cluster_invariants::check_stale_leader(const group_state& group,
                                                                  replica_state& previous,
                                                                  const inspected_replica& view,
                                                                  duration time) const {
  // A long gap between two checks was a pause, during which the leader could not step down.
  const auto elapsed = std::min(time - previous.checked_at, check_interval_max);
  previous.checked_at = time;

  const bool is_stale = view.role == "leader" && view.epoch < group.leaders.rbegin()->first;
  previous.stale_leader_time = is_stale ? previous.stale_leader_time + elapsed : duration{0};
  if (previous.stale_leader_time <= stale_leader_max_) return std::nullopt;
  return "stale leader: the replica leads epoch " + std::to_string(view.epoch.value) + " while " +
         group.leaders.rbegin()->second + " leads epoch " +
         std::to_string(group.leaders.rbegin()->first.value);
}

/// Forgets the committed entries that a power loss has legitimately destroyed, so that the new
/// `leader` may commit other entries at their indexes.
///
/// The leader has needed the votes of all voters, and each of them has voted after its last
/// restart. The leader therefore has every entry that some voter still has committed, and those
/// entries must survive. An entry that only a learner has kept is lost.
void cluster_invariants::discard_lost_entries(group_state& group, const inspected_replica& leader) {
  log_index surviving_commit;
  for (const auto& replica : group.replicas)
    if (std::ranges::count(leader.members.first(leader.voters), node_id_of(replica.node)) > 0)
      surviving_commit = std::max(surviving_commit, replica.commit);
  if (group.entry_digests.size() > surviving_commit.value)
    group.entry_digests.resize(surviving_commit.value);
}

std::optional<std::string> cluster_invariants::check_entries(group_state& group,
                                                             replica_state& previous,
                                                             const inspectable& replica,
                                                             log_index commit) {
  if (group.entry_digests.size() < commit.value) group.entry_digests.resize(commit.value, 0);
  while (previous.commit < commit) {
    previous.commit = previous.commit.next();

    // Timestamps never decrease along the log.
    const auto entry_ms = replica.entry_time_ms(previous.commit).value_or(previous.last_entry_ms);
    if (entry_ms < previous.last_entry_ms)
      return "entry " + std::to_string(previous.commit.value) +
             " has an earlier timestamp than the previous entry";
    previous.last_entry_ms = entry_ms;

    // The first replica that reports an entry defines the expected digest at its index.
    const auto digest = replica.entry_digest(previous.commit);
    if (!digest) continue;
    auto& known = group.entry_digests[previous.commit.value - 1];
    if (known == 0) known = *digest;
    if (known != *digest)
      return "entry " + std::to_string(previous.commit.value) +
             " is not what another replica has committed there";
  }
  return std::nullopt;
}

std::optional<leadership> cluster_invariants::latest_leadership(std::string_view service) const {
  const auto* group = find(service);
  if (group == nullptr || group->leaders.empty()) return std::nullopt;
  const auto& [epoch, node] = *group->leaders.rbegin();
  return leadership{epoch, node};
}

std::string cluster_invariants::leader_in(std::string_view service, understudy::epoch term) const {
  const auto* group = find(service);
  return group != nullptr && group->leaders.contains(term) ? group->leaders.at(term) : "";
}

log_index cluster_invariants::commit_index(std::string_view service) const {
  const auto* group = find(service);
  return {group == nullptr ? 0 : group->entry_digests.size()};
}

std::vector<std::vector<node_id>> cluster_invariants::last_known_voters(
    std::string_view service) const {
  std::vector<std::vector<node_id>> voter_sets;
  if (const auto* group = find(service))
    for (const auto& replica : group->replicas) voter_sets.push_back(replica.voters);
  return voter_sets;
}

const cluster_invariants::group_state* cluster_invariants::find(std::string_view service) const {
  for (const auto& group : groups_)
    if (group.service == service) return &group;
  return nullptr;
}

cluster_invariants::group_state& cluster_invariants::group_of(std::string_view service) {
  for (auto& group : groups_)
    if (group.service == service) return group;
  groups_.emplace_back().service = service;
  return groups_.back();
}

cluster_invariants::replica_state& cluster_invariants::replica_at(group_state& group,
                                                                  const std::string& node) {
  for (auto& replica : group.replicas)
    if (replica.node == node) return replica;
  group.replicas.emplace_back().node = node;
  return group.replicas.back();
}

}  // namespace understudy
