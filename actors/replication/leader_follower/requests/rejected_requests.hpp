#pragma once
/// A table of the requests that this replica rejected as leader. A rejection promises the client
/// that the request was not executed. A duplicated or delayed copy of the request must therefore be
/// rejected too.
///
/// The table is kept only in memory, because a rejection must not need a log write. A restart loses
/// the table. This is safe, because connections between nodes deliver no messages from before the
/// restart. The table holds the newest `capacity` rejections.

#include "messages/ids.hpp"
#include "runtime/service/execute.hpp"

#include <algorithm>
#include <cstddef>
#include <deque>
#include <map>
#include <utility>

namespace understudy::raft {

class rejected_requests {
 public:
  explicit rejected_requests(std::size_t capacity = 16384) : capacity_(capacity) {}

  const rejection* find(session_id session, request_sequence sequence) const {
    auto it = rejections_.find({session, sequence});
    return it == rejections_.end() ? nullptr : &it->second;
  }
  void add(session_id session, request_sequence sequence, rejection cause) {
    if (!rejections_.emplace(std::pair{session, sequence}, std::move(cause)).second) return;
    order_.emplace_back(session, sequence);
    if (order_.size() <= capacity_) return;
    forget(order_.front());
    order_.pop_front();
  }
  /// Returns true if the table may have evicted a rejection of this request.
  bool may_have_forgotten(session_id session, request_sequence sequence) const {
    const auto found = forgotten_.find(session);
    return session <= last_forgotten_session_ ||
           (found != forgotten_.end() && sequence <= found->second);
  }
  std::size_t size() const { return rejections_.size(); }

 private:
  using id = std::pair<session_id, request_sequence>;

  void forget(id request) {
    rejections_.erase(request);
    auto& highest = forgotten_[request.first];
    highest = std::max(highest, request.second);
    if (forgotten_.size() > capacity_)
      last_forgotten_session_ =
          std::max(last_forgotten_session_, forgotten_.extract(forgotten_.begin()).key());
  }

  std::size_t capacity_;
  /// The highest evicted request of each of the newest sessions.
  std::map<session_id, request_sequence> forgotten_;
  session_id last_forgotten_session_;
  std::map<id, rejection> rejections_;
  std::deque<id> order_;  ///< Oldest first.
};

}  // namespace understudy::raft
