#pragma once
/// The heartbeat intervals and timeouts of a node. A profile (a named preset, such as "lan")
/// provides the defaults, and the [timing] section of the configuration file can override each
/// value.

#include <chrono>
#include <optional>
#include <string_view>

namespace understudy {

/// The intervals and timeouts of a node.
struct timing {
  /// The interval at which each node sends a heartbeat to every other node.
  std::chrono::milliseconds heartbeat{20};
  /// The time without a heartbeat after which a node is suspected of failure, even if the phi
  /// accrual failure detector has not reached `phi_threshold`.
  std::chrono::milliseconds heartbeat_timeout{400};
  /// The threshold at which the phi accrual failure detector suspects a node. A value of 8
  /// corresponds to one false suspicion in 10^8 heartbeat intervals.
  double phi_threshold = 8;
  /// The interval at which a leader sends heartbeats to the followers.
  std::chrono::milliseconds leader_heartbeat{20};
  /// The lower bound of the election timeout. A follower campaigns after receiving nothing from a
  /// leader for a random time between this value and twice this value.
  std::chrono::milliseconds election_timeout_min{150};
  /// How long a node's event loop or a replica may make no progress before it counts as failed.
  /// The value exceeds `request_timeout`. See also handler_timeout().
  std::chrono::milliseconds stall_timeout{30'000};
  /// How long a client waits for a reply before reporting the request's outcome as unknown.
  std::chrono::milliseconds request_timeout{5000};
  /// True if the configuration names `stall_timeout`, even if only with its default value.
  bool is_stall_timeout_set = false;

  /// Returns how long one handler may run before its node aborts: `stall_timeout` if that is set,
  /// and otherwise twice `request_timeout`, but at least 10 s.
  std::chrono::milliseconds handler_timeout() const;
  /// Returns the time in which a plain actor must end its stop() and its open requests. That is
  /// `request_timeout`, after which the usual callers have given up, but at least 5 s.
  std::chrono::milliseconds stop_timeout() const;
  /// Returns how long a node waits for the controller to commit a command. That is
  /// `request_timeout`, but at least 5 s, so that a command can correct a value that is too short.
  std::chrono::milliseconds command_timeout() const;

  /// Returns the default intervals and timeouts of the named preset: "fast", "local", "lan" or
  /// "wan". Returns nullopt for any other name.
  static std::optional<timing> profile(std::string_view name);
};

}  // namespace understudy
