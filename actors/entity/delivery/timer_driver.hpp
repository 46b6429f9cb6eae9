#pragma once
/// Fires the timers and procedures of one partition.

#include "actors/entity/delivery/relay_pacer.hpp"
#include "actors/entity/dispatcher.hpp"
#include "actors/entity/work/held_work.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <cstdlib>

namespace understudy::entities {

/// The time for the local index to catch up, after it has named timers that were no longer due.
inline constexpr duration relay_index_lag_delay = relay_retry_delay / 10;
inline constexpr std::int64_t relay_tick_ms = 1000;
/// The time until the next run of a procedure whose messages have met a congested receiver.
inline constexpr std::int64_t congested_procedure_delay_ms = 20;
/// Beyond this difference between two clocks, the relay asks a partition for its time.
inline constexpr std::int64_t relay_clock_tolerance_ms = 100;
inline constexpr std::size_t timers_per_request_max = 512;
/// If a whole request of timers must wait, their delay grows by this many `relay_blocked_delay`.
inline constexpr std::size_t blocked_timers_factor_max = 30;
/// The wake-up time of a timer that is held. No timer is due at this time by itself.
inline constexpr std::int64_t held_timer_wake_ms = INT64_MAX - 1;

class timer_driver : driver_context {
 public:
  explicit timer_driver(const driver_context& context) : driver_context(context) {}

  /// Fires the timers that are due by this node's estimate of the partition's clock. The partition
  /// checks each timer against its own clock, and its reply corrects the estimate.
  /// If `is_held`, only the framework's own procedures run.
  void start(bool is_held) {
    const auto local_ms = actor_.node().cluster_time_ms();
    std::optional<std::vector<std::string>> names;
    owner_.index.with(partition_, [&](partition_work& work) {
      // The partition's clock has at least reached the time at which its latest timer was set.
      clock_lead_ms_ =
          std::max(clock_lead_ms_, std::exchange(work.latest_timer_set_ms, 0) - local_ms);

      if (!is_held) work.timers.undo_postponement(held_timer_wake_ms);

      // Wake up for the next timer, unless the next tick() comes first.
      const auto next_ms = work.timers.next_wake_ms();
      if (!next_ms) return;
      const auto now_ms = local_ms + clock_lead_ms_;
      const bool is_due = *next_ms <= now_ms;
      if (!is_due && *next_ms <= now_ms + relay_tick_ms)
        pacer_.wake_at(actor_.now() + std::chrono::milliseconds{*next_ms - now_ms});

      // Even a request without a due timer brings the partition's time.
      if (!is_due && !needs_clock_) return;
      if (!pacer_.try_start(round_)) return;
      names = work.timers.due(now_ms, timers_per_request_max);
      if (is_held)
        std::erase_if(*names, [&](const std::string& name) {
          if (!is_held_by_restore(name)) return false;
          work.timers.postpone(name, held_timer_wake_ms);
          return true;
        });

      // The last request has failed, perhaps for lack of space. The procedures of the tables
      // include the sweeps that free space, so put them first.
      if (!only_reclaims_) return;
      const auto procedures = work.timers.queue_heads(scheduled_name(section::procedure, "table/"),
                                                      timers_per_request_max);
      names->insert(names->begin(), procedures.begin(), procedures.end());
    });
    if (!names) return;

    needs_clock_ = false;
    client_.submit(
        partition_,
        [&](auto request) {
          request.setOnlyReclaims(only_reclaims_);
          auto listed = request.initFireTimers(static_cast<unsigned>(names->size()));
          for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, data_of((*names)[i]));
        },
        [this, local_ms](const outbox_reply* reply) {
          needs_clock_ |= reply == nullptr;
          const bool has_fired = reply != nullptr && (*reply)->getTotal() > 0;
          // After a failure, only reclaim space, and do so for as long as that makes progress.
          if (only_reclaims_)
            only_reclaims_ = has_fired;
          else
            only_reclaims_ = reply == nullptr;
          if (reply == nullptr) return pacer_.end_after_failure(round_);

          // If nothing has fired, the local index probably lags behind the replica that has
          // executed the request. Give the index a moment to catch up.
          if (has_fired) round_.stuck_for = {};
          pacer_.end(round_, has_fired ? 0ms : relay_index_lag_delay);
          on_timers_fired(**reply, local_ms);
        });
  }

  /// Makes the next pass ask the partition for its time.
  void refresh_clock() { needs_clock_ = true; }

  /// Reports timers that are stuck. Call once per second.
  void tick(bool is_driving) {
    needs_clock_ |= std::abs(clock_lead_ms_) > relay_clock_tolerance_ms;
    const auto next_ms =
        owner_.index.with(partition_, [](auto& work) { return work.timers.next_wake_ms(); });
    const auto now_ms = actor_.node().cluster_time_ms() + clock_lead_ms_;
    const bool is_due = is_driving && next_ms && *next_ms <= now_ms;
    if (is_stuck(round_, is_due))
      client_.report_stuck("the timers of " + group() + " make no progress");
  }

 private:
  /// `sent_ms` is the node's time at which the request was sent.
  void on_timers_fired(message::OutboxReply::Reader reply, std::int64_t sent_ms) {
    // The partition read its clock between the request and the reply, which bounds its lead.
    const auto lead_ms_min = reply.getNowMillis() - actor_.node().cluster_time_ms();
    const auto lead_ms_max = reply.getNowMillis() - sent_ms;
    clock_lead_ms_ = std::min(std::max(clock_lead_ms_, lead_ms_min), lead_ms_max);

    // Postpone the timers that wait for an upgrade or are parked, or they would fill every request
    // and crowd out those that can fire. The more of them there are, the longer the delay: 1 s to
    // about 30 s, but not beyond the end of a pause.
    duration delay =
        relay_blocked_delay *
        (1 + blocked_timers_factor_max * reply.getRecords().size() / timers_per_request_max);
    if (const auto rest = time_until_next_retry(actor_.node()))
      delay = std::min(delay, std::max<duration>(*rest, relay_retry_delay));
    owner_.index.with(partition_, [&](partition_work& work) {
      for (const auto waiting : reply.getRecords())
        work.timers.postpone(text_of(waiting),
                             reply.getNowMillis() + static_cast<std::int64_t>(delay / 1ms));
      for (const auto procedure : reply.getCongestedJobs())
        work.timers.postpone(text_of(procedure),
                             reply.getNowMillis() + congested_procedure_delay_ms);
    });
  }

  relay_round round_;
  /// How far the partition's clock, by which timers are due, is ahead of this node's estimate.
  std::int64_t clock_lead_ms_ = 0;
  bool needs_clock_ = false;  ///< True if `clock_lead_ms_` may be out of date.
  /// True after a failure to fire timers. A timer that adds data fails its whole request on a full
  /// node, so the sweeps, which would free space, then get a request of their own.
  bool only_reclaims_ = false;
};

}  // namespace understudy::entities
