#include "runtime/node/findings/merging.hpp"

#include "runtime/core/strings.hpp"
#include "runtime/node/findings/cluster_findings.hpp"
#include "runtime/node/findings/finding_code.hpp"
#include "runtime/node/findings/notices.hpp"

#include <algorithm>
#include <map>
#include <utility>

namespace understudy {

namespace {

/// Decodes the elements of finding::values.
class value_reader {
 public:
  explicit value_reader(const std::vector<std::string>& values) : values_(values) {}

  std::string text(std::size_t index) const { return index < values_.size() ? values_[index] : ""; }
  bool flag(std::size_t index) const { return !text(index).empty(); }

  template <class Number>
  Number number(std::size_t index) const {
    auto digits = text(index);
    if (digits.starts_with('+')) digits.erase(0, 1);  // The parser accepts only a minus.
    return leading_number<Number>(digits);
  }

  std::chrono::milliseconds millis(std::size_t index) const {
    return std::chrono::milliseconds{number<std::int64_t>(index)};
  }

  findings::fractional_milliseconds fractional_millis(std::size_t index) const {
    return findings::fractional_milliseconds{number<double>(index)};
  }

 private:
  const std::vector<std::string>& values_;
};

findings::long_link read_long_link(const value_reader& value) {
  return {.peer = value.text(0),
          .round_trip = value.millis(1),
          .election_timeout = value.millis(2),
          .fitting_profile = value.text(3),
          .fitting_timeout = value.millis(4)};
}

/// Two findings share this code, and only the one about a group names a service.
finding rebuild_clock_skew(const findings::node_names& nodes, const value_reader& value) {
  const auto service = value.text(1);
  if (service.empty())
    return findings::clock_is_off(nodes, std::chrono::duration<double>{value.number<double>(0)});
  return findings::group_time_is_ahead(nodes, service,
                                       std::chrono::seconds{value.number<std::int64_t>(2)});
}

/// Adds `nodes` to those that `found` is about.
void add_nodes_to(finding& found, std::vector<std::string> nodes) {
  for (auto& name : nodes)
    if (std::ranges::count(found.nodes, name) == 0) found.nodes.push_back(std::move(name));

  // The sentence names the nodes, so it is worded again.
  if (auto reworded = rebuild_finding(found.code, found.nodes, found.values)) {
    found.reason = std::move(reworded->reason);
    found.next_step = std::move(reworded->next_step);
  }
}

}  // namespace

std::optional<finding> rebuild_finding(finding_code code, const std::vector<std::string>& nodes,
                                       const std::vector<std::string>& values) {
  const value_reader value{values};
  // There is no default, so that the compiler asks about each new code.
  switch (code) {
    case finding_code::not_initialized: return findings::not_initialized(nodes, value.text(0));
    case finding_code::leader_blocked:
      return findings::leader_blocked(nodes, {value.text(0), value.text(1)}, value.millis(2));
    case finding_code::disk_stalled: return findings::disk_stalled(nodes, value.millis(0));
    case finding_code::disk_full: return findings::disk_full(nodes);
    case finding_code::disk_slow:
      return findings::disk_slow(nodes, value.millis(0), value.fractional_millis(1));
    case finding_code::lease_file_failing:
      return findings::lease_file_failing(nodes, value.text(0), value.text(1));
    case finding_code::lease_file_corrupted:
      return findings::lease_file_corrupted(nodes, value.text(0), value.text(1));
    case finding_code::view_not_stored: return findings::view_not_stored(nodes, value.text(0));
    case finding_code::last_copy: return findings::last_copy(nodes, value.text(0));
    case finding_code::node_blocked:
      return findings::node_blocked(nodes, {value.text(0), value.text(1)}, value.millis(2));
    case finding_code::handler_parked:
      return findings::handler_parked(nodes, {value.text(0), value.text(1)}, value.text(2),
                                      value.text(3));
    case finding_code::actor_stuck:
      return findings::actor_stuck(nodes, value.text(0), findings::stuck_part{value.number<int>(1)},
                                   value.millis(2));
    case finding_code::foreign_node:
      return findings::foreign_node(nodes, value.text(0), value.text(1));
    case finding_code::awaits_cluster: return findings::awaits_cluster(nodes, value.flag(0));
    case finding_code::memory_full:
      return findings::memory_full(nodes,
                                   {value.number<std::uint64_t>(0), value.text(1), value.text(2)});
    case finding_code::keys_full: return findings::keys_full(nodes, value.text(0));
    case finding_code::too_many_files: return findings::too_many_files(nodes);
    case finding_code::actor_failing:
      return findings::actor_failing(nodes, value.text(0), value.text(1));
    case finding_code::hook_failing:
      return findings::hook_failing(nodes, value.text(0), value.text(1));
    case finding_code::hook_unconfirmed: return findings::hook_unconfirmed(nodes, value.text(0));
    case finding_code::link_cut: return findings::link_cut(nodes, value.text(0), value.flag(1));
    case finding_code::link_lossy:
      return findings::link_lossy(nodes, value.text(0), value.millis(1),
                                  value.fractional_millis(2));
    case finding_code::profile_too_fast:
      return findings::profile_too_fast(nodes, read_long_link(value));
    case finding_code::dial_failed:
      return findings::dial_failed(nodes, value.text(0), value.text(1), value.text(2));
    case finding_code::no_standby: return findings::no_standby(nodes, value.text(0), value.text(1));
    case finding_code::no_standby_majority:
      return findings::no_standby_majority(nodes, value.text(0), value.number<std::size_t>(1),
                                           value.number<std::size_t>(2));
    case finding_code::safety_differs:
      return findings::safety_differs(nodes, value.text(0), value.text(1));
    case finding_code::checks_pending: return findings::checks_pending(nodes);
    case finding_code::clock_skew: return rebuild_clock_skew(nodes, value);
    case finding_code::certificate: return findings::certificate(nodes, value.text(0));
    case finding_code::edit_not_applied:
      return findings::edit_not_applied(nodes, value.text(0), value.text(1));
    case finding_code::restart_needed:
      return findings::restart_needed(nodes, value.text(0), value.number<std::size_t>(1));
    case finding_code::messages_blocked:
      return findings::messages_blocked(nodes, value.text(0), value.text(1));
    case finding_code::start_failed: return findings::start_failed(nodes, value.text(0));
    case finding_code::release_failing: return findings::release_failing(nodes, value.text(0));
    case finding_code::file_differs: return findings::file_differs(nodes, value.text(0));
    case finding_code::state_differs: return findings::state_differs(nodes, value.text(0));
    case finding_code::service_unused:
      return findings::service_unused(value.text(0), value.number<std::uint64_t>(1));
    case finding_code::services_not_added:
      return findings::services_not_added(nodes, value.text(1), value.text(0), value.text(2));
    case finding_code::no_room: return findings::no_room(value.text(0), value.text(1));
    case finding_code::move_stuck: return findings::move_stuck(value.text(0));
    case finding_code::replicas_missing:
      return findings::replicas_missing(value.text(0), value.number<std::size_t>(1));
    case finding_code::departure_blocked:
      return findings::departure_blocked(nodes, value.text(0), value.text(1));
    case finding_code::requests_refused:
      return findings::requests_refused(nodes, value.text(0), value.text(1));
    case finding_code::requests_failed:
      return findings::requests_failed(nodes, value.text(0), value.text(1));
    case finding_code::links_slow:
      return findings::links_slow(nodes, value.millis(0), value.fractional_millis(1));
    case finding_code::profile_tight: return findings::profile_tight(nodes, read_long_link(value));
    case finding_code::maintenance_not_stored:
      return findings::maintenance_not_stored(nodes, value.text(0), value.text(1));
    case finding_code::timing_differs:
      return findings::timing_differs(nodes, value.text(0), value.text(1));
    case finding_code::hook_missing:
      return findings::hook_missing(nodes, value.text(0), value.text(1));
    case finding_code::hook_failed_before:
      return findings::hook_failed_before(nodes, value.text(0));
    case finding_code::address_unfit:
      return findings::address_unfit(nodes, value.text(0), value.text(1));
    case finding_code::address_failed_before:
      return findings::address_failed_before(nodes, value.text(0), value.text(1));
    case finding_code::two_replicas:
      return findings::two_replicas(nodes, value.text(0), value.number<std::size_t>(1),
                                    value.number<std::size_t>(2));
    case finding_code::check_outvoted:
      return findings::check_outvoted(nodes, value.text(0), value.text(1));
    case finding_code::singleton_failed:
      return findings::singleton_failed(nodes, value.text(0), value.text(1));
    case finding_code::zone_imbalance:
      return findings::zone_imbalance(value.text(0), value.text(1));
    case finding_code::work_held: return findings::work_held(value.text(0));
    case finding_code::moves_paused: return findings::moves_paused();
    case finding_code::no_spare_room: return findings::no_spare_room(value.text(0), value.text(1));

    // The status finds these once for the whole cluster, with all their nodes. The two codes for
    // the notices of a newer release keep the sender's texts.
    case finding_code::no_response:
    case finding_code::frozen:
    case finding_code::restoring:
    case finding_code::recovery_unfinished:
    case finding_code::only_copy_lost:
    case finding_code::quorum_lost:
    case finding_code::no_quorum:
    case finding_code::no_lease_quorum:
    case finding_code::no_eligible_holder:
    case finding_code::name_down:
    case finding_code::metadata_no_quorum:
    case finding_code::node_unreachable:
    case finding_code::node_silent:
    case finding_code::cannot_commit:
    case finding_code::no_leader:
    case finding_code::too_few_replicas:
    case finding_code::awaits_rebuild:
    case finding_code::no_holder:
    case finding_code::unserved:
    case finding_code::split_brain:
    case finding_code::no_takeover:
    case finding_code::name_servers_disagree:
    case finding_code::backend_down:
    case finding_code::step_missing:
    case finding_code::handler_missing:
    case finding_code::metadata_unavailable:
    case finding_code::replica_behind:
    case finding_code::unknown:
    case finding_code::ok:
    case finding_code::shared_machine:
    case finding_code::step_missing_in_upgrade:
    case finding_code::entity_type_missing:
    case finding_code::work_parked:
    case finding_code::idle_processes:
    case finding_code::unknown_warning: break;
  }
  return std::nullopt;
}

std::vector<finding> rank_and_merge(std::vector<finding> found) {
  // The codes are in the order of their rank.
  std::ranges::stable_sort(found, {}, &finding::code);

  // The first finding with a code and its values takes the nodes of all later ones.
  std::vector<finding> merged;
  std::map<std::pair<finding_code, std::vector<std::string>>, std::size_t> positions;
  for (auto& each : found) {
    const auto [at, is_new] = positions.try_emplace({each.code, each.values}, merged.size());
    if (is_new)
      merged.push_back(std::move(each));
    else
      add_nodes_to(merged[at->second], std::move(each.nodes));
  }
  return merged;
}

}  // namespace understudy
