#include "actors/multi_writer/request_executor.hpp"

#include "actors/multi_writer/request_metadata.hpp"
#include "actors/multi_writer/tracking_view.hpp"
#include "actors/replica/client_messages.hpp"
#include "actors/replica/replies.hpp"
#include "messages/flat_copy.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/execute.hpp"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace understudy::multi_writer {

namespace {

using request_state = executed_requests::request_state;

/// Returns the entry that a refused request makes: none.
crdt::dot reject(request_reply& reply, rejection reason) {
  reply.outcome = message::Outcome::REJECTED;
  reply.reason = reason.reason;
  reply.text = std::move(reason.text);
  return {};
}

/// In place of what `into` has.
void copy_body(message::Request::Reader request, std::string& into) {
  into.clear();
  in_place_builder body{into, request.getBody().targetSize().wordCount + 1};
  body.getRoot<capnp::AnyPointer>().set(request.getBody());
  body.finish();
}

/// `here`: on this disk. `reserve`: there is room for what only takes records away.
std::string no_space_text(bool here, bool reserve) {
  return std::string{"no space left on "} +
         (here ? "this node's disk" : "the disks of too many nodes") +
         (reserve ? ", free some space: reads and deletes still work"
                  : ", not even for deletes: free some space. Reads still work");
}

/// Stands for an entry where only equality counts; 0: none.
std::uint64_t entry_token(const crdt::dot& entry) {
  constexpr std::uint64_t spread = 0x9e3779b97f4a7c15;
  return entry.none() ? 0 : entry.origin.value ^ (entry.number * spread);
}

/// Tells requests apart that come under one name, however their bytes lie.
std::uint64_t request_fingerprint(message::Request::Reader request) {
  std::string bytes;
  copy_body(request, bytes);
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), request.getType());
}

/// Whether executing that request once more would do no harm. `view`: as its handler left it.
bool is_repeatable(const tracking_view& view, const message::Request::Reader& request) {
  return !view.has_changes() && view.is_read_only() &&
         (!request.getCacheReply() || mutant(bug::pipelined_read_not_logged));
}

using request_list = capnp::List<message::Request>::Reader;
constexpr unsigned prefetch_window = 32;

/// Has the records fetched that the next requests will read, from `first` on: one after another
/// would wait for memory. More at once would not stay in the fastest.
void prefetch_records(const group& replica_group, const store& local_store, request_list requests,
                      unsigned first) {
  constexpr unsigned many = 8;
  const auto last = std::min(first + prefetch_window, requests.size());
  if (last - first < many) return;
  std::vector<std::uint64_t> all;
  all.reserve(last - first);
  for (auto i = first; i < last; ++i) {
    const auto request = requests[i];
    if (request.getKeyHash() != 0) {
      all.push_back(request.getKeyHash());
      continue;
    }
    const auto* type = replica_group.service.find(request.getType());
    if (type == nullptr || !type->keys_of) continue;
    try {
      for (const auto& key : type->keys_of(request.getBody()).keys) all.push_back(key_hash(key));
    } catch (...) {  // malformed: its handler will say so
    }
  }
  local_store.records().prefetch(all);
}

/// The last request of that batch that has an entry here, also of those that were answered and are
/// left out now; 0: none has.
request_sequence last_executed(const store& local_store, message::SubmitBatch::Reader batch) {
  const session_id session{batch.getSession()};
  const auto requests = batch.getRequests();
  request_sequence last;
  if (requests.size() == 0) return last;
  const request_sequence end{
      std::max(batch.getLastSequence(), requests[requests.size() - 1].getSequence())};
  auto next = local_store.requests().first_executed_from(session, {requests[0].getSequence()});
  for (; next && *next > last && *next <= end;
       next = local_store.requests().first_executed_from(session, last.next()))
    last = *next;
  return last;
}

}  // namespace

/// A batch while it is executed.
struct request_executor::batch_context {
  message::SubmitBatch::Reader batch;
  session_id session;
  acknowledgement ack_level;
  tracking_view view;
  crdt::version_vector context;               ///< whoever has this can give the same answers
  std::optional<rejection> reject_with = {};  ///< See execute_options::reject_with.
  request_sequence last_executed = {};  ///< this one was executed: earlier ones must not write now
  log_index required_index = {};        ///< has to be on a disk before the answers are told
};

request_executor::request_executor(node_actor& self, const group& replica_group, store& local_store,
                                   anti_entropy& peers)
    : self_(self), group_(replica_group), store_(local_store), anti_entropy_(peers) {}

