#pragma once
/// Controls how much freed memory the process's allocator retains. The application chooses the
/// allocator: the functions support mimalloc and glibc's malloc.

#include <cstdint>

namespace understudy {

/// Makes mimalloc keep freed memory for 5 s if `retains` is true, and otherwise for 25 ms. Faulting
/// a released page back in costs up to 10 us. A 16 MB value, which a node copies several times,
/// stalled the event loop for 250 ms with the short time, and for a third of that with 5 s.
void retain_freed_memory(bool retains);

/// Reserves a sixteenth of `limit` bytes, at most 1 GiB, which mimalloc 2.0 never releases. Outside
/// of reserved memory, mimalloc 2.0 releases blocks of 16 MB or more immediately. Reserved pages
/// cost nothing until first use. With the reservation, a GET of 16 MB takes 25 ms instead of 80 ms.
/// Only the first call has an effect.
void reserve_retained_memory(std::uint64_t limit);

/// Returns the free memory of the calling thread and of ended threads to the operating system.
void trim_allocator();

/// Like trim_allocator(), for a thread that may do nothing else between two calls. The memory may
/// return only with a later call. Leave more than 25 ms between the calls, because each call can
/// restart the delay of retain_freed_memory().
void trim_idle_thread();

/// Calls trim_allocator() unless the process retains freed memory. Trimming visits every page of
/// the thread's heap, so the function skips calls to take at most a fiftieth of the thread's time.
/// Each thread that allocates much should call the function regularly, because mimalloc releases
/// a block only in the thread that has allocated the block.
void trim_allocator_if_due();

}  // namespace understudy
