#pragma once
/// Counts a resource by its holders, and lets the holders of a queue take turns. Both classes
/// follow the two levels of share_holder.hpp, and neither is thread-safe.

#include "runtime/core/users/share_holder.hpp"

#include <cstddef>
#include <cstdint>
#include <map>

namespace understudy {

/// The amounts that the holders of one resource have.
class share_ledger {
 public:
  void add(share_id holder, std::size_t amount) {
    if (amount == 0) return;
    by_holder_[key_of(holder)] += amount;
    by_user_[holder.user] += amount;
  }
  /// Takes back an `amount` that add() has counted.
  void remove(share_id holder, std::size_t amount) {
    if (amount == 0) return;
    subtract(by_holder_, key_of(holder), amount);
    subtract(by_user_, holder.user, amount);
  }

  share_usage usage_of(share_id holder) const {
    return {find(by_holder_, key_of(holder)), find(by_user_, holder.user)};
  }
  /// Returns room_in_share() for `holder`.
  std::size_t room(share_id holder, std::size_t user_share) const {
    return room_in_share(user_share, usage_of(holder), holder.end_user != 0);
  }
  /// Returns the number of users who hold anything.
  std::size_t user_count() const { return by_user_.size(); }

 private:
  using amounts = std::map<std::uint64_t, std::size_t>;  ///< No amount is 0.

  static std::uint64_t key_of(share_id holder) {
    return std::uint64_t{holder.user} << 32 | holder.end_user;
  }
  static std::size_t find(const amounts& in, std::uint64_t key) {
    const auto found = in.find(key);
    return found == in.end() ? 0 : found->second;
  }
  static void subtract(amounts& from, std::uint64_t key, std::size_t amount) {
    const auto found = from.find(key);
    found->second -= amount;
    if (found->second == 0) from.erase(found);
  }

  amounts by_holder_;
  amounts by_user_;
};

/// Round robin among the users, and among the end users of each user.
class share_turns {
 public:
  /// Returns the first item of the holder whose turn it is. `waiting` must not be empty. It is a
  /// sorted map whose keys are pairs of a share_id::number() and the item's place in the queue.
  template <class Map>
  auto next(Map& waiting) const {
    auto first = waiting.upper_bound({share_id::last_number_of(last_), UINT64_MAX});
    if (first == waiting.end()) first = waiting.begin();

    // Within that user, continue after the holder who has had the user's previous turn.
    const auto user = share_id::first_number_of(first->first.first);
    const auto previous = last_by_user_.find(user);
    if (previous == last_by_user_.end()) return first;
    const auto later = waiting.upper_bound({previous->second, UINT64_MAX});
    const bool is_of_user =
        later != waiting.end() && share_id::first_number_of(later->first.first) == user;
    return is_of_user ? later : first;
  }

  /// Ends the turn of the holder with the share_id::number() `served`.
  void pass_from(std::uint32_t served) {
    last_ = served;
    last_by_user_[share_id::first_number_of(served)] = served;
  }

 private:
  std::uint32_t last_ = 0;
  std::map<std::uint32_t, std::uint32_t> last_by_user_;
};

}  // namespace understudy
