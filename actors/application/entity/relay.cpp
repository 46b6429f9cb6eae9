// The relay works in *passes*. A pass looks at the *index*, the replica's in-memory list of pending
// work, and starts every *step* that is ready. A step is one round of requests for one channel, for
// the timers of one partition, or for the scan that rebuilds an index.
//
// The file has four classes. To follow the order of execution, begin with the last:
// - relay_pacer decides when the next pass runs.
// - channel_driver delivers the messages of one partition.
// - timer_driver fires the timers of one partition.
// - relay is the actor. It finds out which partitions this node *drives*, that is, for which it
//   does this work, and runs the passes.
//
// A *channel* is the queue of numbered messages from one partition to another. The relay *fetches*
// a batch from the sender, *delivers* it to the receiver, and then *acknowledges* it, which erases
// it at the sender. A *procedure* is stored background work that fires like a timer, and an
// *effect* is a call to an outside system.
#include "actors/application/entity/relay.hpp"

#include "actors/application/entity/effect_runner.hpp"
#include "actors/application/entity/work_gauges.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/entity/dispatcher.hpp"
#include "runtime/entity/work/stored_work.hpp"
#include "runtime/node/cluster/node_status.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <cstdlib>

#include "messages/status.capnp.h"

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

/// How long a pass waits for each unfinished step of the previous pass, and for all of them.
constexpr duration relay_pass_delay_per_step = 3ms;
constexpr duration relay_pass_delay_max = 30ms;
/// The time for which delivered messages stay in the outbox, so that one log entry erases many.
constexpr duration relay_acknowledge_delay = 200ms;
constexpr duration relay_retry_delay = 100ms;
/// The time for the local index to catch up, after it has named timers that were no longer due.
constexpr duration relay_index_lag_delay = relay_retry_delay / 10;
constexpr std::int64_t relay_tick_ms = 1000;
/// The time until the next attempt of a message or timer that must wait for an upgrade or a crash.
constexpr duration relay_blocked_delay = 1s;
/// After a failed step, the relay pauses for this many times the step's duration.
constexpr int relay_pause_factor = 4;
/// The time until the next run of a procedure whose messages have met a congested receiver.
constexpr std::int64_t congested_procedure_delay_ms = 20;
/// Beyond this difference between two clocks, the relay asks a partition for its time.
constexpr std::int64_t relay_clock_tolerance_ms = 100;
/// A replica that has ignored this many status requests in a row no longer drives the work.
constexpr unsigned unanswered_requests_max = 3;
constexpr std::size_t timers_per_request_max = 512;
/// If a whole request of timers must wait, their delay grows by this many `relay_blocked_delay`.
constexpr std::size_t blocked_timers_factor_max = 30;
constexpr std::uint64_t messages_per_fetch_min = 8;
constexpr std::uint64_t messages_per_fetch_max = 1024;
/// Limits the relay's pending requests. Each pair of partitions can have a channel, so without a
/// limit the relay could fill the gateway, which it shares with the clients. The gateway would then
/// reject the relay's whole batch, at every retry.
constexpr std::size_t channel_requests_max = 4096;

/// The state of a step. Only relay_pacer moves it between its three states:
/// - Ready, until try_start() sets `is_running`.
/// - Running, until one of the end functions clears `is_running` and sets `not_before`.
/// - Pausing, until `not_before`. It is then ready again.
struct relay_step {
  bool is_running = false;
  std::uint64_t pass = 0;  ///< The number of the pass that has started the step.
  time_point started_at{};
  time_point not_before{};
  /// For how long work has been due without any progress. Counts ticks, and so ignores pauses.
  std::chrono::seconds stuck_for{};
};

/// The delivery on one channel.
struct channel_progress : relay_step {
  /// The last message that the receiver has handled and that the sender may still store.
  std::optional<message_position> delivered;
  bool is_acknowledging = false;  ///< True while a request that erases messages is in flight.
  /// The number of messages in the next batch. The receiver handles only as many as fit into the
  /// time of one request, so a larger batch would copy the rest again and again.
  std::uint64_t fetch_count = messages_per_fetch_max;
  std::uint64_t newest_number = 0;  ///< The channel's last message when the running batch started.
  backlog_meter meter;
};

