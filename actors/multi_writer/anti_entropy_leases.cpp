// Which disks count for an entry, while leases run (quorum_leases.hpp).
#include "actors/multi_writer/anti_entropy.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>

namespace understudy::multi_writer {

bool anti_entropy::grants(const peer& to, message::SyncStatus::Reader status) {
  return group_.strict && status.getWantsLease() && leases_.grant(to.id, self_.now());
}

/// Updates the part of the peer's vector that counts for a write quorum. `status` must already be
/// merged into `remote.durable_vector`.
void anti_entropy::handle_lease_fields(peer& remote, message::SyncStatus::Reader status) {
  if (status.getSequence() < remote.last_sequence) return;
  remote.last_sequence = status.getSequence();
  if (!status.getUncounted() || mutant(bug::quorum_lease_ignored))
    remote.counted = remote.durable_vector;
  if (remote.id != leases_.holder(self_.now())) return;
  for (auto& each : peers_)
    if (each.uncounted && counts_for(each)) send_status(each);
}

const crdt::version_vector& anti_entropy::counted(const peer& remote) const {
  return group_.strict ? remote.counted : remote.durable_vector;
}

/// On its disk or not: it executes nothing without having seen that.
bool anti_entropy::holder_has(const crdt::dot& entry) const {
  const auto at = std::ranges::find(peers_, leases_.holder(self_.now()), &peer::id);
  return at != peers_.end() &&
         (at->durable_vector.covers(entry) || at->unsynced_vector.covers(entry));
}

/// Whether all that is on this disk does.
bool anti_entropy::counts_for(const peer& remote) const {
  const auto holder = leases_.holder(self_.now());
  if (holder.is_none() || holder == remote.id) return true;
  const auto at = std::ranges::find(peers_, holder, &peer::id);
  if (at == peers_.end()) return false;
  const auto more = store_.durable_vector().difference(at->durable_vector).dots();
  return std::ranges::all_of(more, [this](const auto& last) { return holder_has(last); });
}

bool anti_entropy::local_disk_counts(const crdt::dot& entry) const {
  return leases_.holder(self_.now()).is_none() || holder_has(entry);
}

std::size_t anti_entropy::durable_copy_count(const crdt::dot& entry, bool here) const {
  const auto peers =
      std::ranges::count_if(peers_, [&](const peer& each) { return counted(each).covers(entry); });
  return static_cast<std::size_t>(peers) + (here && local_disk_counts(entry) ? 1 : 0);
}

std::size_t anti_entropy::active_lease_count() const {
  const auto now = self_.now();
  if (!group_.read_lease || leases_.is_contended(now)) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [&](const peer& each) {
    return now < each.leased_until && each.serving && !each.rolled_back && !each.disk_full;
  }));
}

/// What this disk has counts for everybody once the lease of another owner ends.
void anti_entropy::count_again_later() {
  const auto now = self_.now();
  if (leases_.holder(now).is_none() || std::exchange(counts_later_, true)) return;
  self_.after(leases_.granted_until() - now, [this] {
    counts_later_ = false;
    count_again_later();  // the lease may have been renewed
    if (counts_later_) return;
    for (auto& each : peers_)
      if (each.uncounted) {
        status_changed_heartbeat_ = heartbeat_ + 1;  // told again until it is confirmed
        send_status(each);
      }
    callbacks_.on_progress();
  });
}

/// What the log has no entries of any more, or never had, counts as its beginning.
log_index anti_entropy::majority_index() {
  const auto& contents = store_.directory();
  const auto having = std::ranges::count_if(
      peers_, [&](const peer& each) { return counted(each).covers(contents.compacted_vector()); });
  if (static_cast<std::size_t>(having) + 1 < group_.majority()) return majority_index_;
  majority_index_ = std::max(majority_index_, contents.first().previous());
  const auto durable = store_.log().durable_index();
  for (; majority_index_ < contents.last(); majority_index_ = majority_index_.next()) {
    const auto index = majority_index_.next();
    const auto& next = contents.at(index);
    if (!next.none() && durable_copy_count(next.last_dot(), index <= durable) < group_.majority())
      break;
  }
  return majority_index_;
}

bool anti_entropy::has_unacknowledged_writes() {
  return store_.latest_index() >
         (remote_acks_wanted_ ? majority_index() : store_.log().durable_index());
}

}  // namespace understudy::multi_writer
