// execute() passes each request of a batch through three functions:
//
// 1. execute_once() answers a retry within the client's session with the recorded outcome.
// 2. execute_fresh() does the same for a retry under an idempotency key, from any session.
// 3. run_handler() takes a new request along the path of request_runner.hpp, into a log entry.
//
// Each returns the id of the request's entry, or none. encode_result() then builds the reply
// frames. They carry the *session token*, a version vector that covers what the batch has read and
// written. The client sends the token with its next batch, so that another replica can wait for
// these entries.
#include "actors/replication/multi_writer/requests/request_executor.hpp"

#include "actors/replication/multi_writer/requests/tracking_view.hpp"
#include "actors/replication/replica/requests/request_runner.hpp"
#include "actors/replication/replica/requests/transfer_time.hpp"
#include "messages/flat_copy.hpp"
#include "messages/text.hpp"
#include "runtime/service/import_records.hpp"

#include <algorithm>
#include <utility>

#include "messages/inspection.capnp.h"

namespace understudy::multi_writer {

namespace {

using request_state = executed_requests::request_state;

/// An upper bound for the part of an entry that is neither a change nor a reply.
constexpr std::size_t entry_overhead_bytes = 4096;

/// Turns `reply` into a rejection. Returns no entry.
crdt::dot reject(request_reply& reply, rejection reason) {
  reply.outcome = message::Outcome::REJECTED;
  reply.reason = reason.reason;
  reply.text = std::move(reason.text);
  reply.body = std::move(reason.code);
  return {};
}

/// Replaces the contents of `into` with the request's body as a stream message.
void copy_body(message::Request::Reader request, std::string& into) {
  into.clear();
  in_place_builder body{into, request.getBody().targetSize().wordCount + 1};
  body.getRoot<capnp::AnyPointer>().set(request.getBody());
  body.finish();
}

/// Returns true if a retry may execute the request again. `view` is the handler's view.
bool is_repeatable(const tracking_view& view, const message::Request::Reader& request) {
  return !view.has_changes() && view.is_read_only() && !request.getCacheReply();
}

/// Returns true if `request` is a step with which a relay starts work, as opposed to the steps that
/// record the outcome of work, and to an operator's commands.
bool starts_work(const message::Request::Reader& request) {
  if (request.getType() != capnp::typeId<message::OutboxRequest>()) return false;
  const auto step = request.getBody().getAs<message::OutboxRequest>();
  return step.isFireTimers() || step.isFetchEffects() || step.isFetchMessages() || step.isDeliver();
}

rejection outdated_rejection(const node_context& node) {
  return {message::Reason::UNREACHABLE,
          "the replica on " + node.name + " has been out of touch, and is catching up",
          outdated_replica_code};
}

/// Returns a predicate that is true for the nodes that store the partition's records.
auto stores_partition(const group& replica_group) {
  return [&nodes = replica_group.assignment](node_id each) {
    return nodes.has_replica(each) || std::ranges::count(nodes.joining, each) > 0;
  };
}

}  // namespace

time_point reply_deadline(const node_context& node, message::SubmitBatch::Reader batch,
                          std::size_t bytes) {
  const std::chrono::milliseconds requested{batch.getTimeoutMillis()};
  const auto timeout = requested.count() > 0 ? requested : node.timing.request_timeout;
  // Leave a tenth of the timeout for the reply to reach the client.
  return node.ports.clock->now() + timeout * 9 / 10 + transfer_time(bytes);
}

rejection disk_full_rejection(std::string_view disks, bool deletes_work) {
  return {message::Reason::DISK_FULL,
          "no space left on " + std::string{disks} +
              (deletes_work ? ", free some space: reads and deletes still work"
                            : ", not even for deletes: free some space. Reads still work")};
}

/// The state of one batch during its execution.
struct request_executor::batch_context {
  message::SubmitBatch::Reader requests;
  const execute_options& options;
  tracking_view view;
  /// The session token: a replica that has these entries can give the same replies.
  crdt::version_vector token;
  executed_batch result;
  /// Has no limit on the replies to a batch, because check_batch() limits those of all batches.
  request_runner runner;
  std::optional<rejection> reject_all = {};
  const rejection* refusal = nullptr;  ///< The reason to reject the current request, if fresh.
  bool repeated = false;               ///< True if a reply was taken from an earlier attempt.

