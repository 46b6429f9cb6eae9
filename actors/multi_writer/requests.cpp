#include "actors/multi_writer/requests.hpp"

#include "actors/multi_writer/notes.hpp"
#include "actors/multi_writer/watched_view.hpp"
#include "actors/replica/replies.hpp"
#include "actors/replica/client_messages.hpp"
#include "messages/flat_copy.hpp"
#include "messages/text.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/execute.hpp"

#include <xxhash.h>

#include <algorithm>
#include <utility>

namespace us::multi_writer {

namespace {

using standing = known_requests::standing;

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
         (reserve ? ", free some: reads and deletes go on"
                  : ", not even for deletes: free some. Reads go on");
}

/// Stands for an entry where only equality counts; 0: none.
std::uint64_t number_of(const crdt::dot& entry) {
  constexpr std::uint64_t spread = 0x9e3779b97f4a7c15;
  return entry.none() ? 0 : entry.origin.value ^ (entry.number * spread);
}

/// Tells requests apart that come under one name, however their bytes lie.
std::uint64_t mark_of(message::Request::Reader request) {
  std::string bytes;
  copy_body(request, bytes);
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), request.getType());
}

/// Whether executing that request once more would do no harm. `view`: as its handler left it.
bool repeatable(const watched_view& view, const message::Request::Reader& request) {
  return !view.has_changes() && view.reads_only() &&
         (!request.getRemember() || mutant(bug::pipelined_read_forgotten));
}

using request_list = capnp::List<message::Request>::Reader;
constexpr unsigned expected_at_once = 32;

/// Has the records fetched that the next requests will read, from `first` on: one after another
/// would wait for memory. More at once would not stay in the fastest.
void expect_records(const group& of, const store& own, request_list requests, unsigned first) {
  constexpr unsigned many = 8;
  const auto last = std::min(first + expected_at_once, requests.size());
  if (last - first < many) return;
  std::vector<std::uint64_t> all;
  all.reserve(last - first);
  for (auto i = first; i < last; ++i) {
    const auto request = requests[i];
    if (request.getKeyHash() != 0) {
      all.push_back(request.getKeyHash());
      continue;
    }
    const auto* type = of.service.find(request.getType());
    if (type == nullptr || !type->touches) continue;
    try {
      for (const auto& key : type->touches(request.getBody()).keys) all.push_back(key_hash(key));
    } catch (...) {  // malformed: its handler will say so
    }
  }
  own.records().prefetch(all);
}

/// The last request of that batch that has an entry here, also of those that were answered and are
/// left out now; 0: none has.
request_sequence last_executed(const store& own, message::SubmitBatch::Reader batch) {
  const session_id session{batch.getSession()};
  const auto requests = batch.getRequests();
  request_sequence last;
  if (requests.size() == 0) return last;
  const request_sequence end{
      std::max(batch.getLast(), requests[requests.size() - 1].getSequence())};
  auto next = own.requests().executed_from(session, {requests[0].getSequence()});
  for (; next && *next > last && *next <= end;
       next = own.requests().executed_from(session, last.next()))
    last = *next;
  return last;
}

}  // namespace

/// A batch while it is executed.
struct requests::running {
  message::SubmitBatch::Reader batch;
  session_id session;
  acknowledgement when;
  watched_view view;
  crdt::version_vector saw;                 ///< whoever has this can give the same answers
  std::optional<rejection> instead = {};  ///< see terms
  request_sequence passed = {};         ///< this one was executed: earlier ones must not write now
  log_index needs = {};                 ///< has to be on a disk before the answers are told
};

requests::requests(node_actor& self, const group& of, store& own, exchange& others)
    : self_(self), group_(of), store_(own), others_(others) {}

/// The records' time. It waits for clocks that are set back a little, so that what has expired
/// stays so. Clocks that were wrong by more are believed once they are right: time would stand
/// still.
std::int64_t requests::now_ms() const {
  const auto date = self_.node().date_ms();
  return now_ms_ > date && now_ms_ - date <= clock_off_max_ms ? now_ms_ : date;
}

void requests::open_session(message::OpenSession::Reader request, const sender& from) {
  (void)self_.send_frame<message::SessionOpened>(
      from.where(), {},
      [&](message::SessionOpened::Builder opened) {
        opened.setNonce(request.getNonce());
        opened.setSession(self_.node().ports.random->next() | 1);
        opened.setStamp(store_.latest_stamp().value + 1);
      },
      8);
}

