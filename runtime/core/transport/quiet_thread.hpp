#pragma once
/// Keeps a node's use of signals apart from the program that hosts it, and from child processes.

#include <kj/common.h>
#include <pthread.h>

#include <csignal>
#include <thread>
#include <utility>

namespace understudy {

/// Makes this process ignore a signal. With SIG_IGN, all child processes would ignore it too.
inline void ignore_signal(int number) {
  std::signal(number, [](int) {});
}

/// Lets a signal reach the calling thread, which may have inherited a mask that blocks it.
inline void unblock_signal(int number) {
  sigset_t set;
  ::sigemptyset(&set);
  ::sigaddset(&set, number);
  ::pthread_sigmask(SIG_UNBLOCK, &set, nullptr);
}

/// Runs `f` on a new thread that blocks all signals except those of program faults. The threads
/// that it starts inherit the mask. A write then returns an error instead of raising SIGPIPE or
/// SIGXFSZ.
template <class F>
std::thread start_thread_without_signals(F f) {
  sigset_t blocked;
  sigset_t previous;
  ::sigfillset(&blocked);
  for (const int fault : {SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP})
    ::sigdelset(&blocked, fault);
  ::pthread_sigmask(SIG_BLOCK, &blocked, &previous);
  const auto restore = kj::defer([&] { ::pthread_sigmask(SIG_SETMASK, &previous, nullptr); });
  return std::thread{std::move(f)};
}

}  // namespace understudy
