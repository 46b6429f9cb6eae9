#pragma once
/// The codes of the findings, in the order of their rank. finding.cpp has a row for each code.

#include "runtime/node/finding.hpp"

namespace understudy {

enum class finding_code : unsigned char {
  // Outages whose cause the sentence names.
  no_response,
  not_initialized,
  frozen,
  restoring,
  recovery_unfinished,
  quorum_lost,
  no_quorum,
  no_lease_quorum,

  // Disks.
  disk_stalled,
  disk_full,
  view_not_stored,
  last_copy,

  // Nodes.
  metadata_no_quorum,
  node_unreachable,
  foreign_node,
  memory_full,
  too_many_files,

  // Links.
  link_cut,
  node_silent,
  dial_failed,

  // Outages that may follow from the findings above.
  cannot_commit,
  no_leader,
  too_few_replicas,
  no_holder,
  unserved,

  // Other problems.
  split_brain,
  no_takeover,
  checks_pending,
  step_missing,
  handler_missing,
  clock_skew,
  certificate,
  restart_needed,
  messages_blocked,
  task_parked,
  metadata_unavailable,
  services_not_added,
  no_room,
  move_stuck,
  replicas_missing,
  departure_blocked,
  replica_behind,
  requests_refused,
  requests_failed,
  unknown,

  // The verdict about a healthy cluster, and the warnings.
  ok,
  singleton_failed,
  zone_imbalance,
  moves_paused,
  no_spare_room,
  step_missing_in_upgrade,
  entity_type_missing,
  work_parked,
  idle_processes,
};

}  // namespace understudy