void requests::execute(message::SubmitBatch::Reader batch, std::size_t bytes, const sender& from,
                       const terms& how) {
  now_ms_ = now_ms();
  const session_id session{batch.getSession()};
  const crdt::hlc_timestamp born{batch.getBorn()};
  const bool reads = batch.getReads() != message::Reads::LEADER;
  store_.heard(born);
  if (!reads) store_.requests().advance(session, {batch.getFirstOpen()});
  const auto asked = batch.getRequests();
  std::vector<request_reply> replies;
  replies.reserve(asked.size());
  held pending{.to = from.where(),
              .frames = {},
              .when = when_of(batch, group_.acknowledge),
              .until = gives_up_at(batch, bytes)};
  auto known = text_of(batch.getSeen());
  running all{batch,
              session,
              pending.when,
              {store_, now_ms_, group_},
              crdt::version_vector::decode(known).value_or(crdt::version_vector{}),
              how.instead};
  const bool counts = batch.getExecutor() != 0;  // its client counts the disks of all owners
  bool all_logged = counts;
  if (!all.instead && !store_.records().applied().covers(all.saw))
    all.instead = rejection{message::Reason::UNREACHABLE,
                          "no node that was reached has all that this client has seen"};
  if (group_.strict && !reads) all.passed = last_executed(store_, batch);
  for (unsigned i = 0; i < asked.size(); ++i) {
    if (i % expected_at_once == 0 && !how.entries_only) expect_records(group_, store_, asked, i);
    const auto request = asked[i];
    const request_sequence sequence{request.getSequence()};
    const auto before = reads ? standing::fresh : store_.requests().look(session, sequence, born);
    if (before == standing::late) continue;
    if (how.entries_only && store_.requests().executed_from(session, sequence) != sequence)
      continue;
    auto& reply = replies.emplace_back();
    reply.sequence = sequence;
    const auto wrote = reads ? read_one(all, request, how.up_to_date, reply)
                             : execute_one(all, request, before, reply);
    all.saw.advance_to(wrote);  // whoever has it has all that its handler had seen
    const bool newer = wrote.origin != pending.wrote.origin || wrote.number > pending.wrote.number;
    if (!wrote.none() && newer) pending.wrote = wrote;
    // Not those that were known by their name: other owners look for an entry of this request.
    const bool logged = counts && store_.requests().executed_from(session, sequence) == sequence;
    all_logged = all_logged && logged;
    reply.entry = logged ? number_of(wrote) : 0;
  }
  pending.needs = all.needs;
  if (replies.empty()) return;
  std::string told;
  if (const auto some = all.saw.difference(others_.common()); !some.empty()) some.encode(told);
  // What was asked of a majority is as new as its question.
  const auto age = !reads ? std::nullopt : how.up_to_date ? duration{0} : others_.age();
  const auto disks = counts ? group_.disks(pending.when) : 0;
  pending.frames =
      encode_replies({self_.node().id, self_.key()}, from, {}, {session, {}, age, told, disks},
                     replies, group_.limits.frame_bytes / 4);
  if (counts && !how.entries_only) batch_ack_level_ = std::max(batch_ack_level_, pending.when);
  pending.counted = all_logged;
  if (all_logged)
    pending.when = acknowledgement::async;  // the others tell of their disks themselves
  const bool of_this_disk =
      pending.wrote.none() ? !how.up_to_date : pending.when == acknowledgement::async;
  pending.of_majority = group_.strict && !of_this_disk;
  hold(std::move(pending));
}

crdt::dot requests::execute_one(running& in, const request_reader& request, standing before,
                                    request_reply& reply) {
  auto& known = store_.requests();
  if (before == standing::known) return repeat(in, *known.find(in.session, reply.sequence), reply);
  if (before == standing::forgotten)
    return reject(reply, {message::Reason::SESSION_EXPIRED,
                          "this node does not remember whether it was executed"});
  const auto name = request.getOnce();
  std::uint64_t mark = 0;
  if (name != 0) try {
      mark = mark_of(request);
    } catch (...) {
      return reject(reply, rejection_from_exception());
    }
  if (const auto* named = name == 0 ? nullptr : known.find_named(name)) {
    if (named->mark == mark) return repeat(in, *named, reply);
    return reject(reply, {message::Reason::MALFORMED, other_of_that_name});
  }
  // A refusal for want of other owners is no answer for a client that has asked more than once.
  if (in.instead) return reject(reply, *in.instead);
  const bool passed = reply.sequence < in.passed && !mutant(bug::passed_request_executed);
  const auto wrote = run(in, request, !in.batch.getOnlyReads() && !passed, mark, reply);
  // A read that was to be remembered would show what the requests after it have written.
  if (passed && (reply.reason == message::Reason::NOT_A_READ || request.getRemember()))
    reply = {reply.sequence,
             message::Outcome::UNKNOWN,
             message::Reason::UNREACHABLE,
             "another owner executed the requests after it, and its answer to this one is lost",
             {}};
  if (!wrote.none() && logs_reply_of(request)) return wrote;
  // What the service refused stays refused: a copy that comes late must not be executed after all.
  if (reply.outcome != message::Outcome::DONE || !repeatable(in.view, request))
    known.keep(in.session, reply.sequence,
               {std::make_shared<const reply_cache::cached_reply>(
                    reply_cache::cached_reply{reply.outcome, reply.reason, reply.text, reply.body}),
                wrote},
               store_.latest_stamp());
  return wrote;
}

/// Answers as before. What was done then may not be on the disks yet.
crdt::dot requests::repeat(running& in, const known_requests::outcome& before,
                               request_reply& reply) const {
  const auto& what = *before.what;
  reply = {reply.sequence, what.outcome, what.reason, what.text, what.reply};
  in.needs = store_.latest();
  return before.by;
}

