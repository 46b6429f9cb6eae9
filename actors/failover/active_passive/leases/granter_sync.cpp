// The owner calls tick() once per heartbeat, which takes the next of these steps:
// 1. A node that is about to join stores a random *disk id* in its lease file. The assignment then
//    names that id, so the node can tell later whether it still has the same file.
// 2. start_merge() chooses the granters to ask, and send_queries() asks them.
// 3. handle_reply() collects their promises, and finish_merge_if_possible() stores the result.
// 4. report() tells the controller what the node is waiting for, or that it is done.
//
// A granter *counts* once it has merged and may grant leases. It *covers* a promise if it will
// elect no other node in that epoch, and no node in an older one (lease_granter.hpp).
#include "actors/failover/active_passive/leases/granter_sync.hpp"

#include "runtime/node/controller_client.hpp"

#include <algorithm>
#include <utility>

namespace understudy::active_passive {

granter_sync::granter_sync(node_actor& host, group_ptr group, lease_granter& granter)
    : host_(host),
      group_(std::move(group)),
      granter_(granter),
      nonce_(host.node().ports.random->next()),
      started_at_(host.now()) {}

bool granter_sync::is_joining() const {
  return std::ranges::count(granters().joining, host_.node().id) > 0;
}

/// Returns true if this node is joining and has not lost its lease file since it became a granter.
/// It then has forgotten no grant of its own, and only needs to ask the previous granters. The file
/// proves that if it is from an earlier time as a granter, or has the id that the assignment names.
///
/// Suppose that d replaces a among a, b and c, grants a lease together with b, and loses its disk.
/// Replies from a and c would not reveal that lease, so d must also ask the current granters.
bool granter_sync::is_first_merge() const {
  const auto& stored = granter_.durable_record();
  const bool was_granter_before = stored.since != 0;
  const bool is_named_disk = stored.disk_id != 0 && stored.disk_id == granters().joining_disk;
  return is_joining() && (was_granter_before || is_named_disk);
}

bool granter_sync::tick() {
  const bool is_granter = granters().has_replica(host_.node().id);
  const bool is_removal = granters().is_moving() && granters().joining.empty();
  if (!is_granter && !is_joining()) return false;

  // A joining node first needs an id for its lease file, by which the assignment will name it.
  if (!is_granter) granter_.create_disk_id();

  // Merge if the granter does not count yet, or if another granter is being removed. Start no merge
  // during a write of the lease file: that write may store the result of the last merge, after
  // which the granter counts.
  const bool awaits_removal = is_removal && !merged_ && group_->safety == safety::lease;
  const bool must_merge = is_granter && (!granter_.counts() || awaits_removal);
  if (!must_merge) merge_.reset();
  if (must_merge && !merge_ && !granter_.is_writing()) start_merge();
  if (merge_) send_queries();

  // After the merge for a removal, store the result, and tell the controller how far the node is.
  if (merged_) granter_.cover(*merged_);
  if (is_joining() || is_removal) report();
  return must_merge || is_joining() || is_removal;
}

void granter_sync::start_merge() {
  // Ask the granters from before a move. Ask the current ones too if this node may have forgotten
  // grants of its own.
  std::vector<std::vector<node_id>> sources;
  if (!granters().previous.empty()) sources.push_back(granters().previous);
  if (!granter_.counts() && !is_first_merge()) sources.push_back(granters().replicas);
  if (sources.empty()) return;
  const auto& timing = group_->timing;
  merge_.emplace(std::move(sources), timing.lease,
                 rules::hold_time(timing.lease, timing.drift_ppm));
}

void granter_sync::send_queries() {
  const auto& node = host_.node();
  for (const auto each : merge_->sources())
    (void)host_.send_frame<message::PromiseQuery>(
        {each, group_->supervisor_key}, {}, [&](message::PromiseQuery::Builder query) {
          query.setAssignmentVersion(granters().version);
          query.setNonce(nonce_);
          // The reply repeats this time, from which the merge knows the age of the reply.
          query.setAskedNanos((host_.now() - started_at_) / std::chrono::nanoseconds{1});
        });

  // A merge normally takes about one lease duration. Log once if it takes much longer.
  constexpr int slow_merge_leases = 5;
  const bool is_slow = host_.now() - started_at_ > group_->timing.lease * slow_merge_leases;
  if (!is_slow || granter_.counts() || has_logged_wait_) return;
  has_logged_wait_ = true;
  node.ports.log->write(severity::event, group_->name + ": " + node.name +
                                             " cannot grant leases yet: " + describe_wait());
}

void granter_sync::handle_reply(message::PromiseReply::Reader reply,
                                const understudy::sender& from) {
  // Drop a reply to an earlier merge, and one with a time at which this merge cannot have asked.
  if (!merge_ || reply.getNonce() != nonce_) return;
  const std::chrono::nanoseconds asked{reply.getAskedNanos()};
  if (asked < duration{0} || asked > host_.now() - started_at_) return;

  rules::lease_grant promise{from.epoch, {reply.getHolder()}};
  merge_->record(from.node, {started_at_ + asked, reply.getCounts(), promise}, host_.now());

  // The result of a merge is written to the lease file, which takes one write at a time.
  if (!granter_.is_writing()) finish_merge_if_possible();
}

void granter_sync::finish_merge_if_possible() {
  // A merge can have two results. `agreed` exists as soon as enough granters report the same
  // promise. `highest` exists only after all earlier leases have expired.
  const auto agreed = merge_->agreed_promise(host_.now());
  const auto highest = merge_->highest_promise(granter_.durable_record().grant, host_.now());
  if (granter_.counts()) {
    // The merge is for a removal. The granter keeps granting, and tick() stores the result.
    if (!highest) return;
    merged_ = agreed.value_or(*highest);
  } else if (highest) {
    // The granter has waited for all earlier leases to expire.
    granter_.adopt(*highest, lease_granter::earlier_leases::expired);
  } else if (agreed && is_first_merge()) {
    // The sources agree on the holder, so a joining granter can skip the wait.
    granter_.adopt(*agreed, lease_granter::earlier_leases::may_be_valid);
  } else {
    return;
  }
  merge_.reset();
}

void granter_sync::report() {
  auto detail = describe_wait();
  report_move(host_.node(), {.group = group_->name,
                             .assignment_version = granters().version,
                             .is_done = detail.empty(),
                             .disk_id = granter_.durable_record().disk_id,
                             .detail = std::move(detail)});
}

/// Returns what the node is waiting for, or an empty string if the node has completed its part.
std::string granter_sync::describe_wait() const {
  const auto& node = host_.node();
  constexpr auto writing = "the lease file is being written";

  // Before the switch to the new granters, a joining node only has to store its disk id.
  if (!granters().has_replica(node.id))
    return granter_.durable_record().disk_id == 0 ? writing : "";

  // A merge waits first for replies, and then for time to pass.
  if (merge_) {
    std::string names;
    for (const auto each : merge_->silent_sources(host_.now()))
      names += (names.empty() ? "" : ", ") + node.name_of(each);
    return merge_->has_started_wait() || names.empty() ? "earlier leases have not expired yet"
                                                       : "no reply from the granters " + names;
  }

  // The result of the merge must be on disk.
  if (!granter_.counts()) return writing;
  const bool is_removal = granters().joining.empty() && group_->safety == safety::lease;
  const bool has_stored_merge = merged_ && granter_.covers(*merged_);
  if (is_removal && !has_stored_merge) return writing;

  // A leaving granter that is active must hand over first.
  // With a selector, the active node need not be a granter.
  const auto holder = granter_.current_holder();
  const bool is_holder_leaving = !holder.is_none() && holder == granters().leaving;
  if (is_holder_leaving && group_->selector_name.empty())
    return node.name_of(holder) + " has not handed over yet";
  return {};
}

}  // namespace understudy::active_passive