/// Returns the entity type that waits for the delivery of `sent`, or an empty string.
std::string awaiting_entity(message::StoredMessage::Reader sent) {
  if (is_answer(sent)) return sent.getReceiver().getName();
  return sent.getWantsAnswer() ? sent.getSender().getName().cStr() : "";
}

// -- Pacing

/// Decides when the relay looks for work. Such a pass starts all steps that are ready.
class relay_pacer {
 public:
  relay_pacer(node_actor& actor, std::function<void(std::uint64_t number)> pass)
      : actor_(actor), pass_(std::move(pass)) {}

  /// Schedules a pass at `time`, or later if steps of the previous pass are still running (as in
  /// Nagle's algorithm). An idle relay thus starts at once, whereas under load messages collect and
  /// share log entries. The wait is in proportion to the running steps, and is bounded, so that one
  /// slow receiver does not set the pace of all channels.
  void wake_at(time_point time) {
    const auto delay = open_steps_ * relay_pass_delay_per_step + linger_.value_or(0ms);
    time = std::max(time, last_pass_ + std::min(delay, relay_pass_delay_max));
    if (!next_pass_.bring_forward(time)) return;

    const auto run = next_pass_.arm([this] {
      last_pass_ = actor_.now();
      open_steps_ = 0;
      linger_ = 0ms;
      pass_(++pass_count_);
    });
    if (time <= actor_.now())
      actor_.defer(run);
    else
      actor_.after(time - actor_.now(), run);
  }

  /// Returns true if `step` may start now, and marks the step as running. Otherwise arranges a pass
  /// for the time at which the step may start.
  bool try_start(relay_step& step) {
    if (step.is_running) return false;
    if (actor_.now() < step.not_before) {
      wake_at(step.not_before);
      return false;
    }
    step.pass = pass_count_;
    step.started_at = actor_.now();
    ++open_steps_;
    step.is_running = true;
    return true;
  }

  /// Ends a step after which further work may be urgent, so the next pass does not linger.
  void end(relay_step& step, duration retry_delay) {
    linger_.reset();
    release(step, retry_delay);
  }

  /// Ends a delivery for which no entity waits, and which has left no work behind.
  ///
  /// With many partitions, the messages of one commit spread over many channels, and nearly each
  /// would cost a request and a log entry of its own. After a pass of only such deliveries, the
  /// next pass therefore lingers for as long as they would have taken one after the other. A single
  /// delivery thus delays nothing, and neither does a chain of messages, whose rate would suffer.
  void end_and_linger(relay_step& step) {
    if (linger_ && step.pass == pass_count_) *linger_ += actor_.now() - step.started_at;
    release(step, 0ms);
  }

  /// Ends a step whose handlers may have run in vain. A leader refuses a write only after its
  /// handler has run, so prompt retries of a slow handler would keep an overloaded leader from
  /// catching up. The pause therefore grows with the time that the step has taken.
  void end_after_failure(relay_step& step) {
    end(step, std::clamp<duration>(relay_pause_factor * (actor_.now() - step.started_at),
                                   relay_retry_delay, relay_blocked_delay));
  }

 private:
  void release(relay_step& step, duration retry_delay) {
    step.is_running = false;
    step.not_before = actor_.now() + retry_delay;

    // The last step of a pass ends the wait for that pass.
    const bool is_of_latest_pass = step.pass == pass_count_;
    if (is_of_latest_pass) --open_steps_;
    const bool was_last = is_of_latest_pass && open_steps_ == 0;
    wake_at(was_last ? actor_.now() : step.not_before);
  }

  node_actor& actor_;
  std::function<void(std::uint64_t)> pass_;
  alarm_timer next_pass_;
  time_point last_pass_;
  std::uint64_t pass_count_ = 0;
  int open_steps_ = 0;  ///< The running steps that the last pass has started.
  /// The sum of end_and_linger() since the last pass, or nullopt once another step has ended.
  std::optional<duration> linger_;
};

