#pragma once
/// Runs the pending effects of one service. Lives inside the relay actor.
///
/// For each effect, the runner fetches the committed record, runs the handler on a thread of its
/// own, and then erases the record with a `finishEffect` request. A crash between these steps
/// repeats the effect under the same id. Effects use no ordered channel, and each effect class has
/// its own limit of running attempts, so a system that does not respond delays only its own
/// effects.
///
/// A send to a plain actor is an effect too. Its attempt is a call through the actor proxy, and
/// holds a permit but no thread. send_rules.hpp judges its outcome. While the actor refuses sends,
/// a send_window withholds permits. The retries of sends that have thrown have one permit apart.
///
/// First attempts and retries share those permits (effect_queue.hpp). A free permit goes to the
/// line that has fewer running attempts, and the lines alternate in a tie. Strict alternation would
/// be unfair to fast attempts: beside retries that hang, an order's charge would pass its permit to
/// a retry, and its shipment would wait for a whole attempt again.
///
/// Attempts share their round trips (group commit). The results that are ready travel in one batch,
/// together with the fetch of the effects that get their permits next. The commit of the results
/// then also confirms that read. No record is kept for later, so each attempt still starts from a
/// reply of the partition. Under a backlog, a result waits briefly for the other attempts of its
/// class. A send in order is fetched with the result of its predecessor, and starts only if that
/// result was committed.
///
/// The sender's log decides how an effect ends. Each failed attempt is committed with `failEffect`,
/// which abandons the effect at its limit. A deadline, a cancellation or a park rule erases the
/// record, after which the runner asks a running attempt to stop, and its result counts no more.
///
/// If the sender awaits an answer, the fetch also commits a count of the started attempts before
/// the handler runs. A rejection after an attempt that a crash has interrupted is therefore
/// answered as abandoned. See pending_effects::start_attempt().
///
/// A handover does not repeat running effects. Suppose that a runs an effect and transfers its
/// leadership to b. The attempt continues on a, which commits the result through b. Meanwhile a
/// sends RunningEffects with every heartbeat, and each report makes b postpone the effect for one
/// heartbeat timeout. If a crashes, the reports end, and b starts the effect. They also end at
/// the attempt's time limit, so that an attempt that never returns cannot hold its effect for ever.
/// A node reports nothing while it drives the partition, unless a successor asks it to.

#include "actors/entity/delivery/backlog_meter.hpp"
#include "actors/entity/delivery/outbox_client.hpp"
#include "actors/entity/delivery/send_rules.hpp"
#include "actors/entity/delivery/send_window.hpp"
#include "runtime/core/timer.hpp"

#include <map>
#include <stop_token>
#include <string>
#include <vector>

namespace understudy::entities {

class effect_runner {
 public:
  using partition_finder = std::function<std::vector<std::uint32_t>()>;

  /// `wake` is called when a permit becomes free, so that the relay calls start_due() again.
  /// `find_ready` returns the partitions whose effects may start now, as for start_due().
  effect_runner(node_actor& relay, const hosted_service& owner, outbox_client& client,
                std::function<void()> wake, partition_finder find_ready)
      : relay_(relay),
        owner_(owner),
        client_(client),
        wake_(std::move(wake)),
        find_ready_(std::move(find_ready)) {}

  /// Starts the effects of `partitions` that are due, within the limits.
  /// @returns the time at which the next effect that has a free permit is due, or
  /// time_point::max().
  time_point start_due(const std::vector<std::uint32_t>& partitions);
  /// Asks the other replicas of `partition` which of its effects they are running.
  void ask_for_reports(std::uint32_t partition);
  /// Postpones the effects that another node is running, or answers its ask_for_reports().
  void on_running_elsewhere(message::RunningEffects::Reader report);
  /// Asks the running attempts of effects that have ended to stop.
  void stop_ended_attempts();
  /// Returns true if no effect is running or waiting for the commit of its result.
  bool is_idle() const { return active_.empty(); }
  /// Reports attempts that do not return, and forgets the failure counts and the overloads of
  /// effects that are no longer pending. Call once per second.
  void tick();

