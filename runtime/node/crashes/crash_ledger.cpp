#include "runtime/node/crashes/crash_ledger.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"

#include <algorithm>
#include <set>
#include <tuple>

namespace understudy {

namespace {

std::vector<crash_record> crashes_of(const std::vector<crash_pause>& pauses) {
  std::vector<crash_record> crashes;
  for (const auto& each : pauses) crashes.push_back(each.crash);
  return crashes;
}

/// Returns the entry of `all` for the same end of a process as `crash`, or null.
crash_record* find_same(std::vector<crash_record>& all, const crash_record& crash) {
  const auto found = std::ranges::find_if(all, [&](const crash_record& each) {
    return each.node == crash.node && each.incarnation == crash.incarnation;
  });
  return found != all.end() ? &*found : nullptr;
}

using class_names = std::set<std::string, std::less<>>;

/// Adds the classes that have crashed after `limit` to `classes`.
void add_recent_classes(std::span<const crash_record> crashes, time_point limit,
                        class_names& classes) {
  for (const auto& each : crashes)
    if (each.at > limit) classes.emplace(class_of_handler(each.handler));
}

}  // namespace

void crash_ledger::start(release_id own, time_point now) {
  const std::lock_guard lock{mutex_};
  release_ = own;
  started_at_ = now;
  // A dying peer may have announced a crash already.
  publish(crashes_of(*pauses_), now);
}

bool crash_ledger::add(std::span<const crash_record> crashes, time_point now) {
  const std::lock_guard lock{mutex_};
  auto next = crashes_of(*pauses_);
  class_names recent_classes;
  add_recent_classes(next, now - crash_age_max, recent_classes);
  add_recent_classes(crashes, now - crash_age_max, recent_classes);

  bool has_changed = false;
  std::vector<const crash_record*> added;
  for (const auto& each : crashes) {
    if (auto* known = find_same(next, each)) {
      // A resumed crash stays as a tombstone, or a node that was down would bring the crash back.
      if (!each.is_resumed || known->is_resumed) continue;
      known->is_resumed = true;
      has_changed = true;
    } else if (recent_classes.contains(class_of_handler(each.handler))) {
      next.push_back(each);
      added.push_back(&each);
    }
  }

  // The order must not depend on that of the reports, because the pauses follow from it.
  std::ranges::sort(next, {}, [](const crash_record& each) {
    return std::tuple{each.at, each.node.value, each.incarnation};
  });
  if (next.size() > crashes_max) next.erase(next.begin(), next.end() - crashes_max);

  // A crash that is older than all others may itself have been pushed out, and is then no news.
  for (const auto* each : added) {
    if (find_same(next, *each) == nullptr) continue;
    has_changed = true;
    relayed_.erase(each->node);  // The crash replaces the note that its handler blocks the node.
  }
  if (has_changed) publish(next, now);
  return has_changed;
}

bool crash_ledger::expire(time_point now) {
  const std::lock_guard lock{mutex_};
  auto next = crashes_of(*pauses_);

  // Each pause depends on the earlier ones, so the crashes of a class are dropped together. They
  // stay for longer than add() accepts them, or a peer could report them again right afterwards.
  class_names recent_classes;
  add_recent_classes(next, now - crash_age_max - pause_length_min, recent_classes);
  const auto dropped = std::erase_if(next, [&](const crash_record& each) {
    return !recent_classes.contains(class_of_handler(each.handler));
  });
  publish(next, now);
  return dropped > 0;
}

/// Replaces the crashes, and derives their pauses. The caller holds the mutex.
void crash_ledger::publish(const std::vector<crash_record>& crashes, time_point now) {
  pauses_ = std::make_shared<std::vector<crash_pause>>(derive_pauses(crashes, release_));
  remembers_crashes_ = std::ranges::any_of(
      *pauses_, [now](const crash_pause& each) { return !each.is_forgotten(now); });
}

std::shared_ptr<const std::vector<crash_pause>> crash_ledger::pauses() const {
  const std::lock_guard lock{mutex_};
  return pauses_;
}

std::vector<crash_record> crash_ledger::crashes() const {
  return crashes_of(*pauses());
}

void accept_announced_crash(const node_context& node, const crash_record& crash) {
  // Add the crash at once, and do not leave that to the crash reporter. The client may resend the
  // request to this node before the reporter has had its turn.
  if (!node.crashes->add({&crash, 1}, node.ports.clock->now())) return;
  const auto reporter = node.registry->find(crash_reporter_key());
  if (!reporter) return;

  // Tell the reporter, which stores the ledger. The message goes through the node's clock, because
  // a simulation then runs the reporter in the context of its own node.
  node.ports.clock->after({}, reporter, task{[address = reporter.address()] {
                            post(caf::actor_cast<caf::actor>(address), crash_announced{});
                          }});
}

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

}  // namespace understudy
