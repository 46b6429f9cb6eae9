#pragma once
/// The limits that keep the connections of one client from harming the other clients: the memory
/// that connections may hold, each user's share of a port, and the choice of the connections to
/// close. The module performs no I/O. descriptor_budget.hpp divides the file descriptors.

#include "runtime/users/user_table.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

struct node_context;

/// The bytes that the connections of one port may hold. Each port has a budget of its own, so that
/// a flood at one port cannot lock the clients out of another port.
struct connection_budget {
  /// For the connections in one stage before a login. A node has five such stages: `address`, and
  /// the TLS handshake and the login of two client ports. Together, the stages get half of the
  /// headroom (memory_limit.hpp).
  std::size_t before_login_bytes = 0;
  /// For the state that even an idle connection has. Bounds the number of connections.
  std::size_t idle_bytes = 0;
  /// For the input, the output and the session state of all connections.
  std::size_t buffer_bytes = 0;
};

/// Returns the budget for a node with a memory limit of `limit` bytes.
connection_budget plan_connection_memory(std::uint64_t limit);
/// Returns the budget of `node`. A null node, or a node without a memory limit, counts as having
/// 8 GiB. Thread-safe.
connection_budget connection_budget_of(const node_context* node);

/// Divides a fixed number of slots, such as the connections of a port, among the users.
///
/// A user may hold three quarters of the slots that the other users leave (the dynamic threshold of
/// Choudhury and Hahne, 1998). One busy application can therefore use most of a port, and the next
/// user still finds room. A sixteenth of the slots is reserved for the role `operate`, so that even
/// many users together cannot lock out an operator. Not thread-safe.
class user_shares {
 public:
  /// Points to the user's name, and occupies one slot until the last copy is destroyed. A ticket
  /// must not outlive its user_shares.
  using ticket = std::shared_ptr<const std::string>;

  /// `unit` names the slots in error messages, such as "connections".
  user_shares(std::size_t capacity, std::string unit)
      : capacity_(capacity), unit_(std::move(unit)) {}
  user_shares(const user_shares&) = delete;
  user_shares& operator=(const user_shares&) = delete;

  /// Takes a slot for the user `name`, which is empty for anonymous clients. If the user's share is
  /// used up, fails with a text for the client that needs no JSON escapes.
  result<ticket> acquire(const std::string& name, user_role role);

 private:
  std::size_t capacity_;
  std::string unit_;
  std::size_t total_ = 0;
  std::map<std::string, std::size_t> counts_;  ///< By user. No count is 0.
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
