#include "actors/application/calls/monitor_table.hpp"

#include "actors/entity/work/stored_record.hpp"

#include <vector>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

/// The memory of one monitor, in this table and in the actor that has set it.
constexpr std::size_t monitor_bytes = 1u << 10;

instance_end end_without_attachment(const std::string& actor, const call_outcome& failed) {
  if (failed.reason != message::Reason::UNKNOWN_TYPE)
    return {end_reason::unreachable, "cannot monitor " + actor + ": " + failed.text};
  return {end_reason::unreachable, "cannot monitor " + actor +
                                       ", because its node runs a version of Understudy without " +
                                       "monitor(); upgrade that node (" + failed.text + ")"};
}

}  // namespace

std::optional<std::uint64_t> monitor_table::add(const std::string& actor,
                                                detail::monitor_request request) {
  // The other half is for the connections and the watches of clients.
  if (memory_.bytes() + monitor_bytes > memory_.limit() / 2) {
    request.on_end({end_reason::unreachable, "cannot monitor " + actor + ": node " + node().name +
                                                 " has too many monitors; cancel() unused ones"});
    return std::nullopt;
  }
  memory_.add(monitor_bytes);
  monitors_.emplace(++last_id_, monitor{actor, std::move(request)});
  return last_id_;
}

void monitor_table::remove(std::uint64_t id) {
  const auto removed = monitors_.extract(id);
  if (!removed) return;
  memory_.remove(monitor_bytes);

  const auto instance = instances_.find(removed.mapped().attachment);
  if (instance == instances_.end()) return;
  instance->second.monitors.erase(id);
  if (instance->second.monitors.empty()) instances_.erase(instance);
}

void monitor_table::complete(std::uint64_t id, const instance_end& how) {
  monitors_.at(id).request.on_end(how);
  remove(id);
}

void monitor_table::on_attach_outcome(std::uint64_t id, const call_outcome& outcome) {
  const auto found = monitors_.find(id);
  if (found == monitors_.end()) return;
  auto& attached = found->second;
  if (outcome.kind != outcome_kind::done)
    return complete(id, end_without_attachment(attached.actor, outcome));

  const entities::stored_record<message::MonitorAttached> reply{outcome.reply};
  attached.attachment = reply->getAttachment();
  const auto [instance, is_new] = instances_.try_emplace(
      attached.attachment, monitored_instance{attached.actor, node_id{reply->getNode()},
                                              reply->getIncarnation(), epoch{reply->getEpoch()}});
  instance->second.monitors.insert(id);
  if (attached.request.on_attached) attached.request.on_attached(reply->getInstance());

  // The failure detector reports only changes. This reply comes from a process that it does not
  // know yet, or has given up already, and a heartbeat timeout tells which.
  if (!is_new || is_process_alive(instance->second)) return;
  proxy_.after(node().timing.heartbeat_timeout, [this, doubted = attached.attachment] {
    const auto still = instances_.find(doubted);
    if (still == instances_.end() || is_process_alive(still->second)) return;
    lose_instances([&](const auto& each) { return &each == &still->second; },
                   "is unreachable, because its node sends no heartbeats");
  });
}

void monitor_table::end_attachment(std::uint64_t attachment, const instance_end& how) {
  const auto ended = instances_.extract(attachment);
  if (!ended) return;
  for (const auto id : ended.mapped().monitors) complete(id, how);
}

void monitor_table::on_node_status(const node_status_changed& change) {
  if (change.state == node_state::unknown) return;
  if (change.state == node_state::alive)
    live_incarnations_[change.node] = change.incarnation;
  else
    live_incarnations_.erase(change.node);

  lose_instances(
      [&](const auto& each) { return each.node == change.node && !is_process_alive(each); },
      "is unreachable, because its node " + change.reason);
}

/// A node whose event loop hangs still counts as alive, although it has lost its singleton.
void monitor_table::on_location(std::string_view actor, epoch announced) {
  if (instances_.empty()) return;
  lose_instances([&](const auto& each) { return each.actor == actor && each.epoch < announced; },
                 "has been replaced");
}

void monitor_table::abandon() {
  while (!monitors_.empty())
    complete(monitors_.begin()->first, {end_reason::unreachable, "the node is not serving"});
}

bool monitor_table::is_process_alive(const monitored_instance& instance) const {
  if (instance.node == node().id) return true;
  const auto live = live_incarnations_.find(instance.node);
  return live != live_incarnations_.end() && live->second == instance.incarnation;
}

void monitor_table::lose_instances(kj::FunctionParam<bool(const monitored_instance&)> is_lost,
                                   const std::string& cause) {
  std::vector<std::pair<std::uint64_t, std::string>> lost;
  for (const auto& [id, each] : instances_)
    if (is_lost(each))
      lost.emplace_back(id, each.actor + " on " + node().name_of(each.node) + " " + cause);
  for (const auto& [id, text] : lost) end_attachment(id, {end_reason::unreachable, text});
}

}  // namespace understudy
