#pragma once
/// Shares a node's event loop among the handlers of its replicas and plain actors, and sheds the
/// load that the node cannot handle in time. Actors use the scheduler through a request_queue. Not
/// thread-safe: all actors of a node run on one event loop.
///
/// - Slices. While handlers leave the loop enough time, a batch is executed when it arrives, and
///   nothing is queued. After 5 ms of handlers, the remaining requests wait in a fair_queue. The
///   loop then gets a pause of an eighth of the handlers' time for heartbeats, commits and replies.
///   One scheduler serves all partitions, because their slices would otherwise add up.
/// - Parallel handlers. The scheduler tells an entities::speculation which requests are next. A
///   wave belongs to one partition, so its requests overtake the other partitions' in their flow.
/// - Background work. The relays' requests and the periodic tasks together count as one user.
/// - Admission. A request is rejected on arrival if its estimated wait ends after its deadline. The
///   timeout of an outside client is unknown and may be much shorter. Its requests therefore follow
///   the rule of CoDel (Nichols and Jacobson, 2012) as adapted to servers (Maurer, "Fail at Scale",
///   2015): a burst may wait long, but a standing queue is kept short.
/// - No useless work. A waiting request is rejected when its deadline passes or its caller has
///   disconnected. A retry of a batch that waits, or that has just held the loop, is dropped.
///
/// A rejection passes through the replica like an execution, because only the replica knows
/// whether an earlier attempt was executed, and can make the rejection hold for later attempts.
///
/// Sends ReplyBatch.waiting, so that clients do not mistake a waiting batch for a lost one.
///
/// Invariant: while requests wait, exactly one task for the next turn is valid, and that task is
/// addressed to a live actor. When that actor terminates, its request_queue passes the turn on.

#include "actors/entity/speculation.hpp"
#include "actors/replication/replica/scheduling/fair_queue.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <map>
#include <memory>
#include <utility>
#include <vector>

namespace understudy {

/// A batch that did not finish in its first slice, or that took a whole slice.
struct scheduled_batch {
  request_queue* owner = nullptr;
  frame encoded;  ///< Empty once no request of the batch waits.
  sender client;
  slice_function execute;
  retry_predicate is_retry = {};
  batch_progress progress = {};
  time_point arrived_at = {};
  time_point deadline = {};
  std::uint64_t number = 0;  ///< Counts the batches in the order of their arrival.
  std::uint64_t first_sequence = 0;
  std::size_t waiting_count = 0;
  /// While requests wait: the arrival or the last notice to the client. Then: the batch's end.
  time_point updated_at = {};
  std::size_t bytes = 0;  ///< The memory that the batch holds while requests wait.
  /// If set, this object is a single_request, and has no frame.
  std::function<void(const rejection*)> work = {};
};

class request_scheduler {
 public:
  explicit request_scheduler(const node_context& node);

  /// See the functions of request_queue.
  void submit(request_queue& owner, const frame& encoded, const sender& client,
              slice_function execute, retry_predicate is_retry);
  void submit(request_queue& owner, single_request request);
  void flush(request_queue& owner);
  void remove(request_queue& owner);
  progress_mark progress(const request_queue& owner) const;
  /// See cancel_waiting_requests().
  void cancel(node_id origin, std::uint64_t caller, time_point now);

 private:
  struct session_key {
    actor_key replica;
    address client;
    std::uint64_t session = 0;
    friend auto operator<=>(const session_key&, const session_key&) = default;
  };
  /// A session and a sequence number.
  using batch_key = std::pair<session_key, std::uint64_t>;

  // Arrival
  bool may_run_at_once(time_point now);
  bool is_repeated(const request_queue& owner, const batch_key& first, time_point now) const;
  time_point deadline_of(const node_context& node, const scheduled_batch& batch,
                         message::SubmitBatch::Reader header, time_point now) const;
  void enqueue(const std::shared_ptr<scheduled_batch>& batch, message::SubmitBatch::Reader header,
               unsigned position, time_point now);
  bool has_room(const node_context& node, std::size_t bytes) const;
  void admit(subflow_id subflow, request_run run, bool is_outside, bool fits, time_point now);
  void refuse(request_run run, const rejection& reason);

  // Turns
  void schedule_turn();
  void post_turn(request_queue& owner, duration pause);
  void run_turn(request_queue& owner);
  void run_slice(fair_queue& source, const entities::speculation& turn);
  void look_ahead(const request_queue& owner, entities::speculation& wave) const;
  void charge(const node_context& node, time_point started_at);

  // Removal
  void sweep(const node_context& node, time_point now);
  void refuse_overdue(const std::function<void(request_run&)>& update, time_point now);
  void notify_clients(const node_context& node, duration interval, time_point now);
  std::vector<request_run> extract_if(const std::function<bool(const request_run&)>& matches);
  void release(scheduled_batch& batch, std::size_t count, time_point now);

  fair_queue waiting_;
  fair_queue refused_;  ///< The rejections for the next turn, in one subflow.
  /// The rejections that wait for the next sweep. The delay slows down clients that retry at once,
  /// and whose retries would otherwise take the CPU from the admitted requests.
  std::vector<request_run> delayed_;
  std::map<batch_key, std::shared_ptr<scheduled_batch>> batches_;  ///< By last request.
  memory_claim memory_;  ///< The size of the frames that have waiting requests.
  std::uint64_t batch_count_ = 0;

  /// The handler time that no pause has made up for yet (a leaky bucket), as of `debt_at_`.
  duration debt_{0};
  time_point debt_at_;
  duration pause_{0};                ///< The latest pause, or 0 once it has been repeated.
  bool has_served_clients_ = false;  ///< True once the current turn has run a client's request.
  /// Until this time, arriving batches may have waited in a socket while handlers held the loop.
  time_point congested_until_;
  time_point next_sweep_at_;
  request_queue* turn_owner_ = nullptr;  ///< The receiver of the next turn's task, if any.
  std::uint64_t turn_number_ = 0;        ///< Invalidates the earlier tasks.
};

}  // namespace understudy
