#pragma once
/// One actor's access to the request_scheduler of its node. An actor that executes client requests
/// owns a request_queue, and passes each SubmitBatch through it.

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

class request_queue {
 public:
  request_queue() = default;
  request_queue(const request_queue&) = delete;
  ~request_queue() { clear(); }

  /// Calls `execute` for the slices of the SubmitBatch `batch`, always in the context of `self`,
  /// which must own this queue. The first slice runs immediately unless the node is busy. Throws
  /// kj::Exception if the batch is malformed.
  void submit(node_actor& self, const frame& batch, const sender& client, slice_function execute);
  /// Calls `work` in the context of `self` as background work: immediately, unless the node is
  /// busy.
  void submit(node_actor& self, std::function<void()> work);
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
