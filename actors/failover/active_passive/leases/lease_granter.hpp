#pragma once
/// Grants leases on one node of an active-passive group and persists the grants. The granter
/// outlives the node's role changes, because its owner is the role supervisor, the actor that
/// starts each role.
///
/// The granter handles LeaseRequest, LeaseRelease and PromiseQuery, and sends LeaseReply and
/// PromiseReply. Besides the rules of lease_rules.hpp, the granter rejects a lease request in three
/// cases:
/// - The request names an older version of the assignment, the list of the group's granters. The
///   requester would count its majority among the wrong nodes.
/// - The granter does not *count* yet: it is new or has lost its disk, and has not learned the last
///   grants of the other granters (promise_merge.hpp).
/// - Another grant is being written to the lease file.
///
/// A failed write is repeated until it succeeds, and counts as in progress meanwhile. Suppose that
/// the write of a grant to b reports an error, but has reached the disk. If the granter went on
/// renewing the lease of a, it would grant to b at once after a restart.

#include "actors/failover/active_passive/group.hpp"
#include "actors/failover/active_passive/leases/lease_file.hpp"
#include "runtime/node/node_actor.hpp"

#include <functional>
#include <optional>
#include <string>

#include "messages/active_passive.capnp.h"

namespace understudy::active_passive {

class lease_granter {
 public:
  /// `on_change` runs when disk_error() or counts() may have changed because of a write.
  lease_granter(node_actor& host, group_ptr group, const lease_record& record,
                std::function<void()> on_change);

  /// Adopts the group's assignment in `view`. Returns true if the assignment is new or has changed.
  bool follow(const cluster_view& view);

  void handle_request(message::LeaseRequest::Reader request, const understudy::sender& from);
  void handle_release(const understudy::sender& from);
  void handle_query(message::PromiseQuery::Reader query, const understudy::sender& from);
  /// Persists an epoch that this node has used or heard in a group without a lease, so that the
  /// node does not reuse the epoch after a restart.
  void persist_epoch(understudy::epoch epoch);
  void set_maintenance(bool enabled);
  /// Writes the lease file, unless a write is in progress. A file that exists can usually be
  /// overwritten even on a full disk.
  void persist();

  /// Whether a lease may still run that this granter has not granted.
  enum class earlier_leases : unsigned char { expired, may_be_valid };
  /// Replaces the durable grant by the result of a merge. The granter counts once the write has
  /// completed. If earlier leases may be valid, the granter then grants only to the holder of
  /// `promise` for one lease duration. No write may be in progress.
  void adopt(const rules::lease_grant& promise, earlier_leases earlier);
  /// Returns true if the granter will never elect another node in the epoch of `promise`, nor any
  /// node in an older epoch.
  bool covers(const rules::lease_grant& promise) const;
  /// Starts a write that makes covers() true, unless a write is in progress.
  void cover(const rules::lease_grant& promise);
  /// Starts a write that stores a disk id, unless there is one or a write is in progress.
  void create_disk_id();

  const assignment& granters() const { return granters_; }
  /// Returns true if the node may grant leases: it is a granter, or was one before the move in
  /// progress, and it has merged the promises of the other granters.
  bool counts() const;
  bool is_writing() const { return writing_; }
  /// Returns why the write in progress has not succeeded, or an empty string if the disk works.
  const std::string& disk_error() const { return disk_error_; }
  const lease_record& durable_record() const { return durable_; }
  /// Returns the holder of this node's grant, or a null id if the grant has expired.
  node_id current_holder() const { return ledger_.holder(host_.now()); }

 private:
  struct grant_request {
    understudy::address from;
    rules::lease_grant grant;
    std::uint64_t nonce;
    std::uint64_t round;
    std::uint64_t assignment_version;
    rules::lease_purpose purpose;
  };

  void evaluate(const grant_request& pending);
  void send_reply(const grant_request& pending, bool granted, duration lease = {});
  void write(lease_record next, std::optional<earlier_leases> adoption = {});
  void attempt_write(const lease_record& record, std::optional<earlier_leases> adoption);
  void set_disk_error(std::string error);
  void on_persisted(const lease_record& record, std::optional<earlier_leases> adoption);

  node_actor& host_;
  group_ptr group_;
  lease_record durable_;  ///< The lease record that was last synced to disk.
  rules::lease_ledger ledger_;
  /// The process that the latest promise was made to. A restart leaves 0, which matches no process.
  /// An adopted promise has none until its holder asks, because the election may be in progress.
  std::optional<std::uint64_t> promised_nonce_ = 0;
  assignment granters_{.version = 0};
  /// False if the granters never change, or if the group uses no lease. No merge is needed then.
  bool needs_merge_ = false;
  bool maintenance_;
  bool writing_ = false;
  std::string disk_error_;
  std::function<void()> on_change_;
  /// A lease grant that has not been synced to the lease file yet.
  std::optional<rules::lease_grant> unsaved_grant_;
  /// The lease request whose reply waits until the current write of the lease file completes.
  std::optional<grant_request> waiting_request_;
};

}  // namespace understudy::active_passive
