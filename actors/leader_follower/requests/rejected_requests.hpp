#pragma once
/// Requests that this replica, when it led, has told their clients are certainly not executed. A
/// copy of one that comes later (doubled, or held up on its way) is refused again.
///
/// In memory only, since a refusal must not need the log: a replica that restarts forgets, and
/// relies on its links to deliver nothing from before. Bounded: the newest `kept_max`.

#include "messages/ids.hpp"
#include "runtime/service/execute.hpp"

#include <cstddef>
#include <deque>
#include <map>
#include <utility>

namespace understudy {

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
    rejections_.erase(order_.front());
    order_.pop_front();
  }
  std::size_t size() const { return rejections_.size(); }

 private:
  using id = std::pair<session_id, request_sequence>;

  std::size_t capacity_;
  std::map<id, rejection> rejections_;
  std::deque<id> order_;  ///< oldest first
};

}  // namespace understudy
