#include "runtime/node/limits/connection_limits.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace understudy {

std::size_t user_connections_max(const memory_account& account, std::size_t bytes_each) {
  constexpr auto use = memory_use::connections;
  // Memory is ample while the connections hold at most half of what is left for them.
  if (account.held(use) + bytes_each <= account.left_for(use) / 2) return SIZE_MAX;
  return account.guaranteed() / bytes_each;
}

result<user_shares::ticket> user_shares::acquire(const std::string& name, user_role role,
                                                 std::size_t share_max) {
  const auto found = counts_.find(name);
  const auto own = found == counts_.end() ? 0 : found->second;

  // The share is three quarters of what the other users leave. A sixteenth of the capacity is
  // reserved for operators: it is rounded up, except that a capacity of 1 has no reserve.
  const auto reserved = role == user_role::operate ? 0 : (capacity_ + 14) / 16;
  const auto left = capacity_ - std::min(capacity_, reserved + total_ - own);
  if (const auto share = std::min(left - left / 4, share_max); own >= share)
    return failure{
        errc::overloaded,
        fmt::format("the share of user {} is {} of this node's {} {}{}; close some of them",
                    name.empty() ? "default" : name, share, capacity_, unit_,
                    share == share_max ? " while memory is scarce (memory_max)" : "")};

  // The ticket owns nothing. It points to the name in the map, and its deleter frees the slot.
  const auto counted = counts_.try_emplace(name, 0).first;
  ++counted->second;
  ++total_;
  return ticket{&counted->first, [this, counted](const std::string*) {
                  --total_;
                  --counted->second;
                  if (counted->second == 0) counts_.erase(counted);
                }};
}

std::vector<std::size_t> select_largest_holders(std::span<const memory_holder> holders,
                                                std::size_t budget) {
  struct holdings {
    std::size_t bytes = 0;
    std::vector<std::size_t> positions;  ///< A max-heap by the bytes of the connections.
  };
  const auto bytes_at = [holders](std::size_t position) { return holders[position].bytes; };

  // Group the connections by user.
  std::map<std::string_view, holdings> users;
  std::size_t total = 0;
  for (std::size_t i = 0; i < holders.size(); ++i) {
    auto& own = users[holders[i].user];
    own.bytes += bytes_at(i);
    own.positions.push_back(i);
    std::ranges::push_heap(own.positions, {}, bytes_at);
    total += bytes_at(i);
  }

  // Close the largest connection of the largest user, until an eighth of the budget is free.
  std::vector<std::size_t> victims;
  while (total > budget - budget / 8) {
    const auto largest_user =
        std::ranges::max_element(users, {}, [](const auto& each) { return each.second.bytes; });
    auto& own = largest_user->second;
    std::ranges::pop_heap(own.positions, {}, bytes_at);
    victims.push_back(own.positions.back());
    own.positions.pop_back();
    own.bytes -= bytes_at(victims.back());
    total -= bytes_at(victims.back());
  }
  return victims;
}

}  // namespace understudy
