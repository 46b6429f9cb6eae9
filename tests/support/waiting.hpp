#pragma once
/// Waiting in real time, for tests of real processes. tests/tidy allows no other test file to
/// sleep.

#include <chrono>
#include <thread>

namespace understudy::test {

/// Blocks the calling thread. Use the pause only where it is the fault under test, such as a slow
/// handler, or where it paces a load. To wait until something has happened, use eventually().
inline void pause_thread(std::chrono::milliseconds length) {
  std::this_thread::sleep_for(length);
}

/// Polls `done` until it returns true. Returns false if `limit` expires first. A condition that is
/// costly to check, such as the output of a command, should have a longer `interval`.
template <class F>
bool eventually(F done, std::chrono::milliseconds limit = std::chrono::seconds{30},
                std::chrono::milliseconds interval = std::chrono::milliseconds{10}) {
  const auto until = std::chrono::steady_clock::now() + limit;
  while (!done()) {
    if (std::chrono::steady_clock::now() > until) return false;
    pause_thread(interval);
  }
  return true;
}

}  // namespace understudy::test
