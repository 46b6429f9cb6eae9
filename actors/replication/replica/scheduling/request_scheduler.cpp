// The path of a batch:
// 1. submit() executes it at once if nothing waits and the handlers have time left. Usually that is
//    all.
// 2. enqueue() splits the rest into runs, and admit() queues or refuses each of them.
// 3. schedule_turn() lets the event loop pause, and then run_turn() calls run_slice() until the
//    time is up. Each slice runs in the actor that owns its batch, and post_turn() moves between
//    actors.
// 4. sweep() refuses what has waited too long, and tells the clients what still waits.
//
// Terms:
// - A *slice* is the part of one batch that a replica executes in one call. A *run* is a sequence
//   of requests of one batch that wait in the same subflow (fair_queue.hpp).
// - A *turn* is the time between two pauses, in which handlers may run for `slice_time`.
// - The *debt* is the handler time that no pause has made up for yet.
// - A *wave* is a set of upcoming requests of one partition, whose handlers run in parallel and
//   ahead of their turn (entities::speculation).
// - An *outside* client is connected from outside the cluster, so its timeout is unknown.
//
// A run that has not been executed is in one of three queues:
//
// | queue | holds | emptied by |
// |---|---|---|
// | `waiting_` | runs that will be executed | run_turn(), or sweep() once they are overdue |
// | `delayed_` | refused runs whose rejection is held back | sweep(), into `refused_` |
// | `refused_` | runs that only need their rejection | run_turn(), before any other run |
#include "actors/replication/replica/scheduling/request_scheduler.hpp"

#include "actors/replication/replica/requests/transfer_time.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/node/node_actor.hpp"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <utility>

#include "messages/entity.capnp.h"

namespace understudy {

namespace {

using namespace std::chrono_literals;

/// The ratio of handler time to the pause that follows.
constexpr int handler_time_per_pause = 8;
constexpr duration slice_pause_max = 10ms;
constexpr duration scheduler_sweep_interval = 50ms;
/// How long the retries of a slow batch are still dropped after the batch has finished. Such a
/// retry has crossed the replies on their way to the client.
constexpr duration crossing_retry_window = 100ms;
/// The pause with which post_turn() continues the current turn, instead of starting a new one.
constexpr duration same_turn{0};
/// Batches up to this size may use a reserve beyond the bound on the bytes.
constexpr std::size_t small_batch_bytes_max = 4u << 10;

// Waiting requests point to these rejections, which are therefore never destroyed.
const auto& wait_too_long = *new rejection{
    message::Reason::OVERLOADED,
    "the node is overloaded: the request would wait too long for its turn; retry later"};
const auto& too_many_waiting_bytes = *new rejection{
    message::Reason::OVERLOADED,
    "the node is overloaded: the waiting requests have used up their share of memory_max; retry "
    "later"};
const auto& deadline_passed = *new rejection{
    message::Reason::OVERLOADED,
    "the node is overloaded: the request did not get its turn within request_timeout_ms; retry "
    "later"};
const auto& caller_disconnected = *new rejection{
    message::Reason::OVERLOADED,
    "the node is overloaded, and the client closed its connection while the request was waiting"};

/// Returns null if the requests of `run` may still be executed.
const rejection* reason_to_stop_waiting(const request_run& run, time_point now) {
  if (now >= run.cancelled_at) return &caller_disconnected;
  return now >= run.batch->deadline ? &deadline_passed : nullptr;
}

/// Adds the requests [begin, end) of `batch` to `wave`. Returns false if the wave ends among them.
bool add_to_wave(entities::speculation& wave, const scheduled_batch& batch,
                 message::SubmitBatch::Reader header, unsigned begin, unsigned end) {
  const auto requests = header.getRequests();
  for (auto i = begin; i < end; ++i) {
    const bool runs_handler = !batch.is_retry || !batch.is_retry(header, requests[i]);
    if (runs_handler && !wave.add(requests[i])) return false;
  }
  return true;
}

/// The first slice of a batch that has found no other requests waiting.
class first_slice final : public request_slice {
 public:
  first_slice(const message::SubmitBatch::Reader& header, const request_list& opened_requests,
              const scheduled_batch& scheduled, const node_context& node, time_point end)
      : request_slice(header, opened_requests, scheduled.client),
        clock_(*node.ports.clock),
        ahead_(*node.entity_host, end, [this, &scheduled] {
          add_to_wave(ahead_, scheduled, batch(), taken_, requests().size());
        }) {}

