#pragma once
/// Spreads independent runs over threads. Each run of `lab compare` has its own cluster, so the
/// runs share only the table of results.

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <exception>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace understudy::compare {

/// Calls `run` once for each number from 0 to `count` - 1, on `jobs` threads. The calling thread is
/// the first of these threads. If a call throws, no further call starts, and the first exception is
/// rethrown after the running calls have returned.
inline void run_in_parallel(std::uint64_t count, unsigned jobs,
                            const std::function<void(std::uint64_t)>& run) {
  std::atomic<std::uint64_t> next{0};
  std::mutex error_mutex;
  std::exception_ptr first_error;
  const auto work = [&] {
    try {
      for (auto number = next++; number < count; number = next++) run(number);
    } catch (...) {
      const std::lock_guard lock{error_mutex};
      if (!first_error) first_error = std::current_exception();
      next = count;
    }
  };
  std::vector<std::jthread> workers;
  while (workers.size() + 1 < std::min<std::uint64_t>(jobs, count)) workers.emplace_back(work);
  work();
  workers.clear();
  if (first_error) std::rethrow_exception(first_error);
}

}  // namespace understudy::compare
