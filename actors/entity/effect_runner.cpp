#include "actors/entity/effect_runner.hpp"

#include <understudy/entity.hpp>

#include "actors/entity/attempt_trace.hpp"
#include "runtime/entity/builtin_requests.hpp"
#include "runtime/entity/outbox.hpp"
#include "runtime/mutants.hpp"
#include "runtime/node/application_observer.hpp"
#include "runtime/service/unknown_fields.hpp"

#include <algorithm>
#include <cmath>

namespace understudy::entities {

namespace {

using namespace std::chrono_literals;

constexpr duration effect_backoff_min = 100ms;
constexpr duration effect_backoff_max = 60s;
/// How long the index hides an active effect. If the relay restarts, the effect then reappears.
constexpr duration effect_lease = 5s;
/// Keeps a fetch small enough to share a batch with its barrier (see outbox_client::fetch()).
constexpr std::ptrdiff_t effects_per_fetch_max = 32;

std::int64_t monotonic_ms(time_point time) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(time.time_since_epoch()).count();
}

/// Returns why this version of the program cannot run the effect `pending`, or an empty string.
std::string reason_to_postpone(const detail::handler_info* handler,
                               message::StoredMessage::Reader pending) {
  if (handler == nullptr)
    return "has no handler for a pending message; finish the upgrade, or restore the handler";
  const stored_record<capnp::AnyPointer> body{pending.getBody()};
  const auto unknown = find_unknown_field(handler->request, *body);
  return unknown.empty() ? "" : "has a pending message with " + unknown + "; finish the upgrade";
}

/// Returns the delay after the attempt `number` of `effect`. Jitter from `random` spreads the
/// retries of effects that have failed together.
std::chrono::duration<double, std::milli> backoff_of(message::StoredMessage::Reader effect,
                                                     std::uint32_t number, std::uint64_t random) {
  const auto or_default = [](std::uint32_t ms, duration fallback) {
    return ms != 0 ? ms * 1ms : fallback;
  };
  const auto first = or_default(effect.getBackoffMillisMin(), effect_backoff_min);
  const auto longest =
      std::max(first, or_default(effect.getBackoffMillisMax(), effect_backoff_max));
  return std::min(first * std::exp2(std::min(number - 1, 32u)), longest * 1.0) *
         (1 - static_cast<double>(random % 256) / 1024);
}

}  // namespace

/// One run of an effect's handler. The effect's thread owns this object until the run has ended.
struct effect_runner::attempt {
  enum class result_kind { retry, done, rejected, crashed };

  std::string record;  ///< The serialized StoredMessage.
  const detail::handler_info* handler = nullptr;
  std::uint32_t number = 1;
  std::stop_token stop = {};
  std::shared_ptr<http_transport> http = {};
  std::int64_t now_ms = 0;
  std::shared_ptr<attempt_trace> trace = {};  ///< Null unless the attempt is traced.
  duration length = {};
  bool is_abandoned = false;  ///< True if the effect has ended before this attempt.
  std::chrono::duration<double, std::milli> requested_delay = {};
  bool may_have_acted = false;  ///< Also covers the simulator's repetition of this attempt.
  /// True after a failed commit. The answer's handler may be the cause, as on a full node.
  bool defers_answer = false;
  result_kind result = result_kind::retry;
  /// The serialized reply, or the text of the failure.
  std::string content = "no thread could be started";
  std::string error_code = {};  ///< See rejected::code().

