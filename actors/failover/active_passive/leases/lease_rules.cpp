#include "actors/failover/active_passive/leases/lease_rules.hpp"

#include <algorithm>

namespace understudy::active_passive::rules {

assignment granters_of(const cluster_view& view, std::string_view group) {
  if (view.is_provisional) return {.version = 0};
  return view.assignment_of(group, 0);
}

grant_decision lease_ledger::evaluate(const lease_grant& requested, time_point now,
                                      lease_purpose purpose) {
  // An election needs the promise of its own epoch, which fails if a newer epoch is promised, or
  // the same epoch to another node.
  const auto promise = promise_for(requested);
  if (purpose == lease_purpose::election && promise != requested) return grant_decision::rejected;

  // Only the winner of an election renews, so a renewal in a newer epoch proves that the current
  // grant is over. A grant without a known holder runs to its end, because its epoch may be
  // outdated.
  const bool is_newer_winner =
      purpose == lease_purpose::renewal && requested.epoch > durable_.epoch;
  if (is_newer_winner && !current_.holder.is_none()) expires_at_ = std::min(expires_at_, now);

  // Another node may still rely on the current grant. After a restart, that node is the holder
  // stored on disk.
  if (now < expires_at_ && requested.holder != current_.holder) return grant_decision::rejected;

  // The promise must be on disk before anybody relies on it.
  if (promise != durable_) return grant_decision::persist_first;

  // Grant the lease. A late renewal of an older epoch must not shorten the grant that it replaces.
  if (requested.epoch < current_.epoch) newer_grant_expires_at_ = expires_at_;
  current_ = requested;
  expires_at_ = now + lease_;
  return grant_decision::granted;
}

lease_grant lease_ledger::promise_for(const lease_grant& requested) const {
  if (requested.epoch > durable_.epoch) return requested;
  if (requested.holder == durable_.holder) return durable_;

  // The request has an older epoch than the promise to another node. A renewal gets the next epoch,
  // as if the holder had asked for it.
  return {durable_.epoch.next(), requested.holder};
}

void lease_ledger::on_persisted(const lease_grant& durable) {
  if (durable.epoch > durable_.epoch) durable_ = durable;
}

void lease_ledger::release(const lease_grant& grant) {
  // Normally this ends the grant at once, because `newer_grant_expires_at_` is in the past. If a
  // late renewal has replaced a grant in a newer epoch, that grant runs to its end.
  if (grant == current_) expires_at_ = newer_grant_expires_at_;
}

std::uint64_t lease_tally::start_round(time_point now, const assignment& granters) {
  // Remember when the round began, because the lease counts from then, however late the grants are.
  ++round_;
  auto& started = rounds_[round_];
  started = {now, granters.replicas.size(), {}};
  for (const auto each : granters.replicas) started.missing.emplace(each, granters.since(each));

  // Forget the oldest round, whose replies will be ignored.
  if (rounds_.size() > rounds_max) rounds_.erase(rounds_.begin());
  return round_;
}

bool lease_tally::record_grant(std::uint64_t number, node_id granter, std::uint64_t since) {
  const auto it = rounds_.find(number);
  if (it == rounds_.end()) return false;
  auto& answered = it->second;
  answered.missing.erase({granter, since});

  // A majority has granted once fewer than half of the granters are missing.
  if (2 * answered.missing.size() >= answered.granter_count) return false;

  // An older round may complete after a newer one, and must not shorten the lease.
  held_until_ = std::max(held_until_, answered.started_at + hold_time_);
  return true;
}

}  // namespace understudy::active_passive::rules
