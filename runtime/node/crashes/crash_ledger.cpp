#include "runtime/node/crashes/crash_ledger.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/crashes/pause_rules.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

namespace understudy {

namespace {

bool is_request_crash(const crash_record& crash) {
  return crash.subject.kind == work_subject::category::request;
}

std::ptrdiff_t count_background_crashes(const std::vector<crash_record>& crashes, work_id work) {
  return std::ranges::count_if(crashes, [work](const crash_record& each) {
    return !is_request_crash(each) && !each.is_resumed && each.subject.id == work;
  });
}

}  // namespace

bool crash_ledger::add(const crash_record& crash, time_point now) {
  // The crash of a request counts only while it is recent. expire() keeps it for longer than that.
  // Otherwise a peer would report the crash again right after this node has forgotten it.
  const bool counts = is_request_crash(crash)
                          ? now - crash.at < crash_evidence_length
                          : crash.subject.kind == work_subject::category::background;
  if (!counts) return false;

  const std::lock_guard lock{mutex_};
  const auto is_same = [&](const crash_record& each) {
    return each.node == crash.node && each.incarnation == crash.incarnation;
  };
  if (const auto known = std::ranges::find_if(*crashes_, is_same); known != crashes_->end()) {
    // The crash is known, so the only possible news is that an operator has resumed its work. It
    // then stays as a tombstone, or a node that was down would bring the crash back.
    if (known->is_resumed || !crash.is_resumed) return false;
    auto next = *crashes_;
    std::ranges::find_if(next, is_same)->is_resumed = true;
    publish(std::move(next));
    return true;
  }

  // The crash is new, and replaces the note that its handler was blocking the node.
  relayed_.erase(crash.node);
  auto next = *crashes_;
  next.insert(std::ranges::lower_bound(next, crash.at, {}, &crash_record::at), crash);
  // Each kind has its own bound, so that clients cannot push a parked task out of the ledger.
  const auto has_same_kind = [&](const auto& each) {
    return each.subject.kind == crash.subject.kind;
  };
  if (std::ranges::count_if(next, has_same_kind) > crashes_per_kind_max)
    next.erase(std::ranges::find_if(next, has_same_kind));
  publish(std::move(next));
  // A crash that is older than all others may itself have been pushed out.
  return std::ranges::any_of(*crashes_, is_same);
}

void crash_ledger::expire(time_point now) {
  const std::lock_guard lock{mutex_};
  auto next = *crashes_;
  std::erase_if(next, [now](const crash_record& each) {
    return is_request_crash(each) && now - each.at >= crash_evidence_length + request_pause_length;
  });
  if (next.size() < crashes_->size()) publish(std::move(next));
}

/// Replaces the list of crashes, and updates the flags that readers check without the mutex. The
/// caller holds the mutex.
void crash_ledger::publish(std::vector<crash_record> next) {
  std::erase_if(second_attempt_at_,
                [&](const auto& each) { return count_background_crashes(next, each.first) == 0; });
  has_crashes_ = !next.empty();
  has_crashed_requests_ = std::ranges::any_of(next, is_request_crash);
  crashes_ = std::make_shared<std::vector<crash_record>>(std::move(next));
}

std::shared_ptr<const std::vector<crash_record>> crash_ledger::all() const {
  const std::lock_guard lock{mutex_};
  return crashes_;
}

void accept_announced_crash(const node_context& node, const crash_record& crash) {
  // Add the crash at once, and do not leave that to the crash reporter. The client may resend the
  // request to this node before the reporter has had its turn.
  if (!node.crashes->add(crash, node.ports.clock->now())) return;
  const auto reporter = node.registry->find(crash_reporter_key());
  if (!reporter) return;

  // Tell the reporter, which stores the ledger. The message goes through the node's clock, because
  // a simulation then runs the reporter in the context of its own node.
  node.ports.clock->after({}, reporter, task{[address = reporter.address()] {
                            post(caf::actor_cast<caf::actor>(address), crash_announced{});
                          }});
}

// -- Background work

std::ptrdiff_t crash_ledger::count_crashes(work_id work) const {
  return has_crashes_ ? count_background_crashes(*all(), work) : 0;
}

crash_verdict crash_ledger::verdict(work_id work, const clock& time, duration extra_wait) {
  const auto count = count_crashes(work);
  if (count == 0) return crash_verdict::run;
  if (count > 1) return crash_verdict::park;

  // The work has crashed one node. The first call fixes the time of the second attempt.
  const std::lock_guard lock{mutex_};
  const auto now = time.now();
  const auto attempt_at =
      second_attempt_at_.try_emplace(work, now + second_attempt_delay + extra_wait).first;
  return now < attempt_at->second ? crash_verdict::wait : crash_verdict::run;
}

// -- Requests

void crash_ledger::add_relayed_handler(blocking_handler handler, time_point now,
                                       time_point expires_at) {
  const std::lock_guard lock{mutex_};
  relayed_[handler.node] = {handler, now - handler.length, expires_at};
  has_relayed_handlers_ = true;
}

void crash_ledger::forget_relayed_handler(node_id node) {
  const std::lock_guard lock{mutex_};
  relayed_.erase(node);
}

void crash_ledger::append_relayed_handlers(std::vector<blocking_handler>& out, const clock& time) {
  if (!has_relayed_handlers_) return;
  const std::lock_guard lock{mutex_};
  const auto now = time.now();
  std::erase_if(relayed_, [now](const auto& each) { return now >= each.second.expires_at; });
  has_relayed_handlers_ = !relayed_.empty();
  for (const auto& [node, each] : relayed_) {
    auto& added = out.emplace_back(each.handler);
    added.length = now - each.started_at;
  }
}

namespace {

/// Returns why earlier crashes of its handler park `request`, or nullopt.
std::optional<parked_request> check_crashes(const node_context& node, const running_work& request) {
  const auto now = node.ports.clock->now();
  const auto crashes = node.crashes->all();
  const auto pause = find_pause(*crashes, request.handler, now);
  if (!pause || !pause->covers(request.subject)) return std::nullopt;
  // The text omits the key of the crash, which may belong to another user.
  return parked_request{
      message::Reason::PARKED,
      fmt::format("the handler {} has crashed node {} ({}), and is parked {}; retry in {} s",
                  request.handler, node.name_of(pause->latest->node),
                  describe_crash_cause(pause->latest->cause), describe_scope(*pause),
                  std::chrono::ceil<std::chrono::seconds>(pause->end() - now).count())};
}

/// Treats a handler that has long been blocking a peer as a crash, until it returns. Suppose that a
/// request hangs node a. Its client gives up well before the abort, and tries node b, and then node
/// c. With several writers, all three would hang before the first had reported a crash.
std::optional<parked_request> check_blocked_peers(const node_context& node,
                                                  const running_work& request,
                                                  std::vector<blocking_handler> blocking) {
  // Consider the peers that this handler has blocked for a quarter of the request timeout. That is
  // in time, because the C++ client tries the next node after a third of it. A caller whose request
  // has just crashed a node gets no such grace: its next request may have waited for the failover,
  // and then starts only a moment before the one after it.
  const auto now = node.ports.clock->now();
  const auto crashes = node.crashes->all();
  const auto current_pause = find_pause(*crashes, request.handler, now);
  const auto is_suspect = [&](const blocking_handler& each) {
    if (each.node == node.id || each.handler != request.handler) return false;
    if (each.length >= node.timing.request_timeout / 4) return true;
    return current_pause && current_pause->latest->subject.sender == each.subject.sender;
  };
  std::erase_if(blocking, std::not_fn(is_suspect));
  if (blocking.empty()) return std::nullopt;

  // Ask the pause rules as if each blocked peer had crashed just now.
  auto evidence = *crashes;
  for (const auto& each : blocking)
    evidence.push_back(
        {.node = each.node, .handler = each.handler, .subject = each.subject, .at = now});
  const auto pause = find_pause(evidence, request.handler, now);
  if (!pause || !pause->covers(request.subject)) return std::nullopt;
  // The handler may only be slow, so the client may retry soon.
  return parked_request{
      message::Reason::OVERLOADED,
      fmt::format("the handler {} is blocking node {}, and might block node {} too; retry later",
                  request.handler, node.name_of(blocking.front().node), node.name)};
}

}  // namespace

std::optional<parked_request> check_parked(const node_context& node, const running_work& request) {
  // Every request passes here, so the usual case of no crash and no blocked peer stays cheap.
  if (node.crashes->has_crashed_requests())
    if (auto parked = check_crashes(node, request)) return parked;
  auto blocking = node.ports.busy_heartbeat->blocking_handlers();
  node.crashes->append_relayed_handlers(blocking, *node.ports.clock);
  if (blocking.empty()) return std::nullopt;
  return check_blocked_peers(node, request, std::move(blocking));
}

}  // namespace understudy