/// The records' time. It waits for clocks that are set back a little, so that what has expired
/// stays so. Clocks that were wrong by more are believed once they are right: time would stand
/// still.
std::int64_t request_executor::now_ms() const {
  const auto date = self_.node().cluster_time_ms();
  return now_ms_ > date && now_ms_ - date <= clock_skew_max_ms ? now_ms_ : date;
}

void request_executor::open_session(message::OpenSession::Reader request, const sender& from) {
  (void)self_.send_frame<message::SessionOpened>(
      from.reply_address(), {},
      [&](message::SessionOpened::Builder opened) {
        opened.setNonce(request.getNonce());
        opened.setSession(self_.node().ports.random->next() | 1);
        opened.setHlcTimestamp(store_.latest_timestamp().value + 1);
      },
      8);
}

namespace {

/// Encodes the part of `context` that exceeds `stable`. Returns an empty string if there is none.
std::string encode_unstable_part(const crdt::version_vector& context,
                                 const crdt::version_vector& stable) {
  std::string encoded;
  if (const auto part = context.difference(stable); !part.empty()) part.encode(encoded);
  return encoded;
}

rejection missing_client_writes() {
  return {message::Reason::UNREACHABLE,
          "no reachable replica has all writes that this client has seen"};
}

/// Returns true if `written` names a write that `latest` does not already cover.
bool is_later_write(const crdt::dot& written, const crdt::dot& latest) {
  return !written.none() && (written.origin != latest.origin || written.number > latest.number);
}

}  // namespace

void request_executor::execute(message::SubmitBatch::Reader batch, std::size_t bytes,
                               const sender& from, const execute_options& options) {
  now_ms_ = now_ms();
  const session_id session{batch.getSession()};
  const crdt::hlc_timestamp first_sent_at{batch.getFirstSentAt()};
  const bool reads = batch.getReads() != message::ReadMode::LEADER;
  store_.observe_timestamp(first_sent_at);
  if (!reads) store_.requests().advance(session, {batch.getFirstPending()});
  const auto batch_requests = batch.getRequests();
  std::vector<request_reply> replies;
  replies.reserve(batch_requests.size());
  pending_reply pending{.to = from.reply_address(),
                        .frames = {},
                        .ack_level = acknowledgement_of(batch, group_.acknowledge),
                        .deadline = reply_deadline(batch, bytes)};
  auto known = text_of(batch.getMinVector());
  batch_context batch_state{batch,
                            session,
                            pending.ack_level,
                            {store_, now_ms_, group_},
                            crdt::version_vector::decode(known).value_or(crdt::version_vector{}),
                            options.reject_with};
  const bool counts = batch.getExecutor() != 0;  // its client counts the disks of all owners
  bool all_logged = counts;
  if (!batch_state.reject_with && !store_.records().applied().covers(batch_state.context))
    batch_state.reject_with = missing_client_writes();
  if (group_.strict && !reads) batch_state.last_executed = last_executed(store_, batch);
  for (unsigned i = 0; i < batch_requests.size(); ++i) {
    if (i % prefetch_window == 0 && !options.entries_only)
      prefetch_records(group_, store_, batch_requests, i);
    const auto request = batch_requests[i];
    const request_sequence sequence{request.getSequence()};
    const auto before =
        reads ? request_state::fresh : store_.requests().state_of(session, sequence, first_sent_at);
    if (before == request_state::acknowledged) continue;
    if (options.entries_only &&
        store_.requests().first_executed_from(session, sequence) != sequence)
      continue;
    auto& reply = replies.emplace_back();
    reply.sequence = sequence;
    const auto written = reads ? read_one(batch_state, request, options.quorum_confirmed, reply)
                               : execute_one(batch_state, request, before, reply);
    batch_state.context.advance_to(written);  // whoever has it has all that its handler had seen
    if (is_later_write(written, pending.written)) pending.written = written;
    // Not those that were known by their name: other owners look for an entry of this request.
    const bool logged =
        counts && store_.requests().first_executed_from(session, sequence) == sequence;
    all_logged = all_logged && logged;
    reply.entry = logged ? entry_token(written) : 0;
  }
  pending.required_index = batch_state.required_index;
  if (replies.empty()) return;
  const auto context = encode_unstable_part(batch_state.context, anti_entropy_.stable_vector());
  // What was asked of a majority is as new as its question.
  const auto age = !reads                     ? std::nullopt
                   : options.quorum_confirmed ? duration{0}
                                              : anti_entropy_.staleness();
  const auto disks = counts ? group_.required_acks(pending.ack_level) : 0;
  pending.frames =
      encode_replies({self_.node().id, self_.key()}, from, {}, {session, {}, age, context, disks},
                     replies, group_.limits.frame_bytes / 4);
  if (counts && !options.entries_only)
    batch_ack_level_ = std::max(batch_ack_level_, pending.ack_level);
  pending.counted = all_logged;
  if (all_logged)
    pending.ack_level = acknowledgement::async;  // the others tell of their disks themselves
  const bool of_this_disk = pending.written.none() ? !options.quorum_confirmed
                                                   : pending.ack_level == acknowledgement::async;
  pending.needs_majority = group_.strict && !of_this_disk;
  defer_reply(std::move(pending));
}

