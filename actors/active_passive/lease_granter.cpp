#include "actors/active_passive/lease_granter.hpp"

#include <chrono>
#include <stdexcept>

namespace understudy::active_passive {

using std::chrono::microseconds;

lease_granter::lease_granter(node_actor& host, group_ptr group, const lease_record& record)
    : host_(host),
      group_(std::move(group)),
      durable_(record),
      ledger_(record.grant, host.now(), group_->timing.lease),
      maintenance_(record.maintenance) {}

void lease_granter::handle_request(message::LeaseRequest::Reader request,
                                   const understudy::sender& from) {
  const grant_request pending{from.reply_address(), {from.epoch, from.node}, request.getRound()};
  const auto requested_lease = microseconds{request.getLeaseMicros()};
  // Reject, because the requester would rely on the lease for longer than this node honors the
  // grant.
  if (requested_lease > group_->timing.lease)
    return send_reply(pending, false, group_->timing.lease);
  // The write in progress may hold a grant to another node, and would not record a grant made now.
  if (writing_) return send_reply(pending, false);
  evaluate(pending);
}

void lease_granter::evaluate(const grant_request& pending) {
  switch (ledger_.evaluate(pending.grant, host_.now())) {
    case rules::grant_decision::granted: return send_reply(pending, true);
    case rules::grant_decision::rejected: return send_reply(pending, false);
    case rules::grant_decision::persist_first:
      unsaved_grant_ = pending.grant;
      waiting_request_ = pending;
      return persist();
  }
}

void lease_granter::handle_release(const understudy::sender& from) {
  ledger_.release({from.epoch, from.node});
}

void lease_granter::persist_epoch(understudy::epoch epoch) {
  if (epoch <= highest_epoch() || (unsaved_grant_ && unsaved_grant_->epoch >= epoch)) return;
  unsaved_grant_ = rules::lease_grant{epoch, host_.node().id};
  persist();
}

void lease_granter::set_maintenance(bool enabled) {
  if (std::exchange(maintenance_, enabled) != enabled) persist();
}

void lease_granter::persist() {
  if (writing_) return;  // on_persisted() starts the next write if necessary.
  writing_ = true;
  lease_record next{durable_.sequence + 1, unsaved_grant_.value_or(durable_.grant), maintenance_};
  host_.run_job(
      lane::log,
      [next, disk = host_.node().ports.disk, directory = group_->directory] {
        return save_lease_record(*disk, directory, next);
      },
      [this, next](const status& saved) { on_persisted(next, saved); });
}

void lease_granter::on_persisted(const lease_record& record, const status& saved) {
  if (!saved) throw std::runtime_error{"cannot write the lease file: " + saved.error().text};
  writing_ = false;
  durable_ = record;
  ledger_.on_persisted(record.grant);
  if (unsaved_grant_ && unsaved_grant_->epoch <= record.grant.epoch) unsaved_grant_.reset();
  if (auto pending = std::exchange(waiting_request_, std::nullopt)) evaluate(*pending);
  if (unsaved_grant_ || maintenance_ != durable_.maintenance) persist();
}

void lease_granter::send_reply(const grant_request& pending, bool granted, duration lease) {
  (void)host_.send_frame<message::LeaseReply>(
      pending.from, pending.grant.epoch, [&](message::LeaseReply::Builder reply) {
        reply.setRound(pending.round);
        reply.setGranted(granted);
        reply.setLeaseMicros(
            static_cast<std::uint64_t>(std::chrono::duration_cast<microseconds>(lease).count()));
        if (granted) return;
        reply.setGrantedEpoch(ledger_.durable_grant().epoch.value);
        reply.setHolder(ledger_.holder(host_.now()).value);
      });
}

}  // namespace understudy::active_passive