crdt::dot requests::read_one(running& in, const request_reader& request, bool up_to_date,
                                 request_reply& reply) {
  if (in.instead) return reject(reply, *in.instead);
  if (in.batch.getAfter() != 0)
    return reject(reply,
                  {message::Reason::MALFORMED,
                   "after: this service gives no numbers; send the Understudy-Index of one of "
                   "its answers"});
  const duration bound = std::chrono::microseconds{in.batch.getStaleMicros()};
  const auto age = others_.age();
  if (in.batch.getReads() != message::Reads::LOCAL && !up_to_date && (!age || *age > bound))
    return reject(reply,
                  {message::Reason::UNREACHABLE,
                   "this node may lack what another one took since: it has not heard all of them "
                   "for longer than that"});
  return run(in, request, false, 0, reply);
}

crdt::dot requests::run(running& in, const request_reader& request, bool may_write,
                            std::uint64_t mark, request_reply& reply) {
  if (held_bytes_ > group_.limits.unanswered_bytes)
    return reject(reply,
                  {message::Reason::OVERLOADED, "too many answers wait for the disk, try again"});
  auto& view = in.view;
  view.reset();
  const auto most = group_.limits.request_bytes();
  auto ran = us::execute(group_.service, request, view, *self_.node().ports.busy_heartbeat, most);
  if (ran.error) {
    in.needs = std::max(in.needs, view.seen());
    return reject(reply, *ran.error);
  }
  if (!may_write && (view.has_changes() || !view.reads_only()))
    return reject(reply, {message::Reason::NOT_A_READ, not_a_read});
  const auto bytes = view.bytes() + ran.reply.size();
  if (bytes > most) return reject(reply, {message::Reason::FAILED, outcome_too_long(bytes, most)});
  const bool full = store_.log().full() || (group_.strict && others_.too_many_full());
  constexpr std::size_t head = 4096;  // of an entry: what it notes beside keys and reply
  const bool erases = view.has_changes() && view.only_erases();
  if (full && view.has_changes()) {
    // What only takes records away has a reserve, as it is how people get space.
    const bool reserve = store_.has_room(4 * bytes + 2 * head) &&
                         !(group_.strict && others_.too_many_without_reserve());
    if (!erases || !reserve)
      return reject(reply,
                    {message::Reason::DISK_FULL, no_space_text(store_.log().full(), reserve)});
  }
  // Another replica may be asked for it. So it gets an entry even if it has changed nothing: a DEL
  // that found no record would otherwise be executed there again, after the SET that followed it.
  const bool tell = !repeatable(view, request) && logs_reply_of(request) && may_write && !full &&
                    !mutant(bug::idle_write_without_entry);
  crdt::dot wrote;
  if (view.has_changes() || tell) {
    try {
      if (!flat_copy(request.getBody().getAs<capnp::AnyStruct>(), body_)) copy_body(request, body_);
    } catch (...) {  // it is malformed where its handler did not look
      return reject(reply, rejection_from_exception());
    }
    in.needs = store_.next_index();
    const auto notes = notes_of(in, request, ran.reply, mark, full ? bytes + head : most - bytes);
    wrote = store_.write(view, &notes);
    if (erases) others_.let_through(in.needs);
  } else {
    in.needs = std::max(in.needs, view.seen());
    in.saw.merge(view.saw());
  }
  reply.body = std::move(ran.reply);
  return wrote;
}

/// Whether the entry of such a request has its answer: another replica may be asked for it.
bool requests::logs_reply_of(const request_reader& request) const {
  return group_.strict || request.getOnce() != 0;
}

/// The request itself, for the loss journal, is left out where it has more than `bytes_max`: the
/// entry would fit into no message.
request_notes requests::notes_of(const running& in, const request_reader& request,
                                 const std::string& reply, std::uint64_t mark,
                                 std::size_t bytes_max) const {
  const bool fits = body_.size() <= bytes_max;
  request_notes what{in.session,
                     {request.getSequence()},
                     fits ? request.getType() : 0,
                     fits ? std::string_view{body_} : std::string_view{},
                     request_notes::reply_info{{in.batch.getFirstOpen()},
                                           reply,
                                           in.when == acknowledgement::async,
                                           request.getOnce(),
                                           mark}};
  if (!logs_reply_of(request)) what.reply.reset();
  return what;
}

bool requests::run_periodic_task(const service::periodic_task& work) {
  now_ms_ = now_ms();
  watched_view view{store_, now_ms_, group_};
  auto ran = us::execute(work, view, *self_.node().ports.busy_heartbeat);
  const auto most = group_.limits.request_bytes();
  if (!ran.error && view.bytes() > most)
    ran.error = rejection{message::Reason::FAILED, outcome_too_long(view.bytes(), most)};
  if (ran.error) {
    self_.node().ports.log->write(severity::warning, "upkeep_failed",
                                  {{"service", group_.name()}, {"why", ran.error->text}});
    return false;
  }
  if (view.has_changes() && !store_.log().full()) (void)store_.write(view, nullptr);
  return ran.more;
}

}  // namespace us::multi_writer
