#include "runtime/mutants.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string>
#include <string_view>

// A normal build compiles none of the following code.
#ifdef UNDERSTUDY_MUTANTS

namespace understudy {

/// The enumerators of `bug` in declaration order, each followed by a space.
constexpr std::string_view mutant_names =
    "none vote_granted_twice vote_for_any_log vote_not_durable vote_sent_before_durable "
    "leads_on_undurable_vote pre_vote_always pre_vote_despite_leader quorum_loss_ignored "
    "busy_leader_suspected previous_epoch_unchecked gap_accepted stale_epoch_append_accepted "
    "late_append_truncates acknowledged_before_durable unverified_acknowledged "
    "unverified_committed older_epoch_committed leader_counts_undurable leader_counts_sent "
    "read_unconfirmed read_confirmed_by_earlier_round read_confirmed_by_former_leader "
    "read_of_uncommitted read_index_unconfirmed follower_read_unbounded read_ignores_min_index "
    "stale_index_dropped lease_outlives_grant lease_kept_during_transfer "
    "lease_renewed_by_quiescence lease_grant_ignored lease_grant_lost_on_restart "
    "replied_before_commit retry_executed retry_of_uncommitted_executed late_request_executed "
    "replies_evicted_early no_op_outcome_not_logged rejected_duplicate_executed "
    "sessions_not_restored leader_ignores_uncommitted restored_past_commit "
    "expiry_reported_as_rejected redirect_trusted rejection_of_retry_trusted "
    "expired_session_resent expired_session_revived log_compacted_beyond_snapshot "
    "gap_after_snapshot fuzzy_snapshot_skips_replay older_snapshot_installed "
    "foreign_snapshot_chunk_accepted votes_after_disk_loss recovering_counted "
    "reply_from_lost_disk_counted rolled_back_disk_trusted boot_id_ignored "
    "uncertain_votes_counted async_reply_before_durable ack_all_ignores_followers "
    "journal_written_after_truncation journal_skipped unsynced_journal_trusted "
    "survivor_not_settled conf_change_before_epoch_commit concurrent_conf_changes learner_counted "
    "conf_change_survives_truncation configuration_not_in_snapshot lagging_learner_promoted "
    "witness_campaigns witness_used_as_replica witness_reads_kept witness_sent_undurable_entries "
    "transfer_to_lagging_follower serves_during_transfer transfer_flag_kept_on_retry "
    "stale_timeout_now_accepted priority_ignored priority_zero_campaigns "
    "transfer_to_priority_zero batch_to_one_partition partition_count_not_in_key "
    "losses_shared_by_partitions snapshots_shared_by_partitions quiesces_with_uncommitted "
    "quiescent_grants_pre_vote quiescent_rejects_former_leader foreign_nodes_linked sync_skipped "
    "sync_error_ignored write_error_ignored durable_index_not_truncated truncation_not_written "
    "payload_unchecked unsynced_tail_trusted previous_segment_not_synced read_quorum_skipped "
    "unsynced_advertised replied_before_write_quorum lost_disk_trusted stale_round_reply_counted "
    "quorum_reply_before_entries read_not_on_majority missing_entries_not_requested "
    "periodic_task_without_quorum first_ack_is_enough write_rerouted other_incarnation_executed "
    "rejection_not_recorded evicted_request_executed remote_execution_ignored "
    "no_op_write_not_logged pipelined_read_not_logged expired_by_one_clock causal_order_ignored "
    "echo_applied tie_by_arrival timestamp_from_wall_clock origin_kept chunk_covers_all_slots "
    "counter_reset_ignored message_handled_twice message_erased_undelivered "
    "blocked_message_skipped delivery_not_on_quorum uncommitted_message_relayed "
    "undurable_message_relayed restored_sender_ignored timer_kept_after_firing timer_fires_early "
    "failed_effect_dropped outbox_unbounded crashes_ignored watch_reads_uncommitted "
    "actor_request_repeated backlog_not_sliced background_budget_ignored stop_abandons_effects "
    "running_effects_ignored "
    "memory_limit_ignored delete_rejected_at_memory_limit unknown_field_executed "
    "ready_while_behind former_member_accepted backup_without_pause "
    "backup_misses_acknowledged_write restore_with_running_relay "
    "redo_not_synced "
    "redo_not_replayed "
    "redo_replayed_into_other_segment "
    "redo_freed_before_checkpoint "
    "log_cut_without_checkpoint "
    "view_used_before_stored "
    "stale_move_report_counted "
    "group_dropped_by_one_node dropped_group_delays_removal older_users_published "
    "view_written_without_compare "
    "copy_deleted_by_older_view "
    "former_copy_reused "
    "provisional_view_bootstraps "
    "redirect_gets_new_request_id "
    "older_assignment_followed "
    "move_reported_before_commit "
    "replica_removed_before_promotion "
    "moved_group_bootstrapped "
    "other_assignment_counted "
    "joining_replica_not_merged "
    "merged_with_one_source "
    "any_directory_merges "
    "retiring_replica_stops_at_switch "
    "retired_without_hand_over "
    "removed_without_merge "
    "other_granters_counted "
    "new_granter_skips_promises "
    "new_granter_skips_wait ";
static_assert(std::ranges::count(mutant_names, ' ') == static_cast<std::ptrdiff_t>(bug::count));

namespace {

bug selected_mutant() {
  const char* requested_name = std::getenv("UNDERSTUDY_MUTANT");
  if (requested_name == nullptr || *requested_name == '\0') return bug::none;
  std::istringstream name_stream{std::string{mutant_names}};
  std::string name;
  for (unsigned i = 0; name_stream >> name; ++i)
    if (name == requested_name) return static_cast<bug>(i);
  std::fprintf(stderr, "UNDERSTUDY_MUTANT: there is no mutant %s\n", requested_name);
  std::exit(2);
}

}  // namespace

bool mutant(bug id) {
  static const bug selected = selected_mutant();
  return selected == id;
}

}  // namespace understudy

#endif
