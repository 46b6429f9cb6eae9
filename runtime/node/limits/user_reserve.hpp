#pragma once
/// The reserve of a buffer that is full, divided among users. Without it, the client who has filled
/// the buffer would get the requests of all other clients rejected.
///
/// The reserve is half as large as the buffer, and one user may take a quarter of the reserve. Each
/// item must also leave as much of the user's share free as it takes. A client with large items
/// therefore leaves room for the smaller items of other clients, even if all have the same user.

#include "runtime/node/limits/share_ledger.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>

namespace understudy {

class user_reserve {
 public:
  /// Returns the size of the largest item that `holder` may add now. `buffer_bytes` is the capacity
  /// of the buffer, without the reserve.
  std::size_t room(share_id holder, std::size_t buffer_bytes) const {
    const auto free = buffer_bytes / 2 - std::min(buffer_bytes / 2, total_);
    return std::min(held_.room(holder, buffer_bytes / 8), free) / 2;
  }

  /// Counts an item until `ticket` is released.
  void add(share_id holder, std::size_t bytes, std::uint64_t ticket) {
    by_ticket_.emplace(ticket, item{holder, bytes});
    held_.add(holder, bytes);
    total_ += bytes;
  }

  /// Releases the items of the tickets from `first` to `last`, inclusive.
  void release(std::uint64_t first, std::uint64_t last) {
    for (auto at = by_ticket_.lower_bound(first); at != by_ticket_.end() && at->first <= last;
         at = by_ticket_.erase(at)) {
      held_.remove(at->second.holder, at->second.bytes);
      total_ -= at->second.bytes;
    }
  }

 private:
  struct item {
    share_id holder;
    std::size_t bytes;
  };

  std::multimap<std::uint64_t, item> by_ticket_;
  share_ledger held_;
  std::size_t total_ = 0;
};

}  // namespace understudy
