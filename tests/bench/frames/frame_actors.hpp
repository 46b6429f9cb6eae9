#pragma once
/// The two actors of a ping-pong benchmark with 128-byte frames: an echo actor, and a driver that
/// keeps a window of frames in flight.

#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <cstdint>
#include <functional>

namespace understudy::bench {

struct run {
  std::uint64_t round_trips = 0;
  std::size_t window = 1;
  understudy::address echo;
};

/// Spawns an actor that copies the payload of each received frame into a new frame and sends the
/// new frame back.
caf::actor spawn_echo(caf::actor_system& system, const node_ptr& node);

/// Spawns an actor that immediately performs one run, calls `done` in the actor's context and
/// quits.
caf::actor spawn_driver(caf::actor_system& system, const node_ptr& node, const run& spec,
                        std::function<void()> done);

constexpr std::size_t payload_bytes = 128;

understudy::actor_key echo_key();

}  // namespace understudy::bench
