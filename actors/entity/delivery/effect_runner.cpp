// One attempt of an effect passes through these functions, on the event loop unless noted:
//
// 1. start_due() and claim_permit() take the effect from its queue, and give it a permit.
// 2. fetch() reads its committed record.
// 3. run() checks whether it may start. run_on_thread() then runs an effect's handler, or
//    call_actor() calls a plain actor.
// 4. on_attempt() commits a failure with retry(), or else keeps the result with collect_result().
// 5. commit_results() submits the results with finish(). pass_on_permits() does steps 1 and 2 for
//    the next effects, in the same batch.
// 6. release() frees the permit.
//
// The queues are part of the *index*, the replica's in-memory list of pending work. An effect stays
// in its queue until its end is committed, so the runner *holds* it: it hides the effect for a
// while. A *destination* names a queue (destination_of_effect()). The *rank* of an effect
// orders it among the effects of other partitions, by this node's clock.
//
// Each destination has a fixed number of *permits*, which limit its concurrent attempts. Its queue
// has two *lines* that share the permits: one for first attempts, and one for retries. A third line
// holds the *suspects*, which are sends to a plain actor that have thrown.
#include "actors/entity/delivery/effect_runner.hpp"

#include <understudy/entity.hpp>

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/plain/send_isolation.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/delivery/attempt_trace.hpp"
#include "actors/entity/delivery/relay_pacer.hpp"
#include "actors/entity/work/attempt_writes.hpp"
#include "actors/entity/work/outbox.hpp"
#include "actors/entity/work/stored_effect.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/config/variables.hpp"
#include "runtime/core/records/unknown_fields.hpp"
#include "runtime/node/crashes/parking.hpp"

#include <algorithm>

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

constexpr duration effect_backoff_min = effect_limits::default_backoff_min;
constexpr duration effect_backoff_max = effect_limits::default_backoff_max;
/// The pause of an effect that waits for its abandonment, or for the news of a crash.
constexpr duration effect_recheck_delay = 1s;
/// How much of an error's text is shown in the node's status, and how much the sender receives.
constexpr std::size_t reported_error_bytes_max = 200;
constexpr std::size_t answered_error_bytes_max = 4096;
/// How long the index hides an active effect. If the relay restarts, the effect then reappears.
constexpr duration effect_lease = 5s;
/// A fetch must share one batch with the write that makes its result durable, and so must stay
/// small (see outbox_client::fetch()).
constexpr std::ptrdiff_t effects_per_fetch_max = 32;

/// Returns the result of effect::sequence_number() for `pending`. Only a send in order stores one.
std::uint64_t sequence_number_of(message::StoredMessage::Reader pending) {
  if (pending.getSequenceNumber() != 0) return pending.getSequenceNumber();
  return static_cast<std::uint64_t>(pending.getCreatedMillis()) * 1000;
}

/// Returns why this version of the program cannot run the effect `pending`, or nullopt.
std::optional<std::string> reason_to_postpone(const detail::handler_info* handler,
                                              message::StoredMessage::Reader pending) {
  if (handler == nullptr)
    return "has no handler for a pending message; finish the upgrade, or restore the handler";
  const stored_record<capnp::AnyPointer> body{pending.getBody()};
  const auto unknown = find_unknown_field(handler->request, *body);
  if (!unknown) return std::nullopt;
  return "has a pending message with " + *unknown + "; finish the upgrade";
}

}  // namespace

/// One run of an effect's handler, or one call of a plain actor. An effect's thread owns this
/// object until the run has ended.
struct effect_runner::attempt {
  enum class result_kind {
    retry,     ///< The attempt has failed, and another one may succeed.
    done,      ///< The handler has replied.
    rejected,  ///< The effect has failed for good.
    crashed,   ///< The handler has not run, because the effect has crashed two nodes.
  };

  std::string record;  ///< The serialized StoredMessage.
  const detail::handler_info* handler = nullptr;
  std::uint32_t number = 1;
  std::uint64_t sequence_number = 0;
  time_point started_at = {};
  std::stop_token stop = {};
  std::shared_ptr<http_transport> http = {};
  std::int64_t now_ms = 0;
  std::shared_ptr<attempt_trace> trace = {};  ///< Null unless the attempt is traced.
  duration length = {};
  bool is_abandoned = false;  ///< True if the effect has ended before this attempt.
  std::chrono::duration<double, std::milli> requested_delay = {};
  bool may_have_acted = false;  ///< Also covers the simulator's repetition of this attempt.
  bool has_thrown = false;      ///< See send_verdict::thrown.
  /// True once finish() has tried to commit the result.
  bool has_tried_commit = false;
  bool is_committed = false;  ///< True once the partition has confirmed the effect's end.
  result_kind result = result_kind::retry;
  /// The serialized reply, or the text of the failure.
  std::string content = "no thread could be started";
  std::string error_code = {};  ///< See rejected::code().
  /// Wraps `http` during a run. Null without a network.
  std::shared_ptr<attempt_writes> writes = {};

