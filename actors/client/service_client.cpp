// A batch passes through the sections of this file in order. submit() encodes it, and send() makes
// an *attempt*. on_replies() ends its requests one by one. Meanwhile, tick() and each change of the
// leader cause further attempts, until the deadline.
//
// Most of the special cases serve one promise: a request is reported as rejected only if it will
// never be executed. An attempt is *in doubt* from its sending until the replica on this node
// redirects it. A rejection is *conclusive* if no other attempt is in doubt, or if the batch only
// reads. It is *final* if the replica has recorded it, and so will execute no other attempt.
//
// With one leader, a retry is *pinned* to the epoch of the known leader, so that no other leader
// executes it (attempt_history.hpp). With several writers, the client has a *routing* instead of a
// leader, and each write names its *executor*, the only replica that may run it.
//
// submit() gives each batch one of four kinds:
//
//   kind                             read_only  needs_session  read_only_by_level
//   may write                        no         yes            no
//   marked as a read, strong level   yes        yes            no
//   marked as a read, weak level     yes        no             no
//   not marked, but weak level       yes        no             yes
//
// A read level is *weak* if it allows no writes. That holds only with one leader, so
// on_routing_changed() turns the last kind into the first if the service has several writers.
#include "actors/client/service_client.hpp"

#include "actors/client/batch_encoding.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "actors/replication/replica/requests/transfer_time.hpp"
#include "messages/text.hpp"
#include "runtime/node/settings/user_directory.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;

/// A session keeps the replies to all requests after its oldest pending request. A request that has
/// outlasted the usual timeout therefore gives up once this many later requests have been made.
constexpr std::uint64_t overtaking_requests_max = 100'000;
/// The number of ticks after which the client renews its subscription to LeaderChanged.
constexpr std::uint64_t ticks_per_leader_watch = 8;

outcome failure_outcome(outcome_kind kind, message::Reason reason, std::string text) {
  return {.kind = kind, .reason = reason, .text = std::move(text), .reply = {}};
}

/// Returns true if `batch` must not be sent, because some user's rights were withdrawn after its
/// submission. Only the frontend can check the rights again, so the sender has to repeat the
/// request. A write that is in doubt continues, because it may already have been executed, and so
/// cannot be rejected.
bool needs_new_authorization(const node_context& node, const pending_batch& batch) {
  const bool has_lost_rights = batch.withdrawal_count != node.access.users->withdrawal_count();
  return has_lost_rights && (batch.read_only || !batch.attempts.any_in_doubt());
}

/// Returns true if `batch` asks for more than the service's defaults: another consistency level, or
/// data as new as its session token. It may then fail while the service is healthy.
bool has_own_demands(const pending_batch& batch, message::Reason reason) {
  opened_frame opened{batch.encoded};
  const auto header = opened.body<message::SubmitBatch>();
  const bool has_own_level = header.getAcknowledge() != message::Acknowledge::SERVICE ||
                             header.getExplicitReads() ||
                             header.getReads() != message::ReadMode::LEADER;
  const bool has_token = header.getMinVector().size() > 0;
  return has_own_level || (reason == message::Reason::UNREACHABLE && has_token);
}

/// Tells the node's status about the outcome of a request, so that the status can report a group of
/// replicas that does not serve. Only writes decide that, because reads still succeed on a disk
/// that hangs.
void report_outcome(const node_context& node, const std::string& group, const pending_batch& batch,
                    const outcome& result) {
  using message::Reason;
  const auto reason = result.reason;
  const bool lacks_room = reason == Reason::OUT_OF_MEMORY || reason == Reason::DISK_FULL ||
                          reason == Reason::OVERLOADED;
  const bool is_silent =
      reason == Reason::TIMED_OUT || reason == Reason::NO_LEADER || reason == Reason::UNREACHABLE;
  if (reason == Reason::RIGHTS_WITHDRAWN) return;  // This client has ended the request itself.

  // Any answer to a write, even a rejection, shows that the group serves.
  if (!is_silent && !batch.read_only) node.observed->failures.record_response(group);

  // Only silence and a lack of memory, disk or queue space count as failures here, and only
  // for the group of a service.
  if (!(is_silent || lacks_room) || group == metadata_group_name) return;
  const auto now = node.ports.clock->now();
  node.observed->failures.record_failure(group, result.text, lacks_room, now);
  if (is_silent && !batch.read_only && !has_own_demands(batch, reason))
    node.observed->failures.record_silence(group, now, node.timing.request_timeout);
}

