#pragma once
/// Lets the threads that serve clients return their free memory to the operating system.
///
/// mimalloc releases a block only in the thread that has allocated the block. After a flood, that
/// thread is idle, and the freed memory stays resident. If the node is then at its memory limit, it
/// rejects writes for no reason. Each such thread therefore also wakes up without a client.

#include <chrono>

namespace understudy {

struct node_context;

/// The longest time that a thread may sleep between two calls of trim_thread_if_due().
constexpr std::chrono::milliseconds memory_trim_interval{1000};

/// Releases the free memory of the calling thread if `node`, which may be null, is at its memory
/// limit. Returns true if it has done so. Skips calls that follow each other closely, so an event
/// loop may call the function in each iteration.
bool trim_thread_if_due(const node_context* node);

}  // namespace understudy