  void run(const entity_host& host, crash_recorder& recorder, const running_work& work) try {
    if (http) writes = std::make_shared<attempt_writes>(http);
    const stored_message pending{record};
    const stored_record<capnp::AnyPointer> body{pending->getBody()};
    capnp::MallocMessageBuilder reply{/*firstSegmentWords=*/64};
    detail::invocation call{pending->getEffectId().cStr(), now_ms, *body, reply};
    call.attempt = number;
    call.sequence_number = sequence_number;
    call.stop = stop;
    call.http = writes;

    // If the handler crashes the process, the crash ledger learns which effect was running.
    const work_scope scope{recorder, work};
    handler->run(call);
    if (writes) writes->require_checked_failures();
    conclude_with_reply(host, to_bytes(reply));
  } catch (const rejected& e) {
    const bool has_undone_writes = dynamic_cast<const undone*>(&e) != nullptr;
    may_have_acted |= writes && writes->may_have_written() && !has_undone_writes;
    error_code = e.code();
    conclude(result_kind::rejected, e.what());
  } catch (const retry_after& e) {
    requested_delay = e.delay;
    conclude(result_kind::retry, e.what());
  } catch (const std::exception& e) {
    conclude_after_exception(host.node(), e.what());
  } catch (...) {
    conclude_after_exception(host.node(), "the handler threw an exception of an unknown type");
  }

  void conclude_call(const entity_host& host, send_verdict verdict, call_outcome&& outcome) {
    if (verdict == send_verdict::done) return conclude_with_reply(host, std::move(outcome.reply));
    has_thrown = verdict == send_verdict::thrown;
    if (verdict != send_verdict::rejected)
      return conclude(result_kind::retry, std::move(outcome.text));
    may_have_acted |= outcome.kind != outcome_kind::rejected;
    error_code = std::move(outcome.code);
    conclude(result_kind::rejected, std::move(outcome.text));
  }

  void conclude_with_reply(const entity_host& host, std::string reply) {
    may_have_acted = true;
    // The reply travels to the sender as a message, and so has the limit of one.
    if (reply.size() > host.message_bytes_max())
      return conclude(result_kind::rejected,
                      "the reply exceeds " + std::to_string(host.message_bytes_max()) + " bytes");
    conclude(result_kind::done, std::move(reply));
  }

  void conclude_after_exception(const node_context& node, const std::string& text) {
    // A handler that was asked to stop is expected to throw.
    if (!stop.stop_requested())
      node.ports.observer->on_exception(std::string{"the handler "} + handler->label,
                                        conceal_secrets(text));
    conclude(result_kind::retry, text);
  }

  void conclude(result_kind kind, std::string text) {
    // Only a rejection promises that the handler has done nothing.
    may_have_acted |= kind != result_kind::rejected;
    result = kind;
    // A failure is stored and shown to operators, and often quotes a URL or an outside response.
    content = kind == result_kind::done ? std::move(text) : conceal_secrets(std::move(text));
  }
};

// -- Choosing the effects to run

const detail::receiver_info* effect_runner::find_effect(const std::string& destination) const {
  const auto* found =
      relay_.node().entity_host->find_receiver(receiver_of_destination(destination));
  return found != nullptr && found->kind != detail::receiver_kind::entity ? found : nullptr;
}

bool effect_runner::is_plain_actor(const std::string& destination) const {
  const auto* receiver = find_effect(destination);
  return receiver != nullptr && receiver->kind == detail::receiver_kind::actor;
}

/// Returns how many attempts for `destination` may run at once. A receiver that this version lacks
/// gets one permit, so that run() reports the obstacle.
unsigned effect_runner::permit_count(const std::string& destination) const {
  const auto* receiver = find_effect(destination);
  if (receiver == nullptr) return 1;
  return receiver->kind == detail::receiver_kind::actor ? receiver->open_sends_max
                                                        : receiver->concurrency;
}

template <class F>
void effect_runner::with_queue(std::uint32_t partition, std::string_view destination, F f) const {
  owner_.index.with(partition, [&](partition_work& work) {
    if (const auto queue = work.effects.find(destination); queue != work.effects.end())
      f(queue->second);
  });
}

std::array<effect_line, 2> effect_runner::permit_usage::turns() const {
  // The line with fewer running attempts goes first. In a tie, the lines alternate.
  const bool favors_retries =
      retries == first_attempts ? last == effect_line::first_attempts : retries < first_attempts;
  if (favors_retries) return {effect_line::retries, effect_line::first_attempts};
  return {effect_line::first_attempts, effect_line::retries};
}

time_point effect_runner::start_due(const std::vector<std::uint32_t>& partitions) {
  const auto now = relay_.now();
  auto next = time_point::max();

  // Group the partitions by destination, because they share the permits of each effect class.
  std::erase_if(paused_until_, [now](const auto& each) { return each.second <= now; });
  std::map<std::string, std::vector<std::uint32_t>> senders;  // By destination.
  for (const auto partition : partitions) {
    if (const auto pause = paused_until_.find(partition); pause != paused_until_.end()) {
      next = std::min(next, pause->second);
      continue;
    }
    owner_.index.with(partition, [&](partition_work& work) {
      for (auto& [destination, queue] : work.effects) {
        // An index that is being rebuilt may still lack a sender's oldest effect.
        if (work.scan_cursor && queue.has_ordered_effects()) continue;
        queue.wake(now);
        senders[destination].push_back(partition);
      }
    });
  }

  // Fill the free permits.
  std::vector<effect_id> permitted;
  for (const auto& [destination, from] : senders)
    next = std::min(next, fill_permits(destination, from, permitted));
  fetch_all(std::move(permitted), fetch_turn::any);
  schedule_report();
  return next;
}

