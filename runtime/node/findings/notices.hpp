#pragma once
/// The findings that a node posts on its notice board (notice_board.hpp). The rows of
/// docs/reference/findings.md say what each one means.
///
/// A notice travels to other nodes as its code, its nodes and its values, from which the receiver
/// words it again (merging.hpp). The order of the values therefore never changes after a release.

#include "runtime/node/findings/finding.hpp"

#include <chrono>
#include <string>

namespace understudy::findings {

using std::chrono::milliseconds;
using fractional_milliseconds = std::chrono::duration<double, std::milli>;

/// A run of a handler.
struct handler_run {
  std::string handler;
  std::string key;  ///< The escaped key of the request, or empty.
};

/// The code of an actor that hangs beside the event loop.
enum class stuck_part { jobs, caf_handler };

/// A link whose round trip is too long for the election timeout.
struct long_link {
  std::string peer;
  milliseconds round_trip;
  milliseconds election_timeout;
  std::string fitting_profile;   ///< Empty if no profile fits.
  milliseconds fitting_timeout;  ///< The advice if no profile fits.
};

// -- The start and the settings

/// `obstacle` says why the node cannot found or find a cluster, and may be empty.
finding not_initialized(const node_names& nodes, const std::string& obstacle);
/// `rights` names the keys and users whose rights the edit withdraws, and `steps` apply the edit.
finding edit_not_applied(const node_names& nodes, const std::string& rights,
                         const std::string& steps);
finding restart_needed(const node_names& nodes, const std::string& key, std::size_t further_keys);
/// The node runs with earlier settings, because its start with the stored settings has failed.
finding start_failed(const node_names& nodes, const std::string& error);
finding release_failing(const node_names& nodes, const std::string& error);
finding file_differs(const node_names& nodes, const std::string& keys);
finding state_differs(const node_names& nodes, const std::string& service);
/// `bytes` is the size of the service's files on all nodes.
finding service_unused(const std::string& service, std::uint64_t bytes);
/// `additions` is "services" or "settings".
finding services_not_added(const node_names& nodes, const std::string& additions,
                           const std::string& cause, const std::string& next_step);

// -- Disks and memory

finding disk_stalled(const node_names& nodes, milliseconds length);
finding disk_slow(const node_names& nodes, milliseconds sync, fractional_milliseconds usual_sync);
finding view_not_stored(const node_names& nodes, const std::string& error);
finding last_copy(const node_names& nodes, const std::string& directories);
finding keys_full(const node_names& nodes, const std::string& service);

// -- Handlers and actors

/// The node aborts once the handler has run for `timeout`.
finding node_blocked(const node_names& nodes, const handler_run& run, milliseconds timeout);
/// Replaces node_blocked() in the verdict if the node leads a group.
finding leader_blocked(const node_names& nodes, const handler_run& run, milliseconds timeout);
/// `scope` says which requests are parked, and follows the words "is parked".
finding handler_parked(const node_names& nodes, const handler_run& run,
                       const std::string& crash_cause, const std::string& scope);
finding actor_stuck(const node_names& nodes, const std::string& actor, stuck_part part,
                    milliseconds length);
finding actor_failing(const node_names& nodes, const std::string& actor, const std::string& error);
finding singleton_failed(const node_names& nodes, const std::string& singleton,
                         const std::string& error);

// -- Links and clocks

finding foreign_node(const node_names& nodes, const std::string& foreign_name,
                     const std::string& cause);
finding link_lossy(const node_names& nodes, const std::string& peer, milliseconds slow_round_trip,
                   fractional_milliseconds usual_round_trip);
finding links_slow(const node_names& nodes, milliseconds round_trip,
                   fractional_milliseconds usual_round_trip);
finding profile_too_fast(const node_names& nodes, const long_link& link);
finding profile_tight(const node_names& nodes, const long_link& link);
/// Has the code `clock_skew`.
finding clock_is_off(const node_names& nodes, std::chrono::duration<double> offset);
/// Also has the code `clock_skew`.
finding group_time_is_ahead(const node_names& nodes, const std::string& service,
                            std::chrono::seconds lead);

// -- Leases and virtual addresses

finding lease_file_failing(const node_names& nodes, const std::string& group,
                           const std::string& error);
/// Replaces lease_file_failing() in a group without a lease.
finding maintenance_not_stored(const node_names& nodes, const std::string& group,
                               const std::string& error);
finding lease_file_corrupted(const node_names& nodes, const std::string& group,
                             const std::string& error);
finding safety_differs(const node_names& nodes, const std::string& peer, const std::string& key);
finding timing_differs(const node_names& nodes, const std::string& peer, const std::string& key);
finding address_unfit(const node_names& nodes, const std::string& service,
                      const std::string& cause);
finding address_failed_before(const node_names& nodes, const std::string& service,
                              const std::string& cause);
finding no_standby(const node_names& nodes, const std::string& service, const std::string& cause);
/// `standbys` counts the running replicas other than the holder.
finding no_standby_majority(const node_names& nodes, const std::string& service,
                            std::size_t standbys, std::size_t replicas);
finding two_replicas(const node_names& nodes, const std::string& service, std::size_t standbys,
                     std::size_t replicas);

// -- Hooks and health checks

finding hook_failing(const node_names& nodes, const std::string& hook, const std::string& error);
finding hook_missing(const node_names& nodes, const std::string& hook, const std::string& error);
finding hook_unconfirmed(const node_names& nodes, const std::string& error);
finding hook_failed_before(const node_names& nodes, const std::string& error);
finding checks_pending(const node_names& nodes);

// -- Placement, as the controller sees it

finding no_room(const std::string& shortage, const std::string& next_step);
finding no_spare_room(const std::string& reason, const std::string& next_step);
finding move_stuck(const std::string& reason);
finding moves_paused();
/// `work` is what a restored cluster holds, or empty if a freeze has stopped the singletons.
finding work_held(const std::string& work);
finding replicas_missing(const std::string& service, std::size_t replication_factor);
finding departure_blocked(const node_names& nodes, const std::string& cause,
                          const std::string& cure);
/// `zone_share` is a clause such as "zone east holds a majority".
finding zone_imbalance(const std::string& zone_share, const std::string& service);

}  // namespace understudy::findings
