#include "runtime/node/crashes/parking.hpp"

#include "runtime/core/records/key_hash.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

namespace {

/// Returns why the pauses of its handler park `work`, or nullopt.
std::optional<parked_work> check_pauses(const node_context& node, const running_work& work,
                                        queue_position position) {
  const auto now = node.ports.clock->now();
  const auto pauses = node.crashes->pauses();
  const auto found = find_pause(*pauses, work.with_key(), now, retry_turn_of(node), position);
  if (!found) return std::nullopt;
  // The text omits the key of the crash, which may belong to another user.
  const auto& crash = found->cause->crash;
  const auto parked = is_crash_of(crash, work.handler) ? "is" : fmt::format("{} is", work.handler);
  return parked_work{message::Reason::PARKED,
                     fmt::format("the handler {} has crashed node {} ({}), and {} parked {}",
                                 crash.handler, node.name_of(crash.node),
                                 describe_crash_cause(crash.cause), parked, describe_scope(*found)),
                     found->until - now};
}

/// Holds back background work until a node that has just started can have heard from its peers.
/// Suppose that the nodes a, b and c crash at once, each with another key. Each knows only its own
/// crash, and would go on with the next key at its restart.
std::optional<parked_work> check_recent_start(const node_context& node, const running_work& work) {
  const auto now = node.ports.clock->now();
  const bool has_just_started = now < node.crashes->started_at() + node.timing.request_timeout;
  const auto sender = work.subject.sender;
  const bool is_background = sender == sender_id::program || sender == sender_id::commits;
  if (!has_just_started || !is_background) return std::nullopt;

  const auto is_own_recent_crash = [&](const crash_pause& each) {
    return each.is_evidence && each.crash.node == node.id && now < each.end() &&
           is_crash_of(each.crash, work.handler);
  };
  if (std::ranges::none_of(*node.crashes->pauses(), is_own_recent_crash)) return std::nullopt;
  return parked_work{message::Reason::OVERLOADED,
                     fmt::format("the handler {} has just crashed node {}, which waits for the "
                                 "reports of the other nodes",
                                 work.handler, node.name)};
}

/// Holds back the caller that has just hung this node, while a peer is silent. Suppose that the
/// caller hangs node a, and then node b. After its restart, node a cannot connect to b, and so does
/// not learn what blocks it. The caller would hang a again, and the third key would park everybody.
std::optional<parked_work> check_silent_peers(const node_context& node, const running_work& work) {
  const auto now = node.ports.clock->now();
  const auto is_own_recent_hang = [&](const crash_pause& each) {
    const auto& crash = each.crash;
    return each.is_evidence && crash.node == node.id && crash.cause == crash_cause::HANG &&
           now < crash.at + node.timing.handler_timeout() &&
           crash.subject.sender == work.subject.sender && is_crash_of(crash, work.handler);
  };
  if (std::ranges::none_of(*node.crashes->pauses(), is_own_recent_hang)) return std::nullopt;

  const auto view = node.view();
  const auto silent = std::ranges::find_if(view->nodes, [&](const peer& each) {
    return each.id != node.id && !node.observed->links.is_running(each.id);
  });
  if (silent == view->nodes.end()) return std::nullopt;
  return parked_work{
      message::Reason::OVERLOADED,
      fmt::format("the handler {} has just hung node {}, and might be blocking node {}",
                  work.handler, node.name, silent->name)};
}

/// Returns true if the handler that blocks a peer should count as a crash, until it returns.
bool is_suspect(const node_context& node, const blocking_handler& blocking,
                const std::vector<crash_pause>& pauses) {
  // A quarter of the request timeout is in time, because the C++ client tries the next node after a
  // third of it. Code without a key may well be that slow, as a commit hook is after a reset.
  const bool is_overdue = blocking.length >= node.timing.request_timeout / 4;
  if (is_overdue && blocking.subject.has_key()) return true;

  // There is no such grace during a pause and its retries, for the same caller or after a wider
  // pause. A request may have waited for the failover, and then starts only a moment before the
  // next.
  const auto now = node.ports.clock->now();
  return std::ranges::any_of(pauses, [&](const crash_pause& each) {
    const bool is_recent = each.is_evidence && now < each.key_end + each.length / 2;
    const bool concerns_caller =
        each.scope > pause_scope::key || each.crash.subject.sender == blocking.subject.sender;
    return is_recent && concerns_caller && is_crash_of(each.crash, blocking.handler);
  });
}

/// Treats a handler that is blocking a peer as a crash. Suppose that a request hangs node a. Its
/// client gives up well before the abort, and tries node b, and then node c. With several writers,
/// all three would hang before the first had reported a crash.
std::optional<parked_work> check_blocked_peers(const node_context& node, const running_work& work,
                                               std::vector<blocking_handler> blocking) {
  const auto pauses = node.crashes->pauses();
  std::erase_if(blocking, [&](const blocking_handler& each) {
    const bool is_related = class_of_handler(each.handler) == class_of_handler(work.handler);
    return each.node == node.id || !is_related || !is_suspect(node, each, *pauses);
  });
  if (blocking.empty()) return std::nullopt;

  // Ask the pause rules as if each blocked peer had crashed just now.
  const auto now = node.ports.clock->now();
  const auto release = node.crashes->release();
  std::vector<crash_record> crashes;
  for (const auto& each : *pauses)
    if (is_crash_in_class_of(each.crash, work.handler)) crashes.push_back(each.crash);
  for (const auto& each : blocking)
    crashes.push_back({.node = each.node,
                       .handler = each.handler,
                       .subject = each.subject,
                       .at = now,
                       .release = release});
  if (!find_pause(derive_pauses(crashes, release), work.with_key(), now, retry_turn{}))
    return std::nullopt;
  return parked_work{
      message::Reason::OVERLOADED,
      fmt::format("the handler {} is blocking node {}, and might block node {} too",
                  blocking.front().handler, node.name_of(blocking.front().node), node.name)};
}

[[gnu::noinline]] std::optional<parked_work> check_evidence(const node_context& node,
                                                            const running_work& work,
                                                            queue_position position) {
  if (node.crashes->remembers_crashes()) {
    if (auto parked = check_pauses(node, work, position)) return parked;
    if (auto parked = check_recent_start(node, work)) return parked;
    if (auto parked = check_silent_peers(node, work)) return parked;
  }
  auto blocking = node.ports.busy_heartbeat->blocking_handlers();
  node.crashes->append_relayed_handlers(blocking, *node.ports.clock);
  if (blocking.empty()) return std::nullopt;
  return check_blocked_peers(node, work, std::move(blocking));
}

}  // namespace