time_point effect_runner::fill_permits(const std::string& destination,
                                       const std::vector<std::uint32_t>& partitions,
                                       std::vector<effect_id>& claimed) {
  const auto now = relay_.now();
  // A send waits for an instance for almost a request timeout, before it is refused.
  const send_window open_wide{permit_count(destination), relay_.node().timing.request_timeout};
  auto& used = permits_.try_emplace(destination, permit_usage{open_wide}).first->second;
  const auto claim = [&](effect_line line) {
    auto id = claim_permit(destination, line, partitions);
    if (id) claimed.push_back(std::move(*id));
    return id.has_value();
  };

  const auto limit = used.window.size_at(now);
  while (used.total() < limit) {
    const auto [first, second] = used.turns();
    if (!claim(first) && !claim(second)) break;
  }
  const bool are_suspects_paused = now < used.suspects_paused_until;
  if (used.suspects == 0 && !are_suspects_paused) claim(effect_line::suspects);

  // release() wakes the relay, so only the passing of time needs a wake-up. A suspect needs none of
  // the window's permits, and may be the next effect that is due.
  auto next = used.window.next_growth();
  if (are_suspects_paused) next = std::min(next, used.suspects_paused_until);
  for (const auto partition : partitions)
    with_queue(partition, destination, [&](effect_queue& queue) {
      queue.note_permits_filled();
      if (used.total() < limit || queue.has_failures()) next = std::min(next, queue.next_wake());
    });
  return next;
}

std::optional<effect_runner::effect_id> effect_runner::claim_permit(
    const std::string& destination, effect_line line,
    const std::vector<std::uint32_t>& partitions) {
  while (const auto head = find_head(destination, line, partitions)) {
    const auto& [id, rank] = *head;
    // Hiding the head lets the next find_head() see the effect behind it.
    hold(id, effect_lease);
    // A slow attempt has outlasted its hold, and so has reappeared in the queue.
    if (active_.contains(id)) continue;

    grant_permit(id, line).is_ranked = rank != effect_queue::unranked;
    return id;
  }
  return std::nullopt;
}

std::optional<effect_runner::effect_id> effect_runner::claim_successor(
    const effect_result& previous) {
  const auto partition = previous.id.first;
  std::optional<std::string> name;
  with_queue(partition, effect_destination(previous.id.second),
             [&](const effect_queue& queue) { name = queue.successor_of(previous.id.second); });
  if (!name) return std::nullopt;

  effect_id id{partition, std::move(*name)};
  if (active_.contains(id)) return std::nullopt;
  hold(id, effect_lease);
  grant_permit(id, effect_line::first_attempts).predecessor = previous.ended;
  return id;
}

effect_runner::active_effect& effect_runner::grant_permit(const effect_id& id, effect_line line) {
  auto& used = permits_.find(effect_destination(id.second))->second;
  ++used.of(line);
  if (line != effect_line::suspects) used.last = line;

  // The generation later tells an ended effect from a reset index (has_ended()).
  const auto generation =
      owner_.index.with(id.first, [](const partition_work& work) { return work.generation; });
  const auto now = relay_.now();
  active_effect granted{.fetched_at = now,
                        .overdue_at = now + relay_.node().timing.stall_timeout,
                        .generation = generation,
                        .line = line};
  return active_.emplace(id, std::move(granted)).first->second;
}

/// Once a handler has returned, its permit can serve the next attempt while the result is
/// committed. Until the commit, both count in permit_usage::total().
void effect_runner::pass_on_permits(const std::string& destination,
                                    const std::vector<effect_result>& results) {
  // Only start_due() knows which effects may start during a pause or a scan.
  const auto partitions = find_ready_();
  const auto may_have_to_wait = [this](std::uint32_t partition) {
    return paused_until_.contains(partition) ||
           owner_.index.with(partition, [](auto& work) { return work.scan_cursor.has_value(); });
  };
  if (std::ranges::any_of(partitions, may_have_to_wait)) return;

  // If the lines compete for the permits, the choice must wait for the commit. An order's charge
  // causes its shipment only then, and would already have lost its permit to a retry that hangs.
  const auto now = relay_.now();
  for (const auto partition : partitions)
    with_queue(partition, destination, [now](effect_queue& queue) { queue.wake(now); });
  if (find_head(destination, effect_line::retries, partitions)) return;

  // If the commits fail, the class stops at twice as many results as it has permits. A plain actor
  // gets no extra permits, because its send_window counts the sends that await their commit.
  auto& used = permits_.at(destination);
  auto limit = used.window.size_at(now);
  if (!is_plain_actor(destination)) limit += std::min(limit, used.committing);
  std::vector<effect_id> claimed;
  const auto has_free_permit = [&] { return used.total() < limit; };
  while (has_free_permit()) {
    auto id = claim_permit(destination, effect_line::first_attempts, partitions);
    if (!id) break;
    claimed.push_back(std::move(*id));
  }

  // The successors of sends in order are not due yet, and so get only the permits that are left.
  for (const auto& previous : results) {
    if (!has_free_permit()) break;
    if (std::ranges::find(partitions, previous.id.first) == partitions.end()) continue;
    if (auto id = claim_successor(previous)) claimed.push_back(std::move(*id));
  }
  fetch_all(std::move(claimed), fetch_turn::after_results);
}

std::optional<std::pair<effect_runner::effect_id, std::int64_t>> effect_runner::find_head(
    const std::string& destination, effect_line line,
    const std::vector<std::uint32_t>& partitions) const {
  std::optional<std::pair<effect_id, std::int64_t>> found;
  for (const auto partition : partitions)
    with_queue(partition, destination, [&](const effect_queue& queue) {
      if (auto head = queue.front(line); head && (!found || head->rank < found->second))
        found.emplace(effect_id{partition, std::move(head->name)}, head->rank);
    });
  return found;
}

