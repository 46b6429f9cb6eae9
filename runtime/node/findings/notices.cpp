// Each function returns a finding from five parts: the code, the nodes, the reason, the next step,
// and the function's own parameters as text. rebuild_finding() in merging.cpp reads those values by
// their position, so a change here needs the same change there.

#include "runtime/node/findings/notices.hpp"

#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/findings/wording.hpp"

#include <fmt/format.h>

namespace understudy::findings {

namespace {

constexpr const char* interface_advice =
    "repair the node or its interface; after a failure to add the address, also restart the node";

/// Returns the words that name the key of `run`, or nothing for a request without a key.
std::string with_key(const handler_run& run) {
  return if_known(" with the key \"{}\"", run.key);
}

std::string with_one_decimal(fractional_milliseconds time) {
  return fmt::format("{:.1f}", time.count());
}

// The following functions word the findings that come in two levels.

finding blocking_handler(finding_code code, const node_names& nodes, const handler_run& run,
                         milliseconds timeout) {
  const auto* role = code == finding_code::leader_blocked ? "the leader " : "";
  const auto reason = fmt::format("the handler {} is blocking {}{}{}", run.handler, role,
                                  join_names(nodes), with_key(run));
  const auto next_step = fmt::format(
      "fix the handler, or move its slow work into an effect or a job; {} aborts once the handler "
      "has run for {} ms",
      join_names(nodes), timeout.count());
  return {code, nodes, reason, next_step, {run.handler, run.key, to_value(timeout)}};
}

finding unwritable_lease_file(finding_code code, const node_names& nodes, const std::string& group,
                              const std::string& error) {
  const auto reason =
      fmt::format("{} cannot write the lease file of {}: {}", join_names(nodes), group, error);
  const auto next_step =
      fmt::format("free some space on {}, or repair its data directory", join_names(nodes));
  return {code, nodes, reason, next_step, {group, error}};
}

finding unfit_profile(finding_code code, const node_names& nodes, const long_link& link) {
  const auto reason = fmt::format(
      "the profile does not fit the network: the round trip from {} to {} takes {} ms, and the "
      "election timeout is {} ms",
      join_names(nodes), link.peer, link.round_trip.count(), link.election_timeout.count());
  // Advise a profile if one fits, and otherwise a timeout.
  const bool has_profile = !link.fitting_profile.empty();
  const auto next_step =
      has_profile ? fmt::format("set profile = \"{}\", without a shorter election_timeout_min_ms",
                                link.fitting_profile)
                  : fmt::format("raise election_timeout_min_ms to four round trips ({} ms)",
                                link.fitting_timeout.count());
  return {code,
          nodes,
          reason,
          next_step,
          {link.peer, to_value(link.round_trip), to_value(link.election_timeout),
           link.fitting_profile, has_profile ? "" : to_value(link.fitting_timeout)}};
}

finding differing_files(finding_code code, const node_names& nodes, const std::string& peer,
                        const std::string& key) {
  const auto reason =
      fmt::format("the files of {} and {} differ in {}", join_names(nodes), peer, key);
  const auto* next_step = "give all nodes the same file, and restart those that still use another";
  return {code, nodes, reason, next_step, {peer, key}};
}

finding failed_active_hook(finding_code code, const node_names& nodes, const std::string& error,
                           const std::string& next_step) {
  const auto reason = fmt::format("the hook active kept failing when {} was last active: {}",
                                  join_names(nodes), error);
  return {code, nodes, reason, next_step, {error}};
}

finding minority_of_standbys(finding_code code, const node_names& nodes, const std::string& service,
                             std::size_t standbys, std::size_t replicas,
                             const std::string& next_step) {
  const auto reason = fmt::format(
      "no standby could take over the address of {}, because {} of {} replicas would be no "
      "majority",
      service, standbys, replicas);
  return {code,
          nodes,
          reason,
          next_step,
          {service, std::to_string(standbys), std::to_string(replicas)}};
}

}  // namespace

// -- The start and the settings

finding not_initialized(const node_names& nodes, const std::string& obstacle) {
  const auto reason = fmt::format("{} {} no data, and {} for a cluster{}", join_names(nodes),
                                  agree(nodes, "has", "have"), agree(nodes, "waits", "wait"),
                                  if_known(" ({})", obstacle));
  const auto* next_step =
      "if the cluster is new, start all nodes and run the command init; otherwise start the other "
      "nodes, restore the data directory, or add a new node with run --join";
  return {finding_code::not_initialized, nodes, reason, next_step, {obstacle}};
}

finding edit_not_applied(const node_names& nodes, const std::string& rights,
                         const std::string& steps) {
  const auto reason = fmt::format(
      "the files of {} withdraw rights that the cluster still grants ({}), so only {} {} them",
      join_names(nodes), rights, agree(nodes, "this node", "these nodes"),
      agree(nodes, "refuses", "refuse"));
  const auto next_step = steps + "; or revert the edit, and restart " + join_names(nodes);
  return {finding_code::edit_not_applied, nodes, reason, next_step, {rights, steps}};
}

finding restart_needed(const node_names& nodes, const std::string& key, std::size_t further_keys) {
  const auto further = further_keys > 0 ? std::to_string(further_keys) : "";
  const auto reason =
      fmt::format("{} {} a restart for the changed setting {}{}", join_names(nodes),
                  agree(nodes, "needs", "need"), key, if_known(" and {} more", further));
  const auto next_step = fmt::format(
      "restart {}, and wait for /readyz before you restart the next node", join_names(nodes));
  return {finding_code::restart_needed, nodes, reason, next_step, {key, further}};
}

finding start_failed(const node_names& nodes, const std::string& error) {
  const auto reason =
      fmt::format("{} could not start with the cluster's settings, and {} earlier ones: {}",
                  join_names(nodes), agree(nodes, "runs", "run"), error);
  const auto next_step = fmt::format(
      "correct the settings with `settings apply`; if they are right, let all nodes catch up, and "
      "then restart {}, unless that happens by itself",
      join_names(nodes));
  return {finding_code::start_failed, nodes, reason, next_step, {error}};
}

finding release_failing(const node_names& nodes, const std::string& error) {
  const auto reason =
      fmt::format("this release has never started well with these settings on {}: {}",
                  join_names(nodes), error);
  const auto* next_step = "remove the cause, or undo the last change; restart no further node";
  return {finding_code::release_failing, nodes, reason, next_step, {error}};
}

finding file_differs(const node_names& nodes, const std::string& keys) {
  const auto reason = fmt::format("the {} of {} {} from the cluster's settings in {}",
                                  agree(nodes, "file", "files"), join_names(nodes),
                                  agree(nodes, "differs", "differ"), keys);
  const auto* next_step =
      "run `settings apply` with the right file if the cluster's settings are wrong, and otherwise "
      "update the files";
  return {finding_code::file_differs, nodes, reason, next_step, {keys}};
}

finding state_differs(const node_names& nodes, const std::string& service) {
  const auto reason =
      fmt::format("{} {} the records of {} in RocksDB, although state is \"memory\"",
                  join_names(nodes), agree(nodes, "keeps", "keep"), service);
  const auto* next_step = "reset one node at a time, as docs/operate/recovery.md describes";
  return {finding_code::state_differs, nodes, reason, next_step, {service}};
}

finding service_unused(const std::string& service, std::uint64_t bytes) {
  const auto reason = fmt::format("no node runs the service {}, whose files take {:.1f} MiB in all",
                                  service, static_cast<double>(bytes) / (1 << 20));
  const auto next_step =
      fmt::format("if no rollback will need its records, run services delete {}", service);
  return {finding_code::service_unused, {}, reason, next_step, {service, std::to_string(bytes)}};
}

finding services_not_added(const node_names& nodes, const std::string& additions,
                           const std::string& cause, const std::string& next_step) {
  const auto reason = fmt::format("{} cannot add {} new {} to the cluster: {}", join_names(nodes),
                                  agree(nodes, "its", "their"), additions, cause);
  return {
      finding_code::services_not_added, nodes, reason, next_step, {cause, additions, next_step}};
}

// -- Disks and memory

finding disk_stalled(const node_names& nodes, milliseconds length) {
  const auto reason =
      fmt::format("the disk of {} has been stalled for {} ms", join_names(nodes), length.count());
  const auto next_step = fmt::format("check or replace the disk of {}", join_names(nodes));
  return {finding_code::disk_stalled, nodes, reason, next_step, {to_value(length)}};
}

finding disk_slow(const node_names& nodes, milliseconds sync, fractional_milliseconds usual_sync) {
  const auto usual = with_one_decimal(usual_sync);
  const auto reason =
      fmt::format("the disk of {} is slow: a sync takes {} ms, and {} ms on most nodes",
                  join_names(nodes), sync.count(), usual);
  const auto next_step = fmt::format("check or replace the disk of {}", join_names(nodes));
  return {finding_code::disk_slow, nodes, reason, next_step, {to_value(sync), usual}};
}

finding view_not_stored(const node_names& nodes, const std::string& error) {
  const auto reason = fmt::format("{} cannot store the cluster view, so {} moves wait: {}",
                                  join_names(nodes), agree(nodes, "its", "their"), error);
  const auto next_step = fmt::format(
      "free some space on the disk of {}, or stop the node and remove it", join_names(nodes));
  return {finding_code::view_not_stored, nodes, reason, next_step, {error}};
}

finding last_copy(const node_names& nodes, const std::string& directories) {
  const auto reason = fmt::format("{} {} set aside the last copy of committed writes in {}",
                                  join_names(nodes), agree(nodes, "has", "have"), directories);
  const auto* next_step =
      "restore or delete these directories; see \"The last copy\" in docs/operate/recovery.md";
  return {finding_code::last_copy, nodes, reason, next_step, {directories}};
}

finding keys_full(const node_names& nodes, const std::string& service) {
  const auto reason = fmt::format(
      "{} has refused a write with a new Idempotency-Key, because the memory for such keys is "
      "nearly full on {}",
      service, join_names(nodes));
  const auto next_step = fmt::format(
      "raise memory_max of {}, or lower idempotency_seconds if the clients set keys of their own",
      join_names(nodes));
  return {finding_code::keys_full, nodes, reason, next_step, {service}};
}

// -- Handlers and actors

finding node_blocked(const node_names& nodes, const handler_run& run, milliseconds timeout) {
  return blocking_handler(finding_code::node_blocked, nodes, run, timeout);
}

finding leader_blocked(const node_names& nodes, const handler_run& run, milliseconds timeout) {
  return blocking_handler(finding_code::leader_blocked, nodes, run, timeout);
}

finding handler_parked(const node_names& nodes, const handler_run& run,
                       const std::string& crash_cause, const std::string& scope) {
  const auto reason =
      fmt::format("the handler {} has crashed node {}{} ({}), and is parked {}", run.handler,
                  join_names(nodes), with_key(run), crash_cause, scope);
  const auto next_step = fmt::format(
      "the log of {} has the stack; deploying the fix ends the pause, and so does dead-letters "
      "resume",
      join_names(nodes));
  return {finding_code::handler_parked,
          nodes,
          reason,
          next_step,
          {run.handler, run.key, crash_cause, scope}};
}

finding actor_stuck(const node_names& nodes, const std::string& actor, stuck_part part,
                    milliseconds length) {
  const auto* cause = part == stuck_part::jobs ? "none of its jobs has returned"
                                               : "the handler of its CAF actor has not returned";
  const auto reason = fmt::format("requests wait for {} on {}, because {} within {} ms", actor,
                                  join_names(nodes), cause, length.count());
  const auto next_step =
      fmt::format("give the code's outside calls a timeout; if it never returns, restart {}",
                  join_names(nodes));
  return {finding_code::actor_stuck,
          nodes,
          reason,
          next_step,
          {actor, std::to_string(static_cast<int>(part)), std::to_string(length.count())}};
}

finding actor_failing(const node_names& nodes, const std::string& actor, const std::string& error) {
  const auto reason = fmt::format("{} on {} keeps failing: {}", actor, join_names(nodes), error);
  const auto* next_step = "remove the cause; the actor is started again by itself";
  return {finding_code::actor_failing, nodes, reason, next_step, {actor, error}};
}

finding singleton_failed(const node_names& nodes, const std::string& singleton,
                         const std::string& error) {
  const auto reason = fmt::format("{} has failed on its preferred node {}: {}", singleton,
                                  join_names(nodes), error);
  const auto next_step =
      fmt::format("remove the cause, then restart {} or request a handover of {}",
                  join_names(nodes), singleton);
  return {finding_code::singleton_failed, nodes, reason, next_step, {singleton, error}};
}

// -- Links and clocks

finding foreign_node(const node_names& nodes, const std::string& foreign_name,
                     const std::string& cause) {
  const auto reason = fmt::format("{} {} a foreign node named {}: {}", join_names(nodes),
                                  agree(nodes, "rejects", "reject"), foreign_name, cause);
  const auto next_step =
      fmt::format("correct the address of {0}, or the data directory of {0} or of {1}",
                  foreign_name, join_names(nodes));
  return {finding_code::foreign_node, nodes, reason, next_step, {foreign_name, cause}};
}

finding link_lossy(const node_names& nodes, const std::string& peer, milliseconds slow_round_trip,
                   fractional_milliseconds usual_round_trip) {
  const auto usual = with_one_decimal(usual_round_trip);
  const auto reason = fmt::format(
      "the link from {} to {} loses or delays packets: many round trips take {} ms instead of {} "
      "ms",
      join_names(nodes), peer, slow_round_trip.count(), usual);
  const auto next_step =
      fmt::format("check the network between {} and {}", join_names(nodes), peer);
  return {
      finding_code::link_lossy, nodes, reason, next_step, {peer, to_value(slow_round_trip), usual}};
}

finding links_slow(const node_names& nodes, milliseconds round_trip,
                   fractional_milliseconds usual_round_trip) {
  const auto usual = with_one_decimal(usual_round_trip);
  const auto reason = fmt::format(
      "the links of {} are slow: a round trip to a majority takes {} ms, and {} ms from most nodes",
      join_names(nodes), round_trip.count(), usual);
  const auto next_step =
      fmt::format("check the network, unless {} is in a distant region", join_names(nodes));
  return {finding_code::links_slow, nodes, reason, next_step, {to_value(round_trip), usual}};
}

finding profile_too_fast(const node_names& nodes, const long_link& link) {
  return unfit_profile(finding_code::profile_too_fast, nodes, link);
}

finding profile_tight(const node_names& nodes, const long_link& link) {
  return unfit_profile(finding_code::profile_tight, nodes, link);
}

finding clock_is_off(const node_names& nodes, std::chrono::duration<double> offset) {
  const auto seconds = fmt::format("{:+.1f}", offset.count());
  const auto reason = fmt::format("the clock of {} is off by {} s", join_names(nodes), seconds);
  const auto next_step = fmt::format("synchronize the clock of {}", join_names(nodes));
  return {finding_code::clock_skew, nodes, reason, next_step, {seconds}};
}

finding group_time_is_ahead(const node_names& nodes, const std::string& service,
                            std::chrono::seconds lead) {
  const auto reason =
      fmt::format("the time of {} is {} s ahead of the wall clocks", service, lead.count());
  const auto next_step = fmt::format(
      "wait, because the time of {} never goes back, and only runs slower; before each start, "
      "synchronize the clock of {}",
      service, join_names(nodes));
  // The first value belongs to clock_is_off().
  return {finding_code::clock_skew,
          nodes,
          reason,
          next_step,
          {"", service, std::to_string(lead.count())}};
}

// -- Leases and virtual addresses

finding lease_file_failing(const node_names& nodes, const std::string& group,
                           const std::string& error) {
  return unwritable_lease_file(finding_code::lease_file_failing, nodes, group, error);
}

finding maintenance_not_stored(const node_names& nodes, const std::string& group,
                               const std::string& error) {
  return unwritable_lease_file(finding_code::maintenance_not_stored, nodes, group, error);
}

finding lease_file_corrupted(const node_names& nodes, const std::string& group,
                             const std::string& error) {
  const auto reason =
      fmt::format("{} cannot grant the lease of {}, because {}", join_names(nodes), group, error);
  const auto next_step = fmt::format(
      "stop all nodes of {}, wait for one lease duration, remove the file from the data directory "
      "of {}, and start the nodes",
      group, join_names(nodes));
  return {finding_code::lease_file_corrupted, nodes, reason, next_step, {group, error}};
}

finding safety_differs(const node_names& nodes, const std::string& peer, const std::string& key) {
  return differing_files(finding_code::safety_differs, nodes, peer, key);
}

finding timing_differs(const node_names& nodes, const std::string& peer, const std::string& key) {
  return differing_files(finding_code::timing_differs, nodes, peer, key);
}

finding address_unfit(const node_names& nodes, const std::string& service,
                      const std::string& cause) {
  const auto reason =
      fmt::format("{} cannot hold the address of {}: {}", join_names(nodes), service, cause);
  return {finding_code::address_unfit, nodes, reason, interface_advice, {service, cause}};
}

finding address_failed_before(const node_names& nodes, const std::string& service,
                              const std::string& cause) {
  const auto reason = fmt::format("{} failed to add the address of {} last time: {}",
                                  join_names(nodes), service, cause);
  return {finding_code::address_failed_before, nodes, reason, interface_advice, {service, cause}};
}

finding no_standby(const node_names& nodes, const std::string& service, const std::string& cause) {
  const auto reason =
      fmt::format("no standby could take over the address of {}, because {}", service, cause);
  return {finding_code::no_standby, nodes, reason, interface_advice, {service, cause}};
}

finding no_standby_majority(const node_names& nodes, const std::string& service,
                            std::size_t standbys, std::size_t replicas) {
  return minority_of_standbys(finding_code::no_standby_majority, nodes, service, standbys, replicas,
                              "start the unreachable nodes, or repair the network");
}

finding two_replicas(const node_names& nodes, const std::string& service, std::size_t standbys,
                     std::size_t replicas) {
  return minority_of_standbys(finding_code::two_replicas, nodes, service, standbys, replicas,
                              "run three replicas, one of which may be a witness");
}

// -- Hooks and health checks

finding hook_failing(const node_names& nodes, const std::string& hook, const std::string& error) {
  const auto reason = fmt::format("the hook {} fails on {}: {}", hook, join_names(nodes), error);
  const auto next_step = fmt::format(
      "repair the hook, which is retried; its output is in the log of {}", join_names(nodes));
  return {finding_code::hook_failing, nodes, reason, next_step, {hook, error}};
}

finding hook_missing(const node_names& nodes, const std::string& hook, const std::string& error) {
  const auto reason =
      fmt::format("the hook {} cannot run on {}: {}", hook, join_names(nodes), error);
  const auto* next_step = "install the program and make it executable, or correct the table [hook]";
  return {finding_code::hook_missing, nodes, reason, next_step, {hook, error}};
}

finding hook_unconfirmed(const node_names& nodes, const std::string& error) {
  return failed_active_hook(finding_code::hook_unconfirmed, nodes, error,
                            "repair the hook; `guard handover` tries it again");
}

finding hook_failed_before(const node_names& nodes, const std::string& error) {
  const auto next_step =
      fmt::format("repair the hook, then restart {} or run `guard handover`", join_names(nodes));
  return failed_active_hook(finding_code::hook_failed_before, nodes, error, next_step);
}

finding checks_pending(const node_names& nodes) {
  const auto reason =
      fmt::format("{} {} SERVFAIL until {} first checks have completed", join_names(nodes),
                  agree(nodes, "answers", "answer"), agree(nodes, "its", "their"));
  return {finding_code::checks_pending, nodes, reason, "wait for the timeout of the checks", {}};
}

// -- Placement, as the controller sees it

finding no_room(const std::string& shortage, const std::string& next_step) {
  const auto reason = fmt::format("replicas cannot be rebuilt or moved: {}", shortage);
  return {finding_code::no_room, {}, reason, next_step, {shortage, next_step}};
}

finding no_spare_room(const std::string& reason, const std::string& next_step) {
  return {finding_code::no_spare_room, {}, reason, next_step, {reason, next_step}};
}

finding move_stuck(const std::string& reason) {
  const auto* next_step = "remove the cause, or give up the moves with nodes cancel";
  return {finding_code::move_stuck, {}, reason, next_step, {reason}};
}

finding moves_paused() {
  const auto* next_step = "run nodes resume";
  return {finding_code::moves_paused,
          {},
          "all moves are paused, so no replica is rebuilt",
          next_step,
          {}};
}

finding work_held(const std::string& work) {
  if (work.empty())
    return {finding_code::work_held,
            {},
            "a backup has frozen the cluster, so no singleton, timer or effect runs",
            "use the new cluster, or stop that cluster and run the command backup --unfreeze",
            {work}};
  return {finding_code::work_held,
          {},
          "the cluster is restored, or has only new addresses, so it holds " + work,
          "once the original cluster is frozen or gone, run the command restore --resume",
          {work}};
}

finding replicas_missing(const std::string& service, std::size_t replication_factor) {
  const auto reason =
      fmt::format("{} has partitions with fewer than {} replicas", service, replication_factor);
  const auto* next_step =
      "if too few nodes remain, add one with run --join; otherwise wait for the rebuild";
  return {finding_code::replicas_missing,
          {},
          reason,
          next_step,
          {service, std::to_string(replication_factor)}};
}

finding departure_blocked(const node_names& nodes, const std::string& cause,
                          const std::string& cure) {
  const auto reason = fmt::format("{} cannot leave: {}", join_names(nodes), cause);
  const auto next_step = fmt::format("{}, or run nodes undrain {}", cure, join_names(nodes));
  return {finding_code::departure_blocked, nodes, reason, next_step, {cause, cure}};
}

finding zone_imbalance(const std::string& zone_share, const std::string& service) {
  const auto reason = fmt::format("{} of the replicas of {}", zone_share, service);
  const auto* next_step = "spread the nodes evenly over three zones, so that one zone can fail";
  return {finding_code::zone_imbalance, {}, reason, next_step, {zone_share, service}};
}

}  // namespace understudy::findings
