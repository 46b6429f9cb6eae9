// Which disks count for an entry, while leases run (leases.hpp).
#include "actors/multi_writer/exchange.hpp"
#include "runtime/mutants.hpp"

#include <algorithm>

namespace us::multi_writer {

bool exchange::grants(const peer& to, message::ReplicaHas::Reader has) {
  return group_.strict && has.getWantsLease() && leases_.grant(to.id, self_.now());
}

/// `of.has` has grown by this message.
void exchange::heed_lease(peer& of, message::ReplicaHas::Reader has) {
  if (has.getNumber() < of.number) return;
  of.number = has.getNumber();
  if (!has.getUncounted() || mutant(bug::quorum_lease_ignored)) of.counted = of.has;
  if (of.id != leases_.holder(self_.now())) return;
  for (auto& each : peers_)
    if (each.uncounted && counts_for(each)) tell(each);
}

const crdt::version_vector& exchange::counted(const peer& of) const {
  return group_.strict ? of.counted : of.has;
}

/// On its disk or not: it executes nothing without having seen that.
bool exchange::holder_has(const crdt::dot& entry) const {
  const auto at = std::ranges::find(peers_, leases_.holder(self_.now()), &peer::id);
  return at != peers_.end() && (at->has.covers(entry) || at->received.covers(entry));
}

/// Whether all that is on this disk does.
bool exchange::counts_for(const peer& who) const {
  const auto holder = leases_.holder(self_.now());
  if (holder.none() || holder == who.id) return true;
  const auto at = std::ranges::find(peers_, holder, &peer::id);
  if (at == peers_.end()) return false;
  const auto more = store_.on_disk().difference(at->has).dots();
  return std::ranges::all_of(more, [this](const auto& last) { return holder_has(last); });
}

bool exchange::counts_here(const crdt::dot& entry) const {
  return leases_.holder(self_.now()).none() || holder_has(entry);
}

std::size_t exchange::holders(const crdt::dot& entry, bool here) const {
  const auto others =
      std::ranges::count_if(peers_, [&](const peer& each) { return counted(each).covers(entry); });
  return static_cast<std::size_t>(others) + (here && counts_here(entry) ? 1 : 0);
}

std::size_t exchange::leases() const {
  const auto now = self_.now();
  if (!group_.read_lease || leases_.contested(now)) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(peers_, [&](const peer& each) {
    return now < each.leased_until && each.serves && !each.went_back && !each.full;
  }));
}

/// What this disk has counts for everybody once the lease of another owner ends.
void exchange::count_again_later() {
  const auto now = self_.now();
  if (leases_.holder(now).none() || std::exchange(counts_later_, true)) return;
  self_.after(leases_.granted_until() - now, [this] {
    counts_later_ = false;
    count_again_later();  // it may have been granted anew
    if (counts_later_) return;
    for (auto& each : peers_)
      if (each.uncounted) {
        changed_ = heartbeat_ + 1;  // told again until it is confirmed
        tell(each);
      }
    calls_.heard();
  });
}

/// What the log has no entries of any more, or never had, counts as its beginning.
log_index exchange::on_majority() {
  const auto& contents = store_.contents();
  const auto having = std::ranges::count_if(
      peers_, [&](const peer& each) { return counted(each).covers(contents.missing()); });
  if (static_cast<std::size_t>(having) + 1 < group_.majority()) return on_majority_;
  on_majority_ = std::max(on_majority_, contents.first().previous());
  const auto durable = store_.log().durable_index();
  for (; on_majority_ < contents.last(); on_majority_ = on_majority_.next()) {
    const auto index = on_majority_.next();
    const auto& next = contents.at(index);
    if (!next.none() && holders(next.end(), index <= durable) < group_.majority()) break;
  }
  return on_majority_;
}

bool exchange::writing() {
  return store_.latest() > (others_wanted_ ? on_majority() : store_.log().durable_index());
}

}  // namespace us::multi_writer