// -- Telling other replicas what runs here

/// Returns for how many heartbeats a report of `count` effects stands. Thousands of sends may be
/// open for minutes, so a long report is rare. After a failure of its sender, they wait longer.
std::int64_t effect_runner::heartbeats_per_report(std::size_t count) const {
  constexpr std::size_t names_per_heartbeat = 16;
  const auto& timeouts = relay_.node().timing;
  const std::int64_t heartbeats_max = timeouts.stall_timeout / timeouts.heartbeat_timeout;
  const auto heartbeats = static_cast<std::int64_t>(count / names_per_heartbeat);
  return std::max<std::int64_t>(1, std::min(heartbeats, heartbeats_max));
}

void effect_runner::schedule_report() {
  if (is_idle()) return;
  report_timer_.start_unless_running(relay_, relay_.node().timing.heartbeat, [this] {
    report_running();
    schedule_report();
  });
}

/// Reports the running effects of the partitions that another node may drive by now, so that it
/// does not start them again. That node waits for an election timeout before it starts any.
void effect_runner::report_running() {
  const auto now = relay_.now();
  std::erase_if(reports_wanted_until_, [now](const auto& each) { return each.second <= now; });
  std::erase_if(next_report_at_, [now](const auto& each) { return each.second <= now; });
  for (auto first = active_.begin(); first != active_.end();) {
    const auto partition = first->first.first;
    const auto last = active_.lower_bound({partition + 1, ""});
    const bool is_driven = owner_.index.with(partition, [](auto& work) { return work.is_driven; });
    const bool is_wanted = !is_driven || reports_wanted_until_.contains(partition);
    if (is_wanted && !next_report_at_.contains(partition)) {
      // A stalled attempt is left out, so that the other node may take its effect over.
      std::vector<capnp::Data::Reader> names;
      for (auto each = first; each != last; ++each)
        if (now < each->second.overdue_at) names.push_back(data_of(each->first.second));
      if (!names.empty()) send_report(partition, names);
      const auto skipped = heartbeats_per_report(names.size()) - 1;
      next_report_at_[partition] = now + skipped * relay_.node().timing.heartbeat;
    }
    first = last;
  }
}

/// Any other replica of the partition may be its next driver.
void effect_runner::send_report(std::uint32_t partition,
                                const std::vector<capnp::Data::Reader>& names) {
  const auto& node = relay_.node();
  const auto view = node.view();
  const auto fill = [&](message::RunningEffects::Builder report) {
    report.setPartition(partition);
    report.setNames(kj::arrayPtr(names.data(), names.size()));
  };
  for (const auto replica : view->replicas_of(owner_.name(), partition))
    if (replica != node.id)
      (void)relay_.send_frame<message::RunningEffects>({replica, relay_.key()}, {}, fill);
}

void effect_runner::ask_for_reports(std::uint32_t partition) {
  send_report(partition, /*names=*/{});
}

void effect_runner::on_running_elsewhere(message::RunningEffects::Reader report) {
  if (report.getPartition() >= owner_.partitions) return;
  // By the end of that time, this node has noticed by itself that it no longer drives.
  const auto& timeouts = relay_.node().timing;
  const auto names = report.getNames();
  if (names.size() == 0) {
    reports_wanted_until_[report.getPartition()] = relay_.now() + timeouts.request_timeout;
    next_report_at_.erase(report.getPartition());
  }
  const auto length = heartbeats_per_report(names.size()) * timeouts.heartbeat_timeout;
  for (const auto name : names) hold({report.getPartition(), std::string{text_of(name)}}, length);
}

// -- Running an attempt

/// The index has only the names of the effects, so their records must be read.
void effect_runner::fetch_all(std::vector<effect_id> claimed, fetch_turn turn) {
  std::map<std::uint32_t, std::vector<std::string>> by_partition;
  for (auto& [partition, name] : claimed) by_partition[partition].push_back(std::move(name));

  for (const auto& [partition, names] : by_partition) {
    for (auto first = names.begin(); first != names.end();) {
      const auto last = first + std::min(names.end() - first, effects_per_fetch_max);
      fetch(partition, {first, last}, turn);
      first = last;
    }
  }
}

/// Reads the records of the claimed effects, and runs them. The read goes through the replication
/// protocol, and not to the local replica, so that a deposed leader starts no more effects.
void effect_runner::fetch(std::uint32_t partition, const std::vector<std::string>& names,
                          fetch_turn turn) {
  client_.fetch(
      partition,
      [&](auto request) {
        auto listed = request.initFetchEffects(static_cast<unsigned>(names.size()));
        for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, data_of(names[i]));
      },
      [this, partition, names](const outbox_reply* reply) {
        if (reply == nullptr) paused_until_[partition] = relay_.now() + effect_backoff_min;
        for (unsigned i = 0; i < names.size(); ++i) {
          const effect_id id{partition, names[i]};
          if (reply == nullptr || i >= (*reply)->getRecords().size()) {
            release(id, /*delay=*/{});  // The fetch has failed, or the batch was full.
            continue;
          }

          // The reply may have waited for a commit, and the effect may have ended meanwhile.
          const auto record = text_of((*reply)->getRecords()[i]);
          const auto predecessor = std::exchange(active_.at(id).predecessor, nullptr);
          if (record.empty() || has_ended(id))
            release(id, effect_lease);
          else if (predecessor && !predecessor->is_committed)
            release(id, /*delay=*/{});  // The queue keeps the effect until it is its turn.
          else
            run(id, std::string{record}, (*reply)->getNowMillis());
        }
      },
      turn);
}