// -- The work of one partition

/// What the drivers of one partition share.
struct driver_context {
  node_actor& actor_;
  const hosted_service& owner_;
  outbox_client& client_;
  relay_pacer& pacer_;
  std::uint32_t partition_;

  std::string group() const { return group_name(owner_.name(), {partition_, owner_.partitions}); }
  /// Counts one second, and returns true if `step` has been due for too long without progress.
  bool is_stuck(relay_step& step, bool is_due) const {
    step.stuck_for = is_due ? step.stuck_for + 1s : 0s;
    return step.stuck_for >= actor_.node().timing.stall_timeout;
  }
};

/// Delivers and erases the messages of one partition.
class channel_driver : driver_context {
 public:
  explicit channel_driver(const driver_context& context) : driver_context(context) {}

  /// Starts the next batch of each channel that has messages and no batch in flight.
  void start() {
    // Work on a copy, because the steps below use the index themselves.
    std::vector<std::pair<std::string, channel_backlog>> backlogs;
    owner_.index.with(partition_, [&](const partition_work& work) {
      backlogs.assign(work.channels.begin(), work.channels.end());
    });
    const auto limit =
        std::min<std::uint64_t>(detail::service_access::outbox_bytes_max(owner_.definition),
                                actor_.node().entity_host->batch_bytes());
    const auto small_backlog_bytes = limit / 4;

    for (const auto& [channel, backlog] : backlogs) {
      auto& progress = channels_[channel];
      // A small backlog is erased later, many batches at once. A large one is erased before each
      // batch, because delivered messages still count toward the outbox's limit, and hold up
      // fan-outs. With several writers, each batch is fetched, which also erases the previous one.
      const bool is_small =
          backlog.bytes < small_backlog_bytes && backlog.count <= messages_per_fetch_max;
      const bool may_acknowledge_later = !owner_.is_multi_writer && is_small;
      if (may_acknowledge_later && progress.delivered) schedule_acknowledgement();
      if (may_acknowledge_later && progress.delivered == backlog.last) continue;
      if (!has_room_for_request() || !pacer_.try_start(progress)) continue;

      // Take the messages that the commit hook has left in the index, or else read them.
      progress.newest_number = backlog.last.number;
      const auto messages =
          owner_.index.next_messages(partition_, channel, progress.delivered, progress.fetch_count,
                                     actor_.node().entity_host->batch_bytes());
      if (may_acknowledge_later && !messages.empty())
        deliver(channel, messages);
      else
        fetch_messages(channel);
    }
  }

  /// Forgets the empty channels, and reports the stuck ones. Call once per second.
  void tick(bool is_driving) {
    owner_.index.with(partition_, [&](const partition_work& work) {
      std::erase_if(channels_, [&](const auto& each) {
        return !each.second.is_running && !work.channels.contains(each.first);
      });
    });
    for (auto& [channel, step] : channels_)
      if (is_stuck(step, is_driving))
        client_.report_stuck("the messages from " + group() + " to " +
                             channel_name::parse(channel).group() + " make no progress");
  }

 private:
  /// Returns true if a channel may submit a request now. Otherwise arranges a later pass.
  bool has_room_for_request() {
    if (client_.pending_count() < channel_requests_max) return true;
    pacer_.wake_at(actor_.now() + relay_retry_delay);
    return false;
  }

  /// Erases the delivered messages of all channels of the partition in one later log entry.
  void schedule_acknowledgement() {
    acknowledgement_timer_.start_unless_running(actor_, relay_acknowledge_delay, [this] {
      for (const auto& [channel, progress] : channels_)
        if (progress.delivered && !progress.is_acknowledging && has_room_for_request())
          acknowledge(channel);
    });
  }