/// Returns the outcome of `reply`. The outcome points into the frame of `replies`.
outcome reply_outcome(outcome_kind kind, message::ReplyBatch::Reader replies,
                      message::Reply::Reader reply) {
  return {
      .kind = kind,
      .reason = reply.getReason(),
      .text = reply.getText().cStr(),
      .reply = text_of(reply.getBody()),
      .index = {replies.getIndex()},
      .age = replies.getStalenessKnown()
                 ? std::optional<duration>{std::chrono::microseconds{replies.getStalenessMicros()}}
                 : std::nullopt,
      .session_token = text_of(replies.getSeenVector()),
      .etag = reply.getEtag(),
      .reply_tail = text_of(reply.getBodyTail())};
}

/// Returns true if the rejection of one attempt proves that the batch has no effect. Otherwise
/// another attempt may have been executed, or may still be executed.
bool rejection_is_conclusive(const pending_batch& batch) {
  return !batch.attempts.several_in_doubt() || batch.read_only;
}

}  // namespace

std::shared_ptr<service_client> service_client::make(node_ptr node, caf::actor host, actor_key key,
                                                     options config, outcome_callback on_outcome) {
  if (config.timeout.count() <= 0) config.timeout = node->timing.request_timeout;
  if (config.target.is_none()) config.target = replica_key(config.service);
  std::shared_ptr<service_client> client{new service_client{
      std::move(node), std::move(host), key, std::move(config), std::move(on_outcome)}};

  // Learn the leader and open the session now, so that the first request need not wait.
  client->watch_leader();
  client->session_.open();
  client->schedule_tick();
  return client;
}

service_client::service_client(node_ptr node, caf::actor host, actor_key key, options config,
                               outcome_callback on_outcome)
    : channel_(std::move(node), key, config.target),
      host_(std::move(host)),
      options_(std::move(config)),
      on_outcome_(std::move(on_outcome)),
      session_(channel_),
      coordinator_(channel_),
      backlog_(channel_.node().inspect_backlog("requests of a service client",
                                               [this] { return batches_.request_count(); })) {}

std::vector<typed_handler> service_client::handlers() {
  // The sender's key separates the clients of different services in one host. Session ids and
  // nonces separate the clients of one service.
  return forwarding_handlers([self = shared_from_this()](const frame& f, const sender& from) {
    if (from.actor == self->channel_.destination()) self->receive(f, from);
  });
}

std::vector<typed_handler> service_client::forwarding_handlers(
    const std::function<void(const frame&, const sender&)>& receiver) {
  std::vector<typed_handler> all;
  // Other clients of the same host receive the same types of frames.
  for (const auto type :
       {capnp::typeId<message::SessionOpened>(), capnp::typeId<message::ReplyBatch>(),
        capnp::typeId<message::WriteAck>(), capnp::typeId<message::LeaderChanged>()})
    all.push_back({.type = type, .run = receiver, .is_shared = true});
  return all;
}

void service_client::receive(const frame& received, const sender& from) {
  opened_frame opened{received};
  switch (received.type()) {
    case capnp::typeId<message::SessionOpened>():
      on_session_opened(opened.body<message::SessionOpened>());
      break;
    case capnp::typeId<message::ReplyBatch>():
      on_reply_frame(received, opened.body<message::ReplyBatch>(), from);
      break;
    case capnp::typeId<message::WriteAck>():
      coordinator_.record_ack(opened.body<message::WriteAck>(), from);
      release_acknowledged();
      break;
    case capnp::typeId<message::LeaderChanged>():
      on_leader_changed(opened.body<message::LeaderChanged>(), from.epoch);
      break;
    default: break;
  }
}