/// Starts an attempt, or frees the permit again if the effect must wait: for an upgrade, for its
/// abandonment, for its rank, for the rest of its backoff, or after a crash.
void effect_runner::run(const effect_id& id, std::string record, std::int64_t now_ms) {
  const std::string destination{effect_destination(id.second)};
  const auto* info = find_effect(destination);
  const auto started = std::make_shared<attempt>(attempt{std::move(record)});
  started->http = relay_.node().ports.http;
  const stored_message pending{started->record};

  // During an upgrade, a newer node may have stored an effect that this version cannot run.
  if (info != nullptr) started->handler = info->find(pending->getType());
  if (const auto reason = reason_to_postpone(started->handler, *pending)) {
    client_.report_blocked("the effect " + destination + " " + *reason, effect_lease);
    return defer(id, now_ms, effect_lease);
  }

  // The deadline has passed. The procedure that abandons the effect is due, but may be late.
  // The partition may have read `now_ms` long before the commit that the fetch has waited for.
  auto& active = active_.at(id);
  const auto latest_ms = now_ms + (relay_.now() - active.fetched_at) / 1ms;
  if (pending->getDueMillis() != 0 && pending->getDueMillis() <= latest_ms)
    return defer(id, now_ms, effect_recheck_delay);

  // The partition's clock may have gone back since the last failure. Count from the failure then,
  // so that the backoff does not grow by the clock's step.
  const auto retry_clock_ms = std::max(now_ms, pending->getFailedMillis());
  // After a failover, this node does not know when the retries became due. The fetch has now told
  // it the partition's time, so rank them, and choose again.
  if (!active.is_ranked) return rank_retries(id, retry_clock_ms);

  // Another node has committed the last failure, and its backoff is not over. Wait for the rest,
  // but only once, because the two nodes' clocks may disagree. `failures_` remembers the wait.
  const auto rest_ms = pending->getRetryAtMillis() - retry_clock_ms;
  const bool is_too_early = rest_ms > 0 && !pending->getIsBroughtForward();
  if (is_too_early && failures_[id] < pending->getAttempts()) {
    failures_[id] = pending->getAttempts();
    return back_off(id, pending->getAttempts(), now_ms, rest_ms * 1ms);
  }

  // The attempt's number also counts the failures that this node could not commit.
  started->now_ms = now_ms;
  active.sender = describe(pending->getSender());
  const auto uncommitted = failures_.find(id);
  started->number = 1 + std::max(pending->getAttempts(),
                                 uncommitted == failures_.end() ? 0 : uncommitted->second);
  started->sequence_number = sequence_number_of(*pending);
  started->started_at = relay_.now();

  // An effect that has crashed nodes must not crash another one.
  const auto work =
      running_work::of_item(started->handler->label, text_of(pending->getSender().getKey()),
                            effect_work(owner_, id.first, id.second));
  if (has_crashed_twice(relay_.node(), work)) {
    started->result = attempt::result_kind::crashed;
    return finish(id, started);
  }

  if (info->kind == detail::receiver_kind::actor)
    call_actor(id, started, *info, work.subject.item);
  else
    run_on_thread(id, started, work);
}

void effect_runner::run_on_thread(const effect_id& id, const std::shared_ptr<attempt>& started,
                                  const running_work& work) {
  const auto& host = relay_.node().entity_host;
  const stored_message pending{started->record};

  // An operator may end the pause early, so a parked effect is checked again now and then.
  if (const auto parked = check_parked(relay_.node(), work))
    return defer(id, started->now_ms,
                 std::clamp(parked->remaining, effect_recheck_delay, effect_lease));

  // The handler may block, so it runs on a thread of its own. The relay receives the result.
  auto& stop = active_.at(id).stop;
  stop = std::stop_source{};
  started->stop = stop.get_token();
  started->trace = attempt_trace::start(relay_.node(), *pending, started->number);
  if (started->trace && started->http) started->http = started->trace;
  relay_.node().ports.executor->run_blocking(
      [started, host, recorder = relay_.node().ports.crash_recorder, work] {
        started->run(*host, *recorder, work);
      },
      relay_.handle(), task{[this, id, started] { on_attempt(id, started); }});
}