 private:
  /// Identifies a pending effect by its partition and the name of its record.
  using effect_id = std::pair<std::uint32_t, std::string>;
  struct attempt;
  struct active_effect {
    time_point fetched_at;
    time_point overdue_at;         ///< From then on, the attempt counts as stuck.
    std::uint64_t generation = 0;  ///< See partition_work::generation.
    effect_line line = effect_line::first_attempts;
    bool is_ranked = true;                                       ///< See effect_queue::unranked.
    std::stop_source stop = std::stop_source{std::nostopstate};  ///< Set by run_on_thread().
    std::string sender = {};  ///< For example `order[o-13]`. Empty until the record is fetched.
    /// The last attempt of the previous send in order, if the fetch travels with its result.
    std::shared_ptr<const attempt> predecessor = {};
  };
  /// An attempt that ends its effect.
  struct effect_result {
    effect_id id;
    std::shared_ptr<attempt> ended;
  };
  struct failed_attempt {
    std::uint32_t number = 0;
    std::string error;
    bool has_thrown = false;
  };
  /// The calls of one send that have used up no attempt.
  struct uncounted_tries {
    std::uint32_t all = 0;
    std::uint32_t interrupted = 0;
  };
  /// The permits of one effect class.
  struct permit_usage {
    send_window window;  ///< Only a plain actor ever narrows it.
    unsigned first_attempts = 0;
    unsigned retries = 0;
    unsigned suspects = 0;    ///< At most one. Not a part of total().
    unsigned committing = 0;  ///< How many permits only await the commit of their result.
    time_point suspects_paused_until = {};
    effect_line last = effect_line::retries;  ///< The line that has got the latest permit.
    /// These wait for commit_results(), and keep their permits meanwhile.
    std::vector<effect_result> results = {};

    unsigned& of(effect_line line) {
      if (line == effect_line::suspects) return suspects;
      return line == effect_line::retries ? retries : first_attempts;
    }
    unsigned total() const { return first_attempts + retries; }
    /// Returns both lines, in the order in which they may claim the next permit.
    std::array<effect_line, 2> turns() const;
  };

