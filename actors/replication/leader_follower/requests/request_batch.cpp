// execute() runs the requests of one slice, and works out which commit their replies must wait for.
// execute_one() takes each along the path of request_runner.hpp. A write then joins the *open
// entry*, the log entry being built.
//
// Terms:
// - The *backlog* is the leader's uncommitted entries. When it is full, each user may still write a
//   little into a *reserve* (user_reserve.hpp).
// - A retry is *pinned* if it is addressed to the leader of one epoch. Its rejection tells the
//   client that no attempt has run (attempt_history.hpp).
#include "actors/replication/leader_follower/requests/request_batch.hpp"

#include "actors/entity/work/stored_record.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"
#include "runtime/core/calls/outcome.hpp"

#include <capnp/any.h>

#include <algorithm>

namespace understudy::raft {

namespace {

/// The rejection of a retry that comes after a later call of the same actor has run. Executing it
/// would break the order of that actor's calls (ordered_calls.hpp).
const auto& overtaken_retry = *new rejection{message::Reason::OUT_OF_ORDER,
                                             "a later call of this actor has overtaken the retry"};

/// Returns true if a write of `bytes` needs the reserve of a backlog that holds
/// `backlog_bytes_max`. That is so in three cases:
/// - Memory is scarce, and the write does not fit. Otherwise the last write may overshoot the
///   limit.
/// - The backlog is full.
/// - The write is large, and a quarter of the backlog is in use. Every write waits for the commit
///   of all earlier ones, so large writes must not fill the backlog.
bool needs_backlog_reserve(std::size_t bytes, const batch_limits& limits,
                           std::size_t backlog_bytes_max) {
  constexpr std::size_t small_write_bytes_max = 64u << 10;
  constexpr std::size_t large_share_bytes_min = 4u << 20;
  if (!limits.may_overshoot && bytes > limits.available_bytes) return true;
  if (limits.is_overloaded()) return true;

  const auto large_share = std::max(backlog_bytes_max / 4, large_share_bytes_min);
  const bool is_large_share_used = limits.available_bytes + large_share <= backlog_bytes_max;
  return bytes > small_write_bytes_max && is_large_share_used;
}

/// Returns the rejection of a write of `bytes` if the leader's disk is full. Delete-only requests
/// may then use a reserve, because deleting is how users free space. Writes without effect, such as
/// polling for a lock, must leave enough of the reserve unused.
std::optional<rejection> check_leader_disk(const request_view& view, std::size_t bytes,
                                           const batch_limits& limits) {
  if (!limits.disk_full) return std::nullopt;
  const bool may_use_reserve = view.counts_as_delete() && bytes < limits.reserve_bytes &&
                               (view.has_changes() || limits.has_spare_reserve);
  if (may_use_reserve) return std::nullopt;
  return rejection{
      message::Reason::DISK_FULL,
      "no space left on the leader's disk, free some space: reads and deletes still work"};
}

std::uint64_t fingerprint_of(message::Request::Reader request) try {
  return request_fingerprint(request);
} catch (const kj::Exception&) {
  return 0;  // The body is malformed in a part that the handler did not read.
}

/// Returns true if the reply depends on the records. A rejection does not, unless the request's
/// handler or precondition has caused the rejection.
bool observes_state(const request_reply& reply) {
  if (reply.outcome == message::Outcome::DONE || reply.is_repeated_write) return true;
  if (reply.is_final && reply.outcome == message::Outcome::REJECTED) return true;
  return is_handler_rejection(reply.reason) || reply.reason == message::Reason::INTERNAL_ERROR ||
         reply.reason == message::Reason::UNAVAILABLE ||
         reply.reason == message::Reason::PRECONDITION_FAILED;
}

/// Returns what `replies` wait for, if the client has asked for `mode`.
acknowledgement reply_mode_of(const std::vector<request_reply>& replies, acknowledgement mode,
                              bool is_pinned) {
  // The rejection of a pinned retry tells the client that no attempt has run. An earlier leader may
  // have executed one, however, and only a quorum shows that this leader knows of it
  // (attempt_history.hpp).
  if (mode == acknowledgement::async && is_pinned &&
      std::ranges::count(replies, message::Outcome::REJECTED, &request_reply::outcome) > 0)
    return acknowledgement::quorum;

  // A read-only batch need not wait for all followers. The data read is either fully replicated, or
  // the reply to the corresponding write is still waiting.
  const auto is_write = [](const auto& each) {
    return each.body_ref != nullptr || each.is_repeated_write;
  };
  if (mode == acknowledgement::all && std::ranges::none_of(replies, is_write))
    return acknowledgement::quorum;
  return mode;
}

/// Returns a predicate that is true for the members that store records.
auto stores_records(const batch_limits& limits) {
  return [members = limits.members](node_id node) {
    return members != nullptr && members->find(node) != nullptr && !members->is_witness(node);
  };
}

std::span<const node_id> voters_of(const batch_limits& limits) {
  if (limits.members == nullptr) return {};
  return std::span{limits.members->nodes()}.first(limits.members->voter_count());
}

/// Returns what the replies to `slice` must wait for, unless reply_mode_of() finds an exception.
acknowledgement requested_mode_of(request_slice& slice, acknowledgement service_mode) {
  const auto& submitted = slice.batch();
  const auto mode = acknowledgement_of(submitted, service_mode);

  // With `async`, a leader that has been replaced could reply without its successor's writes. A
  // client that asks for consistent reads must therefore wait for a quorum.
  const bool wants_consistent_reads = submitted.getExplicitReads() || submitted.getMinIndex() != 0;
  return wants_consistent_reads ? std::max(mode, acknowledgement::quorum) : mode;
}

/// Returns the reply to a request whose session has expired.
///
/// After a rejection, the client repeats the whole batch in a new session. That would run the
/// requests of earlier slices twice, so a later slice reports the outcome as unknown instead.
request_reply expired_session_reply(request_sequence sequence, bool is_later_slice) {
  return {.sequence = sequence,
          .outcome = is_later_slice ? message::Outcome::UNKNOWN : message::Outcome::REJECTED,
          .reason = message::Reason::SESSION_EXPIRED,
          .text = {},
          .body = {}};
}

/// Finds the retries that a later call of the same actor has overtaken (ordered_calls.hpp).
///
/// An actor's ordered calls form a *chain* of consecutive sequence numbers. getFollowers() is the
/// number of calls that come after a request in its chain, and has nothing to do with Raft.
class call_chain_tracker {
 public:
  call_chain_tracker(uncommitted_state& state, session_id session)
      : state_(state), session_(session) {}