  /// Erases the messages of `channel` that its receiver has handled.
  void acknowledge(const std::string& channel) {
    auto& progress = channels_.at(channel);
    progress.is_acknowledging = true;
    const auto delivered = progress.delivered;
    client_.submit(
        partition_,
        [&](auto request) {
          auto erased = request.initAcknowledge();
          erased.setChannel(channel);
          if (!delivered) return;
          erased.getThrough().setCreatedMillis(delivered->created_ms);
          erased.getThrough().setNumber(delivered->number);
        },
        [this, channel, delivered](const outbox_reply* reply) {
          // tick() may have forgotten the channel meanwhile.
          const auto found = channels_.find(channel);
          if (found == channels_.end()) return;
          found->second.is_acknowledging = false;
          // If further messages were delivered meanwhile, they need another acknowledgement.
          if (reply && found->second.delivered == delivered) found->second.delivered.reset();
          if (found->second.delivered) pacer_.wake_at(actor_.now());
        });
  }

  /// Erases the delivered messages and fetches the next ones. Both requests share a batch, so their
  /// outcomes arrive in order. Even without a delivery, the first request moves the channel's head
  /// past messages that are missing.
  void fetch_messages(const std::string& channel) {
    auto& progress = channels_.at(channel);
    const auto delivered = progress.delivered;
    acknowledge(channel);
    client_.fetch(
        partition_,
        [&](auto request) {
          request.setFetchMessages(channel);
          request.setFetchCountMax(static_cast<std::uint16_t>(progress.fetch_count));
        },
        [this, channel, had_delivered = delivered.has_value()](const outbox_reply* reply) {
          auto& fetching = channels_.at(channel);
          // If erasing has failed, the fetched messages are old.
          if (reply == nullptr || fetching.delivered)
            return pacer_.end(fetching, relay_retry_delay);

          std::vector<capnp::Data::Reader> messages;
          for (const auto each : (*reply)->getRecords()) messages.push_back(each);
          if (messages.empty())
            pacer_.end(fetching, had_delivered ? 0ms : relay_retry_delay);
          else
            deliver(channel, messages);
        });
  }

  /// Sends one batch of `channel` to its receiver.
  void deliver(const std::string& channel, const std::vector<capnp::Data::Reader>& messages) {
    const auto to = channel_name::parse(channel);
    const auto first_number = stored_message(messages[0])->getNumber();
    const stored_message last{messages.back()};

    // The sender erases what was delivered, so a failover must not undo the delivery.
    submit_options options;
    options.acknowledge = acknowledgement::quorum;
    client_.submit_to(
        to.service, to.partition, options,
        [&](auto request) {
          auto delivery = request.initDeliver();
          delivery.setSource(channel_name{owner_.name(), partition_, to.writer}.text());
          delivery.setMessages(kj::arrayPtr(messages.data(), messages.size()));
        },
        [this, channel, first_number, entity = awaiting_entity(*stored_message{messages[0]}),
         last_number = last->getNumber()](const outbox_reply* reply) {
          if (reply == nullptr)
            pacer_.end_after_failure(channels_.at(channel));
          else
            on_delivered(channel, first_number, last_number, entity, **reply);
        });
  }

  /// Handles the receiver's reply to the messages from `first_number` to `last_number`. `entity` is
  /// the awaiting_entity() of the first of them.
  void on_delivered(const std::string& channel, std::uint64_t first_number,
                    std::uint64_t last_number, const std::string& entity,
                    message::OutboxReply::Reader reply) {
    auto& progress = channels_.at(channel);
    // `through` is the last message that the receiver has handled, or has the number 0.
    const auto through = reply.getThrough();
    const auto handled = std::max(through.getNumber() + 1, first_number) - first_number;

    // The next batch may be twice as large as what has fitted into one request at the receiver.
    const bool has_handled_all = through.getNumber() == last_number;
    const auto fitted = has_handled_all ? progress.fetch_count : handled;
    progress.fetch_count = std::clamp(2 * fitted, messages_per_fetch_min, messages_per_fetch_max);
    if (reply.getIsPostponed()) return pacer_.end(progress, relay_retry_delay);

    // Messages that wait behind a blocked one are no sign of an overload.
    const auto waiting =
        std::max(progress.newest_number, through.getNumber()) - through.getNumber();
    owner_.index.with(partition_, [&](partition_work& work) {
      progress.meter.on_progress(
          channel,
          {.done = handled, .waiting = reply.hasBlocked() ? 0 : waiting, .awaiting_entity = entity},
          actor_.now(), actor_.node().timing.request_timeout, work.admission);
    });

    // Remember what the next acknowledgement may erase.
    if (through.getNumber() > 0) {
      progress.delivered = {through.getCreatedMillis(), through.getNumber()};
      progress.stuck_for = {};
    }

    const bool is_urgent = waiting > 0 || !entity.empty() || reply.getHasCausedWork();
    if (reply.hasBlocked())
      pacer_.end(progress, relay_blocked_delay);
    else if (is_urgent)
      pacer_.end(progress, 0ms);
    else
      pacer_.end_and_linger(progress);
  }