// -- Sending

request_sequence service_client::submit(
    std::size_t count, const std::function<void(std::size_t, message::Request::Builder)>& fill,
    std::size_t words_hint, const submit_options& batch_options) {
  const auto first = batches_.reserve(count);
  const auto reject_all = [&](message::Reason reason, const std::string& text) {
    for (std::size_t i = 0; i < count; ++i)
      on_outcome_({first.value + i}, failure_outcome(outcome_kind::rejected, reason, text));
    return first;
  };

  if (options_.replication) {
    const auto supported = check_options_supported(*options_.replication, batch_options);
    if (!supported) return reject_all(message::Reason::MALFORMED, supported.error().text);
  }

  // Backpressure: each pending request holds memory until it has an outcome.
  if (batches_.request_count() + count > options_.pending_max) {
    channel_.node().observed->failures.record_failure(group_,
                                                      "too many requests wait for an outcome",
                                                      /*lacks_room=*/true, channel_.now());
    return reject_all(message::Reason::OVERLOADED, "too many requests wait for an outcome");
  }

  // Choose the kind of the batch; see the table at the top. A session deduplicates its retries.
  // With several writers, an unmarked batch may write at any read level.
  pending_batch batch{first, count};
  batch.withdrawal_count = channel_.node().access.users->withdrawal_count();
  batch.needs_session =
      batch_options.reads.allows_writes() || (coordinator_.routing() && !batch_options.read_only);
  batch.read_only = batch_options.read_only || !batch.needs_session;
  batch.read_only_by_level = batch.read_only && !batch_options.read_only;
  batch.session = batch.needs_session ? session_.id() : session_.sessionless_id();
  batch.route = choose_route(batch, words_hint * sizeof(capnp::word));
  batch.timeout = detail::timeout_or(batch_options.timeout, options_.timeout);

  // Encode the batch once. Retries reuse the frame.
  const batch_header header{.first_open = batches_.empty() ? first : batches_[0].first(),
                            .timestamp = session_.timestamp_now(),
                            .timeout = batch.timeout,
                            .default_acknowledge = options_.acknowledge};
  batch.encoded = encode_batch(channel_.make_envelope(/*overtakes=*/true), batch, header,
                               batch_options, fill, words_hint);
  const auto now = channel_.now();
  batch.deadline = now + batch.timeout + transfer_time(batch.encoded.size());

  // Make the first attempt. tick() makes the others.
  schedule_early_timeout(batch);
  send(batches_.add(std::move(batch)), now);

  // An idle client has stopped its ticks, and its subscription may have been lost since.
  if (!tick_scheduled_) {
    watch_leader();
    schedule_tick();
  }
  return first;
}

/// Makes one attempt, unless the batch is complete, waits for a session, or is a poison request.
void service_client::send(pending_batch& batch, time_point now) {
  if (batch.needs_session && batch.session.is_none()) return;
  if (batch.is_complete() || batch.attempts.is_poison()) return;
  if (needs_new_authorization(channel_.node(), batch)) return;  // tick() rejects the batch.
  batch.attempts.record_send(now, transmit(batch) == errc::none);
}

/// Brings the batch's frame up to date, and sends it.
errc service_client::transmit(pending_batch& batch) {
  // With several writers, a write must name its executor, and none is known now.
  const auto route = choose_route(batch, batch.encoded.size());
  if (coordinator_.routing() && !batch.read_only && route.executor.is_none())
    return errc::unreachable;

  // A read may run twice, so only the retry of a write is pinned to the leader's epoch.
  batch.pinned_epoch =
      batch.attempts.prepare_send(leader_.node, batch.read_only ? epoch{} : leader_epoch_);

  // The frame states the route and the epoch. It must also omit the writes that have an outcome,
  // because another leader could execute one that was reported as rejected.
  const bool is_frame_outdated = batch.route != route ||
                                 batch.pinned_epoch != batch.encoded.head().epoch ||
                                 (batch.needs_session && batch.frame_is_stale());
  batch.route = route;
  if (is_frame_outdated) rebuild_frame(batch);
  return coordinator_.send(route, batch.encoded);
}

