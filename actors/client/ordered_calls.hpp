#pragma once
/// Keeps the order of an actor's calls to a leader-follower entity. Lives inside a gateway.
///
/// The calls with the same execute_request::order form a *sequence*, which has one batch in flight.
/// Later calls wait, and form the next batch. They are rejected if a call before them fails.
///
/// A batch executes in order, but its retry might not. Suppose that an actor on node a sends the
/// calls 1 and 2. The leader b rejects 1, commits 2, and dies before it replies. Only 2 is in the
/// log, so the next leader c would run 1 after 2. Each call therefore states how many calls follow
/// it, and c rejects a call if one of those has run. For this, reads among writes are logged too.

#include "actors/client/gateway.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/node_actor.hpp"

#include <deque>

namespace understudy {

class ordered_calls {
 public:
  /// `host` must own this object. `submit` receives the next batches of all sequences.
  ordered_calls(node_actor& host, std::string service, std::function<void(execute_batch)> submit)
      : host_(host), service_(std::move(service)), submit_(std::move(submit)) {}

  bool empty() const { return sequences_.empty(); }

  void add(const execute_request& request) {
    auto& to = sequences_[request.order];
    to.order = request.order;
    const auto timeout = detail::timeout_or(request.options.timeout, usual_timeout_);
    const auto bytes = sizeof(call) + request.body->sizeInWords() * sizeof(capnp::word);
    to.waiting.push_back({request, host_.now() + timeout, bytes});
    to.bytes += bytes;
    memory_.add(bytes);

    if (to.has_failed) return reject_from(to, to.waiting.size() - 1);

    // The first call starts the next batch, which those that are in the mailbox can still join.
    if (to.in_flight == 0 && to.waiting.size() == 1) {
      schedule(to);
      return;
    }

    // As in outgoing_calls, a sequence that is stuck must leave room for the others.
    const auto room = memory_.limit() / 2;
    if (memory_.bytes() > room && to.bytes > room / sequences_.size())
      reject_from(to, to.waiting.size() - 1, "too many calls wait for the entity");
    else
      wake_by(to.waiting.back().deadline);
  }

 private:
  /// The size of one append request of Raft, for which a leader's backlog usually has room.
  static constexpr std::size_t batch_bytes_max = 1u << 20;

  struct call : execute_request {
    time_point deadline;
    std::size_t bytes;
  };
  struct sequence {
    std::uint64_t order = 0;
    std::deque<call> waiting;
    std::size_t bytes = 0;  ///< The size of `waiting`.
    std::size_t in_flight = 0;
    bool has_failed = false;  ///< Rejects the calls that were already in the mailbox.
  };

  /// Continues with `due` after the messages that are in the mailbox now.
  void schedule(const sequence& due) {
    due_.push_back(due.order);
    if (due_.size() > 1) return;
    host_.defer([this] {
      execute_batch batches;
      for (const auto order : std::exchange(due_, {})) {
        auto& next = sequences_[order];
        next.has_failed = false;
        if (next.in_flight == 0 && !next.waiting.empty()) take_batch(next, batches.requests);
        if (next.in_flight == 0) sequences_.erase(order);
      }
      submit_(std::move(batches));
    });
  }

  /// A batch has the deadline of its first call, which may cost another call half of its time.
  /// With a smaller share, a batch could cover less of a stream than arrives in one round trip.
  bool can_follow(const call& first, const call& next) const {
    // take_batch() reconciles these three options, so they may differ.
    auto own = next.options;
    own.timeout = first.options.timeout;
    own.reads.mode = first.options.reads.mode;
    own.read_only = first.options.read_only;
    const auto must_not_write = [](const call& it) { return it.options.read_only && !it.is_query; };
    if (!may_share_batch(own, first.options) || must_not_write(first) != must_not_write(next))
      return false;

    const auto lost_time = next.deadline - first.deadline;
    const auto lost_time_max = std::min<duration>(next.deadline - host_.now(), usual_timeout_) / 2;
    return next.deadline >= first.deadline && lost_time <= lost_time_max;
  }

