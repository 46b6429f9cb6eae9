#pragma once
/// One actor's access to the request_scheduler of its node. An actor that executes client requests
/// owns a request_queue, and passes each SubmitBatch through it.

#include "actors/replication/replica/scheduling/fair_queue.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "actors/replication/replica/scheduling/request_slice.hpp"
#include "messages/frame.hpp"

#include <cstdint>
#include <functional>

namespace understudy {

class node_actor;
class request_scheduler;
struct node_context;

/// Executes a slice and sends the replies. If the function takes no request from the slice, the
/// rest of the batch is dropped without a reply, and the client retries.
using slice_function = std::function<void(request_slice&)>;

/// Returns true if a request of a batch is a retry that the replica answers without its handler.
using retry_predicate = std::function<bool(message::SubmitBatch::Reader, message::Request::Reader)>;

/// The total wait that a request of a closed connection is allowed. The client may have closed only
/// its sending side, or may want no reply, so a node that keeps up must execute the request.
inline constexpr duration wait_after_disconnect = std::chrono::milliseconds{200};

/// Differs from the id of every real user, which has 32 bits.
inline constexpr std::uint64_t background_user = UINT64_MAX;

/// Work that is not part of a SubmitBatch: a periodic task, or a call to a plain actor.
struct single_request {
  /// Executes the request if `refusal` is null, and otherwise rejects it.
  std::function<void(const rejection* refusal)> run;
  subflow_id subflow = {background_user};
  /// When the request of an outside client stops waiting. Without a deadline, it is never refused.
  time_point deadline = time_point::max();
  std::size_t bytes = 0;  ///< The memory that the request holds, unless that is counted elsewhere.
};

class request_queue {
 public:
  request_queue() = default;
  request_queue(const request_queue&) = delete;
  ~request_queue() { clear(); }

  /// Calls `execute` for the slices of the SubmitBatch `batch`, always in the context of `self`,
  /// which must own this queue. The first slice runs immediately unless the node is busy.
  /// A replica that runs parallel handlers passes `is_retry`, so that no retry runs ahead.
  void submit(node_actor& self, const frame& batch, const sender& client, slice_function execute,
              retry_predicate is_retry = {});
  /// Runs `request` in the context of `self`: immediately, unless the node is busy.
  void submit(node_actor& self, single_request request);
  /// Passes all waiting requests to their functions now, in one slice per batch. Call when the
  /// actor has stopped serving and rejects requests.
  void flush();
  /// Drops the waiting requests without a reply. Happens by itself when the actor terminates.
  void clear();
  /// Returns the mark of the waiting requests. The turn of any replica counts as progress, because
  /// waiting behind other work is overload.
  progress_mark progress() const;

 private:
  request_scheduler& attach(node_actor& self);

  node_actor* actor_ = nullptr;  ///< Null while the scheduler knows nothing of this queue.
  std::shared_ptr<request_scheduler> scheduler_;
  /// Tells the exit hook of the actor whether this queue still exists.
  std::shared_ptr<request_queue*> lifetime_ = std::make_shared<request_queue*>(this);

  friend class request_scheduler;
};

/// Rejects the requests of `caller` (message::Request::caller) from the node `origin` that wait at
/// `node`, unless their wait turns out to be short. Call on the event loop.
void cancel_waiting_requests(const node_context& node, node_id origin, std::uint64_t caller);

}  // namespace understudy