/// A multi-writer write keeps its replica while an attempt is in doubt. A read names no replica.
write_route service_client::choose_route(const pending_batch& batch, std::size_t bytes) const {
  if (batch.read_only) return {};
  if (batch.attempts.any_in_doubt()) return {.executor = batch.route.executor};
  return coordinator_.choose_route(bytes);
}

void service_client::rebuild_frame(pending_batch& batch) {
  batch.encoded = reencode_batch(batch, batches_[0].first(), session_.timestamp_now());
  batch.requests_in_frame = batch.pending_count();
}

// -- Leader and session changes

/// Subscribes to LeaderChanged. The client repeats the subscription, because the local replica
/// loses its subscribers when it restarts.
void service_client::watch_leader() {
  channel_.send_control<message::WatchLeader>(
      channel_.node().id, [](auto) {}, /*words_hint=*/4);
}

void service_client::on_leader_changed(message::LeaderChanged::Reader notice, epoch leader_epoch) {
  no_leader_reason_ = notice.getReason().cStr();

  // A multi-writer service has no leader. The replica for new writes takes its place.
  replica_id leader{{notice.getLeader()}};
  if (notice.hasRouting()) {
    coordinator_.update(notice.getRouting());
    leader = coordinator_.routing()->executor;
    on_routing_changed();
  }

  // A batch that the leader held when it crashed may be the cause (attempt_history.hpp).
  const bool changed = leader != leader_;
  const bool has_leader_crashed = changed && !leader_.is_none() && !notice.getGraceful();
  if (has_leader_crashed) {
    for (auto& batch : batches_)
      if (batch.route.executor.is_none()) batch.attempts.record_leader_crash();
  }

  leader_ = leader;
  leader_epoch_ = leader.is_none() || notice.hasRouting() ? epoch{} : leader_epoch;
  if (leader.is_none()) return;
  session_.open();

  // Every WatchLeader triggers a notice, even without a change. A batch that is on its way to the
  // same leader is not sent again, because a second attempt would make a rejection inconclusive.
  for (auto& batch : batches_) {
    const bool follows_leader = batch.route.executor.is_none();
    if ((changed && follows_leader) || !batch.attempts.was_sent()) send(batch, channel_.now());
  }
}

/// Updates the writes of a multi-writer service. The loop uses an index, because an outcome
/// callback may add batches.
void service_client::on_routing_changed() {
  for (std::size_t i = 0; i < batches_.size(); ++i) {
    auto& batch = batches_[i];
    if (batch.read_only_by_level) {
      // The batch was submitted before the client knew that the service has several writers. It was
      // taken for a read because of its level, but may write after all, and so needs a session.
      batch.read_only_by_level = false;
      batch.read_only = false;
      batch.needs_session = true;
      batch.session = {};
      restart_in_current_session(batch);
    }
    if (batch.read_only) continue;

    // A write is never retried at another replica, so its outcome is unknown if its executor has
    // stopped. A write without an executor cannot have run, and starts afresh.
    if (batch.route.executor.is_none())
      batch.attempts.restart();
    else if (batch.attempts.any_in_doubt() && !coordinator_.is_running(batch.route.executor))
      complete_remaining(batch, failure_outcome(outcome_kind::unknown, message::Reason::UNREACHABLE,
                                                replica_lost_text));
  }
  batches_.drop_completed();
}

void service_client::on_session_opened(message::SessionOpened::Reader reply) {
  if (!session_.on_opened(reply)) return;

  // Send the batches that have waited for a session.
  for (auto& batch : batches_)
    if (batch.needs_session && batch.session.is_none()) restart_in_current_session(batch);
}

