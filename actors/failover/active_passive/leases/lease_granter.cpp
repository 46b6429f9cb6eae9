// The path of a lease request:
// 1. handle_request() rejects what can be rejected at once.
// 2. evaluate() asks the ledger (lease_rules.hpp). A renewal for the same holder is granted here.
// 3. A new holder or epoch is a new *promise*, which must be on disk before the reply. persist(),
//    write() and attempt_write() store it, off the event loop.
// 4. on_persisted() evaluates the waiting request again, and this time replies.
//
// A *merge* learns the promises of the other granters (granter_sync.hpp), and adopt() stores its
// result by the same write path. A *nonce* identifies one start of the requesting process.
#include "actors/failover/active_passive/leases/lease_granter.hpp"

#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace understudy::active_passive {

using std::chrono::microseconds;

lease_granter::lease_granter(node_actor& host, group_ptr group, const lease_record& record,
                             std::function<void()> on_change)
    : host_(host),
      group_(std::move(group)),
      durable_(record),
      ledger_(record.grant, host.now(), group_->timing.lease),
      maintenance_(record.maintenance),
      on_change_(std::move(on_change)) {}

bool lease_granter::follow(const cluster_view& view) {
  // A merge is needed only if the group uses a lease, and its granters can change. They can change
  // only if the cluster view has an assignment for the group.
  const bool needed_merge = needs_merge_;
  needs_merge_ = group_->safety == safety::lease && view.generation() > 0 &&
                 view.find_assignment(group_->name, 0) != nullptr;

  auto next = rules::granters_of(view, group_->name);
  // The first assignment of a new group may equal the default that the granter has assumed so far.
  // That still counts as a change, because the granter must now merge.
  if (next == granters_ && needs_merge_ == needed_merge) return false;
  granters_ = std::move(next);
  return true;
}

bool lease_granter::counts() const {
  const auto self = host_.node().id;
  const bool is_granter =
      granters_.has_replica(self) || std::ranges::count(granters_.previous, self) > 0;

  // `durable_.since` is the assignment version for which the node has merged. If the node was
  // removed and added again later, the versions differ, and it must merge again.
  const bool has_merged = !needs_merge_ || durable_.since == granters_.since(self);
  return is_granter && has_merged;
}

void lease_granter::handle_request(message::LeaseRequest::Reader request,
                                   const understudy::sender& from) {
  const grant_request pending{
      from.reply_address(),
      {from.epoch, from.node},
      request.getNonce(),
      request.getRound(),
      request.getAssignmentVersion(),
      request.getRenewal() ? rules::lease_purpose::renewal : rules::lease_purpose::election};
  const auto requested_lease = microseconds{request.getLeaseMicros()};

  // Reject, because the requester would rely on the lease for longer than this node honors the
  // grant.
  if (requested_lease > group_->timing.lease) {
    send_reply(pending, /*granted=*/false, group_->timing.lease);
    return;
  }

  // The write in progress may hold a grant to another node, and would not record a grant made now.
  if (unsaved_grant_) {
    send_reply(pending, /*granted=*/false);
    return;
  }
  evaluate(pending);
}

/// Grants or rejects `pending`, or starts the write after which it is evaluated again.
void lease_granter::evaluate(const grant_request& pending) {
  // A requester with an older assignment would count its majority among the wrong nodes.
  const bool is_outdated = pending.assignment_version < granters_.version;
  if (is_outdated || !counts()) {
    send_reply(pending, /*granted=*/false);
    return;
  }

  // A promise that came from a merge names a node, but no process. Bind it to the first process of
  // that node that asks.
  if (!promised_nonce_ && pending.grant.holder == ledger_.durable_grant().holder)
    promised_nonce_ = pending.nonce;

  // An epoch elects only the process that it was promised to. Suppose that b and c elect node a in
  // epoch 2, which the full disk of node a cannot record. After a restart, node a campaigns in
  // epoch 2 again. If it won, two activations would have the same fencing token.
  const bool is_repeated_election =
      pending.purpose == rules::lease_purpose::election && pending.grant == ledger_.durable_grant();
  if (is_repeated_election && pending.nonce != promised_nonce_) {
    send_reply(pending, /*granted=*/false);
    return;
  }

  switch (ledger_.evaluate(pending.grant, host_.now(), pending.purpose)) {
    case rules::grant_decision::granted: send_reply(pending, /*granted=*/true); break;
    case rules::grant_decision::rejected: send_reply(pending, /*granted=*/false); break;
    case rules::grant_decision::persist_first:
      // A new promise must survive a restart, so the reply waits for the disk (on_persisted()).
      unsaved_grant_ = ledger_.promise_for(pending.grant);
      promised_nonce_ = pending.nonce;
      waiting_request_ = pending;
      persist();
      break;
  }
}

void lease_granter::handle_release(const understudy::sender& from) {
  ledger_.release({from.epoch, from.node});
}

void lease_granter::handle_query(message::PromiseQuery::Reader query,
                                 const understudy::sender& from) {
  // A reply also vouches that this granter rejects requests of older assignments
  // (promise_merge.hpp).
  if (query.getAssignmentVersion() != granters_.version) return;
  (void)host_.send_frame<message::PromiseReply>(from.reply_address(), durable_.grant.epoch,
                                                [&](message::PromiseReply::Builder reply) {
                                                  reply.setNonce(query.getNonce());
                                                  reply.setAskedNanos(query.getAskedNanos());
                                                  reply.setHolder(durable_.grant.holder.value);
                                                  reply.setCounts(counts());
                                                });
}

