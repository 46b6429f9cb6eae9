// The journal runs in its *owner*, the actor that has called attach(). Three activities go on in
// the background:
//
// 1. add() appends new losses, and complete_appends() marks them as durable.
// 2. write_updates() appends the changes of state, for example when a write turns out not to be
//    lost.
// 3. poll_replays() reads what the replaying process has stored.
//
// Their callbacks pass through owner_task(), so that one for a previous owner does nothing.

#include "actors/replication/losses/loss_journal.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;

constexpr duration update_backoff_min = 100ms;
constexpr duration update_backoff_max = 30s;
constexpr duration replay_poll_interval = 5s;

}  // namespace

result<std::unique_ptr<loss_journal>> loss_journal::open(const ports& node_ports,
                                                         std::string directory,
                                                         std::uint64_t bytes_max) {
  auto writer =
      std::make_shared<loss_writer>(node_ports.disk, directory, loss_file_kind::losses, bytes_max);

  // Sync the newest file first, because the records that are read here count as durable.
  if (auto opened = writer->open(); !opened) return opened.error();
  std::unique_ptr<loss_journal> journal{new loss_journal{node_ports, directory, std::move(writer)}};
  auto summary = read_loss_files(
      *node_ports.disk, directory,
      {[&](const loss& record) { journal->track(record, /*durable=*/true); },
       [&](const loss_update& update) { journal->set_state(update.key, update.state); }});
  if (!summary) return summary.error();
  journal->dropped_ = summary->dropped;
  if (summary->unreadable_bytes > 0)
    node_ports.log->write(severity::warning, "losses_unreadable",
                          {{"directory", directory}, {"bytes", summary->unreadable_bytes}});
  return journal;
}

void loss_journal::attach(caf::actor owner, changed_callback on_changed) {
  owner_ = std::make_shared<const caf::actor>(std::move(owner));
  on_changed_ = std::move(on_changed);
  notify_changed();

  // The appends of the previous owner still run. An empty work item queues behind them, and so
  // tells when they have finished.
  if (!pending_appends_.empty())
    submit(std::make_shared<append_work>(), [this, last = pending_appends_.back()] {
      complete_appends(last);
      notify_changed();
    });

  // The timers and callbacks of the previous owner are void, so these activities start anew.
  writing_updates_ = false;
  retry_scheduled_ = false;
  poll_scheduled_ = false;
  write_updates();
  schedule_replay_poll();
}

/// Returns a task that runs `callback`, unless the journal has got another owner or has been
/// destroyed by then.
task loss_journal::owner_task(std::function<void()> callback) const {
  return task{[owner = std::weak_ptr{owner_}, callback = std::move(callback)] {
    if (!owner.expired()) callback();
  }};
}

/// Appends the entries of `item` to the files, off the event loop, and then runs `callback`.
void loss_journal::submit(std::shared_ptr<append_work> item, std::function<void()> callback) {
  executor_->run(
      lane::log,
      [item, writer = writer_] {
        if (!item->entries.empty()) item->outcome = writer->append(item->entries);
        item->dropped = writer->dropped();
      },
      *owner_, owner_task([this, item, callback = std::move(callback)] {
        dropped_ = std::max(dropped_, item->dropped);
        callback();
      }));
}

void loss_journal::add(std::vector<loss> losses,
                       std::function<void(result<std::vector<loss>>)> callback) {
  std::erase_if(losses, [this](const loss& record) { return contains(record.key); });
  auto item = std::make_shared<append_work>();
  for (const auto& record : losses) {
    const bool is_new = track(record, /*durable=*/false);
    if (!is_new) continue;  // An earlier add() is already writing this loss.
    item->losses.push_back(record.key);
    item->entries.push_back(encode(record));
  }

  // An earlier append may carry some of these losses, so its failure also fails this call.
  pending_appends_.push_back(item);
  submit(item, [this, dependencies = pending_appends_, losses = std::move(losses),
                callback = std::move(callback)] {
    complete_appends(dependencies.back());
    notify_changed();
    for (const auto& each : dependencies)
      if (!each->outcome) {
        callback(each->outcome.error());
        return;
      }
    callback(losses);
  });
}

void loss_journal::complete_appends(const std::shared_ptr<append_work>& last) {
  if (std::find(pending_appends_.begin(), pending_appends_.end(), last) == pending_appends_.end())
    return;

  // The appends finish in the order of their submission.
  bool has_reached_last = false;
  while (!has_reached_last) {
    const auto& item = pending_appends_.front();
    has_reached_last = item == last;
    for (const auto& key : item->losses) {
      if (item->outcome)
        losses_.at(key).durable = true;
      else
        untrack(key);
    }
    pending_appends_.pop_front();
  }
}

bool loss_journal::contains(const loss_key& key) const {
  const auto it = losses_.find(key);
  return it != losses_.end() && it->second.durable;
}

bool loss_journal::track(const loss& record, bool durable) {
  const tracked_loss tracked{record.kind, loss_state::LOST, record.session, record.sequence,
                             durable};
  const bool is_new = losses_.emplace(record.key, tracked).second;
  if (!is_new) return false;
  update_counts(record.key, tracked, /*lost=*/true);
  schedule_replay_poll();
  return true;
}

