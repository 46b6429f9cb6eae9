#pragma once
/// Bugs that can be switched on, one at a time, to prove that the tests notice them.
///
/// In a normal build mutant() is the constant false, so that nothing of them is compiled. A build
/// with -DUNDERSTUDY_MUTANTS=ON takes the name of one from the environment: UNDERSTUDY_MUTANT=name.
/// Each bug stands in the code beside the rule that it breaks. The tests of leader-follower,
/// leader-leader, leaderless and the log must notice it.

namespace us {

enum class bug : unsigned char {
  none,
  // votes and elections
  vote_given_twice,
  vote_for_any_log,
  vote_not_durable,
  vote_told_early,
  leads_on_undurable_vote,
  pre_vote_always,
  pre_vote_despite_leader,
  quorum_loss_ignored,
  work_taken_for_silence,
  // the log's agreement
  previous_epoch_unchecked,
  gap_accepted,
  old_epoch_append_taken,
  late_append_truncates,
  acknowledged_before_durable,
  unverified_acknowledged,
  unverified_committed,
  older_epoch_committed,
  leader_counts_undurable,
  leader_counts_sent,
  // answers
  read_unconfirmed,
  read_confirmed_by_earlier_round,
  read_confirmed_by_former_leader,
  read_of_uncommitted,
  read_point_unconfirmed,
  follower_read_unbounded,
  read_before_after,
  stale_index_dropped,
  lease_outlives_promise,
  lease_kept_when_handing_over,
  lease_renewed_by_quiescence,
  promise_forgotten,
  promise_forgotten_at_start,
  replied_before_commit,
  // requests once
  retry_executed,
  retry_of_uncommitted_executed,
  late_request_executed,
  replies_forgotten_early,
  no_op_outcome_not_logged,
  rejected_duplicate_executed,
  sessions_not_restored,
  uncommitted_forgotten_by_leader,
  restored_past_commit,
  expiry_told_rejected,
  redirect_trusted,
  rejection_of_retry_trusted,
  expired_session_resent,
  expired_session_revived,
  // snapshots
  log_cut_beyond_snapshot,
  gap_after_snapshot,
  snapshot_claims_its_end,
  older_snapshot_installed,
  chunk_of_another_snapshot_taken,
  // lost disks
  votes_after_disk_loss,
  recovering_counted,
  reply_of_lost_disk_counted,
  older_disk_trusted,
  // lost power
  boot_ignored,
  unsure_votes_counted,
  // acknowledgement modes and the loss journal
  async_reply_before_durable,
  all_ignores_lagging_out,
  journal_written_after_cut,
  journal_skipped,
  unsynced_journal_trusted,
  survivor_not_settled,
  // members
  conf_change_before_epoch_commit,
  concurrent_conf_changes,
  learner_counted,
  conf_change_survives_truncation,
  configuration_not_in_snapshot,
  promoted_unseen,
  witness_stands,
  witness_taken_for_replica,
  witness_reads_kept,
  witness_told_before_disk,
  // hand-over
  handed_over_before_all,
  serves_during_transfer,
  transfer_asked_again,
  late_lead_now_taken,
  // priorities
  priority_ignored,
  priority_zero_stands,
  priority_zero_chosen,
  // partitions and quiet groups
  batch_to_one_partition,
  partition_count_not_in_key,
  losses_shared_by_partitions,
  snapshots_shared_by_partitions,
  quiesces_with_uncommitted,
  quiescent_grants_pre_vote,
  quiescent_rejects_former_leader,
  // who belongs to the cluster
  foreign_nodes_linked,
  // the change log
  sync_skipped,
  sync_error_ignored,
  write_error_ignored,
  durable_not_cut,
  truncation_not_written,
  payload_unchecked,
  unsynced_tail_trusted,
  former_segment_not_synced,
  // owners that nobody leads
  read_quorum_skipped,
  unsynced_told,
  replied_before_write_quorum,
  executed_elsewhere_forgotten,
  forgotten_executed,
  own_tail_kept,
  lost_disk_trusted,
  stale_round_reply_counted,
  quorum_reply_before_entries,
  entries_of_restarted_ignored,
  quorum_lease_outlives_grant,
  quorum_lease_ignored,
  // pipelines at the next owner
  idle_write_without_entry,
  passed_request_executed,
  pipelined_read_forgotten,
  stops_before_all_have,
  starting_replica_skipped,
  leaving_node_executed_for,
  executes_right_after_records,
  // clients that count the disks of owners
  first_disk_is_enough,
  disks_of_two_entries_added,
  // records that several nodes write
  past_not_awaited,
  echo_applied,
  tie_by_arrival,
  stamp_of_wall_clock,
  origin_kept,
  chunk_covers_all_slots,
  taken_sum_forgotten,
  count_of_bugs,
};

#ifdef UNDERSTUDY_MUTANTS
/// Whether this bug is switched on. An unknown name ends the program with exit code 2.
bool mutant(bug which);
#else
constexpr bool mutant(bug) {
  return false;
}
#endif

}  // namespace us
