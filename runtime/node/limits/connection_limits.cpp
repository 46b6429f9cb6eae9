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

result<user_shares::ticket> user_shares::acquire(const share_holder& holder, user_role role,
                                                 std::size_t share_max) {
  const auto count_in = [](const auto& counts, const std::string& key) -> std::size_t {
    const auto found = counts.find(key);
    return found == counts.end() ? 0 : found->second;
  };
  const auto name = holder.name();
  const share_usage held{count_in(counts_, name), count_in(user_counts_, holder.user)};

  // The share is three quarters of what the other users leave. A sixteenth of the capacity is
  // reserved for operators: it is rounded up, except that a capacity of 1 has no reserve.
  const auto reserved = role == user_role::operate ? 0 : (capacity_ + 14) / 16;
  const auto left = capacity_ - std::min(capacity_, reserved + total_ - held.of_user);
  // The program's end users are most of a site's clients, so together they may take more.
  const bool is_public = holder.user.empty() && holder.end_user;
  const auto user_share = left - left / (is_public ? 16 : 4);
  const auto room = room_in_share(user_share, held, holder.end_user.has_value());
  if (const auto share = std::min(held.own + room, share_max); held.own >= share)
    return failure{
        errc::overloaded,
        fmt::format("the share of user {} is {} of this node's {} {}{}; close some of them",
                    name.empty() ? "default" : name, share, capacity_, unit_,
                    share == share_max ? " while memory is scarce (memory_max)" : "")};

  // The ticket owns nothing. It points to the name in the map, and its deleter frees the slot.
  const auto own = counts_.try_emplace(name, 0).first;
  const auto of_user = user_counts_.try_emplace(holder.user, 0).first;
  ++own->second;
  ++of_user->second;
  ++total_;
  return ticket{&own->first, [this, own, of_user](const std::string*) {
                  --total_;
                  --own->second;
                  --of_user->second;
                  if (own->second == 0) counts_.erase(own);
                  if (of_user->second == 0) user_counts_.erase(of_user);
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