  session_id session() const { return {requests.getSession()}; }
};

/// Holds the time still while the clock is set back by a small amount, so that expired records stay
/// expired. Accepts a larger step, because the earlier time was then wrong.
void request_executor::advance_time() {
  const auto wall_ms = node_.cluster_time_ms();
  if (now_ms_ <= wall_ms || now_ms_ - wall_ms > clock_skew_max_ms) now_ms_ = wall_ms;
}

executed_batch request_executor::execute(request_slice& slice, const execute_options& options,
                                         const crdt::version_vector& stable) {
  advance_time();
  const auto requests = slice.batch();
  const auto& from = slice.client();
  auto client_vector = text_of(requests.getMinVector());
  batch_context batch{
      requests,
      options,
      {store_, now_ms_, group_},
      crdt::version_vector::decode(client_vector).value_or(crdt::version_vector{}),
      {.client = from.node, .required = options.required},
      {node_, group_.service, handler_times_, {group_.limits.request_bytes, options.read_only}}};
  batch.reject_all = check_batch(batch);
  if (!batch.reject_all)
    batch.runner.marker_reason = marker_reason(store_.records().get(restore_marker_key).value);

  // executed_requests assumes that the entry of a request is newer than the request's first
  // attempt. Advance the clock to make that true, and drop the outcomes that the client has
  // received.
  store_.clock().observe({requests.getFirstSentAt()});
  store_.requests().advance(batch.session(), {requests.getFirstPending()});

  auto& result = batch.result;
  auto replies = execute_requests(batch, slice);
  if (replies.empty()) return result;

  // A replica that has a new entry of this batch also has all that the batch has read, because
  // entries are applied in causal order. Without a new entry, the token must name what was read.
  if (!result.read_index.is_none() && (result.written.none() || batch.repeated))
    batch.token.merge(store_.vector_through(result.read_index));
  if (!result.written.none()) {
    result.write_index = store_.latest_index();
    result.written_at = node_.ports.clock->now();
  }

  // For the same reason, a reply that waits for a majority to store a new entry need not also wait
  // for the versions that the batch has read.
  if (!result.written.none() && !batch.repeated && options.required.level != acknowledgement::async)
    result.read_index = {};

  encode_result(batch, std::move(replies), from, stable);
  return result;
}

/// Executes the requests of `slice`, and returns the replies that the client still needs.
std::vector<request_reply> request_executor::execute_requests(batch_context& batch,
                                                              request_slice& slice) {
  const auto& list = slice.requests();
  std::vector<request_reply> replies;
  replies.reserve(list.size());
  while (const auto next = slice.next()) {
    const auto i = next->position;
    batch.refusal = batch.reject_all ? &*batch.reject_all : next->refusal;
    prefetch_records(store_.records(), list, i);

    auto& reply = replies.emplace_back();
    reply.sequence = {list[i].getSequence()};
    const auto entry = execute_once(batch, list[i], reply);
    batch.runner.replied_bytes += reply.body.size();
    if (reply.sequence.is_none()) replies.pop_back();

    // Add the entry to the token, and note it as the one that the reply waits for. A repeated reply
    // may name an older entry, which must not replace a newer one of the same origin.
    batch.token.advance_to(entry);
    auto& written = batch.result.written;
    if (!entry.none() && (entry.origin != written.origin || entry > written)) written = entry;
  }
  return replies;
}

/// Turns `replies` into the frames of `batch.result`, with the session token in their header.
void request_executor::encode_result(batch_context& batch, std::vector<request_reply> replies,
                                     const sender& from, const crdt::version_vector& stable) {
  auto& result = batch.result;
  const auto& options = batch.options;
  std::string token;
  if (const auto unstable = batch.token.difference(stable); !unstable.empty())
    unstable.encode(token);
  reply_batch_header header{batch.session(), {}, options.staleness, token};

  // A client that counts its own quorum relies on the WriteAcks that replicas send for new entries.
  // None will come for the old entry of a repeated reply, so the node counts those copies itself.
  if (batch.repeated) result.required.counted_by_client = false;
  if (result.required.counted_by_client && !result.written.none())
    header.awaited = {group_.required_acks(options.required.level), result.written.origin.value,
                      result.written.number};

  // The epoch tells a coordinating client under which assignment the acknowledgements count.
  result.replies = encode_replies({node_.id, replica_key(group_.service.name(), group_.partition)},
                                  from, {group_.assignment.version}, header, std::move(replies),
                                  group_.limits.frame_bytes / 4);
  node_.memory->track_replies(result.replies);
  for (const auto& each : result.replies) result.bytes += each.size();
  produced_reply_bytes_ += result.bytes;
}

/// Returns the reason to reject all fresh requests of `batch`, or nullopt.
std::optional<rejection> request_executor::check_batch(const batch_context& batch) const {
  if (batch.options.reject_all) return batch.options.reject_all;
  if (batch.requests.getMinIndex() != 0)
    return rejection{message::Reason::MALFORMED,
                     "after: this service has no numeric log index; send the Understudy-Index "
                     "header of an earlier reply"};

  // Each reply that waits for its quorum holds memory.
  if (produced_reply_bytes_ - batch.options.released_reply_bytes >
      group_.limits.pending_request_bytes)
    return rejection{message::Reason::OVERLOADED,
                     "too many replies are waiting for the disk, try again"};
  return std::nullopt;
}

/// Deduplicates the request. Clears `reply.sequence` if the client no longer needs a reply.
crdt::dot request_executor::execute_once(batch_context& batch, const request_reader& request,
                                         request_reply& reply) {
  // A read may run any number of times, so nothing is recorded.
  if (batch.options.read_only) {
    const auto entry = run_handler(batch, request, {}, reply);
    reply.is_final = reply.outcome != message::Outcome::DONE;  // No attempt can have an effect.
    return entry;
  }

  // A retry gets the outcome of the first attempt.
  auto& known = store_.requests();
  switch (known.state_of(batch.session(), reply.sequence, {batch.requests.getFirstSentAt()})) {
    case request_state::acknowledged:
      // The client already has the outcome, and needs no reply.
      reply.sequence = {};
      return {};
    case request_state::executed:
      return repeat_reply(batch, *known.find(batch.session(), reply.sequence), reply);
    case request_state::evicted:
      return reject(reply, {message::Reason::SESSION_EXPIRED,
                            "this replica no longer knows whether the request was executed"});
    case request_state::fresh: break;
  }

  // Record the outcome of a fresh request, unless it is a plain read that may run again.
  const auto entry = execute_fresh(batch, request, reply);
  reply.is_final = reply.outcome == message::Outcome::REJECTED;
  if (reply.is_final || !entry.none() || !is_repeatable(batch.view, request))
    known.record_outcome(batch.session(), reply.sequence,
                         {{reply.outcome, reply.reason, reply.text, reply.body}, entry},
                         store_.clock().last());
  return entry;
}

/// Executes a request that is new to its session, unless its idempotency key shows an earlier run.
crdt::dot request_executor::execute_fresh(batch_context& batch, const request_reader& request,
                                          request_reply& reply) {
  request_metadata idempotency;
  try {
    idempotency.idempotency_key = scoped_idempotency_key(node_, group_.service, request);
  } catch (const inner_rejection& parked) {
    return reject(reply, {parked.reason, parked.what()});
  }
  if (const auto key = idempotency.idempotency_key; key != 0) {
    try {
      idempotency.fingerprint = request_fingerprint(request);
    } catch (...) {
      return reject(reply, rejection_from_exception());
    }

    // The first attempt may have run at any replica. Another request must not reuse its key.
    if (const auto before = store_.requests().find_by_idempotency_key(key)) {
      if (before->fingerprint != idempotency.fingerprint)
        return reject(reply, {message::Reason::MALFORMED, idempotency_conflict_text});
      return repeat_reply(batch, *before, reply);
    }
  }
  return run_handler(batch, request, idempotency, reply);
}

/// Answers with the outcome `before` of an earlier attempt. That attempt may not be durable yet, so
/// the reply waits for its quorum like a new one.
crdt::dot request_executor::repeat_reply(batch_context& batch,
                                         const executed_requests::outcome& before,
                                         request_reply& reply) const {
  const auto& cached = before.reply;
  reply =
      cached.outcome == message::Outcome::REJECTED
          ? request_reply{reply.sequence, cached.outcome, cached.reason, cached.text, cached.body}
          : repeated_reply(reply.sequence, cached.body);
  reply.is_final = cached.outcome == message::Outcome::REJECTED;
  batch.repeated = true;
  if (!reply.is_final) batch.result.read_index = store_.latest_index();
  return before.entry;
}

/// Runs the handler, and turns its changes into an entry. `idempotency` has the key and the
/// fingerprint of the request, if the request has a key.
crdt::dot request_executor::run_handler(batch_context& batch, const request_reader& request,
                                        const request_metadata& idempotency,
                                        request_reply& reply) try {
  const auto& runner = batch.runner;
  if (auto refused = runner.admit(request, batch.refusal))
    return reject(reply, std::move(*refused));
  if (starts_work(request) && !may_start_work_()) return reject(reply, outdated_rejection(node_));

  auto& view = batch.view;
  view.reset();
  auto ran = runner.run(request, view);
  batch.result.read_index = std::max(batch.result.read_index, view.read_index());
  if (ran.error) return reject(reply, std::move(*ran.error));
  if (const auto read = view.check_siblings_were_read(); !read)
    return reject(reply, {message::Reason::UNPROCESSABLE, read.error().text});

  // A request without changes needs no entry, unless it is a write under an idempotency key.
  // Suppose that a DEL finds no record, and a SET follows. Without an entry, another replica would
  // not recognize a retry of the DEL, and would delete the new record.
  const bool needs_entry = request.getIdempotencyKey() != 0 && !is_repeatable(view, request) &&
                           !store_.log().is_full() && !batch.options.read_only;
  if (!view.has_changes() && !needs_entry) {
    reply.body = std::move(ran.reply);
    return {};
  }

  // A write with the acknowledgement level `async` needs only the local disk.
  const bool is_async = batch.options.required.level == acknowledgement::async;
  const auto voters = is_async ? std::span{&node_.id, 1} : std::span{group_.replicas()};
  const auto bytes = view.bytes() + ran.reply.size();
  if (auto refused = runner.admit_write(request, view, ran.reply, bytes,
                                        check_log(batch, request.getType(), bytes),
                                        stores_partition(group_), voters))
    return reject(reply, std::move(*refused));
  if (!view.counts_as_delete() && !backlog_.admits_write(bytes - ran.reply.size()))
    return reject(
        reply,
        {message::Reason::OVERLOADED,
         "the node is overloaded: its disk cannot store further writes in time; retry later"});

  try {
    if (!flat_copy(request.getBody().getAs<capnp::AnyStruct>(), body_)) copy_body(request, body_);
  } catch (...) {  // The request is malformed in a part that the handler did not read.
    return reject(reply, rejection_from_exception());
  }

  // The request is logged for the loss journal, unless the entry would become too large.
  const auto bytes_max = group_.limits.request_bytes;
  const auto holder = share_id::of(request);
  const bool fits =
      body_.size() <= (store_.log().is_full() ? bytes + entry_overhead_bytes : bytes_max - bytes);
  const request_metadata metadata{
      .session = batch.session(),
      .sequence = reply.sequence,
      .type = fits ? request.getType() : 0,
      .body = fits ? std::string_view{body_} : std::string_view{},
      .idempotency_key = idempotency.idempotency_key,
      .fingerprint = idempotency.fingerprint,
      .reply = kept_reply(reply_for_retries(request, ran.reply), holder, key_kind::lasting),
      .owner = holder.number()};

  // Peers with a full disk receive the log up to the last delete, so note its position.
  if (view.has_changes() && view.counts_as_delete()) last_delete_index_ = store_.log().next_index();
  const auto entry = store_.write(view, &metadata);
  reply.body = std::move(ran.reply);
  return entry;
} catch (const rejected&) {  // From request_view::changes(), before the store has changed.
  return reject(reply, rejection_from_exception());
}

/// Returns why the log cannot store the handler's result, or nullopt. `bytes` is the size of the
/// changes and the reply. Deletes may use a reserve on a full disk, because deletes free space.
std::optional<rejection> request_executor::check_log(const batch_context& batch, std::uint64_t type,
                                                     std::size_t bytes) const {
  // A snapshot chunk holds whole hash slots, so a slot must not outgrow the memory for one chunk.
  // The delivery of messages between entities is exempt, because a rejected message would block all
  // later ones in its channel. So are the requests with which an operator sets messages aside.
  const auto& view = batch.view;
  const auto slot_bytes_max = 2 * group_.limits.request_bytes;
  const bool is_exempt = type == capnp::typeId<message::OutboxRequest>() ||
                         type == capnp::typeId<message::OperatorRequest>();
  if (!is_exempt && view.writes_to_slot_above(slot_bytes_max) && view.adds_data())
    return rejection{message::Reason::UNPROCESSABLE,
                     "the records in the hash slot of this key exceed the limit of " +
                         std::to_string(slot_bytes_max) + " bytes; use other keys, or delete some"};

  // The local disk must have the space for the write.
  if (store_.log().is_full()) {
    const bool fits_reserve = store_.has_room(4 * bytes + 2 * entry_overhead_bytes);
    if (!fits_reserve || !view.counts_as_delete())
      return disk_full_rejection("this node's disk", /*deletes_work=*/fits_reserve);
  }

  // Enough peers must be able to store the write too. The replication pattern has decided that.
  if (!batch.options.reject_writes) return std::nullopt;
  return view.counts_as_delete() ? batch.options.reject_deletes : batch.options.reject_writes;
}

periodic_task_result request_executor::run_periodic_task(const service::periodic_task& task,
                                                         std::vector<crdt::peer_horizon> peers) {
  advance_time();
  const auto agreed_ms = node_.majority_time_ms();
  if (!agreed_ms) return {};

  tracking_view view{store_, std::min(now_ms_, *agreed_ms), group_};
  view.await_renewals(std::move(peers));
  const auto bytes_max = group_.limits.request_bytes;
  auto ran = understudy::execute(group_.service, task, view, node_, bytes_max);
  if (ran.error) return ran;
  if (const auto read = view.check_siblings_were_read(); !read)
    return {.error = rejection{message::Reason::FAILED, read.error().text}};
  // A `clear` adds the resets of all counters to the changes that the handler has made.
  if (view.bytes() > bytes_max)
    return {.error =
                rejection{message::Reason::FAILED, too_large_message(view.bytes(), bytes_max)}};

  // Under pressure, skip this run. The task comes again after its interval.
  if (check_room(node_, view, /*request_type=*/0, stores_partition(group_), {&node_.id, 1}))
    return {};
  if (!view.counts_as_delete() && !backlog_.admits_write(view.bytes())) return {};
  if (view.has_changes() && store_.log().is_full()) return {};
  if (view.has_changes()) (void)store_.write(view, nullptr);
  return ran;
}

}  // namespace understudy::multi_writer
