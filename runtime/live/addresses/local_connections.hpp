#pragma once
/// Ends the TCP connections of a virtual address. Otherwise nothing would tell their clients that
/// the address has moved, and a client that only listens would wait for ever.
///
/// The connections are found among the process's descriptors. That covers every port, also those of
/// a program that embeds the node, and needs no help from a thread that may be stalled.

#include "runtime/core/config/ip_prefix.hpp"
#include "runtime/ports/clock.hpp"

#include <vector>

namespace understudy {

/// Ends this process's connections whose local address is one of `addresses`, but stops at
/// `deadline`. The owners keep their descriptors, and see the end of the input. Thread-safe.
void end_connections_at(const std::vector<ip_prefix>& addresses, time_point deadline);

/// Resets these connections after `addresses` have left the interface. Needs CAP_NET_ADMIN to tell
/// the clients. Thread-safe.
void reset_connections_at(const std::vector<ip_prefix>& addresses);

}  // namespace understudy