/// Moves the rejected batch to a new session, unless another attempt may have been executed before
/// the session expired. All other batches stay in the old session and wait for their own replies.
void service_client::on_session_expired(pending_batch& batch, bool conclusive) {
  session_.on_expired(batch.session);
  if (conclusive) {
    batch.session = {};
    batch.attempts.restart();
    restart_in_current_session(batch);
  } else {
    complete_remaining(batch,
                       failure_outcome(outcome_kind::unknown, message::Reason::SESSION_EXPIRED,
                                       "the session expired while the request was being retried"));
  }
  session_.open();
}

/// Sends the batch as a first attempt in the current session, if a session is open.
void service_client::restart_in_current_session(pending_batch& batch) {
  if (!session_.is_open() || batch.is_complete()) return;
  batch.session = session_.id();
  batch.attempts.restart();
  rebuild_frame(batch);
  send(batch, channel_.now());
}

// -- Replies and outcomes

/// Handles a ReplyBatch. Its replies count at once, unless this client must first collect the
/// acknowledgements of a write quorum.
void service_client::on_reply_frame(const frame& replies, message::ReplyBatch::Reader header,
                                    const sender& from) {
  if (header.hasWaiting()) {
    // A request that waits for its turn at the replica is not lost, so a retry would only add load.
    for (const auto sequence : header.getWaiting()) {
      auto* batch = batches_.find({sequence});
      if (batch && batch->session.value == header.getSession())
        batch->attempts.postpone_retry(channel_.now());
    }
    // Requests that wait for their turn show overload, which must not make the node unready.
    channel_.node().observed->failures.record_response(group_);
  }

  if (header.getAcksRequired() == 0) {
    on_replies(header, from);
    return;
  }

  // This client counts the write quorum, and the acknowledgements may have overtaken the reply.
  coordinator_.hold(replies, header);
  release_acknowledged();
}

/// Delivers the replies whose write quorum this client has counted.
void service_client::release_acknowledged() {
  const auto is_pending = [this](request_sequence request) {
    return batches_.find_pending(request) != nullptr;
  };
  for (const auto& each : coordinator_.take_acknowledged(is_pending)) {
    opened_frame opened{each};
    on_replies(opened.body<message::ReplyBatch>(),
               {each.head().from.node, /*actor=*/{}, /*epoch=*/{}});
  }
}

void service_client::on_replies(message::ReplyBatch::Reader replies, const sender& from) {
  // A redirect or an expired session concerns a whole batch, so each is handled once, at the end.
  pending_batch* redirected = nullptr;
  pending_batch* expired = nullptr;
  std::size_t final_expiries = 0;
  for (auto reply : replies.getReplies()) {
    // A replica that refuses to admit a request is overloaded, but alive. Record that even if
    // the reply is ignored below.
    if (is_admission_refusal(reply.getReason()))
      channel_.node().observed->failures.record_response(group_);

    // Ignore a duplicate, and a reply to another client of the host or to an earlier session.
    const request_sequence request{reply.getSequence()};
    auto* batch = batches_.find_pending(request);
    if (batch == nullptr || batch->session.value != replies.getSession()) continue;

    switch (reply.getOutcome()) {
      case message::Outcome::REDIRECTED:
        redirected = batch;
        if (reply.getIsFinal()) batch->attempts.record_first_redirect(from.node);
        // An orderly shutdown of the leader is no evidence of a poison request.
        if (reply.getReason() == message::Reason::STOPPING) batch->attempts.forget_leader_crashes();
        break;
      case message::Outcome::REJECTED:
        if (reply.getReason() == message::Reason::SESSION_EXPIRED && batch->needs_session) {
          expired = batch;
          final_expiries += reply.getIsFinal() ? 1 : 0;
        } else {
          on_rejection(*batch, replies, reply, from.epoch);
        }
        break;
      case message::Outcome::UNKNOWN:
        complete(*batch, request, reply_outcome(outcome_kind::unknown, replies, reply));
        break;
      case message::Outcome::DONE:
        complete(*batch, request, reply_outcome(outcome_kind::done, replies, reply));
        break;
    }
  }

  // A redirect ends the doubt about one attempt. A remote replica's redirect does not count,
  // because it may be a duplicate, or refer to an older attempt.
  const bool is_from_local_replica = from.node == channel_.node().id;
  if (redirected != nullptr && is_from_local_replica) redirected->attempts.record_redirect();

  // If the expiries are final, the replica may have executed other requests of the batch before the
  // session expired. Wait for their replies, or the new session would execute them again.
  if (expired != nullptr && (final_expiries == 0 || final_expiries == expired->pending_count()))
    on_session_expired(*expired,
                       /*conclusive=*/final_expiries > 0 || rejection_is_conclusive(*expired));
  batches_.drop_completed();
}