/// Counts a loss that has become lost (`lost` is true), or stops counting one that no longer is.
void loss_journal::update_counts(const loss_key& key, const tracked_loss& tracked, bool lost) {
  lost_count_ = lost ? lost_count_ + 1 : lost_count_ - 1;
  if (tracked.kind != loss_kind::ACKNOWLEDGED) return;

  // Keep the index by which on_request_executed() finds the acknowledged losses.
  const request_id id{tracked.session, tracked.sequence};
  if (lost) {
    by_request_.emplace(id, key);
    return;
  }
  const auto [first, last] = by_request_.equal_range(id);
  const auto it = std::find_if(first, last, [&](const auto& each) { return each.second == key; });
  if (it != last) by_request_.erase(it);
}

void loss_journal::untrack(const loss_key& key) {
  // Leaving the state LOST takes the loss out of the counts and the index.
  set_state(key, loss_state::SURVIVED);
  losses_.erase(key);
}

std::size_t loss_journal::lost_count(loss_kind kind) const {
  return kind == loss_kind::ACKNOWLEDGED ? by_request_.size() : lost_count_ - by_request_.size();
}

void loss_journal::set_state(const loss_key& key, loss_state state) {
  auto it = losses_.find(key);
  if (it == losses_.end()) return;
  const bool was_lost = is_lost(it->second.state);
  it->second.state = next_loss_state(it->second.state, state);
  if (const bool now_lost = is_lost(it->second.state); now_lost != was_lost)
    update_counts(key, it->second, now_lost);
}

void loss_journal::record_update(const loss_key& key, loss_state state) {
  set_state(key, state);
  pending_updates_.push_back({key, state, clock_->wall_ms()});
}

void loss_journal::publish_updates() {
  notify_changed();
  write_updates();
}

void loss_journal::on_entry_survived(understudy::epoch epoch, log_index index) {
  const auto lost_before = lost_count_;
  for (auto it = losses_.lower_bound({epoch, index, 0});
       it != losses_.end() && it->first <= loss_key{epoch, index, rest_of_entry}; ++it) {
    if (!is_lost(it->second.state)) continue;
    record_update(it->first, loss_state::SURVIVED);
  }
  if (lost_count_ != lost_before) publish_updates();
}

void loss_journal::on_request_executed(session_id session, request_sequence sequence,
                                       bool changed) {
  const auto lost_before = lost_count_;
  // record_update() removes the entry from the index, so each round looks the request up again.
  for (auto it = by_request_.find({session, sequence}); it != by_request_.end();
       it = by_request_.find({session, sequence})) {
    const auto key = it->second;
    record_update(key, changed ? loss_state::EXECUTED_AGAIN : loss_state::WITHOUT_EFFECT);
  }
  if (lost_count_ != lost_before) publish_updates();
}

void loss_journal::reevaluate(
    const std::function<loss_state(const loss_key&, session_id, request_sequence)>& evaluate) {
  const auto lost_before = lost_count_;
  for (auto& [key, tracked] : losses_) {
    if (!is_lost(tracked.state)) continue;
    const auto state = evaluate(key, tracked.session, tracked.sequence);
    if (state == loss_state::LOST) continue;
    record_update(key, state);
  }
  if (lost_count_ != lost_before) publish_updates();
}

/// Schedules poll_replays(), for as long as a replay could still change the state of some loss.
void loss_journal::schedule_replay_poll() {
  const auto is_open = [](const auto& each) {
    return is_lost(each.second.state) || each.second.state == loss_state::REPLAYING;
  };
  if (!owner_ || poll_scheduled_ || std::ranges::none_of(losses_, is_open)) return;
  poll_scheduled_ = true;
  clock_->after(replay_poll_interval, *owner_, owner_task([this] { poll_replays(); }));
}

/// Reads the outcomes that the replaying process has stored, off the event loop, and applies them.
void loss_journal::poll_replays() {
  const auto updates = std::make_shared<std::vector<loss_update>>();
  executor_->run(
      lane::bulk,
      [updates, storage = disk_, directory = directory_] {
        // Read errors are ignored, because the next poll reads the files again.
        (void)read_replays(*storage, directory,
                           [&](const loss_update& each) { updates->push_back(each); });
      },
      *owner_, owner_task([this, updates] {
        const auto lost_before = lost_count_;
        for (const auto& each : *updates) set_state(each.key, each.state);
        if (lost_count_ != lost_before) notify_changed();
        poll_scheduled_ = false;
        schedule_replay_poll();
      }));
}

void loss_journal::notify_changed() const {
  if (on_changed_) on_changed_(*this);
}

void loss_journal::write_updates() {
  // One write runs at a time. The updates stay pending until it has succeeded.
  if (pending_updates_.empty() || writing_updates_ || !owner_) return;
  writing_updates_ = true;
  auto item = std::make_shared<append_work>();
  for (const auto& update : pending_updates_) item->entries.push_back(encode(update));
  submit(item, [this, item] {
    writing_updates_ = false;
    if (!item->outcome) {
      schedule_update_retry();
      return;
    }
    update_backoff_ = duration{0};
    // Further updates may have arrived behind those that were written.
    pending_updates_.erase(pending_updates_.begin(),
                           pending_updates_.begin() + std::ssize(item->entries));
    write_updates();
  });
}

/// Retries a failed write of updates after a backoff. Waiting for the next update is not enough:
/// that update may never come, and the replica takes no snapshot while updates are pending.
void loss_journal::schedule_update_retry() {
  update_backoff_ = backoff{update_backoff_min, update_backoff_max}.next(update_backoff_);
  if (std::exchange(retry_scheduled_, true)) return;
  clock_->after(update_backoff_, *owner_, owner_task([this] {
                  retry_scheduled_ = false;
                  write_updates();
                }));
}

}  // namespace understudy
