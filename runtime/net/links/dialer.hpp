#pragma once
/// Connects to one endpoint off the loop: resolving a name blocks, and so would connecting.
///
/// Owns one thread, asleep between attempts. Destruction interrupts an attempt, but for the
/// resolver, whose own timeout it then waits for.

#include "runtime/net/socket.hpp"

#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

namespace understudy {

struct dial_outcome {
  owned_socket socket;   ///< connected and non-blocking, or none
  bool refused = false;  ///< the machine answers, but nothing listens there
  std::string error;     ///< why there is none
};

class dialer {
 public:
  explicit dialer(endpoint address);
  ~dialer();
  dialer(const dialer&) = delete;
  dialer& operator=(const dialer&) = delete;

  /// One attempt, of a second at most per address; not while another one is under way. `done` is
  /// called on the dialer's thread, even when it is being destroyed (the attempt then failed).
  void dial(std::function<void(dial_outcome)> on_done);

 private:
  void run();
  dial_outcome attempt();

  endpoint address_;
  owned_socket stop_;  ///< an eventfd, readable when it is time to end
  std::mutex mutex_;
  std::condition_variable changed_;
  std::function<void(dial_outcome)> pending_callback_;  ///< whom to tell of the attempt to be made
  bool stopping_ = false;
  std::jthread thread_;
};

}  // namespace understudy