  /// Returns true if a later call of the chain of `request` has been executed. The calls of a chain
  /// must come in their order, but the scheduler may let other requests of the batch run between.
  bool has_later_call_run(message::Request::Reader request) {
    // On entering a chain, search backward for the last call with a stored reply.
    const request_sequence sequence{request.getSequence()};
    const request_sequence chain_end{sequence.value + request.getFollowers()};
    if (chain_end != chain_end_) {
      chain_end_ = chain_end;
      last_run_ = chain_end_;
      while (last_run_ > sequence && !state_.find_reply(session_, last_run_)) --last_run_.value;
    }
    return last_run_ > sequence;
  }

 private:
  uncommitted_state& state_;
  session_id session_;
  request_sequence chain_end_;  ///< The last call of the current chain.
  /// The last call of that chain that has been executed, or the entered call if none has.
  request_sequence last_run_;
};

}  // namespace

// -- Executing a slice

/// The state of one slice during its execution.
struct request_batch::slice_context {
  const request_runner& runner;
  const batch_limits& limits;
  const log_index& next_index;  ///< The index of the open entry.
  session_id session;
  acknowledgement mode;
  bool is_pinned;  ///< True for a retry that is pinned to this leader.
};

pending_reply request_batch::execute(request_slice& slice, understudy::epoch epoch,
                                     log_index next_index, batch_limits limits,
                                     const std::function<log_index()>& flush_entry) {
  const auto& submitted = slice.batch();
  const auto& from = slice.client();
  const session_id session{submitted.getSession()};
  const request_sequence first_open{submitted.getFirstPending()};
  const auto& requests = slice.requests();
  std::vector<request_reply> replies;
  replies.reserve(requests.size());
  const auto outcomes_before = outcomes_added_;

  const auto mode = requested_mode_of(slice, group_.acknowledge.mode);
  const bool is_pinned = !from.epoch.is_none();
  auto runner = runner_for(node_, group_, slice, uncommitted_.get(restore_marker_key),
                           submitted.getReadOnly());
  const slice_context context{runner, limits, next_index, session, mode, is_pinned};

  const bool session_known = uncommitted_.has_session(session);
  const auto replied_below = uncommitted_.first_open(session);
  const bool is_later_slice = slice.progress.is_continued;
  call_chain_tracker chains{uncommitted_, session};
  while (const auto next = slice.next()) {
    prefetch_records(uncommitted_, requests, next->position);
    const auto request = requests[next->position];
    const request_sequence sequence{request.getSequence()};
    if (!session_known) {
      replies.push_back(expired_session_reply(sequence, is_later_slice));
      continue;
    }
    if (sequence < replied_below) continue;  // The client already has the reply.

    // A retry must not run after a later call of its chain.
    const bool has_later_call_run = chains.has_later_call_run(request);
    const auto* refusal =
        has_later_call_run || request.getIsOvertaken() ? &overtaken_retry : next->refusal;

    const auto bytes_before = bytes_;
    replies.push_back(execute_one(context, request, refusal));
    auto& reply = replies.back();
    // Once that later call is committed, no future leader will execute this request either, so the
    // rejection is final.
    if (has_later_call_run && is_pinned && reply.outcome == message::Outcome::REJECTED)
      reply.is_final = true;

    // Deduct what the request has used, so that the next request cannot use it too.
    const auto logged_bytes = bytes_ - bytes_before;
    limits.available_bytes -= std::min(limits.available_bytes, logged_bytes);
    limits.reserve_bytes -= std::min(limits.reserve_bytes, logged_bytes);
    runner.replied_bytes += reply.size();
    if (bytes_ >= group_.limits.entry_bytes) next_index = flush_entry();
  }
  slice.progress.reply_bytes = runner.replied_bytes;

  // Let the replicas drop the replies that the client has received. That alone is worth no entry.
  const bool has_logged_outcomes = outcomes_added_ > outcomes_before;
  if (session_known && has_logged_outcomes && first_open > replied_below)
    uncommitted_.add(session_update{session, first_open}, next_index);

  // The state that the requests observed must be committed before the leader replies.
  const bool observed_state = std::ranges::any_of(replies, observes_state);
  // So must the writes of earlier slices. Suppose a pipeline writes x and then reads y, and the
  // leader loses the write. The client repeats it at the next leader, and must repeat the read
  // after it.
  auto& earlier = slice.progress.required_commit;
  const auto required_commit =
      observed_state ? std::max(required_commit_of(replies, next_index), earlier) : log_index{};
  earlier = std::max(earlier, required_commit);

  const auto reply_mode = reply_mode_of(replies, mode, is_pinned);
  auto frames =
      encode_replies({node_.id, group_.replica}, from, epoch, {session, required_commit, {}},
                     std::move(replies), group_.limits.entry_bytes);
  node_.memory->track_replies(frames);
  return {required_commit, /*round=*/0, from.reply_address(), std::move(frames), reply_mode};
}

log_index request_batch::required_commit_of(const std::vector<request_reply>& replies,
                                            log_index next_index) const {
  // At least 1, because index 0 would mean "do not wait".
  auto required = std::max(uncommitted_.commit(), log_index{1});
  for (const auto& reply : replies) {
    if (!observes_state(reply)) continue;
    // A reply that does not name its entry depends on all entries so far, including the open one.
    if (!reply.required_commit) return empty() ? next_index.previous() : next_index;
    required = std::max(required, *reply.required_commit);
  }
  return required;
}

// -- Answering one request

bool request_batch::is_retry(session_id session, message::Request::Reader request) {
  const request_sequence sequence{request.getSequence()};
  const bool has_outcome = sequence < uncommitted_.first_open(session) ||
                           uncommitted_.find_reply(session, sequence) != nullptr ||
                           uncommitted_.rejected().find(session, sequence) != nullptr;
  if (has_outcome) return true;
  const auto key = scoped_idempotency_key(node_, group_.service, request);
  return key != 0 && (uncommitted_.find_key(key) || may_have_forgotten_key(request));
}

/// Answers one request: with its earlier answer if it is a retry, and otherwise by its handler.
request_reply request_batch::execute_one(const slice_context& slice, const request_reader& request,
                                         const rejection* refusal) {
  const auto session = slice.session;
  const request_sequence sequence{request.getSequence()};

  // A retry in the same session gets the same answer as the first attempt.
  const auto* reply = uncommitted_.find_reply(session, sequence);
  if (reply != nullptr) return {.sequence = sequence, .text = {}, .body = {}, .body_ref = reply};
  const auto* rejected = uncommitted_.rejected().find(session, sequence);
  if (rejected != nullptr) return refusal_reply(sequence, *rejected);
  if (slice.is_pinned && uncommitted_.rejected().may_have_forgotten(session, sequence))
    return {.sequence = sequence,
            .outcome = message::Outcome::UNKNOWN,
            .reason = message::Reason::OVERLOADED,
            .text = "the leader has rejected too many requests to remember this one; retry later",
            .body = {}};

  // With an idempotency key, so does a retry from another session.
  std::uint64_t key = 0;
  try {
    key = scoped_idempotency_key(node_, group_.service, request);
  } catch (const inner_rejection& parked) {
    return reject(session, sequence, {parked.reason, parked.what()});
  }
  if (key != 0)
    if (auto cached = find_idempotent_reply(slice, key, request)) return *cached;

  // The request is new. These conditions keep its handler from running.
  if (slice.limits.stopping)
    return {.sequence = sequence,
            .outcome = message::Outcome::REDIRECTED,
            .reason = message::Reason::STOPPING,
            .text = {},
            .body = {},
            .is_final = !slice.is_pinned};
  if (auto refused = slice.runner.admit(request, refusal))
    return reject(session, sequence, std::move(*refused));
  return execute_new(slice, request, key);
}

/// Runs the handler of an admitted request, and updates the idempotency keys. `key` is the
/// request's scoped key, or 0.
request_reply request_batch::execute_new(const slice_context& slice, const request_reader& request,
                                         std::uint64_t key) {
  // `body_ref` is set only if the reply was added to the log, which is the case for writes. Only
  // these need their idempotency key stored.
  auto result = run_handler(slice, request);
  if (key != 0 && result.body_ref != nullptr)
    record_idempotent_reply(slice, key, request, *result.body_ref);
  // A restore replaces the records, so forget all keys. They would otherwise make a retry skip a
  // write that the restored records do not contain.
  if (result.body_ref != nullptr && begins_restore(request))
    uncommitted_.add(session_update{all_keys_session, {}}, slice.next_index);
  return result;
}

// -- Idempotency keys

std::optional<request_reply> request_batch::find_idempotent_reply(const slice_context& slice,
                                                                  std::uint64_t key,
                                                                  const request_reader& request) {
  const auto stored = uncommitted_.find_key(key);
  const request_sequence sequence{request.getSequence()};

  // An unknown key is new, unless the request is a retry whose key may have expired.
  if (!stored) {
    if (!may_have_forgotten_key(request)) return std::nullopt;
    rejection forgotten{
        message::Reason::FORGOTTEN,
        "the retry was not executed, because the service may have forgotten an earlier "
        "attempt under this Idempotency-Key; check whether that attempt has run"};
    const auto lookup = make_late_reply_lookup(request, {});
    return lookup ? find_late_reply(slice, *lookup, std::move(forgotten))
                  : reject(slice.session, sequence, std::move(forgotten));
  }

  // The key belongs to a different request if the fingerprints differ.
  const auto& first = *stored;
  if (first.fingerprint != fingerprint_of(request))
    return reject(slice.session, sequence,
                  is_retry_across_responder_change(request, first.fingerprint)
                      ? rejection{message::Reason::FORGOTTEN, lost_reply_text}
                      : rejection{message::Reason::MALFORMED, idempotency_conflict_text});

  // Repeat the first reply. If that left the request open, the records have the current one.
  if (const auto lookup = make_late_reply_lookup(request, first.reply))
    return find_late_reply(slice, *lookup, {message::Reason::FORGOTTEN, lost_reply_text});
  auto reply = repeated_reply(sequence, first.reply);
  reply.is_repeated_write = true;
  return reply;
}

bool request_batch::may_have_forgotten_key(message::Request::Reader retry) {
  // A first attempt has no age.
  if (retry.getRetryAgeMillis() == 0) return false;
  const auto now = now_ms();
  const auto first_attempt_ms =
      std::max<std::int64_t>(uncommitted_.clock().earliest_ms(now, retry.getRetryAgeMillis()), 0);
  const auto temporary_ms = std::int64_t{retry.getTemporaryKeySeconds()} * 1000;

  // The key may have been dropped with all keys of its time, or at the end of its own lifetime.
  return first_attempt_ms <= uncommitted_.committed_sessions().keys().forgotten_until_ms() ||
         (temporary_ms > 0 && first_attempt_ms + temporary_ms <= now);
}

/// The reply that is stored with the key only says that the request is open, and would say so
/// forever. The current state of the request is in the records, which `lookup` reads.
request_reply request_batch::find_late_reply(const slice_context& slice,
                                             capnp::MessageBuilder& lookup, rejection if_missing) {
  const auto request = lookup.getRoot<message::Request>().asReader();
  const request_sequence sequence{request.getSequence()};
  request_view view{uncommitted_, now_ms(), group_.partition};
  auto reader = slice.runner;
  reader.limits = {.bytes_max = reader.limits.bytes_max, .read_only = true};
  auto found = reader.run(request, view);
  if (found.error) {
    // MALFORMED means that the key belongs to a different request. After any other error, the
    // outcome of the first attempt remains unknown.
    if (found.error->reason == message::Reason::MALFORMED)
      return reject(slice.session, sequence, std::move(*found.error));
    return {sequence, message::Outcome::UNKNOWN, found.error->reason, found.error->text, {}};
  }

  const bool is_missing = entities::stored_record<message::LateReply>(found.reply)->isMissing();
  if (is_missing) return reject(slice.session, sequence, std::move(if_missing));
  return {
      .sequence = sequence, .text = {}, .body = std::move(found.reply), .is_repeated_write = true};
}

/// Adds the outcome of the key's artificial session to the log entry being built.
void request_batch::record_idempotent_reply(const slice_context& slice, std::uint64_t key,
                                            const request_reader& request,
                                            const std::string& reply) {
  const auto holder = share_id::of(request);
  const auto kind = request.getTemporaryKeySeconds() > 0 ? key_kind::temporary : key_kind::lasting;
  idempotent_outcome outcome{holder.number(), fingerprint_of(request),
                             kept_reply(reply_for_retries(request, reply), holder, kind)};

  // If memory is short, a temporary key drops a large reply, and only prevents a second execution.
  const bool is_optional = kind == key_kind::temporary && is_large_reply(reply);
  if (is_optional &&
      node_.memory->find_full_key_share({.holder = holder,
                                         .kind = key_kind::optional_reply,
                                         .is_replica = stores_records(slice.limits)}))
    outcome.reply = {};

  auto bytes = outcome.encode();
  bytes_ += bytes.size();
  // The sequence number of a key's outcome is 1, or the lifetime of a temporary key in seconds.
  const auto sequence = std::max(idempotent_outcome::sequence, {request.getTemporaryKeySeconds()});
  uncommitted_.add(request_outcome{idempotency_session(key), sequence, std::move(bytes)},
                   slice.next_index);
}

/// Rejects a request, and remembers that, so that a late copy of the request is rejected too.
request_reply request_batch::reject(session_id session, request_sequence sequence,
                                    rejection cause) {
  uncommitted_.rejected().add(session, sequence, cause);
  return refusal_reply(sequence, std::move(cause));
}

// -- Running the handler, and logging its write

/// Runs the handler in a transaction, and adds the changes and the reply to the open entry.
request_reply request_batch::run_handler(const slice_context& slice,
                                         const request_reader& request) {
  const auto& [runner, limits, next_index, session, mode, is_pinned] = slice;
  const request_sequence sequence{request.getSequence()};
  request_view view{uncommitted_, now_ms(), group_.partition};
  auto outcome = runner.run(request, view);

  // The request is parked. It may be the retry of an open request whose key has expired, however.
  // Answering that needs no handler, so look for the late reply before refusing it.
  if (outcome.error && outcome.error->reason == message::Reason::PARKED)
    if (const auto lookup = make_late_reply_lookup(request, {}))
      return find_late_reply(slice, *lookup, std::move(*outcome.error));
  if (outcome.error) return reject(session, sequence, std::move(*outcome.error));

  // If-Match is checked after the handler, because only its changes show which records matter.
  const bool conditional = request.getIfMatch() != 0 && view.has_changes();
  const auto etags = conditional ? view.changed_record_digests() : request_view::digests{};
  if (conditional && etags.before != request.getIfMatch())
    return reject(
        session, sequence,
        {message::Reason::PRECONDITION_FAILED,
         "a record that the request changes has been modified since the If-Match ETag was issued"});

  auto& bytes = outcome.reply;
  // Log the outcome even of a write that changed no record. Otherwise an in-flight retry could be
  // executed again, with a different effect, after the client has accepted this reply. Only
  // read-only requests need no log entry.
  const bool must_log = request.getCacheReply() && !limits.disk_full;
  const bool repeatable = !view.has_changes() && !must_log && view.is_read_only();
  if (repeatable)
    return {.sequence = sequence,
            .text = {},
            .body = std::move(bytes),
            .required_commit = view.required_commit(),
            .tail = std::move(outcome.tail)};
  bytes += outcome.tail.bytes;

  // The loss journal needs a copy of a write that may be acknowledged before it is committed.
  std::optional<small_message_builder> body;
  if (mode == acknowledgement::async && view.has_changes()) {
    try {
      body.emplace().getRoot<capnp::AnyPointer>().set(request.getBody());
    } catch (...) {
      // The body is malformed in a part that the handler did not read.
      return reject(session, sequence, rejection_from_exception());
    }
  }

  const auto body_bytes = body ? size_in_bytes(*body) : 0;
  const auto total_bytes = view.bytes() + bytes.size() + body_bytes;
  if (auto refused = runner.admit_write(request, view, bytes, total_bytes,
                                        check_leader_disk(view, total_bytes, limits),
                                        stores_records(limits), voters_of(limits)))
    return reject(session, sequence, std::move(*refused));
  if (auto refused = check_backlog(slice, request, total_bytes))
    return reject(session, sequence, std::move(*refused));

  // Nothing can fail from here on, so the write becomes visible to later requests.
  const auto changes = add_changes(view.take_changes(), next_index);
  if (body) {
    bytes_ += body_bytes;
    const async_request logged{.outcome_index = outcome_count(),
                               .changes_begin = changes.first,
                               .changes_end = changes.second,
                               .type = request.getType()};
    uncommitted_.add(logged, *body, next_index);
  }
  bytes_ += bytes.size();
  const auto* stored_reply =
      uncommitted_.add(request_outcome{session, sequence, std::move(bytes)}, next_index);
  ++outcomes_added_;
  return {
      .sequence = sequence, .text = {}, .body = {}, .body_ref = stored_reply, .etag = etags.after};
}

std::optional<rejection> request_batch::check_backlog(const slice_context& slice,
                                                      const request_reader& request,
                                                      std::size_t bytes) {
  // A batch of this size is appended at once, and its entry would be committed too late.
  const auto& limits = slice.limits;
  if (slice.next_index > limits.last_timely_index &&
      bytes_ + bytes >= group_.limits.append_bytes / 4)
    return rejection{message::Reason::OVERLOADED,
                     "the node is overloaded: the disks or links cannot commit further writes in "
                     "time; retry later"};

  // The reserve comes last, because a write that fits takes its part at once.
  const auto backlog_bytes_max = group_.limits.uncommitted_bytes - limits.withheld_bytes;
  if (!needs_backlog_reserve(bytes, limits, backlog_bytes_max)) return std::nullopt;
  constexpr std::size_t overhead_bytes = 256;  // The leader's bookkeeping for one write.
  const auto holder = share_id::of(request);
  backlog_reserve_.release(/*first=*/0, /*last=*/uncommitted_.commit().value);
  if (bytes + overhead_bytes > backlog_reserve_.room(holder, backlog_bytes_max))
    return rejection{message::Reason::OVERLOADED,
                     "the writes that wait for their commit have reached their limit, which "
                     "follows memory_max: send fewer large writes at a time"};
  backlog_reserve_.add(holder, bytes + overhead_bytes, slice.next_index.value);
  return std::nullopt;
}

std::size_t request_batch::outcome_count() const {
  return empty() ? 0 : uncommitted_.open_entry()->outcomes.size();
}

std::pair<std::size_t, std::size_t> request_batch::add_changes(std::vector<change> changes,
                                                               log_index next_index) {
  const auto first_change = empty() ? 0 : uncommitted_.open_entry()->changes.size();
  constexpr std::size_t change_overhead_bytes = 32;  // The encoding around the key and the value.
  for (auto& each : changes) {
    bytes_ += each.key.size() + each.value.size() + change_overhead_bytes;
    uncommitted_.add(std::move(each), next_index);
  }
  return {first_change, first_change + changes.size()};
}

// -- Sessions, periodic tasks and finishing an entry

pending_reply request_batch::open_session(message::OpenSession::Reader request, const sender& from,
                                          understudy::epoch epoch, log_index next_index) {
  auto session = propose_session_id(now_ms(), request.getNonce());
  while (uncommitted_.has_session(session)) ++session.value;
  uncommitted_.add(session_update{.session = session, .first_open = {1}}, next_index);
  auto reply_frame =
      make_session_opened({node_.id, group_.replica}, from, epoch, request.getNonce(), session);
  // Always wait for a quorum, regardless of the acknowledgement mode. Losing the session would lose
  // the ids that deduplicate the session's requests.
  return {next_index,
          /*round=*/0,
          from.reply_address(),
          {std::move(reply_frame)},
          acknowledgement::quorum};
}

periodic_task_result request_batch::run_periodic_task(const service::periodic_task& periodic,
                                                      log_index next_index,
                                                      const batch_limits& limits) {
  request_view view{uncommitted_, now_ms(), group_.partition};
  auto outcome =
      understudy::execute(group_.service, periodic, view, node_, group_.limits.request_bytes);
  if (outcome.error) return outcome;
  if (check_room(node_, view, /*request_type=*/0, stores_records(limits), voters_of(limits)))
    return {};  // Skip this run.
  add_changes(view.take_changes(), next_index);
  return outcome;
}

const entry_content& request_batch::seal() {
  bytes_ = 0;
  return uncommitted_.seal_entry(now_ms(), node_.id);
}

}  // namespace understudy::raft