  std::optional<sliced_request> next() override {
    if (taken_ == requests().size()) return std::nullopt;

    // A slice takes at least one request, and never separates requests that belong together.
    const bool is_over = taken_ > 0 && ahead_.is_slice_over(clock_.now());
    if (is_over && !requests()[taken_].getJoinsPrevious()) return std::nullopt;

    const sliced_request request{taken_};
    ++taken_;
    return request;
  }
  unsigned taken() const { return taken_; }

 private:
  const clock& clock_;
  entities::speculation ahead_;
  unsigned taken_ = 0;
};

/// Takes requests from a queue for as long as the queue's next request belongs to the same batch.
class queued_slice final : public request_slice {
 public:
  queued_slice(message::SubmitBatch::Reader header, const scheduled_batch& scheduled,
               fair_queue& source, const clock& time, const entities::speculation& turn)
      : request_slice(header, scheduled.client),
        scheduled_(scheduled),
        source_(source),
        clock_(time),
        turn_(turn) {}

  std::optional<sliced_request> next() override {
    if (source_.empty() || source_.front().batch.get() != &scheduled_) return std::nullopt;
    sliced_request request{source_.front().begin, source_.front().refusal};

    // A refusal runs no handler, so only a request that will be executed can end the slice.
    if (request.refusal == nullptr) {
      const auto now = clock_.now();
      const bool is_over = taken_ > 0 && turn_.is_slice_over(now);
      if (is_over && !requests()[request.position].getJoinsPrevious()) return std::nullopt;
      request.refusal = reason_to_stop_waiting(source_.front(), now);
    }
    source_.pop();
    ++taken_;
    return request;
  }
  unsigned taken() const { return taken_; }

