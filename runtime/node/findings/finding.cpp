#include "runtime/node/findings/finding.hpp"

#include "runtime/node/findings/finding_code.hpp"

#include <iterator>
#include <utility>

namespace understudy {

namespace {

constexpr auto healthy = health_level::healthy;
constexpr auto degraded = health_level::degraded;
constexpr auto unavailable = health_level::unavailable;
constexpr bool makes_unready = true;

constexpr finding_kind finding_table[] = {
    // Outages whose cause the sentence names.
    {finding_code::no_response, "no_response", unavailable},
    {finding_code::not_initialized, "not_initialized", unavailable, makes_unready},
    {finding_code::leader_blocked, "leader_blocked", unavailable},
    {finding_code::frozen, "frozen", unavailable},
    {finding_code::restoring, "restoring", unavailable},
    {finding_code::recovery_unfinished, "recovery_unfinished", unavailable},
    {finding_code::only_copy_lost, "only_copy_lost", unavailable},
    {finding_code::handler_parked, "handler_parked", degraded},
    {finding_code::quorum_lost, "quorum_lost", unavailable},
    {finding_code::no_quorum, "no_quorum", unavailable},
    {finding_code::no_lease_quorum, "no_lease_quorum", unavailable},
    {finding_code::no_eligible_holder, "no_eligible_holder", unavailable},
    {finding_code::name_down, "name_down", unavailable},

    // Disks.
    {finding_code::disk_stalled, "disk_stalled", degraded, makes_unready},
    {finding_code::disk_full, "disk_full", degraded},
    {finding_code::disk_slow, "disk_slow", degraded},
    {finding_code::lease_file_failing, "lease_file_failing", degraded},
    {finding_code::lease_file_corrupted, "lease_file_corrupted", degraded},
    {finding_code::view_not_stored, "view_not_stored", degraded},
    {finding_code::last_copy, "last_copy", degraded},

    // Handlers.
    {finding_code::node_blocked, "node_blocked", degraded},
    {finding_code::actor_stuck, "actor_stuck", degraded},

    // Nodes.
    {finding_code::foreign_node, "foreign_node", degraded},
    {finding_code::metadata_no_quorum, "metadata_no_quorum", degraded},
    {finding_code::node_unreachable, "node_unreachable", degraded},
    {finding_code::awaits_cluster, "awaits_cluster", degraded},
    {finding_code::memory_full, "memory_full", degraded},
    {finding_code::keys_full, "keys_full", degraded},
    {finding_code::too_many_files, "too_many_files", degraded},
    {finding_code::start_failed, "start_failed", degraded},
    {finding_code::release_failing, "release_failing", degraded},
    {finding_code::actor_failing, "actor_failing", degraded},
    {finding_code::hook_failing, "hook_failing", degraded},
    {finding_code::hook_unconfirmed, "hook_unconfirmed", degraded},

    // Links.
    {finding_code::link_cut, "link_cut", degraded},
    {finding_code::link_lossy, "link_lossy", degraded},
    {finding_code::profile_too_fast, "profile_too_fast", degraded},
    {finding_code::node_silent, "node_silent", degraded},
    {finding_code::dial_failed, "dial_failed", degraded},

    // Outages that may follow from the findings above.
    {finding_code::cannot_commit, "cannot_commit", unavailable},
    {finding_code::no_leader, "no_leader", unavailable},
    {finding_code::too_few_replicas, "too_few_replicas", unavailable},
    {finding_code::awaits_rebuild, "awaits_rebuild", unavailable},
    {finding_code::no_holder, "no_holder", unavailable},
    {finding_code::unserved, "unserved", unavailable},

    // Other problems.
    {finding_code::work_held, "work_held", degraded},
    {finding_code::split_brain, "split_brain", degraded},
    {finding_code::no_takeover, "no_takeover", degraded},
    {finding_code::no_standby, "no_standby", degraded},
    {finding_code::no_standby_majority, "no_standby_majority", degraded},
    {finding_code::safety_differs, "safety_differs", degraded},
    {finding_code::name_servers_disagree, "name_servers_disagree", degraded},
    {finding_code::backend_down, "backend_down", degraded},
    {finding_code::checks_pending, "checks_pending", degraded, makes_unready},
    {finding_code::step_missing, "step_missing", degraded},
    {finding_code::handler_missing, "handler_missing", degraded},
    {finding_code::clock_skew, "clock_skew", degraded},
    {finding_code::certificate, "certificate", degraded},
    {finding_code::edit_not_applied, "edit_not_applied", degraded},
    {finding_code::restart_needed, "restart_needed", degraded},
    {finding_code::messages_blocked, "messages_blocked", degraded},
    {finding_code::metadata_unavailable, "metadata_unavailable", degraded},
    {finding_code::services_not_added, "services_not_added", degraded},
    {finding_code::no_room, "no_room", degraded},
    {finding_code::move_stuck, "move_stuck", degraded},
    {finding_code::replicas_missing, "replicas_missing", degraded},
    {finding_code::departure_blocked, "departure_blocked", degraded},
    {finding_code::replica_behind, "replica_behind", degraded},
    {finding_code::requests_refused, "requests_refused", degraded},
    {finding_code::requests_failed, "requests_failed", degraded},
    {finding_code::unknown, "unknown", degraded},

    // The verdict about a healthy cluster, and the warnings.
    {finding_code::ok, "ok", healthy},
    {finding_code::links_slow, "links_slow", healthy},
    {finding_code::profile_tight, "profile_tight", healthy},
    {finding_code::maintenance_not_stored, "maintenance_not_stored", healthy},
    {finding_code::timing_differs, "timing_differs", healthy},
    {finding_code::file_differs, "file_differs", healthy},
    {finding_code::state_differs, "state_differs", healthy},
    {finding_code::service_unused, "service_unused", healthy},
    {finding_code::hook_missing, "hook_missing", healthy},
    {finding_code::hook_failed_before, "hook_failed_before", healthy},
    {finding_code::address_unfit, "address_unfit", healthy},
    {finding_code::address_failed_before, "address_failed_before", healthy},
    {finding_code::two_replicas, "two_replicas", healthy},
    {finding_code::check_outvoted, "check_outvoted", healthy},
    {finding_code::singleton_failed, "singleton_failed", healthy},
    {finding_code::zone_imbalance, "zone_imbalance", healthy},
    {finding_code::shared_machine, "shared_machine", healthy},
    {finding_code::moves_paused, "moves_paused", healthy},
    {finding_code::no_spare_room, "no_spare_room", healthy},
    {finding_code::step_missing_in_upgrade, "step_missing_in_upgrade", healthy},
    {finding_code::entity_type_missing, "entity_type_missing", healthy},
    {finding_code::work_parked, "work_parked", healthy},
    {finding_code::idle_processes, "idle_processes", healthy},
    {finding_code::unknown_warning, "unknown_warning", healthy},
};

/// Returns true if each code is the index of its row, as kind_of() assumes.
constexpr bool has_one_row_for_each_code() {
  for (std::size_t i = 0; i < std::size(finding_table); ++i)
    if (static_cast<std::size_t>(finding_table[i].code) != i) return false;
  return std::rbegin(finding_table)->code == finding_code::unknown_warning;
}
static_assert(has_one_row_for_each_code(), "order the table like finding_code");

}  // namespace

const char* name_of(health_level level) {
  constexpr const char* names[] = {"healthy", "degraded", "unavailable"};
  return names[static_cast<std::size_t>(level)];
}

std::span<const finding_kind> finding_kinds() {
  return finding_table;
}

const finding_kind& kind_of(finding_code code) {
  return finding_table[static_cast<std::size_t>(code)];
}

const char* name_of(finding_code code) {
  return kind_of(code).name;
}

std::optional<finding_code> parse_finding_code(std::string_view name) {
  for (const auto& each : finding_table)
    if (name == each.name) return each.code;
  return std::nullopt;
}

finding::finding(finding_code kind, std::vector<std::string> names, std::string statement,
                 std::string advice, std::vector<std::string> parameters)
    : code(kind),
      nodes(std::move(names)),
      level(kind_of(kind).level),
      reason(std::move(statement)),
      next_step(std::move(advice)),
      values(std::move(parameters)),
      makes_unready(kind_of(kind).makes_unready) {}

finding::finding(finding_code kind, std::vector<std::string> names, const std::string& statement,
                 const std::string& advice)
    : finding(kind, std::move(names), statement, advice, {statement, advice}) {}

}  // namespace understudy