/// The actor's own node decides whether the handler is parked, as for any call.
void effect_runner::call_actor(const effect_id& id, const std::shared_ptr<attempt>& started,
                               const detail::receiver_info& actor, work_id work) {
  const auto& node = relay_.node();
  const stored_message pending{started->record};
  const auto on_outcome = [this, id, started, to = relay_.address(),
                           is_caf_actor = actor.is_caf_actor](call_outcome&& outcome) {
    const auto verdict = judge_send(outcome, is_caf_actor);
    post(caf::actor_cast<caf::actor>(to),
         task{[this, id, started, verdict, ended = std::move(outcome)]() mutable {
           on_call_ended(id, started, verdict, std::move(ended));
         }});
  };
  execute_request call{.type = pending->getType(),
                       .body = detail::call_body::make(),
                       .callback = on_outcome,
                       .counted_as = pending->getType(),
                       .send = std::make_shared<const detail::request_origin>(
                           detail::request_origin{.send_id = pending->getEffectId(),
                                                  .sequence_number = started->sequence_number,
                                                  .work = work,
                                                  .runs_alone = pending->getHasThrown()})};
  call.body->getRoot<capnp::AnyPointer>().set(
      *stored_record<capnp::AnyPointer>{pending->getBody()});

  // The handler has the time until the deadline, or else as much as an effect's. The call always
  // ends by itself, so only a commit that fails for long can make the attempt overdue.
  constexpr std::chrono::milliseconds timeout_max{UINT32_MAX};  // What an ActorRequest can carry.
  auto& timeout = call.options.timeout;
  timeout = node.timing.stall_timeout;
  if (pending->getDueMillis() != 0)
    timeout = std::min(timeout_max, (pending->getDueMillis() - started->now_ms) * 1ms);
  active_.at(id).overdue_at += timeout;

  call.node = text_of(pending->getReceiver().getKey());
  if (call.node.empty()) call.node = detail::any_node;  // The proxy ignores this for a singleton.
  // The number bounds the spans of a send, so it must also grow while the send waits.
  const auto tries = uncounted_tries_.find(id);
  const auto waits = tries == uncounted_tries_.end() ? 0 : tries->second.all;
  started->trace = attempt_trace::start(node, *pending, started->number + waits);
  if (started->trace) call.options.traceparent = started->trace->traceparent();

  if (const auto proxy = node.registry->find(actor_proxy_key()))
    start_actor_call(proxy, actor.name, std::move(call));
  else
    call.callback({outcome_kind::rejected, message::Reason::STOPPING, "the node is not serving"});
}

void effect_runner::on_call_ended(const effect_id& id, const std::shared_ptr<attempt>& ended,
                                  send_verdict verdict, call_outcome&& outcome) {
  if (!uses_attempt(verdict)) return wait_for_actor(id, *ended, verdict, outcome.text);
  const auto now = relay_.now();
  auto& used = permits_.find(effect_destination(id.second))->second;
  if (verdict != send_verdict::thrown) {
    used.window.on_handled(now);
  } else if (active_.at(id).line == effect_line::suspects) {
    // The instance has refused all other sends meanwhile. They get three quarters of its time.
    used.suspects_paused_until = now + 3 * (now - ended->started_at);
  }
  ended->conclude_call(*relay_.node().entity_host, verdict, std::move(outcome));
  on_attempt(id, ended);
}

void effect_runner::wait_for_actor(const effect_id& id, attempt& ended, send_verdict verdict,
                                   const std::string& cause) {
  ended.length = relay_.now() - ended.started_at;
  report_attempt(ended, "postponed");
  const auto now_ms = ended.now_ms + ended.length / 1ms;
  auto& tries = uncounted_tries_[id];
  ++tries.all;

  if (verdict == send_verdict::parked) return defer(id, now_ms, effect_lease);
  if (verdict == send_verdict::interrupted) {
    // The delay grows, because the send may be what ends the instance, as through spawn().
    const auto delay = backoff{effect_backoff_min, effect_backoff_max}.delay(tries.interrupted);
    ++tries.interrupted;
    return defer(id, now_ms, delay);
  }

  // Unlike a busy actor, an absent one may need the operator.
  const std::string destination{effect_destination(id.second)};
  if (verdict == send_verdict::absent)
    client_.report_blocked("the effect " + destination + " waits for its receiver: " +
                               cause.substr(0, reported_error_bytes_max),
                           detail::send_retry_delay, {}, active_.at(id).sender,
                           [this, destination] { return has_pending_effects(destination); });

  // The sends behind this one wait too. An instance that refuses a suspect may well take others.
  const auto line = active_.at(id).line;
  defer(id, now_ms, detail::send_retry_delay);
  auto& used = permits_.at(destination);
  if (line == effect_line::suspects)
    used.suspects_paused_until = relay_.now() + detail::send_retry_delay;
  else
    used.window.on_refused(used.total(), relay_.now());
}

// -- Committing the result

void effect_runner::report_attempt(const attempt& ended, std::string_view outcome) const {
  const auto& node = relay_.node();
  const stored_message effect{ended.record};
  if (ended.is_abandoned) outcome = "abandoned";
  node.metrics
      ->make_histogram("understudy_effect_attempt_duration_seconds",
                       "Run time of the attempts of effects",
                       {{"service", effect->getReceiver().getService()},
                        {"effect", effect->getReceiver().getName()},
                        {"type", ended.handler->name()},
                        {"outcome", std::string{outcome}}},
                       metrics::time_range::flows)
      .observe(ended.length);
  if (ended.trace)
    ended.trace->report(*node.entity_host->tracer(), *effect, ended.handler->name(), ended.length,
                        outcome);
}

void effect_runner::on_attempt(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  ended->length = relay_.now() - ended->started_at;
  ended->is_abandoned = ended->stop.stop_requested();
  if (ended->result != attempt::result_kind::retry) return collect_result(id, ended);
  report_attempt(*ended, "failed");
  retry(id, ended);
}

void effect_runner::collect_result(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  const std::string destination{effect_destination(id.second)};
  auto& used = permits_.at(destination);
  used.results.push_back({id, ended});

  // Threads end one by one, and each result would cost a log entry of its own. Under a backlog, the
  // result therefore lingers until the other attempts have ended. It lingers at most for as long as
  // its fetch has taken, because that is what pass_on_permits() saves.
  const bool are_others_under_way = used.results.size() + used.committing < used.total();
  const bool lingers = are_others_under_way && !is_plain_actor(destination) &&
                       owner_.index.effect_load(destination) == queue_load::backlogged;
  const duration fetch_time = ended->started_at - active_.at(id).fetched_at;
  const auto delay = lingers ? std::min(fetch_time, relay_pass_delay_per_round) : duration{0};
  if (!next_commit_.bring_forward(relay_.now() + delay)) return;

  // Even without a delay, the results that are already in the mailbox join this one.
  const auto commit = next_commit_.arm([this] { commit_results(); });
  if (delay == duration{0})
    relay_.defer(commit);
  else
    relay_.after(delay, commit);
}

