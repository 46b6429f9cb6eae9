#pragma once
/// Buffers requests that another node sends to this replica while a different replica is the
/// executor.
///
/// Either the sending node is about to switch to the executor, or the node cannot reach the
/// executor. The buffer holds such requests briefly, which gives this replica time to receive the
/// executor's entries, and then releases them for execution. Later requests from the same node
/// bypass the buffer. Requests beyond the byte limit are dropped, and their clients retry.

#include <understudy/actor.hpp>

#include <cstddef>
#include <deque>
#include <map>
#include <set>

namespace understudy::leaderless {

class forwarding_buffer {
 public:
  struct held_request {
    frame request;
    sender from;
    time_point since;
  };

  explicit forwarding_buffer(std::size_t bytes_max) : bytes_max_(bytes_max) {}

  /// False: its node has insisted, take it now.
  bool hold(const frame& request, const sender& from, time_point now);
  /// The next one whose time has come, or, if this owner executes them now, any; none: an empty
  /// request.
  held_request pop_due(time_point now, bool any);
  /// That node has sent its requests to another owner. They are dropped here, until it asks here
  /// again: the other owner may be slow, and then both would execute them.
  void on_node_switched_away(node_id node);
  void on_request_from(node_id node) { left_.erase(node); }
  /// Another owner executes requests from now on. Who has insisted on this one before may reach it.
  void clear_bypasses() { insist_until_.clear(); }

 private:
  std::size_t bytes_max_;
  std::size_t bytes_ = 0;
  std::deque<held_request> held_;
  std::set<node_id> left_;
  std::map<node_id, time_point> insist_until_;
};

}  // namespace understudy::leaderless