crdt::dot request_executor::execute_one(batch_context& batch_state, const request_reader& request,
                                        request_state before, request_reply& reply) {
  auto& known = store_.requests();
  if (before == request_state::executed)
    return repeat_reply(batch_state, *known.find(batch_state.session, reply.sequence), reply);
  if (before == request_state::evicted)
    return reject(reply, {message::Reason::SESSION_EXPIRED,
                          "this replica no longer knows whether the request was executed"});
  const auto idempotency_key = request.getIdempotencyKey();
  std::uint64_t fingerprint = 0;
  if (idempotency_key != 0) try {
      fingerprint = request_fingerprint(request);
    } catch (...) {
      return reject(reply, rejection_from_exception());
    }
  if (const auto* named =
          idempotency_key == 0 ? nullptr : known.find_by_idempotency_key(idempotency_key)) {
    if (named->fingerprint == fingerprint) return repeat_reply(batch_state, *named, reply);
    return reject(reply, {message::Reason::MALFORMED, idempotency_conflict_text});
  }
  // A refusal for want of other owners is no answer for a client that has asked more than once.
  if (batch_state.reject_with) return reject(reply, *batch_state.reject_with);
  const bool passed =
      reply.sequence < batch_state.last_executed && !mutant(bug::overtaken_request_executed);
  const auto written = run_handler(batch_state, request,
                                   !batch_state.batch.getReadOnly() && !passed, fingerprint, reply);
  // A read that was to be remembered would show what the requests after it have written.
  if (passed && (reply.reason == message::Reason::NOT_READ_ONLY || request.getCacheReply()))
    reply = {reply.sequence,
             message::Outcome::UNKNOWN,
             message::Reason::UNREACHABLE,
             "another replica executed later requests of the session, and the reply to this "
             "request was lost",
             {}};
  if (!written.none() && logs_reply_of(request)) return written;
  // What the service refused stays refused: a copy that comes late must not be executed after all.
  if (reply.outcome != message::Outcome::DONE || !is_repeatable(batch_state.view, request))
    known.record_outcome(
        batch_state.session, reply.sequence,
        {std::make_shared<const reply_cache::cached_reply>(
             reply_cache::cached_reply{reply.outcome, reply.reason, reply.text, reply.body}),
         written},
        store_.latest_timestamp());
  return written;
}

/// Answers as before. What was done then may not be on the disks yet.
crdt::dot request_executor::repeat_reply(batch_context& batch_state,
                                         const executed_requests::outcome& before,
                                         request_reply& reply) const {
  const auto& pending = *before.reply;
  reply = {reply.sequence, pending.outcome, pending.reason, pending.text, pending.body};
  batch_state.required_index = store_.latest_index();
  return before.entry;
}

crdt::dot request_executor::read_one(batch_context& batch_state, const request_reader& request,
                                     bool quorum_confirmed, request_reply& reply) {
  if (batch_state.reject_with) return reject(reply, *batch_state.reject_with);
  if (batch_state.batch.getMinIndex() != 0)
    return reject(
        reply, {message::Reason::MALFORMED,
                "after: this service has no numeric log index; send the Understudy-Index header of "
                "an earlier reply"});
  const duration bound = std::chrono::microseconds{batch_state.batch.getStalenessMicros()};
  const auto age = anti_entropy_.staleness();
  if (batch_state.batch.getReads() != message::ReadMode::LOCAL && !quorum_confirmed &&
      (!age || *age > bound))
    return reject(
        reply, {message::Reason::UNREACHABLE,
                "this replica may be staler than the read allows: it has not synchronized with all "
                "peers within the staleness bound"});
  return run_handler(batch_state, request, false, 0, reply);
}

