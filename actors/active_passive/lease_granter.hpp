#pragma once
/// Grants leases on one node of an active-passive group and persists the grants. The granter
/// outlives the node's role changes, because its owner is the role supervisor, the actor that
/// starts each role.
///
/// The granter handles LeaseRequest and LeaseRelease, and sends LeaseReply. Requests are rejected
/// while the lease file is being written. A write error throws an exception, after which the role
/// supervisor restarts from the state on disk.

#include <understudy/actor.hpp>

#include "actors/active_passive/group.hpp"
#include "actors/active_passive/lease_file.hpp"

#include <optional>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

class lease_granter {
 public:
  lease_granter(node_actor& host, group_ptr group, const lease_record& record);

  void handle_request(message::LeaseRequest::Reader request, const understudy::sender& from);
  void handle_release(const understudy::sender& from);
  /// Persists an epoch in which this node becomes active without a lease, so that the node does not
  /// reuse the epoch after a restart.
  void persist_epoch(understudy::epoch epoch);
  void set_maintenance(bool enabled);

  understudy::epoch highest_epoch() const { return durable_.grant.epoch; }

 private:
  struct grant_request {
    understudy::address from;
    rules::lease_grant grant;
    std::uint64_t round;
  };

  void evaluate(const grant_request& pending);
  void send_reply(const grant_request& pending, bool granted, duration lease = {});
  void persist();
  void on_persisted(const lease_record& record, const status& saved);

  node_actor& host_;
  group_ptr group_;
  lease_record durable_;  ///< The lease record that was last synced to disk.
  rules::lease_ledger ledger_;
  bool maintenance_;
  bool writing_ = false;
  /// A lease grant that has not been synced to the lease file yet.
  std::optional<rules::lease_grant> unsaved_grant_;
  /// The lease request whose reply waits until the current write of the lease file completes.
  std::optional<grant_request> waiting_request_;
};

}  // namespace understudy::active_passive