  /// Returns the effect or the plain actor of `destination`, or null if the program lacks it.
  const detail::receiver_info* find_effect(const std::string& destination) const;
  bool is_plain_actor(const std::string& destination) const;
  unsigned permit_count(const std::string& destination) const;
  /// Gives the free permits of `destination` to its effects in `partitions`, and adds those to
  /// `claimed`. Returns when to try again, or time_point::max().
  time_point fill_permits(const std::string& destination,
                          const std::vector<std::uint32_t>& partitions,
                          std::vector<effect_id>& claimed);
  /// Gives a permit to the next effect of `line` for `destination` in any of `partitions`.
  /// @returns nullopt if no effect is due.
  std::optional<effect_id> claim_permit(const std::string& destination, effect_line line,
                                        const std::vector<std::uint32_t>& partitions);
  /// Gives a permit to the send in order that follows `previous`. Returns nullopt if there is none.
  std::optional<effect_id> claim_successor(const effect_result& previous);
  /// Makes the effect `id` active.
  active_effect& grant_permit(const effect_id& id, effect_line line);
  /// Fetches the effects that follow `results`, which have just been submitted.
  void pass_on_permits(const std::string& destination, const std::vector<effect_result>& results);
  /// Returns the effect that has waited longest in `line`, and its rank, or nullopt.
  std::optional<std::pair<effect_id, std::int64_t>> find_head(
      const std::string& destination, effect_line line,
      const std::vector<std::uint32_t>& partitions) const;
  /// Calls `f(effect_queue&)` if `partition` has pending effects for `destination`.
  template <class F>
  void with_queue(std::uint32_t partition, std::string_view destination, F f) const;
  std::int64_t heartbeats_per_report(std::size_t count) const;
  /// Sends RunningEffects after one heartbeat, and repeats that while any effect is active.
  void schedule_report();
  void report_running();
  void send_report(std::uint32_t partition, const std::vector<capnp::Data::Reader>& names);
  void fetch_all(std::vector<effect_id> claimed, fetch_turn turn);
  void fetch(std::uint32_t partition, const std::vector<std::string>& names, fetch_turn turn);
  /// `now_ms` is the time of the partition.
  void run(const effect_id& id, std::string record, std::int64_t now_ms);
  void run_on_thread(const effect_id& id, const std::shared_ptr<attempt>& started,
                     const running_work& work);
  void call_actor(const effect_id& id, const std::shared_ptr<attempt>& started,
                  const detail::receiver_info& actor, work_id work);
  void on_call_ended(const effect_id& id, const std::shared_ptr<attempt>& ended,
                     send_verdict verdict, call_outcome&& outcome);
  /// Lets a send wait after a call that uses up no attempt. `cause` is the text of its outcome.
  void wait_for_actor(const effect_id& id, attempt& ended, send_verdict verdict,
                      const std::string& cause);
  void on_attempt(const effect_id& id, const std::shared_ptr<attempt>& ended);
  /// Keeps the result of `ended` for the next commit_results(), and schedules that call.
  void collect_result(const effect_id& id, const std::shared_ptr<attempt>& ended);
  void commit_results();
  /// Adds an attempt to the metrics, and reports its span.
  void report_attempt(const attempt& ended, std::string_view outcome) const;
  /// Commits a failed attempt, and schedules the next one.
  void retry(const effect_id& id, const std::shared_ptr<attempt>& ended);
  /// Submits `failure`, after which the next attempt is due at `retry_at`.
  void commit_failure(const effect_id& id, const failed_attempt& failure, time_point retry_at,
                      std::function<void(bool is_committed)> then);
  /// Erases the effect's record, and retries until that has succeeded.
  void finish(const effect_id& id, const std::shared_ptr<attempt>& ended);
  /// Counts a finished effect. Effects that wait for a retry do not belong to the backlog.
  void measure_backlog(const effect_id& id, message::StoredMessage::Reader effect);
  /// Frees the effect's permit. The effect returns to its place in its line after `delay`.
  void release(const effect_id& id, duration delay);
  /// Ranks the retries in the queue of `id`, and frees its permit. The retries keep their turn.
  void rank_retries(const effect_id& id, std::int64_t now_ms);
  /// Frees the permit of an effect that cannot run yet, and lets the effects behind it pass.
  /// `now_ms` is the time of the partition.
  void defer(const effect_id& id, std::int64_t now_ms, duration delay);
  /// Like defer(), for the delay after the failed attempt `number`.
  void back_off(const effect_id& id, std::uint32_t number, std::int64_t now_ms, duration delay);
  void hold(const effect_id& id, duration delay);
  bool is_pending(const effect_id& id) const;
  /// Returns true if the local replica has applied the end of the active effect `id`.
  bool has_ended(const effect_id& id) const;
  bool has_pending_effects(std::string_view destination) const;
  /// Returns true if a pending effect for `destination` has a committed failure.
  bool has_failing_effects(std::string_view destination) const;

  node_actor& relay_;
  const hosted_service& owner_;
  outbox_client& client_;
  std::function<void()> wake_;
  partition_finder find_ready_;
  /// The effects between their fetch and their release.
  std::map<effect_id, active_effect> active_;
  alarm_timer next_commit_;  ///< For commit_results().
  timer report_timer_;
  /// By partition: until when a successor wants reports, although this node still seems to drive.
  std::map<std::uint32_t, time_point> reports_wanted_until_;
  std::map<std::uint32_t, time_point> next_report_at_;  ///< By partition.
  /// By partition: the end of the pause after a failed fetch, as in a frozen cluster.
  std::map<std::uint32_t, time_point> paused_until_;
  std::map<std::string, permit_usage, std::less<>> permits_;  ///< By destination, like `meters_`.
  std::map<std::string, backlog_meter> meters_;
  /// The failed attempts whose commit has failed, as on a full disk, or whose stored delay this
  /// node is observing.
  std::map<effect_id, std::uint32_t> failures_;
  std::map<effect_id, uncounted_tries> uncounted_tries_;
};

}  // namespace understudy::entities