  /// Moves the calls at the front of `from` that can share a batch to `out`.
  void take_batch(sequence& from, std::vector<execute_request>& out) {
    using std::chrono::milliseconds;

    // Count the calls of the batch, and find the options that suit all of them.
    const auto& first = from.waiting.front();
    auto shared = first.options;
    shared.timeout = std::max(ceil<milliseconds>(first.deadline - host_.now()), milliseconds{1});
    for (std::size_t bytes = 0; const auto& each : from.waiting) {
      bytes += each.bytes;
      if (&each != &first && (bytes > batch_bytes_max || !can_follow(first, each))) break;
      shared.read_only &= each.options.read_only;
      shared.reads.mode = std::max(shared.reads.mode, each.options.reads.mode);
      ++from.in_flight;
    }

    // Each call states how many calls follow it, so that a retry cannot run after them.
    for (auto followers = from.in_flight; followers-- > 0; from.waiting.pop_front()) {
      auto& next = out.emplace_back(release(from, from.waiting.front()));
      next.flow.followers = static_cast<std::uint16_t>(followers);
      next.flow.caches_reply = next.is_query && !shared.read_only;
      shared.idempotency_key = next.options.idempotency_key;
      shared.traceparent = next.options.traceparent;
      next.options = shared;
      next.order = 0;
      next.callback = [this, &from, is_query = next.is_query,
                       callback = std::move(next.callback)](call_outcome result) {
        // A query changes nothing, so it is as good as not executed.
        if (is_query && result.kind == outcome_kind::unknown) result.kind = outcome_kind::rejected;
        const bool has_failed = stops_later_calls(result);
        callback(std::move(result));
        if (has_failed) reject_from(from, 0);
        --from.in_flight;
        if (from.in_flight == 0) schedule(from);
      };
    }
  }

  execute_request release(sequence& from, call& taken) {
    from.bytes -= taken.bytes;
    memory_.remove(taken.bytes);
    return std::move(taken);
  }

  /// Rejects the waiting calls from `position` on. With a `cause`, the first is an overload.
  void reject_from(sequence& of, std::size_t position, const char* cause = nullptr) {
    for (auto i = position; i < of.waiting.size(); ++i) {
      const bool is_overload = cause != nullptr && i == position;
      refuse_batch(host_.node(), {{release(of, of.waiting[i])}, service_},
                   is_overload ? message::Reason::OVERLOADED : message::Reason::OUT_OF_ORDER,
                   is_overload ? cause : earlier_call_failed_text);
    }
    of.waiting.resize(position);

    // Later calls are rejected too, until the host has worked off its mailbox.
    if (of.has_failed) return;
    of.has_failed = true;
    schedule(of);
  }

  /// All calls share one timer, which visits them at most ten times per heartbeat.
  void wake_by(time_point due) {
    if (!alarm_.bring_forward(due)) return;
    const auto delay = std::max<duration>(due - host_.now(), host_.node().timing.heartbeat / 10);
    host_.after(delay, alarm_.arm([this] { reject_expired(); }));
  }

  /// Rejects the waiting calls whose deadline has passed, and sets the timer for the others.
  void reject_expired() {
    const auto now = host_.now();
    auto next = time_point::max();
    for (auto& [order, each] : sequences_) {
      for (std::size_t i = 0; i < each.waiting.size(); ++i) {
        if (each.waiting[i].deadline > now)
          next = std::min(next, each.waiting[i].deadline);
        else
          reject_from(each, i, "request timed out behind the actor's earlier calls to the entity");
      }
    }
    wake_by(next);
  }

  node_actor& host_;
  std::string service_;
  std::function<void(execute_batch)> submit_;
  std::chrono::milliseconds usual_timeout_ = host_.node().timing.request_timeout;
  std::map<std::uint64_t, sequence> sequences_;
  std::vector<std::uint64_t> due_;
  alarm_timer alarm_;
  memory_claim memory_{&host_.node(), memory_use::waiting_requests};
};

}  // namespace understudy
