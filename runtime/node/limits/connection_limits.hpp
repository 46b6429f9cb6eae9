#pragma once
/// The limits that keep the connections of one client from harming the other clients: each user's
/// share of a port, and the choice of the connections to close. The module performs no I/O.
/// descriptor_budget.hpp divides the file descriptors.

#include "runtime/core/users/share_holder.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The most memory that TLS holds for an established connection, with an incomplete record.
inline constexpr std::size_t tls_connection_bytes = 40u << 10;

/// Returns the host of an address such as "127.0.0.1:41234".
inline std::string host_of(const std::string& address) {
  return address.substr(0, address.rfind(':'));
}

/// Returns how many connections of `bytes_each` one user may have at a port: any number while
/// the connections hold less than half of what `account` has left for them, and otherwise as many
/// as fit into a guaranteed share. Open connections are not taken back, so they must leave room for
/// their requests, and a share for all users together would lock out the operator.
std::size_t user_connections_max(const memory_account& account, std::size_t bytes_each);

/// Divides a fixed number of slots, such as the connections of a port, among the users.
///
/// A user may hold three quarters of the slots that the other users leave (the dynamic threshold of
/// Choudhury and Hahne, 1998). One busy application can therefore use most of a port, and the next
/// user still finds room. A sixteenth of the slots is reserved for the role `operate`, so that even
/// many users together cannot lock out an operator. A user's end users divide its share
/// (share_holder.hpp). Not thread-safe.
class user_shares {
 public:
  /// Points to the holder's name, and occupies one slot until the last copy is destroyed. A ticket
  /// must not outlive its user_shares.
  using ticket = std::shared_ptr<const std::string>;

  /// `unit` names the slots in error messages, such as "connections".
  user_shares(std::size_t capacity, std::string unit)
      : capacity_(capacity), unit_(std::move(unit)) {}
  user_shares(const user_shares&) = delete;
  user_shares& operator=(const user_shares&) = delete;

  /// Takes a slot for `holder`, whose user has `role`. If the holder's share is used up, fails with
  /// a text for the client. `share_max` is the result of user_connections_max().
  result<ticket> acquire(const share_holder& holder, user_role role,
                         std::size_t share_max = SIZE_MAX);
  /// Returns the number of occupied slots.
  std::size_t size() const { return total_; }
  /// Returns true if the holder with the share_holder::name() `name` occupies a slot.
  bool contains(const std::string& name) const { return counts_.contains(name); }
  /// Returns true if `user`, or one of its end users, occupies a slot.
  bool contains_user(const std::string& user) const { return user_counts_.contains(user); }

 private:
  std::size_t capacity_;
  std::string unit_;
  std::size_t total_ = 0;
  std::map<std::string, std::size_t> counts_;       ///< By the holder's name. No count is 0.
  std::map<std::string, std::size_t> user_counts_;  ///< By user, with its end users. Likewise.
};

/// The memory of one connection.
struct memory_holder {
  std::string_view user;  ///< Empty for an anonymous client.
  std::size_t bytes = 0;  ///< Buffers, and replies that the client has not read.
};

/// Selects the connections to close after `holders` have exceeded `budget` bytes, and returns their
/// positions. Each victim is the largest connection of the user who holds the most, so that many
/// medium connections of one user do not displace one large request of another user. The remaining
/// connections hold at most seven eighths of the budget, which keeps these O(n log n) calls rare.
std::vector<std::size_t> select_largest_holders(std::span<const memory_holder> holders,
                                                std::size_t budget);

}  // namespace understudy