std::string parked_work::text() const {
  if (reason != message::Reason::PARKED) return cause + "; retry later";
  return fmt::format("{}; retry in {} s", cause,
                     std::chrono::ceil<std::chrono::seconds>(remaining).count());
}

std::optional<parked_work> check_parked(const node_context& node, const running_work& work,
                                        queue_position position) {
  // Every request passes here, so the usual case of no crash and no blocked peer stays cheap.
  const bool is_calm = !node.crashes->remembers_crashes() &&
                       !node.crashes->has_relayed_handlers() &&
                       !node.ports.busy_heartbeat->may_see_blocking_handler();
  if (is_calm) return std::nullopt;
  return check_evidence(node, work, position);
}

std::vector<std::string> parked_tasks(const node_context& node) {
  std::vector<std::string> labels;
  if (!node.program) return labels;
  for (const auto* label : node.program->periodic_tasks)
    if (check_paused(node, running_work::without_key(label))) labels.emplace_back(label);
  return labels;
}

std::optional<parked_work> check_paused(const node_context& node, const running_work& work) {
  if (!node.crashes->remembers_crashes()) return std::nullopt;
  return check_pauses(node, work, queue_position::waits_alone);
}

bool has_crashed_twice(const node_context& node, const running_work& work) {
  if (!node.crashes->remembers_crashes() || work.subject.item == 0) return false;
  // A resumed crash counts too, so that resuming without a fix does not buy an item more attempts.
  const auto is_crash_of_item = [&](const crash_pause& each) {
    const auto& crash = each.crash;
    return crash.subject.item == work.subject.item && crash.release == node.crashes->release();
  };
  return std::ranges::count_if(*node.crashes->pauses(), is_crash_of_item) >= 2;
}

bool has_key_crashed(const node_context& node, const char* handler, std::string_view key) {
  if (!node.crashes->remembers_crashes()) return false;
  return std::ranges::any_of(*node.crashes->pauses(), [&](const crash_pause& each) {
    return each.crash.subject.key == key_hash(key) && is_crash_of(each.crash, handler);
  });
}

retry_turn retry_turn_of(const node_context& node) {
  const auto view = node.view();
  const auto own = std::ranges::find(view->nodes, node.id, &peer::id);
  if (own == view->nodes.end()) return {};
  return {static_cast<std::size_t>(own - view->nodes.begin()), view->nodes.size()};
}

std::optional<duration> time_until_next_retry(const node_context& node) {
  if (!node.crashes->remembers_crashes()) return std::nullopt;
  const auto now = node.ports.clock->now();
  const auto turn = retry_turn_of(node);
  const auto pauses = node.crashes->pauses();
  std::optional<duration> shortest;
  for (const auto& each : *pauses)
    for (const auto& handler : each.handlers)
      if (const auto state = state_of(each, handler, now, turn))
        shortest = std::min(shortest.value_or(duration::max()), state->until - now);
  return shortest;
}

}  // namespace understudy
