#pragma once
/// Notices that a segment to which a log appends has been deleted, cut or zeroed. A write to such a
/// file succeeds, so the replica would otherwise run with a broken log until its next start.
///
/// The watch checks each written segment once within a second of the write (check_work, on
/// lane::bulk), and thus adds no work to a write. An idle log repeats its last check every few
/// seconds, so that it notices the damage before its next write. Disk errors are ignored, because
/// the next write reports them if they last.

#include "runtime/storage/log/log_work.hpp"

#include <optional>
#include <utility>

namespace understudy {

class segment_watch {
 public:
  /// Receives a damaged segment, which compaction may have deleted since the write.
  using damage_handler = std::function<void(const segment_name&, const failure&)>;

  segment_watch(std::shared_ptr<executor> items, std::shared_ptr<clock> time)
      : executor_(std::move(items)), clock_(std::move(time)) {}

  /// Sets the check of a record at the end of the log that recovery has found.
  void start_at(check_work newest) {
    last_record_offset_ = newest.segment.record_offset;
    newest_ = std::move(newest);
  }

  /// Runs `on_damage` in the context of `owner` from now on, until this object is destroyed.
  void attach(caf::actor owner, damage_handler on_damage) {
    owner_ = std::move(owner);
    on_damage_ = std::make_shared<damage_handler>(std::move(on_damage));
    if (!unchecked_.empty()) schedule_check();
    schedule_idle_check();
  }

  /// Notes a group that has been written.
  void on_written(const group_write& group) {
    if (unchecked_.empty()) schedule_check();
    if (unchecked_.empty() || group.header)
      unchecked_.push_back(
          {group.files,
           group.marks,
           {group.segment, group.capacity, group.header ? 0 : last_record_offset_}});
    const auto& last = group.records.back();
    last_record_offset_ =
        last.kind == record_kind::segment ? 0 : group.offset + group.bytes - last.disk_bytes();
  }

 private:
  /// As often as the node checks that its data directory is in place.
  static constexpr auto check_delay = std::chrono::seconds{1};

  void schedule_check() {
    clock_->after(check_delay, owner_, task{[this, attached = std::weak_ptr{on_damage_}] {
                    if (!attached.expired()) check();
                  }});
  }

  void schedule_idle_check() {
    constexpr auto interval = 5 * check_delay;  // A node may have thousands of idle logs.
    clock_->after(interval, owner_, task{[this, attached = std::weak_ptr{on_damage_}] {
                    if (attached.expired()) return;
                    schedule_idle_check();
                    // While the disk hangs, further checks would only pile up.
                    if (!newest_ || !unchecked_.empty() || !running_.expired()) return;
                    unchecked_.push_back(*newest_);
                    check();
                  }});
  }

  void check() {
    if (!unchecked_.empty()) newest_ = unchecked_.back();
    for (auto& each : std::exchange(unchecked_, {})) {
      const auto item = std::make_shared<check_work>(std::move(each));
      running_ = item;
      executor_->run(
          lane::bulk, [item] { item->run(); }, owner_,
          task{[item, attached = std::weak_ptr{on_damage_}] {
            const auto on_damage = attached.lock();
            if (on_damage && !item->outcome && item->outcome.error().code == errc::corrupted)
              (*on_damage)(item->segment.name, item->outcome.error());
          }});
    }
  }

  std::shared_ptr<executor> executor_;
  std::shared_ptr<clock> clock_;
  caf::actor owner_;
  /// The tasks for an earlier owner, or for a destroyed watch, find this pointer expired.
  std::shared_ptr<damage_handler> on_damage_;
  std::vector<check_work> unchecked_;  ///< One for each segment written since the last check.
  std::optional<check_work> newest_;   ///< The check that an idle log repeats.
  std::weak_ptr<check_work> running_;
  std::uint64_t last_record_offset_ = 0;
};

}  // namespace understudy
