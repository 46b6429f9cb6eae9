#include "actors/failover/active_passive/standby_report.hpp"

#include "runtime/node/findings/notice_board.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/telemetry/metrics.hpp"

#include <utility>

namespace understudy::active_passive {

namespace {

/// Returns the label `cause` of the metric understudy_vip_standby_blocked, or an empty string.
std::string_view cause_label(obstacle_kind kind) {
  switch (kind) {
    case obstacle_kind::checks_pending:
    case obstacle_kind::listening: return "starting";
    case obstacle_kind::maintenance: return "maintenance";
    case obstacle_kind::link: return "link";
    case obstacle_kind::check: return "check";
    case obstacle_kind::conflict: return "conflict";
    case obstacle_kind::unheard_peer: return "unheard_peer";
    case obstacle_kind::fence: return "fence";
    case obstacle_kind::address: return "address";
    case obstacle_kind::workload: return "backoff";
    case obstacle_kind::majority: return "majority";
    case obstacle_kind::safety: return "safety";
    default: return {};
  }
}

std::string disk_notice_source(const group& settings) {
  return "lease file of " + settings.name;
}

std::string timing_notice_source(const group& settings) {
  return "timing of " + settings.name;
}

constexpr std::string_view safety_key = "safety";

/// Returns the first key whose value differs between `own` and `peer`, or an empty string.
std::string_view differing_key(const group& own, const peer_timing& peer) {
  // A heartbeat without an interval advertises no timing to compare.
  if (peer.takeover.heartbeat == duration{0}) return {};
  const bool uses_lease = own.safety == safety::lease;
  if (uses_lease != (peer.lease > duration{0})) return safety_key;
  if (peer.takeover.heartbeat != own.timing.heartbeat) return "heartbeat_ms";
  if (peer.takeover.missed_heartbeats != own.timing.missed_heartbeats) return "missed_heartbeats";
  return uses_lease && peer.lease != own.timing.lease ? "lease_ms" : "";
}

}  // namespace

standby_report::standby_report(node_ptr node, group_ptr group)
    : node_(std::move(node)), group_(std::move(group)) {}

void standby_report::set_role(role current) {
  role_ = current;
  update_metrics();
}

void standby_report::set_obstacle(const obstacle& current) {
  // This wait does not end by itself if the peer is dead, so the operator must hear of it.
  if (current.kind == obstacle_kind::unheard_peer && current != obstacle_)
    log_event(node_->name + " does not take over: " + current.reason + "; " + current.next_step);
  obstacle_ = current;
  update_metrics();
}

void standby_report::set_disk_error(const std::string& error) {
  if (error == disk_error_) return;
  const bool was_failing = !disk_error_.empty();
  disk_error_ = error;
  update_metrics();

  if (error.empty()) {
    log_event(node_->name + " can use the lease file again");
    node_->notices->replace(disk_notice_source(*group_), {});
    return;
  }

  // Log only the first error of a series. The notice always shows the latest one.
  if (!was_failing) log_event(node_->name + " cannot write the lease file: " + error);
  // Without a lease, the file only keeps the epoch and the maintenance mode across a restart.
  const auto notice = group_->safety == safety::heartbeat
                          ? findings::maintenance_not_stored({node_->name}, group_->name, error)
                          : findings::lease_file_failing({node_->name}, group_->name, error);
  node_->notices->replace(disk_notice_source(*group_), {notice});
}

void standby_report::set_corruption(const std::string& error) {
  // The supervisor reads the file again and again, and each read reports the same error.
  if (disk_error_ == error) return;
  disk_error_ = error;
  update_metrics();
  const auto notice = findings::lease_file_corrupted({node_->name}, group_->name, error);
  log_event(notice.reason + "; " + notice.next_step);
  node_->notices->replace(disk_notice_source(*group_), {notice});
}

void standby_report::compare_timing(node_id peer, const peer_timing& advertised) {
  if (!group_->reports_obstacles || !group_->selector_name.empty()) return;

  // This runs for every heartbeat, so report only a change.
  const auto current = differing_key(*group_, advertised);
  auto& known = differing_keys_[peer];
  if (known == current) return;
  known = current;

  const auto describe = [this](node_id other, std::string_view key) {
    const auto other_name = node_->name_of(other);
    return key == safety_key
               ? findings::safety_differs({node_->name}, other_name, std::string{key})
               : findings::timing_differs({node_->name}, other_name, std::string{key});
  };
  if (!current.empty()) log_event(describe(peer, current).reason);
  std::vector<finding> notices;
  // Both nodes of a pair see the difference. Only the one with the lower name publishes a notice,
  // so that the cluster's status lists the difference once.
  for (const auto& [id, key] : differing_keys_)
    if (!key.empty() && node_->name < node_->name_of(id)) notices.push_back(describe(id, key));
  node_->notices->replace(timing_notice_source(*group_), std::move(notices));
}

void standby_report::withdraw() {
  const auto node = std::exchange(node_, nullptr);
  if (!node) return;
  if (!disk_error_.empty()) node->notices->replace(disk_notice_source(*group_), {});
  if (!differing_keys_.empty()) node->notices->replace(timing_notice_source(*group_), {});
}

void standby_report::log_event(const std::string& text) {
  node_->ports.log->write(severity::event, group_->name + ": " + text);
}

void standby_report::update_metrics() {
  if (!group_->reports_obstacles) return;
  auto& registry = *node_->metrics;
  const metrics::labels labels{{"group", group_->name}};
  registry
      .make_gauge("understudy_vip_lease_file_failing",
                  "1 while this node cannot write its lease file", labels)
      .set(disk_error_.empty() ? 0 : 1);

  // A node that is no standby by design must cause no alert. With a selector, the owner of the
  // group publishes the readiness.
  const bool has_standby = node_->nodes().size() > group_->witnesses.size() + 1;
  if (!has_standby || group_->witness || !group_->selector_name.empty()) return;
  const bool is_active = role_ == role::active;
  const bool is_ready = !is_active && role_ != role::ineligible && !obstacle_;
  registry
      .make_gauge("understudy_vip_standby_ready",
                  "1 when this node is not active and could take over", labels)
      .set(is_ready ? 1 : 0);

  // Every cause has a series, so that one which has ended drops to 0.
  for (const auto* cause : {"starting", "maintenance", "link", "check", "conflict", "address",
                            "backoff", "unheard_peer", "fence", "majority", "safety"})
    registry
        .make_gauge("understudy_vip_standby_blocked",
                    "1 while this cause keeps the node from taking over",
                    {{"group", group_->name}, {"cause", cause}})
        .set(!is_active && cause_label(obstacle_.kind) == cause ? 1 : 0);
}

}  // namespace understudy::active_passive