/// Reports a rejection only if no other attempt can still be executed. Otherwise the request stays
/// pending, and a later reply or the timeout ends it.
void service_client::on_rejection(pending_batch& batch, message::ReplyBatch::Reader replies,
                                  message::Reply::Reader reply, epoch leader_epoch) {
  const request_sequence request{reply.getSequence()};
  const bool has_committed = replies.getIndex() > 0;
  const bool is_certain = reply.getIsFinal() || rejection_is_conclusive(batch) ||
                          batch.attempts.are_settled_by(leader_epoch, has_committed);
  if (is_certain) {
    complete(batch, request, reply_outcome(outcome_kind::rejected, replies, reply));
  } else if (reply.getReason() == message::Reason::PARKED) {
    // The request is parked because an earlier attempt has crashed a node. That node will never
    // reply, so the outcome stays unknown. Report it now, because a timeout would hide the cause.
    complete(batch, request, reply_outcome(outcome_kind::unknown, replies, reply));
  }
}

void service_client::complete(pending_batch& batch, request_sequence request,
                              const outcome& result) {
  // The failures of an impatient client say nothing about the cluster.
  if (batch.timeout >= channel_.node().timing.request_timeout || result.kind == outcome_kind::done)
    report_outcome(channel_.node(), group_, batch, result);
  batches_.complete(batch, request);
  on_outcome_(request, result);
}

void service_client::complete_remaining(pending_batch& batch, const outcome& result) {
  for (auto request = batch.first(); !batch.is_complete(); request = request.next())
    if (batch.is_pending(request)) complete(batch, request, result);
}

// -- Retries and timeouts

duration service_client::tick_interval() const {
  return std::clamp<duration>(channel_.node().timing.election_timeout_min / 2, 10ms, 500ms);
}

void service_client::schedule_tick() {
  tick_scheduled_ = true;
  auto on_tick = [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->tick();
  };
  channel_.node().ports.clock->after(tick_interval(), host_, task{std::move(on_tick)});
}

/// The ticks are too coarse for a call's own timeout, which may be shorter than one tick. Such a
/// batch gets a timer once its deadline is less than a tick away.
void service_client::schedule_early_timeout(const pending_batch& batch) {
  if (batch.timeout == options_.timeout || batch.is_complete()) return;
  const auto rest = batch.deadline - channel_.now();
  if (rest <= 0ms || rest >= tick_interval()) return;

  auto on_deadline = [weak = weak_from_this(), first = batch.first()] {
    const auto self = weak.lock();
    if (!self) return;
    if (auto* due = self->batches_.find(first)) self->time_out(*due);
  };
  channel_.node().ports.clock->after(rest, host_, task{std::move(on_deadline)});
}

void service_client::tick() {
  const auto now = channel_.now();

  // Control messages are not acknowledged, so repeat them.
  ++tick_count_;
  if (tick_count_ % ticks_per_leader_watch == 0 || leader_.is_none()) watch_leader();
  session_.open();

  // The loop uses an index, because an outcome callback may add batches.
  for (std::size_t i = 0; i < batches_.size(); ++i) retry_or_give_up(batches_[i], now);
  batches_.drop_completed();

  // An idle client needs no ticks. submit() starts them again.
  tick_scheduled_ = false;
  if (!session_.is_open() || !batches_.empty()) schedule_tick();
}

