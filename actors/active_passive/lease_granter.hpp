#pragma once
/// Grants leases on one node, and keeps what it promised. Part of the seat, so it outlives each
/// role.
///
/// Answers LeaseRequest and LeaseRelease. While a promise is being written nothing is granted.
/// Errors: a promise that cannot be written throws: the seat ends and is started anew from what the
/// disk holds.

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
  /// Keeps an epoch that this node uses without a lease, so that it uses it only once.
  void persist_epoch(understudy::epoch epoch);
  void set_maintenance(bool enabled);

  understudy::epoch highest_epoch() const { return durable_.grant.epoch; }
  bool in_maintenance() const { return maintenance_; }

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
  lease_record durable_;  ///< durable
  rules::lease_ledger ledger_;
  bool maintenance_;
  bool writing_ = false;
  std::optional<rules::lease_grant> unsaved_grant_;  ///< to be written
  std::optional<grant_request> waiting_request_;     ///< for what is being written
};

}  // namespace understudy::active_passive
