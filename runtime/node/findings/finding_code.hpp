#pragma once
/// The codes of the findings, in the order of their rank. finding.cpp gives each code its level.

#include "runtime/node/findings/finding.hpp"

namespace understudy {

enum class finding_code : unsigned char {
  // Outages whose cause the sentence names.
  no_response,
  not_initialized,
  leader_blocked,
  frozen,
  restoring,
  recovery_unfinished,
  only_copy_lost,
  handler_parked,  // No outage itself, but the cause of any that follows from its crashes.
  quorum_lost,
  no_quorum,
  no_lease_quorum,
  no_eligible_holder,
  name_down,

  // Disks.
  disk_stalled,
  disk_full,
  disk_slow,
  lease_file_failing,
  lease_file_corrupted,
  view_not_stored,
  last_copy,

  // Handlers.
  node_blocked,
  actor_stuck,

  // Nodes.
  foreign_node,
  metadata_no_quorum,
  node_unreachable,
  awaits_cluster,
  memory_full,
  keys_full,
  too_many_files,
  start_failed,
  release_failing,
  actor_failing,
  hook_failing,
  hook_unconfirmed,

  // Links.
  link_cut,
  link_lossy,
  profile_too_fast,
  node_silent,
  dial_failed,

  // Outages that may follow from the findings above.
  cannot_commit,
  no_leader,
  too_few_replicas,
  awaits_rebuild,
  no_holder,
  unserved,

  // Other problems.
  work_held,
  split_brain,
  no_takeover,
  no_standby,
  no_standby_majority,
  safety_differs,
  name_servers_disagree,
  backend_down,
  checks_pending,
  step_missing,
  handler_missing,
  clock_skew,
  certificate,
  edit_not_applied,
  restart_needed,
  messages_blocked,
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
  links_slow,
  profile_tight,
  maintenance_not_stored,
  timing_differs,
  file_differs,
  state_differs,
  service_unused,
  hook_missing,
  hook_failed_before,
  address_unfit,
  address_failed_before,
  two_replicas,
  check_outvoted,
  singleton_failed,
  zone_imbalance,
  shared_machine,
  moves_paused,
  no_spare_room,
  step_missing_in_upgrade,
  entity_type_missing,
  work_parked,
  idle_processes,
  unknown_warning,
};

}  // namespace understudy
