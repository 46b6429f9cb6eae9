#pragma once
/// Chooses loopback ports for servers that start later.

#include <cstddef>
#include <cstdint>
#include <vector>

namespace understudy {

/// Returns `count` distinct ports that are free for TCP and UDP on 127.0.0.1. Thread-safe.
///
/// The ports lie below the kernel's default range for outgoing connections, so no client socket
/// takes a port before its server starts or while its server is down. No other process gets the
/// same ports from this function until this process has exited or has requested 128 further ports.
/// @throws std::runtime_error if too few ports are free.
std::vector<std::uint16_t> free_ports(std::size_t count);

}  // namespace understudy