/// Does what is due for one batch at a tick. The first case that applies decides: the batch times
/// out, it is rejected because the service is unavailable, it keeps waiting, or it is sent again.
void service_client::retry_or_give_up(pending_batch& batch, time_point now) {
  schedule_early_timeout(batch);

  // The session keeps all replies after this batch's until the batch has ended. A batch with an
  // unusually long timeout therefore gives up early if very many requests have followed it.
  const bool has_outlasted_usual_timeout =
      batch.timeout > options_.timeout && now >= batch.deadline - batch.timeout + options_.timeout;
  const bool is_overtaken = has_outlasted_usual_timeout &&
                            next_sequence().value - batch.end().value > overtaking_requests_max;
  if (now >= batch.deadline || is_overtaken) return time_out(batch);

  // If a multi-writer service is known to be unavailable, fail early. A write that is in doubt
  // cannot be reported as rejected, and so keeps waiting.
  const auto& routing = coordinator_.routing();
  const bool may_be_rejected = batch.read_only || !batch.attempts.any_in_doubt();
  if (routing && routing->unavailable && may_be_rejected) {
    complete_remaining(batch, failure_outcome(outcome_kind::rejected, message::Reason::UNREACHABLE,
                                              no_leader_reason_));
    return;
  }

  // Give the previous attempt time for an election, and for the transfer of a large batch.
  const duration retry_interval = 2 * channel_.node().timing.election_timeout_min;
  if (now < batch.attempts.retry_at(retry_interval) + transfer_time(batch.encoded.size())) return;

  if (needs_new_authorization(channel_.node(), batch))
    complete_remaining(batch,
                       failure_outcome(outcome_kind::rejected, message::Reason::RIGHTS_WITHDRAWN,
                                       rights_withdrawn_text));
  else
    send(batch, now);
}

void service_client::time_out(pending_batch& batch) {
  if (batch.is_complete()) return;

  // The outcome is unknown only for a write that a replica may have executed.
  const bool not_executed = !batch.attempts.any_in_doubt();
  const auto details = describe_timeout(batch);
  if (not_executed)
    complete_remaining(
        batch, failure_outcome(outcome_kind::rejected, message::Reason::NO_LEADER,
                               (coordinator_.routing() ? "no replica" : "no leader") +
                                   (" accepted the request within " + details) +
                                   (no_leader_reason_.empty() ? "" : ": " + no_leader_reason_)));
  else if (batch.read_only)
    complete_remaining(batch, failure_outcome(outcome_kind::rejected, message::Reason::TIMED_OUT,
                                              "request timed out after " + details +
                                                  "; the request is read-only and safe to retry"));
  else
    complete_remaining(batch, failure_outcome(outcome_kind::unknown, message::Reason::TIMED_OUT,
                                              "request timed out after " + details));
}

/// Returns the length of the batch's timeout as text, followed by the known causes of the timeout.
std::string service_client::describe_timeout(const pending_batch& batch) const {
  auto text = std::to_string((batch.timeout + transfer_time(batch.encoded.size())) / 1ms) + " ms";
  // A batch that ends before its deadline was overtaken; see retry_or_give_up().
  if (const auto rest = batch.deadline - channel_.now(); rest >= 1ms)
    text += " less " + std::to_string(rest / 1ms) + " ms, because " +
            std::to_string(overtaking_requests_max) + " later requests have overtaken it";
  if (batch.attempts.is_poison())
    text += "; " + std::to_string(attempt_history::leader_crashes_max) +
            " nodes failed while holding the request, so it was not sent to another node";
  if (coordinator_.routing() && batch.read_only && !no_leader_reason_.empty())
    text += "; " + no_leader_reason_;
  if (const auto quorum = coordinator_.describe_quorum(batch.first_pending()); !quorum.empty())
    text += "; " + quorum;
  return text;
}

}  // namespace understudy