crdt::dot request_executor::run_handler(batch_context& batch_state, const request_reader& request,
                                        bool may_write, std::uint64_t fingerprint,
                                        request_reply& reply) {
  if (pending_bytes_ > group_.limits.pending_request_bytes)
    return reject(reply, {message::Reason::OVERLOADED,
                          "too many replies are waiting for the disk, try again"});
  auto& view = batch_state.view;
  view.reset();
  const auto bytes_max = group_.limits.request_bytes();
  auto ran = understudy::execute(group_.service, request, view, *self_.node().ports.busy_heartbeat,
                                 bytes_max);
  if (ran.error) {
    batch_state.required_index = std::max(batch_state.required_index, view.read_index());
    return reject(reply, *ran.error);
  }
  if (!may_write && (view.has_changes() || !view.is_read_only()))
    return reject(reply, {message::Reason::NOT_READ_ONLY, not_a_read_text});
  const auto bytes = view.bytes() + ran.reply.size();
  if (bytes > bytes_max)
    return reject(reply, {message::Reason::FAILED, too_large_message(bytes, bytes_max)});
  const bool full = store_.log().is_full() || (group_.strict && anti_entropy_.quorum_disks_full());
  constexpr std::size_t head = 4096;  // of an entry: what it notes beside keys and reply
  const bool erases = view.has_changes() && view.only_erases();
  if (full && view.has_changes()) {
    // What only takes records away has a reserve, as it is how people get space.
    const bool reserve = store_.has_room(4 * bytes + 2 * head) &&
                         !(group_.strict && anti_entropy_.quorum_reserves_exhausted());
    if (!erases || !reserve)
      return reject(reply,
                    {message::Reason::DISK_FULL, no_space_text(store_.log().is_full(), reserve)});
  }
  // Another replica may be asked for it. So it gets an entry even if it has changed nothing: a DEL
  // that found no record would otherwise be executed there again, after the SET that followed it.
  const bool needs_entry = !is_repeatable(view, request) && logs_reply_of(request) && may_write &&
                           !full && !mutant(bug::no_op_write_not_logged);
  crdt::dot written;
  if (view.has_changes() || needs_entry) {
    try {
      if (!flat_copy(request.getBody().getAs<capnp::AnyStruct>(), body_)) copy_body(request, body_);
    } catch (...) {  // it is malformed where its handler did not look
      return reject(reply, rejection_from_exception());
    }
    batch_state.required_index = store_.next_index();
    const auto metadata = make_metadata(batch_state, request, ran.reply, fingerprint,
                                        full ? bytes + head : bytes_max - bytes);
    written = store_.write(view, &metadata);
    if (erases) anti_entropy_.allow_on_full_disks(batch_state.required_index);
  } else {
    batch_state.required_index = std::max(batch_state.required_index, view.read_index());
    batch_state.context.merge(view.read_context());
  }
  reply.body = std::move(ran.reply);
  return written;
}

/// Whether the entry of such a request has its answer: another replica may be asked for it.
bool request_executor::logs_reply_of(const request_reader& request) const {
  return group_.strict || request.getIdempotencyKey() != 0;
}

/// The request itself, for the loss journal, is left out where it has more than `bytes_max`: the
/// entry would fit into no message.
request_metadata request_executor::make_metadata(const batch_context& batch_state,
                                                 const request_reader& request,
                                                 const std::string& reply,
                                                 std::uint64_t fingerprint,
                                                 std::size_t bytes_max) const {
  const bool fits = body_.size() <= bytes_max;
  request_metadata metadata{
      batch_state.session,
      {request.getSequence()},
      fits ? request.getType() : 0,
      fits ? std::string_view{body_} : std::string_view{},
      request_metadata::reply_info{{batch_state.batch.getFirstPending()},
                                   reply,
                                   batch_state.ack_level == acknowledgement::async,
                                   request.getIdempotencyKey(),
                                   fingerprint}};
  if (!logs_reply_of(request)) metadata.reply.reset();
  return metadata;
}

bool request_executor::run_periodic_task(const service::periodic_task& task) {
  now_ms_ = now_ms();
  tracking_view view{store_, now_ms_, group_};
  auto ran = understudy::execute(task, view, *self_.node().ports.busy_heartbeat);
  const auto bytes_max = group_.limits.request_bytes();
  if (!ran.error && view.bytes() > bytes_max)
    ran.error = rejection{message::Reason::FAILED, too_large_message(view.bytes(), bytes_max)};
  if (ran.error) {
    self_.node().ports.log->write(severity::warning, "periodic_task_failed",
                                  {{"service", group_.name()}, {"reason", ran.error->text}});
    return false;
  }
  if (view.has_changes() && !store_.log().is_full()) (void)store_.write(view, nullptr);
  return ran.has_more;
}

}  // namespace understudy::multi_writer