void effect_runner::commit_results() {
  for (auto& [destination, used] : permits_) {
    const auto results = std::exchange(used.results, {});
    if (results.empty()) continue;
    for (const auto& [id, ended] : results) finish(id, ended);
    pass_on_permits(destination, results);
  }
}

void effect_runner::retry(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  // Jitter, a factor from 0.75 to 1, spreads the retries of effects that have failed together.
  const auto limits = effect_limits::read(*stored_message{ended->record});
  const auto jitter = 1 - static_cast<double>(relay_.node().ports.random->next() % 256) / 1024;
  const std::chrono::duration<double, std::milli> backoff =
      limits.delay_after(ended->number) * jitter;
  const auto delay = detail::delay_ms(std::max(backoff, ended->requested_delay)) * 1ms;
  const bool is_last = limits.is_last_attempt(ended->number);

  // Show the failure in the node's status for as long as effects of this class are failing.
  if (!is_last && is_pending(id)) {
    const auto is_current = [this, id] {
      return is_pending(id) || has_failing_effects(effect_destination(id.second));
    };
    client_.report_blocked(
        "the effect " + std::string{effect_destination(id.second)} +
            " failed and will be retried: " + ended->content.substr(0, reported_error_bytes_max),
        delay, {}, active_.at(id).sender, is_current);
  }

  const auto after_commit = [this, id, ended, delay, is_last](bool is_committed) {
    // Only the commit of the last failure abandons the effect, and no further attempt may run.
    // The effect therefore keeps its permit until that commit succeeds.
    const bool must_commit_again = !is_committed && is_last && is_pending(id);
    if (must_commit_again) {
      relay_.after(effect_backoff_min, [this, id, ended] { retry(id, ended); });
      return;
    }

    // Count an uncommitted failure here, so that the backoff still grows.
    failures_.erase(id);
    if (!is_committed) failures_[id] = ended->number;
    back_off(id, ended->number, ended->now_ms + ended->length / 1ms, delay);
  };
  commit_failure(id, {ended->number, shortened(ended->content), ended->has_thrown},
                 relay_.now() + delay, after_commit);
}

/// If the commit fails, as on a full disk, the backoff still runs, but only in this node's memory.
/// An operator could neither see nor shorten it. The commit of a long backoff is therefore
/// repeated.
void effect_runner::commit_failure(const effect_id& id, const failed_attempt& failure,
                                   time_point retry_at, std::function<void(bool)> then) {
  client_.submit(
      id.first,
      [&](auto request) {
        auto out = request.initFailEffect();
        out.setKey(data_of(id.second));
        out.setAttempt(failure.number);
        out.setDelayMillis(detail::delay_ms(retry_at - relay_.now()));
        out.setFailure(failure.error);
        out.setHasThrown(failure.has_thrown);
      },
      [this, id, failure, retry_at, then](const outbox_reply* reply) {
        const bool is_long_delay = relay_.now() + effect_backoff_max < retry_at;
        if (reply == nullptr && is_long_delay && is_pending(id))
          relay_.after(effect_backoff_max, [this, id, failure, retry_at] {
            commit_failure(id, failure, retry_at, [](bool) {});
          });
        then(reply != nullptr);
      });
}

void effect_runner::finish(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  // The first try also delivers the effect's answer to its sender, which saves a commit. Later
  // tries do not, because the answer's handler may be why the first commit failed.
  const bool is_first_try = !std::exchange(ended->has_tried_commit, true);
  if (is_first_try) ++permits_.find(effect_destination(id.second))->second.committing;
  client_.submit(
      id.first,
      [&](auto request) {
        auto result = request.initFinishEffect();
        result.setKey(data_of(id.second));
        result.setDeliversAnswer(is_first_try);
        result.setMayHaveActed(ended->may_have_acted);
        result.setHasCrashed(ended->result == attempt::result_kind::crashed);
        if (!ended->error_code.empty()) result.setErrorCode(ended->error_code);
        if (ended->result == attempt::result_kind::done) {
          result.setReply(data_of(ended->content));
          result.setReplyType(ended->handler->reply.getProto().getId());
        } else {
          result.setFailure(ended->content.substr(0, answered_error_bytes_max));
        }
      },
      [this, id, ended, is_first_try](const outbox_reply* reply) {
        // Keep the permit and repeat only the commit, so that the handler does not run again.
        if (reply == nullptr && is_pending(id)) {
          relay_.after(effect_backoff_min, [this, id, ended] { finish(id, ended); });
          return;
        }

        ended->is_committed = reply != nullptr;
        --permits_.find(effect_destination(id.second))->second.committing;

        // If this request has not erased the record, something else has ended the effect. At the
        // first try, that was a cancellation. At a later one, it may have been an earlier try.
        const bool has_erased = reply != nullptr && (*reply)->getTotal() != 0;
        if (reply != nullptr && !has_erased && is_first_try) ended->is_abandoned = true;

        // A parked effect has had no attempt that could be reported.
        if (ended->result != attempt::result_kind::crashed) {
          const auto* outcome = ended->result == attempt::result_kind::done ? "done" : "rejected";
          report_attempt(*ended, has_erased ? outcome : "unknown");
        }

        // The local index may not have seen the commit yet, so the effect stays hidden.
        failures_.erase(id);
        measure_backlog(id, *stored_message{ended->record});
        release(id, effect_lease);
      });
}

