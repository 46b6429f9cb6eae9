#pragma once
/// The reserve of a buffer that is full, divided among users. Without it, the client who has filled
/// the buffer would get the requests of all other clients rejected.
///
/// The reserve is half as large as the buffer, and one user may take a quarter of the reserve. Each
/// item must also leave as much of the user's share free as it takes. A client with large items
/// therefore leaves room for the smaller items of other clients, even if all have the same user.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>

namespace understudy {

class user_reserve {
 public:
  /// Returns the size of the largest item that `user` (message::Request::user) may add now.
  /// `buffer_bytes` is the capacity of the buffer, without the reserve.
  std::size_t room(std::uint32_t user, std::size_t buffer_bytes) const {
    const auto rest = [](std::size_t bound, std::size_t used) {
      return bound - std::min(bound, used);
    };
    const auto found = by_user_.find(user);
    const auto own = found == by_user_.end() ? 0 : found->second;
    return std::min(rest(buffer_bytes / 8, own), rest(buffer_bytes / 2, total_)) / 2;
  }

  /// Counts an item until `ticket` is released.
  void add(std::uint32_t user, std::size_t bytes, std::uint64_t ticket) {
    by_ticket_[ticket][user] += bytes;
    by_user_[user] += bytes;
    total_ += bytes;
  }

  /// Releases the items of the tickets from `first` to `last`, inclusive.
  void release(std::uint64_t first, std::uint64_t last) {
    for (auto at = by_ticket_.lower_bound(first); at != by_ticket_.end() && at->first <= last;
         at = by_ticket_.erase(at))
      for (const auto& [user, bytes] : at->second) {
        total_ -= bytes;
        if ((by_user_[user] -= bytes) == 0) by_user_.erase(user);
      }
  }

 private:
  using bytes_by_user = std::map<std::uint32_t, std::size_t>;

  std::map<std::uint64_t, bytes_by_user> by_ticket_;
  bytes_by_user by_user_;
  std::size_t total_ = 0;
};

}  // namespace understudy