  void run(const entity_host& host, work_id work) try {
    const stored_message pending{record};
    const stored_record<capnp::AnyPointer> body{pending->getBody()};
    capnp::MallocMessageBuilder reply{64};
    detail::invocation call{pending->getEffectId().cStr(), now_ms, *body, reply};
    call.attempt = number;
    call.stop = stop;
    call.http = http;
    const work_scope scope{host.crashes(), work, handler->label};
    handler->run(call);
    may_have_acted = true;
    if (size_in_bytes(reply) > host.message_bytes_max())
      return conclude(result_kind::rejected,
                      "the reply exceeds " + std::to_string(host.message_bytes_max()) + " bytes");
    conclude(result_kind::done, to_bytes(reply));
  } catch (const rejected& e) {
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

  void conclude_after_exception(const node_context& node, const std::string& text) {
    if (node.observer && !stop.stop_requested())
      node.observer->on_exception(std::string{"the handler "} + handler->label, text);
    conclude(result_kind::retry, text);
  }

  void conclude(result_kind kind, std::string text) {
    may_have_acted |= kind != result_kind::rejected;
    result = kind;
    content = std::move(text);
  }
};

const detail::receiver_info* effect_runner::find_effect(const std::string& destination) const {
  const auto slash = destination.find('/');
  const auto* service = relay_.node().entity_host->find_service(destination.substr(0, slash));
  const auto* found = service == nullptr ? nullptr : service->find(destination.substr(slash + 1));
  return found != nullptr && found->kind == detail::receiver_kind::effect ? found : nullptr;
}

std::optional<time_point> effect_runner::start_due(std::uint32_t partition) {
  const auto now_ms = monotonic_ms(relay_.now());
  std::vector<std::string> names;
  std::optional<std::int64_t> next_ms;
  owner_.index.with(partition, [&](partition_work& work) {
    for (auto& [destination, queue] : work.effects) {
      const auto* info = find_effect(destination);
      const auto limit = info == nullptr ? 1 : info->concurrency;
      auto& count = active_counts_[destination];
      for (auto& name : queue.due(now_ms, limit - count)) {
        queue.postpone(name, now_ms + effect_lease / 1ms);
        if (!active_
                 .emplace(effect_id{partition, name}, active_effect{relay_.now(), work.generation})
                 .second)
          continue;
        ++count;
        names.push_back(std::move(name));
      }
      if (count < limit)
        next_ms = std::min(next_ms.value_or(INT64_MAX), std::max(now_ms, *queue.next_wake_ms()));
    }
  });
  for (auto first = names.begin(); first != names.end();) {
    const auto last = first + std::min(names.end() - first, effects_per_fetch_max);
    fetch(partition, {std::exchange(first, last), last});
  }
  schedule_report();
  if (!next_ms) return std::nullopt;
  return time_point{std::chrono::milliseconds{*next_ms}};
}

void effect_runner::schedule_report() {
  if (is_idle() || std::exchange(is_report_scheduled_, true)) return;
  const auto& node = relay_.node();
  relay_.after(node.timing.heartbeat, [this, &node] {
    std::map<std::uint32_t, std::vector<capnp::Data::Reader>> running;
    for (const auto& [id, effect] : active_)
      if (relay_.now() - effect.fetched_at < node.timing.stall_timeout)
        running[id.first].push_back(data_of(id.second));
    const auto view = node.view();
    for (const auto& each : running)
      for (const auto replica : view->replicas_of(owner_.name(), each.first))
        if (replica != node.id)
          (void)relay_.send_frame<message::RunningEffects>(
              {replica, relay_.key()}, {}, [&](auto report) {
                report.setPartition(each.first);
                report.setNames(kj::arrayPtr(each.second.data(), each.second.size()));
              });
    is_report_scheduled_ = false;
    schedule_report();
  });
}

void effect_runner::on_running_elsewhere(message::RunningEffects::Reader report) {
  if (report.getPartition() >= owner_.partitions || mutant(bug::running_effects_ignored)) return;
  for (const auto name : report.getNames())
    postpone({report.getPartition(), std::string{text_of(name)}},
             relay_.node().timing.heartbeat_timeout);
}

/// Reads the records through the replication protocol, so a deposed leader starts no more effects.
void effect_runner::fetch(std::uint32_t partition, const std::vector<std::string>& names) {
  client_.fetch(
      partition,
      [&](auto request) {
        auto listed = request.initFetchEffects(static_cast<unsigned>(names.size()));
        for (unsigned i = 0; i < listed.size(); ++i) listed.set(i, data_of(names[i]));
      },
      [this, partition, names](const outbox_reply* reply) {
        for (unsigned i = 0; i < names.size(); ++i) {
          const effect_id id{partition, names[i]};
          if (reply == nullptr)
            release(id, effect_backoff_min);
          else if (i >= (*reply)->getRecords().size())
            release(id, {});  // The batch was full.
          else if (const auto record = text_of((*reply)->getRecords()[i]); record.empty())
            release(id, effect_lease);  // Another node has finished the effect.
          else
            run(id, std::string{record}, (*reply)->getNowMillis());
        }
      });
}

void effect_runner::run(const effect_id& id, std::string record, std::int64_t now_ms) {
  const auto& host = relay_.node().entity_host;
  const std::string destination{effect_destination(id.second)};
  const auto* info = find_effect(destination);
  const auto started = std::make_shared<attempt>(attempt{std::move(record)});
  started->http = relay_.node().ports.http;
  const stored_message pending{started->record};
  if (info != nullptr) started->handler = info->find(pending->getType());
  if (const auto reason = reason_to_postpone(started->handler, *pending); !reason.empty()) {
    client_.report_blocked("the effect " + destination + " " + reason, effect_lease);
    return release(id, effect_lease);
  }
  // The job that abandons the effect is due, but may be late.
  if (pending->getDueMillis() != 0 && pending->getDueMillis() <= now_ms) return release(id, 1s);
  // A new leader waits for the rest of the delay, but only once, since a clock may have gone back.
  if (const auto rest_ms =
          pending->getRetryAtMillis() - std::max(now_ms, pending->getFailedMillis());
      rest_ms > 0 && failures_[id] < pending->getAttempts()) {
    failures_[id] = pending->getAttempts();
    return release(id, rest_ms * 1ms);
  }
  started->now_ms = now_ms;
  auto& active = active_.at(id);
  active.sender = describe(pending->getSender());
  started->stop = active.stop.get_token();
  const auto uncommitted = failures_.find(id);
  started->number = 1 + std::max(pending->getAttempts(),
                                 uncommitted == failures_.end() ? 0 : uncommitted->second);
  const auto work = effect_work(owner_, id.first, id.second);
  switch (host->crashes().verdict(work)) {
    case crash_verdict::wait: return release(id, 1s);
    case crash_verdict::park:
      started->result = attempt::result_kind::crashed;
      return finish(id, started);
    case crash_verdict::run: break;
  }
  started->trace = attempt_trace::start(relay_.node(), *pending, started->number);
  if (started->trace && started->http) started->http = started->trace;
  relay_.node().ports.executor->run_blocking(
      [started, host, work] { started->run(*host, work); }, relay_.handle(),
      task{[this, id, started, started_at = relay_.now()] {
        started->length = relay_.now() - started_at;
        started->is_abandoned = started->stop.stop_requested();
        on_attempt(id, started);
      }});
}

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
    ended.trace->report(*node.tracer, *effect, ended.handler->name(), ended.length, outcome);
}