void effect_runner::measure_backlog(const effect_id& id, message::StoredMessage::Reader effect) {
  const std::string destination{effect_destination(id.second)};
  // The permit of `effect` is about to become free, unless it has been passed on.
  const auto permits = permit_count(destination) + 1;
  const std::uint64_t free_permits = permits - std::min(permits, permits_.at(destination).total());
  const auto* awaiting = effect.getWantsAnswer() ? effect.getSender().getName().cStr() : "";
  owner_.index.with_effect_admission(destination, [&](auto& admission, std::uint64_t waiting) {
    meters_[destination].on_progress(destination,
                                     {.done = 1,
                                      .waiting = waiting - std::min(waiting, free_permits),
                                      .awaiting_entity = awaiting,
                                      .service_time = relay_.now() - active_.at(id).fetched_at},
                                     relay_.now(), relay_.node().timing.request_timeout, admission);
  });
}

// -- Freeing permits

/// Frees the permit of `id`, and hides the effect for `delay`.
void effect_runner::release(const effect_id& id, duration delay) {
  auto& used = permits_.find(effect_destination(id.second))->second;
  --used.of(active_.at(id).line);
  active_.erase(id);
  hold(id, delay);
  wake_();
}

void effect_runner::rank_retries(const effect_id& id, std::int64_t now_ms) {
  const auto destination = effect_destination(id.second);
  with_queue(id.first, destination,
             [&](effect_queue& queue) { queue.rank_retries(now_ms, relay_.now()); });
  // This permit has run no attempt, so the retries get the next one again.
  permits_.find(destination)->second.last = effect_line::first_attempts;
  release(id, /*delay=*/{});
}

void effect_runner::defer(const effect_id& id, std::int64_t now_ms, duration delay) {
  release(id, delay);
  with_queue(id.first, effect_destination(id.second), [&](effect_queue& queue) {
    queue.defer(id.second, now_ms + delay / 1ms, relay_.now() + delay);
  });
}

void effect_runner::back_off(const effect_id& id, std::uint32_t number, std::int64_t now_ms,
                             duration delay) {
  release(id, delay);
  with_queue(id.first, effect_destination(id.second), [&](effect_queue& queue) {
    queue.back_off(id.second, number, now_ms + delay / 1ms, relay_.now() + delay);
  });
}

void effect_runner::hold(const effect_id& id, duration delay) {
  with_queue(id.first, effect_destination(id.second),
             [&](effect_queue& queue) { queue.hold(id.second, relay_.now() + delay); });
}

// -- Watching the running attempts

bool effect_runner::is_pending(const effect_id& id) const {
  bool is_found = false;
  with_queue(id.first, effect_destination(id.second),
             [&](const effect_queue& queue) { is_found = queue.contains(id.second); });
  return is_found;
}

bool effect_runner::has_pending_effects(std::string_view destination) const {
  bool is_found = false;
  for (std::uint32_t partition = 0; partition < owner_.partitions && !is_found; ++partition)
    with_queue(partition, destination, [&](const effect_queue&) { is_found = true; });
  return is_found;
}

bool effect_runner::has_failing_effects(std::string_view destination) const {
  bool is_found = false;
  for (std::uint32_t partition = 0; partition < owner_.partitions && !is_found; ++partition)
    with_queue(partition, destination,
               [&](const effect_queue& queue) { is_found = queue.has_failures(); });
  return is_found;
}

/// An effect has ended if it has left the index. But the index is also emptied when the replica
/// reloads or moves away, and the attempt must then continue. So the index must still have the
/// generation in which the effect was claimed.
bool effect_runner::has_ended(const effect_id& id) const {
  return !is_pending(id) && owner_.index.with(id.first, [&](const partition_work& work) {
    return work.generation == active_.at(id).generation;
  });
}

void effect_runner::stop_ended_attempts() {
  for (auto& [id, effect] : active_) {
    if (effect.stop.stop_possible() && !effect.stop.stop_requested() && has_ended(id))
      effect.stop.request_stop();
  }
}

void effect_runner::tick() {
  // A thread cannot be killed, so only the operator can help an attempt that never returns.
  for (const auto& [id, effect] : active_)
    if (relay_.now() > effect.overdue_at)
      client_.report_stuck("an attempt of the effect " +
                           std::string{effect_destination(id.second)} + " for " + effect.sender +
                           " has exceeded stall_timeout_ms; give its outside calls a timeout");

  std::erase_if(failures_, [this](const auto& each) { return !is_pending(each.first); });
  std::erase_if(uncounted_tries_, [this](const auto& each) { return !is_pending(each.first); });
  // A send can name any node, so the destinations of plain actors must not accumulate.
  std::erase_if(permits_, [this](const auto& each) {
    const auto& [destination, used] = each;
    const bool is_unused = used.total() + used.suspects == 0 && !has_pending_effects(destination);
    return is_unused && destination.ends_with(']');
  });
  std::erase_if(meters_, [this](const auto& each) {
    return owner_.index.effect_load(each.first) == queue_load::idle;
  });
}

}  // namespace understudy::entities