 private:
  const scheduled_batch& scheduled_;
  fair_queue& source_;
  const clock& clock_;
  const entities::speculation& turn_;
  unsigned taken_ = 0;
};

/// Returns the time since the client first sent the batch, or 0 if the wall clocks disagree.
duration age_of_batch(const node_context& node, message::SubmitBatch::Reader header,
                      node_id origin) {
  constexpr std::int64_t negligible_ms = 100;
  constexpr std::int64_t offset_ms_max = 500;

  // The milliseconds are the upper 48 bits of the timestamp.
  constexpr int counter_bits = 16;
  const auto sent_ms = static_cast<std::int64_t>(header.getFirstSentAt() >> counter_bits);
  if (sent_ms == 0 || node.ports.clock->wall_ms() - sent_ms < negligible_ms) return {};

  // The age is the difference of two nodes' clocks, so both must be close to the cluster's time.
  if (std::abs(node.clock_offset_ms(origin)) > offset_ms_max ||
      std::abs(node.clock_offset_ms(node.id)) > offset_ms_max)
    return {};
  return std::clamp<std::chrono::milliseconds>(
      std::chrono::milliseconds{node.cluster_time_ms() - sent_ms}, 0ms, 24h);
}

/// Returns true if `next` belongs to the run that begins with `first`.
bool is_same_run(message::Request::Reader first, message::Request::Reader next) {
  // An actor's ordered calls must not overtake each other, as they could in different subflows.
  // getFollowers() is the number of ordered calls after `first`, which therefore stay in its run.
  const auto calls_between = next.getSequence() - first.getSequence() - 1;
  if (calls_between < first.getFollowers()) return true;
  return first.getUser() == next.getUser() && first.getFlow() == next.getFlow() &&
         first.getLane() == next.getLane() && first.getCaller() == next.getCaller();
}

/// Returns the place in the fair queue in which `request` waits.
subflow_id subflow_of(const scheduled_batch& batch, message::Request::Reader request) {
  const auto client = batch.client.node.value ^ batch.client.actor.value;
  if (request.getType() == capnp::typeId<message::OutboxRequest>())
    return {
        .user = background_user, .flow = request.getFlow(), .subflow = client ^ request.getLane()};

  // A request may name its subflow in the field `lane`. An actor's calls name none, and get one
  // subflow for each partition. If partitions shared a subflow, a wave would need requests from the
  // middle of it. The shift keeps these ids apart from the named ones, which have 16 bits.
  const auto subflow_of_partition = batch.encoded.head().to.value << 16;
  const auto subflow = request.getLane() != 0 ? request.getLane() : subflow_of_partition;
  return {.user = request.getUser(), .flow = request.getFlow(), .subflow = client ^ subflow};
}

fair_queue::run_predicate belongs_to(const request_queue& owner) {
  return [&owner](const request_run& run) { return run.batch->owner == &owner; };
}

}  // namespace

request_scheduler::request_scheduler(const node_context& node)
    : memory_(&node, memory_use::waiting_requests) {}

// -- Arrival

void request_scheduler::submit(request_queue& owner, const frame& encoded, const sender& client,
                               slice_function execute, retry_predicate is_retry) {
  const auto& node = owner.actor_->node();
  const auto now = node.ports.clock->now();
  opened_frame opened{encoded};
  const auto header = opened.body<message::SubmitBatch>();
  const auto requests = header.getRequests();
  if (requests.size() == 0) return;
  const auto key_at = [&](unsigned position) {
    return batch_key{{encoded.head().to, client.reply_address(), header.getSession()},
                     requests[position].getSequence()};
  };

  // Drop the retry of a batch that still waits, or whose replies are on their way.
  if (!batches_.empty()) {
    if (is_repeated(owner, key_at(0), now)) return;
    if (waiting_.empty()) sweep(node, now);
  }

  // The fast path: execute at once. Nothing needs to be remembered if the replica has dropped the
  // batch, or has finished it quickly.
  scheduled_batch batch{.owner = &owner,
                        .encoded = encoded,
                        .client = client,
                        .execute = std::move(execute),
                        .is_retry = std::move(is_retry)};
  batch.arrived_at = now;
  batch.deadline = deadline_of(node, batch, header, now);
  unsigned position = 0;
  if (may_run_at_once(now) && now < batch.deadline) {
    first_slice slice{header, requests, batch, node, now + slice_time - debt_};
    batch.execute(slice);
    charge(node, now);
    position = slice.taken();
    const bool is_dropped = position == 0;
    const bool has_finished_quickly = position == requests.size() && debt_ < slice_time;
    if (is_dropped || has_finished_quickly) return;
    batch.progress = slice.progress;
    batch.progress.is_continued = true;
  }

  // Queue the rest. A slow batch that has finished is recorded too, so that its retry is
  // recognized.
  batch.number = ++batch_count_;
  batch.first_sequence = requests[0].getSequence();
  const auto shared = std::make_shared<scheduled_batch>(std::move(batch));
  batches_.insert_or_assign(key_at(requests.size() - 1), shared);
  enqueue(shared, header, position, node.ports.clock->now());
  schedule_turn();
}

void request_scheduler::submit(request_queue& owner, single_request request) {
  const auto& node = owner.actor_->node();
  const auto now = owner.actor_->now();
  if (may_run_at_once(now)) {
    request.run(/*refusal=*/nullptr);
    charge(node, now);
    return;
  }

  // The request waits as a batch of one. Only that of an outside client has a deadline.
  const auto queued = std::make_shared<scheduled_batch>();
  queued->owner = &owner;
  queued->deadline = request.deadline;
  queued->waiting_count = 1;
  queued->work = std::move(request.run);
  const bool is_outside = request.deadline != time_point::max();
  const bool fits = !is_outside || has_room(node, request.bytes);
  queued->bytes = request.bytes;
  memory_.add(queued->bytes);
  admit(request.subflow, {.batch = queued, .begin = 0, .end = 1}, is_outside, fits, now);
  schedule_turn();
}

/// Returns true if a new request may run without waiting. Also reduces the debt for the time that
/// has passed without handlers.
bool request_scheduler::may_run_at_once(time_point now) {
  // A request must not overtake those that wait.
  if (!waiting_.empty()) return false;

  const auto pause = std::min(now - debt_at_, slice_pause_max);
  debt_at_ = now;
  debt_ = std::max(debt_ - pause * handler_time_per_pause, duration{0});
  return debt_ < slice_time;
}

/// Returns true if the batch that begins with the request `first` is a retry that can be dropped. A
/// retry holds a subset of the original batch's requests.
bool request_scheduler::is_repeated(const request_queue& owner, const batch_key& first,
                                    time_point now) const {
  // The batches are keyed by their last request, so this finds the only one that may contain it.
  const auto found = batches_.lower_bound(first);
  if (found == batches_.end()) return false;

  const auto& [session, sequence] = first;
  const auto& known = *found->second;
  const bool is_same_session = known.owner == &owner && found->first.first == session;
  if (!is_same_session || sequence < known.first_sequence) return false;
  return known.waiting_count > 0 || now - known.updated_at < crossing_retry_window;
}

/// Returns the time by which the requests of `batch` must start. That is after four fifths of the
/// timeout, which leaves one fifth for the commit and the reply.
///
/// The time that the batch has spent on its way is subtracted only if the node was congested
/// lately. That age comes from wall clocks, and a wrong clock must not make an idle node refuse
/// requests.
time_point request_scheduler::deadline_of(const node_context& node, const scheduled_batch& batch,
                                          message::SubmitBatch::Reader header,
                                          time_point now) const {
  const std::chrono::milliseconds requested{header.getTimeoutMillis()};
  const duration timeout = requested > 0ms ? requested : node.timing.request_timeout;
  const auto age = now < congested_until_ ? age_of_batch(node, header, batch.client.node) : 0ns;
  return now - age + timeout / 5 * 4 + transfer_time(batch.encoded.size());
}

/// Admits or refuses the requests from `position` on. Each run is admitted or refused as a whole,
/// so that a pipeline of requests is not cut in the middle, unless its deadline passes.
void request_scheduler::enqueue(const std::shared_ptr<scheduled_batch>& batch,
                                message::SubmitBatch::Reader header, unsigned position,
                                time_point now) {
  const auto requests = header.getRequests();
  const bool fits = has_room(batch->owner->actor_->node(), batch->encoded.size());
  batch->bytes = batch->encoded.size();
  memory_.add(batch->bytes);
  batch->waiting_count = requests.size() - position;
  batch->updated_at = now;
  if (batch->waiting_count == 0) {
    release(*batch, /*count=*/0, now);
    return;
  }

  // Split the requests into runs, each of which waits in one place.
  while (position < requests.size()) {
    const auto first = requests[position];
    request_run run{
        .batch = batch, .begin = position, .end = position + 1, .caller = first.getCaller()};
    while (run.end < requests.size() && is_same_run(first, requests[run.end])) ++run.end;
    position = run.end;
    const bool is_outside = first.getCaller() != 0;
    admit(subflow_of(*batch, first), std::move(run), is_outside, fits, now);
  }
}

/// Returns true if the waiting requests have memory left for a batch of `bytes`.
bool request_scheduler::has_room(const node_context& node, std::size_t bytes) const {
  const auto reserve = bytes <= small_batch_bytes_max ? memory_.bound() / 4 : 0;
  // A node without a memory limit, such as that of the metadata group, gets twice the bound. That
  // leaves room for operators' commands.
  const auto bytes_max = node.memory->is_limited() ? memory_.limit() : 2 * memory_.bound();
  return memory_.bytes() < bytes_max + reserve;
}

/// Queues `run`, or refuses it if it would not be executed in time. `fits` is false if the waiting
/// requests have no memory left for it.
void request_scheduler::admit(subflow_id subflow, request_run run, bool is_outside, bool fits,
                              time_point now) {
  const auto deadline = run.batch->deadline;
  const duration standing_wait_max = run.batch->owner->actor_->node().timing.request_timeout / 10;

  // A queue that has not been empty for a while is no burst, and must stay short (CoDel).
  const auto [wait, backlog_age] = waiting_.estimate(subflow, now);
  const bool is_standing = is_outside && backlog_age > standing_wait_max;
  if (now >= deadline) {
    refuse(std::move(run), deadline_passed);
  } else if (!fits) {
    refuse(std::move(run), too_many_waiting_bytes);
  } else if (now + wait >= deadline || (is_standing && wait > standing_wait_max)) {
    // The rejection waits for the next sweep, which slows down a client that retries at once.
    run.refusal = &wait_too_long;
    delayed_.push_back(std::move(run));
  } else {
    waiting_.push(subflow, std::move(run), now);
  }
}

void request_scheduler::refuse(request_run run, const rejection& reason) {
  run.refusal = &reason;
  // Rejections need no fairness, so they share one subflow, and their time of arrival is unused.
  refused_.push(subflow_id{}, std::move(run), time_point{});
}

// -- Turns

/// Starts the pause before the next turn, unless a turn is due already or nothing waits.
void request_scheduler::schedule_turn() {
  if (turn_owner_ != nullptr) return;

  // The turn begins in the actor whose request is next.
  const request_run* next = nullptr;
  if (!refused_.empty())
    next = &refused_.front();
  else if (!waiting_.empty())
    next = &waiting_.front();
  else if (!delayed_.empty())
    next = &delayed_.front();
  if (next == nullptr) return;

  // Wait for at least one tick of the clock, because a pause of 0 is `same_turn`.
  pause_ = debt_ / handler_time_per_pause;
  post_turn(*next->batch->owner, std::max(pause_, duration{1}));
}

/// Continues in the actor of `owner`: with a new turn after `pause`, or with the current turn if
/// `pause` is `same_turn`.
void request_scheduler::post_turn(request_queue& owner, duration pause) {
  turn_owner_ = &owner;
  ++turn_number_;

  // The actor's node keeps the scheduler alive. remove() invalidates the task of a dead owner.
  owner.actor_->after(pause, [this, number = turn_number_, pause] {
    if (number != turn_number_) return;
    // After a pause, a new turn begins with a full slice.
    if (pause > same_turn) {
      has_served_clients_ = false;
      debt_ = {};
      waiting_.end_turn();
    }
    run_turn(*turn_owner_);
  });
}

/// Runs slices in the actor of `owner`, until the time is up or another actor's request is next.
void request_scheduler::run_turn(request_queue& owner) {
  const auto& node = owner.actor_->node();
  sweep(node, node.ports.clock->now());
  entities::speculation turn{*node.entity_host, owner.actor_->now() + slice_time - debt_,
                             [&] { look_ahead(owner, turn); }};
  while (!refused_.empty() || !waiting_.empty()) {
    if (debt_ >= slice_time && turn.is_slice_over(debt_at_)) break;

    // A wave has already computed results for further requests of this partition. Serve those
    // first, because the results would be lost if the turn passed to another partition.
    if (turn.has_results()) waiting_.prefer(belongs_to(owner));

    // Rejections go first, because they are cheap. A request runs only in the actor that owns it.
    auto& source = refused_.empty() ? waiting_ : refused_;
    auto& next_owner = *source.front().batch->owner;
    if (&next_owner != &owner) {
      post_turn(next_owner, same_turn);
      return;
    }

    // Background handlers may be slow, and would delay the commits of the client requests that have
    // just run. So insert one more pause before them, in which those commits can proceed.
    const bool is_background = source.front_user() == background_user;
    if (is_background && has_served_clients_ && pause_ > 0ns) {
      post_turn(owner, pause_);
      pause_ = 0ns;  // Repeat each pause only once.
      return;
    }

    if (!is_background && &source == &waiting_) has_served_clients_ = true;
    run_slice(source, turn);
  }

  turn_owner_ = nullptr;
  schedule_turn();
}

/// Adds the requests that `owner` will execute next to `wave`, also those of other batches. Skips
/// the subflows of other partitions: with eight partitions, the next subflow is rarely one of
/// `owner`.
void request_scheduler::look_ahead(const request_queue& owner, entities::speculation& wave) const {
  waiting_.peek(belongs_to(owner), [&, now = owner.actor_->now()](const request_run& run) {
    const bool is_own_batch = run.batch->owner == &owner && !run.batch->work;
    if (!is_own_batch || reason_to_stop_waiting(run, now) != nullptr) return false;

    opened_frame opened{run.batch->encoded};
    return add_to_wave(wave, *run.batch, opened.body<message::SubmitBatch>(), run.begin, run.end);
  });
}

/// Runs one slice of the batch at the front of `source`. Call in the actor that owns the batch.
void request_scheduler::run_slice(fair_queue& source, const entities::speculation& turn) {
  const auto batch = source.front().batch;
  const auto& node = batch->owner->actor_->node();
  const auto started_at = node.ports.clock->now();

  // A single request has no frame, and is a slice by itself.
  if (batch->work) {
    const auto* refusal = source.front().refusal;
    source.pop();
    release(*batch, /*count=*/1, started_at);
    batch->work(refusal);
    charge(node, started_at);
    return;
  }

  opened_frame opened{batch->encoded};
  queued_slice slice{opened.body<message::SubmitBatch>(), *batch, source, *node.ports.clock, turn};
  slice.progress = batch->progress;
  batch->execute(slice);
  const bool drops_rest = slice.taken() == 0;
  charge(node, started_at);
  batch->progress = slice.progress;
  batch->progress.is_continued = true;

  // A replica that takes no request gives up the batch, whose other runs must leave the queues too.
  std::size_t count = slice.taken();
  if (drops_rest) {
    const auto is_rest = [&](const request_run& run) { return run.batch == batch; };
    for (const auto& rest : {source.extract_if(is_rest), extract_if(is_rest)})
      for (const auto& run : rest) count += run.end - run.begin;
  }

  // Record when the batch has ended. A dropped batch has sent no replies, so its retry is needed.
  // Backdate its end, so that is_repeated() lets the retry through.
  release(*batch, count, drops_rest ? debt_at_ - crossing_retry_window : debt_at_);
}

/// Adds the handler time since `started_at` to the debt. The cap bounds the pause that follows.
void request_scheduler::charge(const node_context& node, time_point started_at) {
  debt_at_ = node.ports.clock->now();
  debt_ = std::min(debt_ + (debt_at_ - started_at), slice_pause_max * handler_time_per_pause);
  if (debt_ >= slice_time) congested_until_ = debt_at_ + node.timing.request_timeout;
}

// -- Removal

/// Releases the delayed rejections, refuses overdue requests, notifies the clients that still wait,
/// and forgets finished batches.
void request_scheduler::sweep(const node_context& node, time_point now) {
  // The delayed rejections protect the waiting requests, so they need not wait if there are none.
  const bool is_due = now >= next_sweep_at_;
  if (is_due || waiting_.empty()) {
    auto delayed = std::exchange(delayed_, {});
    for (auto& run : delayed) refuse(std::move(run), wait_too_long);
  }
  if (!is_due) return;

  // A client must hear that its request waits well before it would resend the request.
  const duration notice_interval = node.timing.heartbeat_timeout / 8;
  next_sweep_at_ = now + std::min(scheduler_sweep_interval, notice_interval);
  refuse_overdue([](request_run&) {}, now);
  std::erase_if(batches_, [now](const auto& each) {
    return each.second->waiting_count == 0 &&
           now - each.second->updated_at >= crossing_retry_window;
  });
  notify_clients(node, notice_interval, now);
}

/// Applies `update` to each waiting run, and refuses the run if it is then overdue.
void request_scheduler::refuse_overdue(const std::function<void(request_run&)>& update,
                                       time_point now) {
  const auto is_overdue = [&](request_run& run) {
    update(run);
    return reason_to_stop_waiting(run, now) != nullptr;
  };
  for (const auto& run : waiting_.extract_if(is_overdue))
    refuse(run, *reason_to_stop_waiting(run, now));
}

/// Reports the batches that have waited for `interval` since their arrival or their last report.
void request_scheduler::notify_clients(const node_context& node, duration interval,
                                       time_point now) {
  std::map<session_key, std::vector<std::uint64_t>> notices;
  for (const auto& [key, batch] : batches_) {
    if (batch->waiting_count == 0 || now - batch->updated_at < interval) continue;
    batch->updated_at = now;
    notices[key.first].push_back(key.second);
  }

  // Send one notice per session. It overtakes large frames, because it must prevent a resend.
  for (const auto& each : notices) {
    const auto& to = each.first;
    const auto fill = [&](message::ReplyBatch::Builder notice) {
      notice.setSession(to.session);
      notice.setWaiting(kj::arrayPtr(each.second.data(), each.second.size()));
    };
    const envelope head{
        .from = {node.id, to.replica}, .to = to.client.actor, .epoch = {}, .may_overtake = true};
    constexpr std::size_t fixed_words = 24;  // Each sequence number takes one more word.
    (void)node.send(to.client.node,
                    make_frame<message::ReplyBatch>(head, fill, fixed_words + each.second.size()));
  }
}

void request_scheduler::cancel(node_id origin, std::uint64_t caller, time_point now) {
  const auto mark = [&](request_run& run) {
    if (run.caller == caller && run.batch->client.node == origin)
      run.cancelled_at = run.batch->arrived_at + wait_after_disconnect;
  };
  refuse_overdue(mark, now);
}

void request_scheduler::flush(request_queue& owner) {
  if (memory_.bytes() == 0) return;

  // Fairness no longer matters, so restore the order of arrival, which yields one slice per batch.
  auto runs = extract_if(belongs_to(owner));
  std::ranges::sort(runs, {}, [](const request_run& run) {
    return std::pair{run.batch->number, run.begin};
  });
  fair_queue in_order;
  for (auto& run : runs) in_order.push(subflow_id{}, std::move(run), time_point{});
  const entities::speculation turn{*owner.actor_->node().entity_host, time_point::max(), [] {}};
  while (!in_order.empty()) run_slice(in_order, turn);
}

void request_scheduler::remove(request_queue& owner) {
  for (const auto& run : extract_if(belongs_to(owner)))
    release(*run.batch, run.end - run.begin, time_point{});

  // A slice that has thrown leaves requests that were taken but never released.
  std::erase_if(batches_, [&](const auto& each) {
    auto& batch = *each.second;
    if (batch.owner == &owner && batch.waiting_count > 0) release(batch, batch.waiting_count, {});
    return batch.owner == &owner;
  });

  // If the turn was with this owner, invalidate its task, and pass the turn on.
  if (turn_owner_ != &owner) return;
  turn_owner_ = nullptr;
  ++turn_number_;
  schedule_turn();
}

progress_mark request_scheduler::progress(const request_queue& owner) const {
  // The progress watch replaces a replica whose mark stands still (progress_watch.hpp). If a turn
  // is stuck, only replacing its owner helps, so the replicas that merely wait for it report no
  // mark.
  const auto is_waiting = [&](const auto& each) {
    return each.second->owner == &owner && each.second->waiting_count > 0;
  };
  const bool is_responsible =
      turn_owner_ != nullptr ? turn_owner_ == &owner : std::ranges::any_of(batches_, is_waiting);
  if (!is_responsible) return std::nullopt;

  // Every slice moves this time.
  return static_cast<std::uint64_t>(debt_at_.time_since_epoch().count());
}

/// Removes and returns the matching runs of all queues.
std::vector<request_run> request_scheduler::extract_if(
    const std::function<bool(const request_run&)>& matches) {
  auto runs = waiting_.extract_if(matches);
  std::ranges::move(refused_.extract_if(matches), std::back_inserter(runs));
  std::ranges::copy_if(delayed_, std::back_inserter(runs), matches);
  std::erase_if(delayed_, matches);
  return runs;
}

/// Records that `count` requests of `batch` no longer wait, and frees the frame after the last one.
void request_scheduler::release(scheduled_batch& batch, std::size_t count, time_point now) {
  batch.waiting_count -= count;
  if (batch.waiting_count > 0) return;
  memory_.remove(std::exchange(batch.bytes, 0));
  batch.encoded = {};
  batch.execute = nullptr;
  batch.updated_at = now;
}

}  // namespace understudy