void effect_runner::on_attempt(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  if (ended->result != attempt::result_kind::retry || mutant(bug::failed_effect_dropped))
    return finish(id, ended);
  report_attempt(*ended, "failed");
  retry(id, ended);
}

void effect_runner::retry(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  const auto backoff =
      backoff_of(*stored_message{ended->record}, ended->number, relay_.node().ports.random->next());
  const auto delay = detail::delay_ms(std::max(backoff, ended->requested_delay)) * 1ms;
  const bool is_last = ended->number == stored_message(ended->record)->getAttemptsMax();
  if (!is_last && is_pending(id))
    client_.report_blocked("the effect " + std::string{effect_destination(id.second)} +
                               " failed and will be retried: " + ended->content.substr(0, 200),
                           delay, {}, active_.at(id).sender, [this, id] {
                             return is_pending(id) ||
                                    has_failing_effects(effect_destination(id.second));
                           });
  client_.submit(
      id.first,
      [&](auto request) {
        auto failure = request.initFailEffect();
        failure.setKey(data_of(id.second));
        failure.setAttempt(ended->number);
        failure.setDelayMillis(detail::delay_ms(delay));
        failure.setFailure(shortened(ended->content));
      },
      [this, id, ended, delay, is_last](const outbox_reply* reply) {
        if (reply == nullptr && is_last && is_pending(id))
          return relay_.after(effect_backoff_min, [this, id, ended] { retry(id, ended); });
        failures_.erase(id);
        if (reply == nullptr) failures_[id] = ended->number;
        release(id, delay);
      });
}

