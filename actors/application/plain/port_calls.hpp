#pragma once
/// Bounds the pending calls of one port of on_each_connection(), and shares them among the clients'
/// addresses. No actor and no clock. Only for the event loop.
///
/// A client makes its actor run by connecting, by sending and by leaving, and each step may start
/// calls. Such a step needs *room*. Without room, the connection waits for a *turn*, and its input
/// stays in the kernel. The addresses take turns, as do the connections of one address.
///
/// The room of an ended call returns only in grant_turns(), which runs as a task of its own. Calls
/// that are rejected at once would otherwise let a flood hold the event loop.

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace understudy::detail {

class port_calls : public std::enable_shared_from_this<port_calls> {
 public:
  /// With so many pending calls, no connection has room.
  static constexpr std::size_t room_max = 5000;
  /// Timers and callbacks need no room to run. Beyond this bound, their calls are rejected.
  static constexpr std::size_t pending_max = 2 * room_max;
  /// The calls that a turn reserves until it has been used.
  static constexpr std::size_t turn_calls = 512;

  /// Occupies room until the last copy is destroyed. May outlive its connection and the port.
  using ticket = std::shared_ptr<void>;

  /// `port_id` is the value of execute_request::port. `on_release` must schedule grant_turns().
  port_calls(std::uint64_t port_id, std::function<void()> on_release)
      : id(port_id), on_release_(std::move(on_release)) {}

  /// Returns true if a connection of `address` may run without a turn. An address may hold three
  /// times as much as is free, so that even its slowest calls never stop the other addresses.
  bool has_room(const std::string& address) const;
  /// Counts a new call with a body of `bytes`. A large call counts as several, so that the memory
  /// is bounded too. Returns null if the call must be rejected.
  ticket add_call(const std::string& address, std::size_t bytes);
  /// Queues a connection that has no room. grant_turns() passes its turn to `on_turn`.
  void await_turn(const std::string& address, std::function<void(ticket)> on_turn);
  /// Frees the room of the destroyed tickets, and gives it to the waiting connections.
  void grant_turns();
  /// Returns the number of addresses that hold room or wait for it.
  std::size_t address_count() const { return held_.size() + waiting_.size(); }

  const std::uint64_t id;

 private:
  std::size_t held_by(const std::string& address) const;
  void set_held(const std::string& address, std::size_t calls);
  ticket occupy(const std::string& address, std::size_t calls);

  std::function<void()> on_release_;
  std::size_t total_ = 0;      ///< The sum of `held_`.
  std::size_t used_room_ = 0;  ///< Like `total_`, without what an address holds beyond its share.
  std::map<std::string, std::size_t> held_;      ///< By address. No count is 0.
  std::map<std::string, std::size_t> released_;  ///< The part of `held_` that has ended.
  std::map<std::string, std::deque<std::function<void(ticket)>>> waiting_;
  std::deque<std::string> order_;  ///< The keys of `waiting_`. The first has the next turn.
};

}  // namespace understudy::detail
