#include "actors/leader_follower/requests/request_batch.hpp"

#include "actors/replica/client_messages.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <capnp/any.h>
#include <xxhash.h>

#include <algorithm>

namespace us {

namespace {

constexpr std::uint64_t sessions_per_batch_max = 0xffff;
constexpr request_sequence reply_of_name{1};

/// Where in its name's session stands what was asked, so that another request under the same name
/// is told from a repeated one.
request_sequence place_of_content(message::Request::Reader request) try {
  const auto words = request.getBody().getAs<capnp::AnyStruct>().canonicalize();
  const auto bytes = words.asBytes();
  return {XXH3_64bits_withSeed(bytes.begin(), bytes.size(), request.getType()) | 2};
} catch (const kj::Exception&) {
  return {2};  // its handler has read less of it than there is
}

}  // namespace

gated_reply request_batch::execute(message::SubmitBatch::Reader batch, const sender& from, us::epoch epoch,
                          log_index next, batch_limits limits,
                          const std::function<log_index()>& end_entry) {
  const session_id session{batch.getSession()};
  const request_sequence first_open{batch.getFirstOpen()};
  auto requests = batch.getRequests();
  std::vector<reply_type> replies;
  replies.reserve(requests.size());
  const auto outcomes_before = outcomes_added_;
  const auto when = when_of(batch, group_.acknowledge.when);
  limits.only_reads = batch.getOnlyReads();
  const bool known = ahead_.knows(session);
  const auto replied_below = ahead_.first_open(session);
  for (auto request : requests) {
    const request_sequence sequence{request.getSequence()};
    if (!known)
      replies.push_back(
          {sequence, message::Outcome::REJECTED, message::Reason::SESSION_EXPIRED, {}, {}});
    else if (sequence < replied_below && !mutant(bug::late_request_executed))
      probe(rare::came_late);  // its client has the answer
    else {
      const auto before = bytes_;
      replies.push_back(execute_one(session, request, next, limits, when));
      limits.room -= std::min(limits.room, bytes_ - before);
      limits.reserve_bytes -= std::min(limits.reserve_bytes, bytes_ - before);
      limits.reply_bytes -= std::min(limits.reply_bytes, replies.back().bytes().size());
      if (bytes_ >= limits.entry_bytes) next = end_entry();
    }
  }
  if (known && outcomes_added_ > outcomes_before && first_open > replied_below)
    ahead_.add(session_mark{session, first_open}, next);
  // What these requests have seen must be committed before they are answered. A refusal depends on
  // no record, unless the handler itself refused.
  const bool saw = std::any_of(replies.begin(), replies.end(), [](const reply_type& a) {
    return a.outcome == message::Outcome::DONE || a.reason == message::Reason::FAILED;
  });
  const auto gate = saw ? gate_of(replies, next) : log_index{};
  const bool writes =
      std::any_of(replies.begin(), replies.end(), [](auto& a) { return a.held != nullptr; });
  // What is only read is there for every follower already, or waits for its own write's answer.
  const auto gated = when == acknowledgement::all && !writes ? acknowledgement::quorum : when;
  return {gate, 0, from.where(),
          encode_replies({node_.id, group_.replica}, from, epoch, {session, gate, {}}, replies,
                         group_.limits.entry_bytes),
          gated};
}

log_index request_batch::gate_of(const std::vector<reply_type>& replies, log_index next) const {
  auto seen = std::max(ahead_.commit(), log_index{1});  // never nothing: leaders have a first entry
  for (const auto& a : replies) {
    const bool executed =
        a.outcome == message::Outcome::DONE || a.reason == message::Reason::FAILED;
    if (executed && !a.needs) return empty() ? next.previous() : next;
    if (executed) seen = std::max(seen, *a.needs);
  }
  return seen;
}

request_batch::reply_type request_batch::execute_one(session_id session, message::Request::Reader request, log_index next,
                               const batch_limits& limits, acknowledgement when) {
  const request_sequence sequence{request.getSequence()};
  const auto* reply = mutant(bug::retry_executed) ? nullptr : ahead_.find(session, sequence);
  if (reply != nullptr)
    probe(ahead_.committed_reply(session, sequence) ? rare::retry_deduplicated
                                                    : rare::retry_before_commit);
  if (reply != nullptr)
    return {sequence, message::Outcome::DONE, message::Reason::NONE, {}, {}, reply};
  const auto* rejected =
      mutant(bug::rejected_duplicate_executed) ? nullptr : ahead_.rejected().find(session, sequence);
  if (rejected != nullptr)
    return {sequence, message::Outcome::REJECTED, rejected->reason, rejected->text, {}};
  if (request.getOnce() != 0)
    if (auto before = executed_before(session, request)) return *before;
  if (limits.stopping)
    return {sequence, message::Outcome::REDIRECTED, message::Reason::STOPPING, {}, {}};
  if (limits.overloaded())
    return reject(
        session, sequence,
        {message::Reason::OVERLOADED, "too many requests wait for their commit, try again"});
  if (limits.reply_bytes == 0)
    return reject(session, sequence, {message::Reason::OVERLOADED, replies_too_large_text});
  return run(session, request, next, limits, when);
}

std::optional<request_batch::reply_type> request_batch::executed_before(session_id session,
                                                  message::Request::Reader request) {
  const auto name = session_of_name(request.getOnce());
  const auto* reply = ahead_.find(name, reply_of_name);
  if (reply == nullptr) return std::nullopt;
  const request_sequence sequence{request.getSequence()};
  if (ahead_.find(name, place_of_content(request)) == nullptr)
    return reject(session, sequence, {message::Reason::MALFORMED, other_of_that_name});
  return reply_type{sequence, message::Outcome::DONE, message::Reason::NONE, {}, {}, reply};
}

/// As the only outcome of its name's session, which begins with it.
void request_batch::remember(message::Request::Reader request, const std::string& reply, log_index next) {
  const auto name = session_of_name(request.getOnce());
  ahead_.add(session_mark{name, reply_of_name}, next);
  ahead_.add(request_outcome{name, reply_of_name, reply}, next);
  ahead_.add(request_outcome{name, place_of_content(request), {}}, next);
  bytes_ += reply.size();
}

request_batch::reply_type request_batch::reject(session_id session, request_sequence sequence, rejection cause) {
  ahead_.rejected().add(session, sequence, cause);
  return {sequence, message::Outcome::REJECTED, cause.reason, std::move(cause.text), {}};
}

request_batch::reply_type request_batch::run(session_id session, message::Request::Reader request, log_index next,
                       const batch_limits& limits, acknowledgement when) {
  const request_sequence sequence{request.getSequence()};
  transaction view{ahead_, now_ms(), group_.partition};
  auto ended = us::execute(group_.service, request, view, *node_.ports.busy_heartbeat, limits.request_bytes);
  if (ended.error) return reject(session, sequence, std::move(*ended.error));
  if (limits.only_reads && (view.changed() || !view.reads_only()))
    return reject(session, sequence, {message::Reason::NOT_A_READ, not_a_read});
  const bool conditional = request.getRecordsWere() != 0 && view.changed();
  const auto records = conditional ? view.changed_records() : transaction::digests{};
  if (conditional && records.before != request.getRecordsWere())
    return reject(session, sequence,
                  {message::Reason::CHANGED, "a record that it changes was written since"});
  auto& bytes = ended.reply;
  std::optional<small_message_builder> body;  // for the loss journal
  if (when == acknowledgement::async && view.changed()) try {
      body.emplace().getRoot<capnp::AnyPointer>().set(request.getBody());
    } catch (...) {
      // It is malformed where its handler did not look.
      return reject(session, sequence, rejection_from_exception());
    }
  const auto body_bytes = body ? size_in_bytes(*body) : 0;
  const auto whole = view.bytes() + bytes.size() + body_bytes;
  if (whole > limits.request_bytes)
    return reject(session, sequence,
                  {message::Reason::FAILED, outcome_too_long(whole, limits.request_bytes)});
  // What changed nothing this time might if it is executed once more, by a retry that is under way
  // while its client takes this answer. So its outcome is kept too, unless it only reads.
  const bool kept = request.getRemember() && !limits.disk_full;
  const bool repeatable =
      !view.changed() && !kept && (view.reads_only() || mutant(bug::no_op_outcome_not_logged));
  if (repeatable)
    return {sequence,   message::Outcome::DONE, message::Reason::NONE,
            {},         std::move(bytes),       nullptr,
            view.seen()};
  // What only takes records away has a reserve, as it is how people get space. Writes without
  // effect, like polls for a lock, must leave enough of it.
  const bool frees =
      view.only_erases() && whole < limits.reserve_bytes && (view.changed() || limits.much_reserve);
  if (limits.disk_full && !frees)
    return reject(session, sequence,
                  {message::Reason::DISK_FULL,
                   "no space left on the leader's disk, free some: reads and deletes go on"});
  if (!view.changed()) probe(rare::no_op_outcome_logged);
  const auto changes = keep(view.take(), next);
  if (body) {
    bytes_ += body_bytes;
    ahead_.add({outcomes(), changes.first, changes.second, request.getType()}, *body, next);
  }
  bytes_ += bytes.size();
  const auto* held = ahead_.add(request_outcome{session, sequence, std::move(bytes)}, next);
  ++outcomes_added_;
  if (request.getOnce() != 0) remember(request, *held, next);
  return {sequence, message::Outcome::DONE, message::Reason::NONE, {}, {}, held, {}, records.after};
}

std::size_t request_batch::outcomes() const {
  return empty() ? 0 : ahead_.being_made()->outcomes.size();
}

std::pair<std::size_t, std::size_t> request_batch::keep(std::vector<change> changes, log_index next) {
  const auto before = empty() ? 0 : ahead_.being_made()->changes.size();
  for (auto& c : changes) {
    bytes_ += c.key.size() + c.value.size() + 32;
    ahead_.add(std::move(c), next);
  }
  return {before, before + changes.size()};
}

gated_reply request_batch::open_session(message::OpenSession::Reader request, const sender& from,
                               us::epoch epoch, log_index next) {
  // Unique among committed sessions: no two committed entries share an index. A turn that opens
  // more than fit below the index has their clients ask again.
  if (sessions_opened_ == sessions_per_batch_max) return {};
  const session_id session{(next.value << 16) | ++sessions_opened_};
  ahead_.add(session_mark{session, {1}}, next);
  auto reply_frame = opened_session({node_.id, group_.replica}, from, epoch, request.getNonce(), session);
  // Whatever the mode: a session that were lost would take its requests' identities along.
  return {next, 0, from.where(), {std::move(reply_frame)}, acknowledgement::quorum};
}

periodic_task_result request_batch::run_periodic_task(const service::periodic_task& work, log_index next,
                             const batch_limits& limits) {
  transaction view{ahead_, now_ms(), group_.partition};
  auto ended = us::execute(work, view, *node_.ports.busy_heartbeat);
  if (ended.error) return ended;
  if (view.bytes() > limits.request_bytes)
    return {false,
            rejection{message::Reason::FAILED, outcome_too_long(view.bytes(), limits.request_bytes)}};
  keep(view.take(), next);
  return ended;
}

const entry_content& request_batch::take() {
  bytes_ = 0;
  sessions_opened_ = 0;
  return ahead_.close(now_ms(), node_.id);
}

}  // namespace us
