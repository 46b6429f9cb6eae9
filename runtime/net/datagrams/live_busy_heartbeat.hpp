#pragma once
/// The pulse port over UDP, on the node's own address: as long as this node's loop is at one piece
/// of work, it tells the others so every timing.heartbeat (50 ms at most), and hears the same of
/// them. It tells one of them the same while its link there is full of something large, which its
/// heartbeats wait behind; that one answers, since its answers to them wait too.
///
/// Owns a socket and a thread, which waits for nothing that the loop does, nor for what its links
/// carry. Of each pair the node that made the link knows where the other one is; that one answers
/// to where the datagrams come from. So a few go out also while there is no work to tell of. A loop
/// that waits for the disk is not at work: then another node takes over as after any failure.
/// Errors: where datagrams do not pass, long work looks like a failure; that is logged once.

#include "runtime/live/live_clock.hpp"
#include "runtime/live/stall_detector.hpp"
#include "runtime/net/socket.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/busy_heartbeat.hpp"

#include <functional>
#include <mutex>
#include <sys/socket.h>
#include <thread>
#include <unordered_map>
#include <vector>

namespace understudy {

class live_busy_heartbeat final : public busy_heartbeat {
 public:
  ~live_busy_heartbeat() override;

  struct sources {
    std::function<bool()> is_blocked_on_disk;  ///< the loop waits for the disk at this moment
    std::function<std::size_t(node_id)> queued_bytes;  ///< bytes that its link has not taken yet
  };
  /// Begins. `from` is asked on the pulse's thread.
  status start(node_ptr node, const endpoint& local, sources inputs);
  /// Ends, and lets go of the node.
  void stop();
  /// A link to `node` stands that this node has made, on that socket.
  void on_link_up(node_id node, int descriptor);

  void on_loop_iteration() override { stall_detector_.on_loop_iteration(monotonic_now()); }
  void set_current_handler(const char* label) override {
    stall_detector_.set_current_handler(label);
  }
  void set_incarnation(node_id node, std::uint64_t incarnation) override;
  time_point last_busy_at(node_id node) const override;

 private:
  struct peer_state {
    sockaddr_storage address{};
    socklen_t size = 0;             ///< 0: not known yet
    std::uint64_t incarnation = 0;  ///< that is believed
    time_point incarnation_since;   ///< since then
    bool has_contact = false;
    bool silence_logged = false;  ///< that it is not heard
    time_point last_busy_at;
    time_point sent_at;
  };

  void run();
  void receive();
  void on_datagram(const frame& f, const sockaddr_storage& source, socklen_t size);
  void send_heartbeats();
  bool is_congested(node_id to) const;
  void send(const peer_state& to, std::chrono::milliseconds busy) const;
  /// Those that live, and of which nothing has come for long.
  std::vector<node_id> newly_unreachable(time_point now);

  node_ptr node_;
  sources sources_;
  owned_socket socket_;
  owned_socket stop_;  ///< an eventfd, readable when it is time to end
  stall_detector stall_detector_;
  bool stalled_ = false;  ///< the loop may never turn again: nothing is told
  mutable std::mutex mutex_;
  std::unordered_map<node_id, peer_state> peers_;
  std::thread thread_;
};

}  // namespace understudy
