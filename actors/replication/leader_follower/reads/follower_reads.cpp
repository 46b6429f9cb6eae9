// The path of a batch of reads:
// 1. try_enqueue() adds it to `batches`.
// 2. serve_ready() checks whether the local records are recent enough (is_ready()). If they are
//    not, it asks the leader for its commit index, the *read index*, and runs again after the reply
//    and after each apply.
// 3. A batch that is ready waits in `ready` for its turn on the event loop, and serve_read()
//    executes it.
// Meanwhile, a timer forwards overdue batches to the leader, and rejects expired ones.
//
// A *local* read accepts records of any age. A *bounded* read names the greatest staleness that it
// accepts, and is linearizable if that is 0. `as_of` is the local time before which all committed
// writes are known to be applied here (staleness_bound.hpp).
#include "actors/replication/leader_follower/reads/follower_reads.hpp"

#include "actors/replication/leader_follower/requests/request_batch.hpp"
#include "actors/replication/replica/requests/client_messages.hpp"

#include <algorithm>
#include <utility>

namespace understudy::raft {

namespace {

/// The most batches that may wait for one replica to catch up.
constexpr std::size_t batches_max = 4096;

/// A view of the records for a read-only request. execute() stops the request before a write
/// reaches the view.
template <class Base>
class read_view final : public request_view_base {
 public:
  read_view(const Base& base, std::int64_t now_ms, const partition_id& partition)
      : request_view_base(now_ms, partition), base_(base) {}

  record_bytes get(std::string_view key) override { return base_.get(key); }
  void put(std::string_view, std::string) override {}
  void erase(std::string_view) override {}
  void clear() override {}
  std::uint64_t size() override { return base_.size(); }
  bool empty() override { return base_.empty(); }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget,
                     const record_callback& visit) override {
    return base_.scan(from, budget, visit);
  }
  void read_range(const key_range& range, const range_visitor& visit) override {
    base_.read_range(range, visit);
  }