void effect_runner::finish(const effect_id& id, const std::shared_ptr<attempt>& ended) {
  const bool is_first_try = !std::exchange(ended->defers_answer, true);
  client_.submit(
      id.first,
      [&](auto request) {
        auto result = request.initFinishEffect();
        result.setKey(data_of(id.second));
        result.setDeliversAnswer(is_first_try);
        result.setMayHaveActed(ended->may_have_acted);
        result.setHasCrashed(ended->result == attempt::result_kind::crashed);
        if (!ended->error_code.empty()) result.setErrorCode(ended->error_code);
        if (ended->result != attempt::result_kind::done)
          return result.setFailure(ended->content.substr(0, 4096));
        result.setReply(data_of(ended->content));
        result.setReplyType(ended->handler->reply.getProto().getId());
      },
      [this, id, ended, is_first_try](const outbox_reply* reply) {
        if (reply == nullptr && is_pending(id))
          return relay_.after(effect_backoff_min, [this, id, ended] { finish(id, ended); });
        // If the record is gone, a cancellation came first, or else an earlier try of this commit.
        if (reply != nullptr && (*reply)->getTotal() == 0 && is_first_try)
          ended->is_abandoned = true;
        if (ended->result != attempt::result_kind::crashed)
          report_attempt(*ended, reply == nullptr || (*reply)->getTotal() == 0 ? "unknown"
                                 : ended->result == attempt::result_kind::done ? "done"
                                                                               : "rejected");
        failures_.erase(id);
        measure_backlog(id, *stored_message{ended->record});
        release(id, effect_lease);
      });
}

void effect_runner::measure_backlog(const effect_id& id, message::StoredMessage::Reader effect) {
  const std::string destination{effect_destination(id.second)};
  const std::size_t slots = find_effect(destination)->concurrency;
  owner_.index.with(id.first, [&](partition_work& work) {
    const auto queue = work.effects.find(destination);
    const auto count =
        queue == work.effects.end() ? 0 : queue->second.size() - queue->second.failed_count();
    const auto* awaiting = effect.getWantsAnswer() ? effect.getSender().getName().cStr() : "";
    meters_[{id.first, destination}].on_progress(
        destination,
        {1, count - std::min(count, slots), awaiting, relay_.now() - active_.at(id).fetched_at},
        relay_.now(), relay_.node().timing.request_timeout, work.admission);
  });
}

void effect_runner::release(const effect_id& id, duration delay) {
  active_.erase(id);
  --active_counts_.find(effect_destination(id.second))->second;
  postpone(id, delay);
  wake_();
}

void effect_runner::postpone(const effect_id& id, duration delay) {
  owner_.index.with(id.first, [&](partition_work& work) {
    if (const auto queue = work.effects.find(effect_destination(id.second));
        queue != work.effects.end())
      queue->second.postpone(id.second, monotonic_ms(relay_.now() + delay));
  });
}

bool effect_runner::is_pending(const effect_id& id) const {
  return owner_.index.with(id.first, [&](const partition_work& work) {
    const auto queue = work.effects.find(effect_destination(id.second));
    return queue != work.effects.end() && queue->second.contains(id.second);
  });
}

bool effect_runner::has_failing_effects(std::string_view destination) const {
  const auto has_failed = [&](const partition_work& work) {
    const auto queue = work.effects.find(destination);
    return queue != work.effects.end() && queue->second.failed_count() > 0;
  };
  for (std::uint32_t partition = 0; partition < owner_.partitions; ++partition)
    if (owner_.index.with(partition, has_failed)) return true;
  return false;
}

/// Only the index that showed the effect can tell. A replica that has moved away or is reloading
/// shows no effect at all, while the attempt must continue.
void effect_runner::stop_ended_attempts() {
  const auto has_ended = [this](const effect_id& id, const active_effect& effect) {
    return !is_pending(id) && owner_.index.with(id.first, [&](const partition_work& work) {
      return work.generation == effect.generation;
    });
  };
  for (auto& [id, effect] : active_)
    if (!effect.sender.empty() && !effect.stop.stop_requested() && has_ended(id, effect))
      effect.stop.request_stop();
}

void effect_runner::tick() {
  for (const auto& [id, effect] : active_)
    if (relay_.now() - effect.fetched_at > relay_.node().timing.stall_timeout)
      client_.report_stuck("an attempt of the effect " +
                           std::string{effect_destination(id.second)} + " for " + effect.sender +
                           " has exceeded stall_timeout_ms; give its outside calls a timeout");
  std::erase_if(failures_, [this](const auto& each) { return !is_pending(each.first); });
}

}  // namespace understudy::entities
