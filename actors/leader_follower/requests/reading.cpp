#include "actors/leader_follower/requests/reading.hpp"

#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <utility>

namespace us {

namespace {

constexpr std::size_t batches_max = 4096;

/// Records for a request that may only read: what it writes is dropped, and noted.
template <class Base>
class read_view final : public request_records {
 public:
  read_view(const Base& base, std::int64_t now_ms, const partition_id& partition)
      : request_records(now_ms, partition), base_(base) {}

  record_bytes get(std::string_view key) override { return base_.get(key); }
  void put(std::string_view, std::string) override { wrote_ = true; }
  void erase(std::string_view) override { wrote_ = true; }
  void clear() override { wrote_ = true; }
  std::uint64_t size() override { return base_.size(); }
  bool empty() override { return base_.empty(); }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const show_record& f) override {
    return base_.scan(from, budget, f);
  }

  bool is_read() const { return reads_only() && !wrote_; }

 private:
  const Base& base_;
  bool wrote_ = false;
};

/// As a batch asks for that the leader need not answer.
read_policy policy_of(message::SubmitBatch::Reader batch) {
  constexpr std::uint64_t micros_max = 3'600'000'000;
  if (batch.getReads() == message::Reads::LOCAL)
    return {.who = read_policy::kind::local, .after = {batch.getAfter()}};
  // What a newer program may ask for is at least as strict as no age at all.
  const bool known = batch.getReads() == message::Reads::BOUNDED;
  const std::uint64_t micros = known ? std::min(batch.getStaleMicros(), micros_max) : 0;
  return {.who = read_policy::kind::bounded,
          .staleness = std::chrono::microseconds{micros},
          .after = {batch.getAfter()}};
}

request_reply rejected_read(request_sequence sequence, message::Reason reason, std::string text) {
  return {sequence, message::Outcome::REJECTED, reason, std::move(text), {}};
}

request_reply rejected_read(request_sequence sequence, rejection cause) {
  return rejected_read(sequence, cause.reason, std::move(cause.text));
}

template <class Base>
request_reply execute(role_base* self, const Base& base, message::Request::Reader request,
                       std::int64_t now_ms) {
  const request_sequence sequence{request.getSequence()};
  const auto& group = self->group();
  read_view<Base> view{base, now_ms, group.partition};
  auto ended = us::execute(group.service, request, view, *self->node().ports.busy_heartbeat,
                           group.limits.request_changes_bytes());
  if (ended.error) return rejected_read(sequence, std::move(*ended.error));
  if (!view.is_read()) return rejected_read(sequence, message::Reason::NOT_A_READ, not_a_read);
  return {sequence, message::Outcome::DONE, message::Reason::NONE, {}, std::move(ended.reply)};
}

template <class Base>
std::vector<frame> execute_all(role_base* self, const Base& base,
                               message::SubmitBatch::Reader batch, const sender& from,
                               const reply_batch_header& known, std::int64_t now_ms) {
  std::vector<request_reply> replies;
  replies.reserve(batch.getRequests().size());
  const auto most = 2 * self->group().limits.frame_bytes;
  std::size_t bytes = 0;
  for (auto request : batch.getRequests()) {
    replies.push_back(bytes < most ? execute(self, base, request, now_ms)
                                   : rejected_read({request.getSequence()}, message::Reason::OVERLOADED,
                                             replies_too_large_text));
    bytes += replies.back().body.size();
  }
  return encode_replies({self->node().id, self->group().replica}, from, self->epoch(), known, replies,
                        self->group().limits.entry_bytes);
}

/// What the state has; none while it is not exact.
log_index applied(role_base* self) {
  const auto& store = self->store();
  return store.applied >= store.complete ? store.applied : log_index{};
}

/// A replica that lost its disk has nothing to show until it knows how new that is.
bool is_ready(role_base* self, const waiting_reads::waiting& read) {
  const auto& store = self->store();
  const auto has = applied(self);
  const auto as_of = store.fresh.as_of();
  const bool exact = has >= store.complete && (store.standing.counts() || as_of);
  return exact && us::can_serve_read(read.how, read.arrived, has, as_of);
}

void send(role_base* self, const sender& to, const std::vector<frame>& frames) {
  for (const auto& msg : frames) (void)self->node().send(to.node, msg);
}

/// A replica's own count may be ahead by what clocks run apart. One that may not miss anything sees
/// what time it was at the leader.
std::int64_t time_of(role_base* self, const waiting_reads::waiting& read) {
  const bool newest =
      read.how.who == read_policy::kind::bounded && read.how.staleness == duration{0};
  const auto told = newest ? self->store().fresh.time_ms() : 0;
  return told != 0 ? told : self->group_ms();
}

void serve_read(role_base* self, const waiting_reads::waiting& read) {
  opened_frame opened{read.batch};
  const auto as_of = self->store().fresh.as_of();
  const auto age = as_of ? std::optional{read.arrived - *as_of} : std::nullopt;
  auto batch = opened.body<message::SubmitBatch>();
  send(self, read.from, reading::execute_reads(self, batch, read.from, age, time_of(self, read)));
}

/// What it has waited for in vain.
std::string timeout_reason(role_base* self, const waiting_reads::waiting& read) {
  const auto has = applied(self);
  if (has < read.how.after)
    return "this node has entries up to " + to_string(has) + ", and the request is to see entry " +
           to_string(read.how.after) + " (after): is that the Understudy-Index of an answer of " +
           self->group().name + "?";
  return "no leader has told this node in time how old its records are; with reads=local it "
         "answers however old they are";
}

void expire(role_base* self, waiting_reads& reads) {
  const auto over = [&](const waiting_reads::waiting& read) {
    if (self->now() < read.deadline) return false;
    probe(rare::stale_read_expired);
    reading::reject(self, read.batch, read.from, message::Reason::NO_LEADER,
                    timeout_reason(self, read));
    return true;
  };
  std::erase_if(reads.batches, over);
}

/// One question for all that wait, unless what is known or asked already will do.
void ask_if_needed(role_base* self, waiting_reads& reads) {
  const duration timeout = 2 * self->node().timing.leader_heartbeat;
  if (reads.asked_nonce != 0 && self->now() - reads.asked > timeout) reads.asked_nonce = 0;
  const auto leader = self->leader();
  if (leader.none() || leader == self->node().id || reads.asked_nonce != 0) return;
  const auto newest = self->store().fresh.newest();
  const bool needed = std::ranges::any_of(reads.batches, [&](const auto& read) {
    const auto wanted = wanted_as_of(read.how, read.arrived);
    return wanted && (!newest || *newest < *wanted);
  });
  if (!needed) return;
  reads.asked_nonce = self->node().ports.random->next() | 1;
  reads.asked = self->now();
  self->send_to<message::ReadPoint>(
      leader, [&](message::ReadPoint::Builder ask) { ask.setNonce(reads.asked_nonce); });
}

void keep_time(role_base* self, waiting_reads& reads) {
  if (reads.batches.empty() || std::exchange(reads.timer_runs, true)) return;
  self->after(self->node().timing.leader_heartbeat, [self, &reads] {
    reads.timer_runs = false;
    if (self->ending()) return;
    expire(self, reads);
    reading::look(self, reads);
    keep_time(self, reads);
  });
}

}  // namespace