 private:
  const Base& base_;
};

/// Returns the read policy of a batch whose read mode is not `leader`.
read_policy policy_of(message::SubmitBatch::Reader batch) {
  constexpr std::uint64_t micros_max = 3'600'000'000;  // One hour.
  if (batch.getReads() == message::ReadMode::LOCAL)
    return {.mode = read_policy::kind::local, .min_index = {batch.getMinIndex()}};
  // Treat an unknown mode from a newer version as the strictest mode, zero staleness.
  const bool is_bounded = batch.getReads() == message::ReadMode::BOUNDED;
  const std::uint64_t micros = is_bounded ? std::min(batch.getStalenessMicros(), micros_max) : 0;
  return {.mode = read_policy::kind::bounded,
          .staleness = std::chrono::microseconds{micros},
          .min_index = {batch.getMinIndex()}};
}

/// Runs the handler of one request on `view`, and rejects the request if it writes.
request_reply execute_read(const request_runner& runner, const message::Request::Reader& request,
                           request_view_base&& view) {
  const request_sequence sequence{request.getSequence()};
  auto outcome = runner.run(request, view);
  if (outcome.error) return refusal_reply(sequence, std::move(*outcome.error));
  return {.sequence = sequence,
          .text = {},
          .body = std::move(outcome.reply),
          .tail = std::move(outcome.tail)};
}

/// Answers the requests of `slice` from the records `base`, and returns the encoded replies.
template <class Base>
std::vector<frame> execute_all(role_base* self, const Base& base, request_slice& slice,
                               const reply_batch_header& header, std::int64_t now_ms) {
  std::vector<request_reply> replies;
  const auto& requests = slice.requests();
  replies.reserve(requests.size());
  const auto& group = self->group();
  auto runner =
      runner_for(self->node(), group, slice, base.get(restore_marker_key), /*read_only=*/true);
  while (const auto next = slice.next()) {
    prefetch_records(base, requests, next->position);
    const auto request = requests[next->position];
    auto refused = runner.admit(request, next->refusal);
    replies.push_back(
        refused ? refusal_reply({request.getSequence()}, std::move(*refused))
                : execute_read(runner, request, read_view{base, now_ms, group.partition}));
    runner.replied_bytes += replies.back().size();
  }
  slice.progress.reply_bytes = runner.replied_bytes;

  auto frames = encode_replies({self->node().id, group.replica}, slice.client(), self->epoch(),
                               header, std::move(replies), group.limits.entry_bytes);
  self->node().memory->track_replies(frames);
  return frames;
}

/// Returns the applied index, or none while the records are not consistent. A snapshot is written
/// while the records change, so records loaded from one are exact only from `consistent_index` on.
log_index consistent_applied_index(role_base* self) {
  const auto& store = self->store();
  return store.applied >= store.consistent_index ? store.applied : log_index{};
}

/// Returns true if the local state satisfies the read's policy. A recovering replica serves no
/// reads, not even local reads, until the replica has applied a read index from the leader.
bool is_ready(role_base* self, const pending_reads::pending_read& read) {
  const auto& store = self->store();
  const auto applied = consistent_applied_index(self);
  const auto as_of = store.staleness.as_of();
  if (applied < store.consistent_index) return false;
  if (!store.recovery.counts_for_quorum() && !as_of) return false;
  return raft::can_serve_read(read.policy, read.arrived_at, applied, as_of);
}

/// Rejects every request in `batch`, which guarantees that none was executed.
void reject_reads(role_base* self, const frame& batch, const sender& from, rejection cause) {
  opened_frame opened{batch};
  const auto submitted = opened.body<message::SubmitBatch>();
  (void)self->node().send(
      from.node, encode_refusals({self->node().id, self->group().replica}, from, self->epoch(),
                                 {submitted.getSession()}, submitted.getRequests(),
                                 refusal_reply({}, std::move(cause))));
}

/// Returns the group time at which to execute the read. A follower's group clock may be ahead
/// because of clock drift, so a linearizable read uses the time from the leader's ReadIndexReply.
std::int64_t read_time_ms(role_base* self, const pending_reads::pending_read& read) {
  const bool linearizable =
      read.policy.mode == read_policy::kind::bounded && read.policy.staleness == duration{0};
  const auto leader_time_ms = linearizable ? self->store().staleness.time_ms() : 0;
  return leader_time_ms != 0 ? leader_time_ms : self->group_time_ms();
}

void serve_read(role_base* self, const pending_reads::pending_read& read, request_slice& slice) {
  // The replica may have started to load a snapshot while the batch was waiting for its turn.
  if (self->is_ending() || !is_ready(self, read)) return;
  const auto as_of = self->store().staleness.as_of();
  const auto age = as_of ? std::optional{read.arrived_at - *as_of} : std::nullopt;
  for (const auto& each : follower_reads::execute_reads(self, slice, age, read_time_ms(self, read)))
    (void)self->node().send(read.from.node, each);
}

/// Returns the error text that explains which condition an expired read was waiting for.
std::string timeout_reason(role_base* self, const pending_reads::pending_read& read) {
  const auto applied = consistent_applied_index(self);
  if (applied < read.policy.min_index)
    return "this node has entries up to " + to_string(applied) +
           ", but the request must see entry " + to_string(read.policy.min_index) +
           " (after): is that the Understudy-Index of a reply from " + self->group().name + "?";
  return "read timed out: no leader has confirmed how old this node's records are; use "
         "reads=local to accept records of any age";
}

/// Rejects the batches whose clients have stopped waiting.
void expire(role_base* self, pending_reads& reads) {
  const auto reject_if_expired = [&](const pending_reads::pending_read& read) {
    if (self->now() < read.deadline) return false;
    reject_reads(self, read.batch, read.from,
                 {message::Reason::NO_LEADER, timeout_reason(self, read)});
    return true;
  };
  std::erase_if(reads.batches, reject_if_expired);
}

/// Passes the bounded reads that have waited for an election timeout to the leader, because this
/// replica may never catch up. The reads go on waiting here, and the client takes the first reply.
void forward_overdue(role_base* self, pending_reads& reads) {
  const auto& node = self->node();
  if (self->leader().is_none() || self->leader() == node.id) return;
  for (auto& read : reads.batches) {
    if (read.is_forwarded || read.policy.mode != read_policy::kind::bounded) continue;
    if (self->now() - read.arrived_at < node.timing.election_timeout_min) continue;
    read.is_forwarded = true;
    (void)node.send(self->leader(), read.batch);
  }
}

/// Sends one ReadIndex request for all waiting reads, unless a request is outstanding or an earlier
/// reply is recent enough.
void maybe_request_read_index(role_base* self, pending_reads& reads) {
  // The request or its reply may have been lost.
  const duration timeout = 2 * self->node().timing.leader_heartbeat;
  if (reads.read_index_nonce != 0 && self->now() - reads.read_index_sent_at > timeout)
    reads.read_index_nonce = 0;
  const auto leader = self->leader();
  if (leader.is_none() || leader == self->node().id || reads.read_index_nonce != 0) return;

  // A read for which the last reply is recent enough only waits for entries to be applied.
  const auto newest = self->store().staleness.latest_sample_time();
  const bool needed = std::ranges::any_of(reads.batches, [&](const auto& read) {
    const auto required = required_as_of(read.policy, read.arrived_at);
    return required && (!newest || *newest < *required);
  });
  if (!needed) return;

  // The nonce ties the reply to this send time, from which the staleness is measured.
  reads.read_index_nonce = self->node().ports.random->next() | 1;
  reads.read_index_sent_at = self->now();
  self->send_to<message::ReadIndex>(leader, [&](message::ReadIndex::Builder request) {
    request.setNonce(reads.read_index_nonce);
  });
}

/// Retries and expires the waiting batches once per heartbeat interval, until none is left.
void arm_timer(role_base* self, pending_reads& reads) {
  if (reads.batches.empty()) return;
  reads.retry_timer.start_unless_running(*self, self->node().timing.leader_heartbeat,
                                         [self, &reads] {
                                           if (self->is_ending()) return;
                                           expire(self, reads);
                                           follower_reads::serve_ready(self, reads);
                                           forward_overdue(self, reads);
                                           arm_timer(self, reads);
                                         });
}

}  // namespace