  std::map<std::string, channel_progress> channels_;
  timer acknowledgement_timer_;
};

/// Fires the timers and procedures of one partition.
class timer_driver : driver_context {
 public:
  explicit timer_driver(const driver_context& context) : driver_context(context) {}

  /// Fires the timers that are due by this node's estimate of the partition's clock. The partition
  /// checks each timer against its own clock, and its reply corrects the estimate.
  void start() {
    const auto local_ms = actor_.node().cluster_time_ms();
    std::optional<std::vector<std::string>> names;
    owner_.index.with(partition_, [&](partition_work& work) {
      // The partition's clock has at least reached the time at which its latest timer was set.
      clock_lead_ms_ =
          std::max(clock_lead_ms_, std::exchange(work.latest_timer_set_ms, 0) - local_ms);

      // Wake up for the next timer, unless the next tick() comes first.
      const auto next_ms = work.timers.next_wake_ms();
      if (!next_ms) return;
      const auto now_ms = local_ms + clock_lead_ms_;
      const bool is_due = *next_ms <= now_ms;
      if (!is_due && *next_ms <= now_ms + relay_tick_ms)
        pacer_.wake_at(actor_.now() + std::chrono::milliseconds{*next_ms - now_ms});

      // Even a request without a due timer brings the partition's time.
      if (!is_due && !needs_clock_) return;
      if (!pacer_.try_start(step_)) return;
      names = work.timers.due(now_ms, timers_per_request_max);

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
          if (reply == nullptr) return pacer_.end_after_failure(step_);

          // If nothing has fired, the local index probably lags behind the replica that has
          // executed the request. Give the index a moment to catch up.
          if (has_fired) step_.stuck_for = {};
          pacer_.end(step_, has_fired ? 0ms : relay_index_lag_delay);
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
    if (is_stuck(step_, is_due))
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

  relay_step step_;
  /// How far the partition's clock, by which timers are due, is ahead of this node's estimate.
  std::int64_t clock_lead_ms_ = 0;
  bool needs_clock_ = false;  ///< True if `clock_lead_ms_` may be out of date.
  /// True after a failure to fire timers. A timer that adds data fails its whole request on a full
  /// node, so the sweeps, which would free space, then get a request of their own.
  bool only_reclaims_ = false;
};

// -- The actor

/// What the relay knows about one multi-writer replica.
struct replica_readiness {
  bool is_serving = true;
  unsigned unanswered = 0;  ///< The number of status requests since the last reply.

  bool is_ready() const { return is_serving && unanswered < unanswered_requests_max; }
};

/// The relay's state for one partition.
struct partition_progress {
  channel_driver channels;
  timer_driver timers;
  bool is_leader = false;
  /// Since when this relay has driven the partition's work, or nullopt if the relay does not.
  std::optional<time_point> driver_since = {};
  std::uint64_t generation = 0;  ///< The latest reset of the local replica that the relay has seen.
  std::map<node_id, replica_readiness> replicas = {};
  relay_step scan = {};
};

class relay final : public node_actor {
 public:
  relay(caf::actor_config& config, node_ptr context, const std::string& service)
      : node_actor(config, std::move(context)), owner_(*node().entity_host->find_service(service)) {
    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      const driver_context shared{*this, owner_, client_, pacer_, i};
      partitions_.push_back({channel_driver{shared}, timer_driver{shared}});
    }
    node().entity_host->effects_deadline() = time_point{};  // An earlier relay may have stopped.
    set_stop_handler([this] { finish_effects(); });
  }

  const char* name() const override { return "relay"; }

  caf::behavior make_behavior() override {
    inspect_backlog("requests of a relay", [this] { return client_.pending_count(); });
    inspect_backlog("running effects", [this] { return !effects_.is_idle(); });
    register_as(relay_key(owner_.name()));

    // With one leader, the leader table says who drives a partition. With several writers, that
    // depends on which nodes are alive.
    for (std::uint32_t i = 0; i < owner_.partitions && !owner_.is_multi_writer; ++i) {
      partition_by_replica_[replica_of(i)] = i;
      node().observed->leaders.subscribe(replica_of(i), handle());
    }
    if (owner_.is_multi_writer) post(node().registry->find(monitor_key()), watch_nodes{handle()});
    tick();

    return serve(
        dispatch_table{
            {on<message::ServiceStatus>(std::bind_front(&relay::on_replica_status, this)),
             on<message::RunningEffects>(std::bind_front(&relay::on_running_effects, this))}},
        {[this](const wake_relay&) { pacer_.wake_at(now()); },
         [this](const partition_leader& current) { on_leader_changed(current); },
         [this](const node_status_changed& change) { on_node_status_changed(change); }});
  }

 private:
  // -- Handlers

  void on_leader_changed(const partition_leader& current) {
    const auto partition = partition_by_replica_.at(current.replica);
    auto& progress = partitions_[partition];
    const bool is_leader = current.leader == node().id;
    if (progress.is_leader == is_leader) return;
    progress.is_leader = is_leader;

    // Only the leader delivers messages, so only its index keeps copies of them.
    progress.timers.refresh_clock();
    owner_.index.with(partition, [&](partition_work& work) { work.keeps_messages = is_leader; });
    update_driver(partition);
    pacer_.wake_at(now());
  }

  void on_node_status_changed(const node_status_changed& change) {
    is_alive_[change.node] = change.state == node_state::alive;
    pacer_.wake_at(now());
  }

  void on_replica_status(message::ServiceStatus::Reader reported, const understudy::sender& from) {
    if (reported.getPartition() >= owner_.partitions) return;

    // A replica that is catching up, or whose disk is full, does not learn of new work. An outdated
    // replica would reject the steps.
    const bool has_role =
        reported.getRole() == message::Role::LEADER || reported.getRole() == message::Role::REPLICA;
    const bool is_serving = has_role && !reported.getDiskFull() && !reported.getOutdated();
    partitions_[reported.getPartition()].replicas[from.node] = {.is_serving = is_serving};
    pacer_.wake_at(now());
  }

  void on_running_effects(message::RunningEffects::Reader report, const understudy::sender& from) {
    if (node().has_node(from.node)) effects_.on_running_elsewhere(report);
  }

  // -- Scheduling

  /// Starts all work that is ready.
  void pass(std::uint64_t number) {
    // From here on, new work needs a new wake_relay.
    owner_.is_relay_waking = false;
    if (is_stopping() && effects_.is_idle()) return quit();
    effects_.stop_ended_attempts();

    std::vector<std::uint32_t> driven;
    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      // Rotates, so that the partitions share the limit on pending requests.
      const auto partition = static_cast<std::uint32_t>((number + i) % owner_.partitions);
      rebuild_index(partition);
      const bool has_work =
          owner_.index.with(partition, [](auto& work) { return work.has_pending_work(); });
      if (!has_work || !update_driver(partition)) continue;
      partitions_[partition].channels.start();
      partitions_[partition].timers.start();
      driven.push_back(partition);
    }
    start_effects(std::move(driven));
  }

  /// Runs once per second.
  void tick() {
    // Detect a step of the wall clock. A partition's clock does not follow such a step at once, so
    // the timer drivers must then ask for its time again.
    const auto wall_offset_ms = node().cluster_time_ms() - now().time_since_epoch() / 1ms;
    const bool has_stepped = std::abs(wall_offset_ms - wall_offset_ms_) > relay_clock_tolerance_ms;
    wall_offset_ms_ = wall_offset_ms;

    for (std::uint32_t i = 0; i < owner_.partitions; ++i) {
      auto& progress = partitions_[i];
      const bool is_driving = update_driver(i);
      // The choice of the driver matters only if there is work. A replica that has declined is
      // asked until it serves again.
      owner_.index.with(i, [&](const partition_work& work) {
        const auto has_declined = [](const auto& each) { return !each.second.is_serving; };
        if (work.has_pending_work() || std::ranges::any_of(progress.replicas, has_declined))
          query_replicas(i);
      });
      if (has_stepped) progress.timers.refresh_clock();
      progress.channels.tick(is_driving);
      progress.timers.tick(is_driving);
      if (is_driving) report_full_outboxes(i);
    }

    client_.expire_blocked();
    effects_.tick();
    gauges_.update(node(), owner_);
    pacer_.wake_at(now());
    after(1s, [this] { tick(); });
  }

  /// Names the receivers for which calls are rejected. A slow receiver makes progress, and so never
  /// counts as stuck. The report ends at half of the limit, so that it does not flap.
  void report_full_outboxes(std::uint32_t partition) {
    std::set<std::pair<std::string, bool>> receivers;  // The flag is true for an effect.
    owner_.index.with(partition, [&](const partition_work& work) {
      for (const auto& each : work.channels)
        receivers.emplace(channel_name::parse(each.first).group(), /*is_effect=*/false);
      for (const auto& each : work.effects) receivers.emplace(each.first, /*is_effect=*/true);
    });

    const auto limit = detail::service_access::outbox_bytes_max(owner_.definition);
    for (const auto& receiver : receivers) {
      const auto bytes = [this, partition, receiver] {
        return owner_.index.backlog_bytes(partition, receiver.first, receiver.second);
      };
      if (bytes() < limit) continue;
      client_.report_stuck("the outbox of " +
                               group_name(owner_.name(), {partition, owner_.partitions}) + " for " +
                               receiver.first + " is full, so calls that send there are rejected",
                           [bytes, limit] { return bytes() >= limit / 2; });
    }
  }

  // -- Leadership

  actor_key replica_of(std::uint32_t partition) const {
    return replica_key(owner_.name(), {partition, owner_.partitions});
  }

  /// With several writers, the first serving replica drives. So ask the replicas that precede the
  /// local one, and the local one itself, whether they are serving.
  void query_replicas(std::uint32_t partition) {
    if (!owner_.is_multi_writer) return;

    // A node that has no part in the partition cannot become its driver.
    const auto view = node().view();
    if (const auto* assigned = view->find_assignment(owner_.name(), partition);
        assigned != nullptr && !assigned->involves(node().id)) {
      partitions_[partition].replicas.clear();
      return;
    }

    for (const auto replica : view->replicas_of(owner_.name(), partition)) {
      // A missing reply counts against a replica, unless the replica is known to be busy with one
      // handler. That handler may never return. If the next replica took over, it would run the
      // same handler, and hang too.
      const auto busy_at = node().ports.busy_heartbeat->last_busy_at(replica);
      if (busy_at == time_point{} || now() - busy_at > node().timing.heartbeat_timeout)
        ++partitions_[partition].replicas[replica].unanswered;
      (void)send_frame<message::StatusRequest>(
          {replica, replica_of(partition)}, {}, [](auto) {}, /*words_hint=*/4);
      if (replica == node().id) break;
    }
  }

  /// Returns true if this relay should do the background work of `partition`.
  bool is_driver(std::uint32_t partition) {
    auto& progress = partitions_[partition];
    if (!owner_.is_multi_writer) return progress.is_leader;

    // With several writers, the first replica that is alive and ready drives.
    for (const auto replica : node().view()->replicas_of(owner_.name(), partition)) {
      const bool is_ready = progress.replicas[replica].is_ready();
      if (replica == node().id) return is_ready;
      if (is_ready && is_alive_[replica]) return false;
    }
    return false;
  }

  /// Brings partition_progress::driver_since up to date, and returns is_driver().
  bool update_driver(std::uint32_t partition) {
    auto& since = partitions_[partition].driver_since;
    if (!is_driver(partition))
      since.reset();
    else if (!since)
      since = now();
    owner_.index.with(partition, [&](auto& work) { work.is_driven = since.has_value(); });
    return since.has_value();
  }

  /// Continues the scan that rebuilds the work index after a reset of the local replica.
  void rebuild_index(std::uint32_t partition) {
    auto& progress = partitions_[partition];
    const auto [generation, needs_scan] = owner_.index.with(partition, [](auto& work) {
      return std::pair{work.generation, work.scan_cursor.has_value()};
    });
    if (progress.generation != generation) {
      progress.generation = generation;
      progress.driver_since.reset();  // The new index knows of no effects that run elsewhere.
      query_replicas(partition);
    }

    // The index belongs to this node, so the scan must read the local replica.
    if (!needs_scan || !pacer_.try_start(progress.scan)) return;
    client_.submit_to(
        owner_.name(), partition, {.reads = {read_policy::kind::local}, .read_only = true},
        [this](auto request) { request.setRebuildIndex(node().entity_host->incarnation()); },
        [this, partition](const outbox_reply* reply) {
          // During a restore, all partitions reject their scans. At most 1,000 retries per second
          // leave the node's time to the restore.
          const auto retry_delay = std::max<duration>(relay_retry_delay, owner_.partitions * 1ms);
          pacer_.end(partitions_[partition].scan, reply ? 0ms : retry_delay);
          if (reply) rebuild_index(partition);
        });
  }

  // -- Effects

  /// Starts the effects that are due. A new driver first waits for the previous driver's report of
  /// its running effects.
  void start_effects(std::vector<std::uint32_t> driven) {
    // The deadline is unset until finish_effects() begins the shutdown.
    const bool is_node_stopping = node().entity_host->effects_deadline().load() != time_point{};
    if (is_node_stopping) return;

    std::erase_if(driven, [this](std::uint32_t partition) {
      const auto start_at =
          *partitions_[partition].driver_since + node().timing.election_timeout_min;
      if (now() >= start_at) return false;
      pacer_.wake_at(start_at);
      return true;
    });
    if (const auto next = effects_.start_due(driven); next != time_point::max())
      pacer_.wake_at(next);
  }

  /// Starts a graceful shutdown, which pass() ends once the running effects are committed.
  void finish_effects() {
    if (effects_.is_idle()) return quit();

    // All relays of the node share one deadline, which the first of them sets.
    auto& deadline = node().entity_host->effects_deadline();
    if (deadline.load() == time_point{}) deadline = now() + effects_drain_timeout;
    after(deadline.load() - now(), [this] {
      node().ports.log->write(severity::event,
                              node().name + " stops while effects of " + owner_.name() +
                                  " are still running; another node will repeat them");
      quit();
    });
  }

  const hosted_service& owner_;
  std::vector<partition_progress> partitions_;
  relay_pacer pacer_{*this, [this](std::uint64_t number) { pass(number); }};
  outbox_client client_{*this, owner_};
  effect_runner effects_{*this, owner_, client_, [this] { pacer_.wake_at(now()); }};
  std::map<actor_key, std::uint32_t> partition_by_replica_;
  std::map<node_id, bool> is_alive_;
  work_gauges gauges_;
  std::int64_t wall_offset_ms_ = 0;  ///< The wall time minus the monotonic time, at the last tick.
};

}  // namespace

actor_key relay_key(const std::string& service) {
  return actor_key_of("relay/" + service);
}

caf::actor spawn_relay(caf::actor_system& system, const node_ptr& node,
                       const std::string& service) {
  return system.spawn<relay>(node, service);
}

}  // namespace understudy::entities