void lease_granter::adopt(const rules::lease_grant& promise, earlier_leases earlier) {
  auto next = durable_;
  next.grant = promise;
  unsaved_grant_ = promise;
  next.since = granters_.since(host_.node().id);
  write(next, earlier);
}

bool lease_granter::covers(const rules::lease_grant& promise) const {
  return durable_.grant == promise || durable_.grant.epoch > promise.epoch;
}

void lease_granter::cover(const rules::lease_grant& promise) {
  if (writing_ || covers(promise)) return;
  // Store the next epoch without a holder, which rules out all epochs up to that of `promise`.
  // Storing `promise` itself would be wrong, because this granter may have a running grant to
  // another node. promise_merge::agreed_promise() takes a stored holder as proof that no such grant
  // exists.
  unsaved_grant_ = rules::lease_grant{promise.epoch.next(), {}};
  persist();
}

void lease_granter::create_disk_id() {
  if (writing_ || durable_.disk_id != 0) return;
  auto next = durable_;
  next.disk_id = host_.node().ports.random->next() | 1;  // 0 would mean that there is no id.
  write(next);
}

void lease_granter::persist_epoch(understudy::epoch epoch) {
  const bool is_being_saved = unsaved_grant_ && unsaved_grant_->epoch >= epoch;
  if (epoch <= durable_.grant.epoch || is_being_saved) return;
  unsaved_grant_ = rules::lease_grant{epoch, host_.node().id};
  persist();
}

void lease_granter::set_maintenance(bool enabled) {
  if (maintenance_ == enabled) return;
  maintenance_ = enabled;
  persist();
}

void lease_granter::persist() {
  if (writing_) return;  // on_persisted() starts the next write if necessary.
  auto next = durable_;
  next.grant = unsaved_grant_.value_or(durable_.grant);
  write(next);
}

/// Starts to write `next` to the lease file. `adoption` is set if `next` holds the result of a
/// merge.
void lease_granter::write(lease_record next, std::optional<earlier_leases> adoption) {
  ensure(!writing_);
  writing_ = true;
  ++next.sequence;
  next.maintenance = maintenance_;
  attempt_write(next, adoption);

  // A disk that hangs returns no error, so a timer reports it.
  host_.after(group_->timing.write_time_max, [this, sequence = next.sequence] {
    if (durable_.sequence < sequence && disk_error_.empty())
      set_disk_error("the disk does not respond");
  });
}

void lease_granter::attempt_write(const lease_record& record,
                                  std::optional<earlier_leases> adoption) {
  host_.run_on_lane(
      lane::log,
      [record, disk = host_.node().ports.disk, directory = group_->directory] {
        return save_lease_record(*disk, directory, record);
      },
      [this, record, adoption](const status& saved) {
        if (saved) {
          on_persisted(record, adoption);
          return;
        }

        // The record may have reached the disk in spite of the error, so no other may take its
        // place.
        set_disk_error(saved.error().text);
        host_.after(group_->timing.lease,
                    [this, record, adoption] { attempt_write(record, adoption); });
      });
}

void lease_granter::set_disk_error(std::string error) {
  disk_error_ = std::move(error);
  on_change_();
}

void lease_granter::on_persisted(const lease_record& record,
                                 std::optional<earlier_leases> adoption) {
  writing_ = false;
  durable_ = record;

  // The result of a merge replaces the ledger. As after a restart, its holder is protected for one
  // lease duration, unless the merge has waited for that long already.
  if (adoption) {
    ledger_ = {record.grant, host_.now(), group_->timing.lease};
    promised_nonce_.reset();
  }
  if (adoption == earlier_leases::expired) ledger_.release(record.grant);
  ledger_.on_persisted(record.grant);

  // Answer the request that has waited, and write whatever has changed meanwhile.
  if (unsaved_grant_ && unsaved_grant_->epoch <= record.grant.epoch) unsaved_grant_.reset();
  const auto pending = std::exchange(waiting_request_, std::nullopt);
  if (pending) evaluate(*pending);
  if (unsaved_grant_ || maintenance_ != durable_.maintenance) persist();
  set_disk_error({});
}

/// Sends the LeaseReply. `lease` is nonzero only if the request has asked for too long a lease, and
/// is then this granter's own duration.
void lease_granter::send_reply(const grant_request& pending, bool granted, duration lease) {
  (void)host_.send_frame<message::LeaseReply>(
      pending.from, pending.grant.epoch, [&](message::LeaseReply::Builder reply) {
        reply.setRound(pending.round);
        reply.setGranted(granted);
        reply.setLeaseMicros(
            static_cast<std::uint64_t>(std::chrono::duration_cast<microseconds>(lease).count()));
        if (granted) {
          reply.setSince(granters_.since(host_.node().id));
          return;
        }

        // A rejection tells the candidate whether to wait, to ask again or to give up.
        reply.setGrantedEpoch(ledger_.durable_grant().epoch.value);
        reply.setHolder(ledger_.holder(host_.now()).value);
        reply.setWriting(unsaved_grant_ && disk_error_.empty());
      });
}

}  // namespace understudy::active_passive