void redirect(role_base& self, const frame& f, const sender& from, node_id leader) {
  if (f.type() != capnp::typeId<message::SubmitBatch>()) return;
  opened_frame opened{f};
  auto batch = opened.body<message::SubmitBatch>();
  auto requests = batch.getRequests();
  (void)self.send_frame<message::ReplyBatch>(
      from.where(), self.epoch(),
      [&](message::ReplyBatch::Builder body) {
        body.setSession(batch.getSession());
        auto replies = body.initReplies(requests.size());
        for (unsigned i = 0; i < requests.size(); ++i) {
          replies[i].setSequence(requests[i].getSequence());
          replies[i].setOutcome(message::Outcome::REDIRECTED);
          replies[i].setReason(message::Reason::NO_LEADER);
          replies[i].setLeader(leader.value);
        }
      },
      requests.size() * 8 + 16);
}

void waiting_reads::hand_on(std::vector<frame>& to) {
  for (auto& read : batches) to.push_back(std::move(read.batch));
  batches.clear();
}

namespace reading {

void reject(role_base* self, const frame& batch, const sender& from, message::Reason reason,
            const std::string& text) {
  opened_frame opened{batch};
  const auto asked = opened.body<message::SubmitBatch>();
  std::vector<request_reply> replies;
  for (auto request : asked.getRequests())
    replies.push_back(rejected_read({request.getSequence()}, reason, text));
  send(self, from,
       encode_replies({self->node().id, self->group().replica}, from, self->epoch(),
                      {{asked.getSession()}, {}, {}}, replies, self->group().limits.entry_bytes));
}

bool take(role_base* self, waiting_reads& reads, const frame& f, const sender& from) {
  opened_frame opened{f};
  auto batch = opened.body<message::SubmitBatch>();
  if (from.node != self->node().id || batch.getReads() == message::Reads::LEADER) return false;
  const auto now = self->now();
  waiting_reads::waiting read{f, from, policy_of(batch), now,
                              now + std::chrono::milliseconds{batch.getTimeoutMillis()}};
  if (reads.batches.size() >= batches_max) {
    reject(self, f, from, message::Reason::OVERLOADED,
           "too many reads wait for this replica to catch up, try again");
    return true;
  }
  reads.batches.push_back(std::move(read));
  look(self, reads);
  if (!reads.batches.empty()) probe(rare::stale_read_waited);
  keep_time(self, reads);
  return true;
}

void look(role_base* self, waiting_reads& reads) {
  if (reads.batches.empty()) return;
  self->store().fresh.reach(applied(self));
  std::erase_if(reads.batches, [&](const waiting_reads::waiting& read) {
    if (!is_ready(self, read)) return false;
    serve_read(self, read);
    return true;
  });
  if (reads.batches.empty()) return;
  ask_if_needed(self, reads);
}

void learn(role_base* self, waiting_reads& reads, message::ReadPointReply::Reader reply) {
  if (reply.getNonce() != reads.asked_nonce || reads.asked_nonce == 0) return;
  reads.asked_nonce = 0;
  self->store().fresh.learn({reads.asked, {reply.getIndex()}, reply.getTimeMillis()},
                            applied(self));
  look(self, reads);
}

std::vector<frame> execute_reads(role_base* self, message::SubmitBatch::Reader batch, const sender& from,
                          std::optional<duration> age, std::int64_t now_ms) {
  const auto has = mutant(bug::stale_index_dropped) ? log_index{} : self->store().applied;
  return execute_all(self, *self->store().state, batch, from, {{batch.getSession()}, has, age},
                     now_ms);
}

std::vector<frame> execute_reads(role_base* self, const speculation& ahead,
                          message::SubmitBatch::Reader batch, const sender& from, log_index index) {
  return execute_all(self, ahead, batch, from, {{batch.getSession()}, index, duration{0}},
                     self->group_ms());
}

}  // namespace reading
}  // namespace us
