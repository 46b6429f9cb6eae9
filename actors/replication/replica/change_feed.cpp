#include "actors/replication/replica/change_feed.hpp"

#include "actors/entity/entity_host.hpp"
#include "actors/replication/replica/snapshots/snapshot_export.hpp"
#include "runtime/node/crashes/parking.hpp"
#include "runtime/node/former_member.hpp"

#include <stdexcept>
#include <utility>

namespace understudy {

namespace {

/// The empty records that the hook sees when the replica has been deleted.
class deleted_records final : public committed_records {
 public:
  record_bytes get(std::string_view) const override { return std::nullopt; }
  std::uint32_t scan(std::uint32_t, scan_budget&, const record_callback&) const override {
    return 0;
  }
};

/// One hook serves all services and partitions, so one bug has one name.
constexpr running_work work_of_commit_hook{"on_commit", {.sender = sender_id::commits}};

/// Logs the current exception.
void log_hook_failure(const node_context& node, std::string_view service, partition_id partition) {
  node.ports.log->write(
      severity::error, "commit_hook_failed",
      {{"service", group_name(service, partition)}, {"reason", rejection_from_exception().text}});
}

}  // namespace

bool report_deletion(const node_context& node, std::string_view service, partition_id partition,
                     const commit_hook& hook) try {
  const deleted_records none;
  commit_event event{node, service, partition, /*is_reset=*/true, {}, none};
  event.is_deleted = true;
  if (const auto observer = node.entity_host->commit_observer(service)) observer(event);
  if (!hook) return true;
  if (check_parked(node, work_of_commit_hook)) return false;
  const handler_scope running{node.ports, work_of_commit_hook};
  hook(event);
  return true;
} catch (...) {
  log_hook_failure(node, service, partition);
  return true;
}

change_feed::change_feed(node_ptr node, std::string service, partition_id partition,
                         commit_hook hook, std::unique_ptr<committed_records> records,
                         exported_keys keys, std::function<bool(std::string_view key)> has_siblings)
    : node_(std::move(node)),
      service_(std::move(service)),
      partition_(partition),
      observer_(node_->entity_host->commit_observer(service_)),
      hook_(std::move(hook)),
      records_(std::move(records)),
      keys_(keys),
      has_siblings_(std::move(has_siblings)) {}

void change_feed::before_change(std::string_view key) {
  if (const auto running = export_.lock()) running->before_change(*records_, key);
}

void change_feed::before_clear() {
  cancel_export("all records were erased during the backup");
}

void change_feed::publish(std::span<const record_change> changes) {
  if (!suspended_ && !changes.empty()) report(/*is_reset=*/false, changes);
}

void change_feed::suspend() {
  suspended_ = true;
  cancel_export("the replica has replaced its records during the backup");
}

void change_feed::resume() {
  if (!suspended_) return;
  suspended_ = false;

  // The hook has missed changes, and must read the records anew.
  report(/*is_reset=*/true, {});
}

/// An exception of the hook restarts the replica, with a reason that names the hook.
void change_feed::report(bool is_reset, std::span<const record_change> changes) try {
  const commit_event event{*node_, service_, partition_, is_reset, changes, *records_};
  if (observer_) observer_(event);
  if (hook_) call_hook(event);
} catch (...) {
  const auto cause = rejection_from_exception().text;
  node_->ports.observer->on_exception("the hook on_commit", cause);
  throw std::runtime_error{"the commit hook failed: " + cause};
}

/// Passes `event` to the hook, or a reset if the hook has missed earlier events.
void change_feed::call_hook(const commit_event& event) {
  // A hook that is up to date would lose all its state by waiting, so a suspicion does not stop it.
  if (!obstacle_ && check_paused(*node_, work_of_commit_hook)) obstacle_ = work_of_commit_hook;
  const bool must_wait =
      obstacle_ && (check_parked(*node_, *obstacle_) || check_parked(*node_, work_of_commit_hook));
  if (must_wait) return await_end_of_pause();

  try {
    const handler_scope running{node_->ports, work_of_commit_hook};
    if (obstacle_)
      hook_({*node_, service_, partition_, /*is_reset=*/true, {}, *records_});
    else
      hook_(event);
    obstacle_.reset();
  } catch (const parked_error& parked) {
    obstacle_ = parked.work;
    await_end_of_pause();
  }
}

/// Makes sure that the hook gets its reset even if no further change comes. The feed passes from
/// one role's actor to the next, so the timer runs in the crash reporter, on the same event loop.
void change_feed::await_end_of_pause() {
  const auto reporter = node_->registry->find(crash_reporter_key());
  if (timer_anchor_ || !reporter) return;
  timer_anchor_ = std::make_shared<change_feed*>(this);
  node_->ports.clock->after(node_->timing.heartbeat_timeout, reporter,
                            task{[anchor = std::weak_ptr{timer_anchor_}] {
                              if (const auto feed = anchor.lock()) (*feed)->retry_hook();
                            }});
}

void change_feed::retry_hook() try {
  timer_anchor_.reset();
  // A suspended feed reports a reset anyway when it resumes.
  if (obstacle_ && !suspended_)
    call_hook({*node_, service_, partition_, /*is_reset=*/true, {}, *records_});
} catch (...) {
  // The next change repeats the reset within the replica, which the exception then restarts.
  log_hook_failure(*node_, service_, partition_);
}

bool change_feed::check_received_keys() {
  if (key_check_anchor_ || node_->key_checks->judge_of(service_) == nullptr) return true;
  const auto next = check_chunk(/*cursor=*/0);
  if (!next) return false;
  key_check_anchor_ = std::make_shared<change_feed*>(this);
  node_->key_checks->on_sample_passed(service_, partition_.index, *node_->view());
  if (*next != 0) check_keys_from(*next);
  return true;
}

bool change_feed::awaits_key_samples() const {
  return node_->key_checks->standing_of(service_) != key_standing::trusted;
}

/// Returns the cursor of the next chunk, or nullopt if a key has failed.
std::optional<std::uint32_t> change_feed::check_chunk(std::uint32_t cursor) {
  const auto& judge = *node_->key_checks->judge_of(service_);
  std::string problem;
  scan_budget budget;
  budget.skip_values();
  const auto next = records_->scan(cursor, budget, [&](std::string_view key, std::string_view) {
    if (problem.empty()) problem = judge(partition_, key);
  });
  if (problem.empty()) return next;
  post(node_->registry->find(data_directory_monitor_key()), key_check_failed{problem});
  return std::nullopt;
}

void change_feed::check_keys_from(std::uint32_t cursor) {
  const auto step = [anchor = std::weak_ptr{key_check_anchor_}, cursor] {
    const auto alive = anchor.lock();
    if (!alive) return;
    auto& feed = **alive;
    try {
      const auto next = feed.suspended_ ? cursor : feed.check_chunk(cursor).value_or(0);
      if (next != 0) feed.check_keys_from(next);
    } catch (const std::exception&) {
      // The disk has failed. The replica notices that itself, and may ask for a new check.
      feed.key_check_anchor_.reset();
    }
  };
  if (const auto reporter = node_->registry->find(crash_reporter_key()))
    node_->ports.clock->after(node_->timing.leader_heartbeat, reporter, task{step});
}

void change_feed::start_export(const std::shared_ptr<snapshot_export>& snapshot) {
  cancel_export("another backup has started");
  export_ = snapshot;
  snapshot->has_siblings = has_siblings_;

  // The scan skips later keys. These would make a retry skip a write that the snapshot lacks.
  snapshot->next_keys = keys_.table->begin_scan();
}

result<std::string> change_feed::read_export(snapshot_export& snapshot) {
  // A feed that has not started this export has not saved the old values for it.
  if (export_.lock().get() != &snapshot)
    snapshot.fail({errc::unreachable, "the replica has restarted during the backup; try again"});
  return snapshot.read_chunk(*records_);
}

result<std::string> change_feed::read_exported_keys(snapshot_export& snapshot) {
  if (export_.lock().get() != &snapshot)
    return failure{errc::unreachable, "the replica has restarted during the backup; try again"};
  return snapshot.next_keys ? export_keys(keys_, snapshot.next_keys) : std::string{};
}

void change_feed::cancel_export(const std::string& reason) {
  const auto running = export_.lock();
  export_.reset();
  if (running) running->fail({errc::unreachable, reason + "; try again"});
}

}  // namespace understudy