void redirect(role_base& self, const frame& msg, const sender& from, node_id leader) {
  const leader_notice notice{.leader = leader, .epoch = self.epoch()};
  redirect_batch(self, msg, from, notice);
  // A sender that is no member of the group is a proxy. It may have missed the end of this
  // replica's leadership, so tell it of the current leader.
  if (from.node != self.node().id && self.configuration().find(from.node) == nullptr)
    send_leader_changed(self, {from.node, self.key()}, notice);
}

bool try_proxy(role_base& self, const frame& msg, const sender& from) {
  const auto& node = self.node();
  if (from.node != node.id) return false;
  const auto view = node.view();
  const auto* assigned =
      view->find_assignment(self.group().service.name(), self.group().partition.index);
  if (assigned == nullptr) return false;

  // A replica that a move has added, which is one with a `since` beyond the first version, serves
  // by itself only once it is complete.
  const auto& store = self.store();
  const bool is_complete = store.catch_up.is_caught_up() && store.recovery.counts_for_quorum();
  const bool is_joining = assigned->since(node.id) > 1 && !is_complete;
  // The group may remove the replica before the node has the view that starts the move.
  const bool is_leaving = !assigned->has_replica(node.id) || self.is_retired();
  if (!is_joining && !is_leaving) return false;
  post(node.registry->find(self.group().replica), proxied_request{msg, from});
  return true;
}

void pending_reads::drain(std::vector<frame>& out) {
  for (auto& read : batches) out.push_back(std::move(read.batch));
  batches.clear();
  ready.clear();
}

namespace follower_reads {

bool try_enqueue(role_base* self, pending_reads& reads, const frame& f, const sender& from) {
  opened_frame opened{f};
  auto batch = opened.body<message::SubmitBatch>();
  // A proxy sends local reads to any replica. All other requests of other nodes need the leader.
  const bool may_serve = from.node == self->node().id
                             ? batch.getReads() != message::ReadMode::LEADER
                             : batch.getReads() == message::ReadMode::LOCAL;
  if (!may_serve) return false;

  const auto now = self->now();
  pending_reads::pending_read read{f, from, policy_of(batch), now,
                                   now + std::chrono::milliseconds{batch.getTimeoutMillis()}};
  if (reads.batches.size() >= batches_max) {
    reject_reads(self, f, from,
                 {message::Reason::OVERLOADED,
                  "too many reads are waiting for this replica to catch up, try again"});
    return true;
  }

  // A batch that is ready passes straight through the queue.
  reads.batches.push_back(std::move(read));
  serve_ready(self, reads);
  arm_timer(self, reads);
  return true;
}

void serve_ready(role_base* self, pending_reads& reads) {
  if (reads.batches.empty()) return;

  // Entries that were applied since the last call may have made the state more recent.
  self->store().staleness.on_applied(consistent_applied_index(self));
  std::erase_if(reads.batches, [&](const pending_reads::pending_read& read) {
    if (!is_ready(self, read)) return false;
    reads.ready.submit(*self, read.batch, read.from, std::bind_front(serve_read, self, read));
    return true;
  });
  if (reads.batches.empty()) return;
  maybe_request_read_index(self, reads);
}

void handle_read_index_reply(role_base* self, pending_reads& reads,
                             message::ReadIndexReply::Reader reply) {
  // Ignore the reply to an abandoned request. It would be paired with the send time of a later
  // request, and make the records seem more recent than they are.
  if (reply.getNonce() != reads.read_index_nonce || reads.read_index_nonce == 0) return;
  reads.read_index_nonce = 0;
  self->store().staleness.add({reads.read_index_sent_at, {reply.getIndex()}, reply.getTimeMillis()},
                              consistent_applied_index(self));
  serve_ready(self, reads);
}

std::vector<frame> execute_reads(role_base* self, request_slice& slice, std::optional<duration> age,
                                 std::int64_t now_ms) {
  const auto applied = self->store().applied;
  return execute_all(self, *self->store().state, slice,
                     {{slice.batch().getSession()}, applied, age}, now_ms);
}

std::vector<frame> execute_reads(role_base* self, const uncommitted_state& uncommitted,
                                 request_slice& slice, log_index index) {
  return execute_all(self, uncommitted, slice, {{slice.batch().getSession()}, index, duration{0}},
                     self->group_time_ms());
}

}  // namespace follower_reads
}  // namespace understudy::raft
