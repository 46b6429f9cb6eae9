#pragma once
/// The thread behind live_address_owner: does what it is told and, untold, lets go of the addresses
/// when their time is over.
///
/// Owns netlink and packet sockets. One poll loop: commands, kernel's news, neighbours' claims, and
/// the nearest of: end of the hold, renewal of the addresses, end of a probe. After a pause of the
/// whole process (SIGSTOP) the loop finds the hold's end passed and releases before anything else.
/// The interface is known by its name: it may go and come back as another, get another hardware
/// address, be renamed. Each is an event, and looked for each second too, since the kernel may drop
/// its message.

#include "runtime/live/addresses/netlink.hpp"
#include "runtime/live/addresses/packet_socket.hpp"

#include <atomic>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <thread>
#include <vector>

namespace understudy {

struct vip_options {
  std::string interface;
  std::vector<ip_prefix> addresses;
  /// The kernel removes the addresses by itself when this process does not renew them for so long,
  /// though it be killed or stopped. 0: never.
  unsigned lifetime_s = 0;
};

class vip_worker {
 public:
  using status_callback = std::function<void(status)>;
  using event_callback = std::function<void(const vip_event&)>;
  using probe_callback = std::function<void(std::vector<hardware_address>)>;

  /// Removes what a former process left, then starts the thread. `left` gets what that was.
  static result<std::unique_ptr<vip_worker>> open(vip_options settings,
                                                  std::vector<ip_prefix>& stale_addresses);
  /// Releases and ends the thread.
  ~vip_worker();

  const vip_options& options() const { return options_; }
  interface_state interface() const;

  // Thread-safe. Functions given are called on the worker's thread.
  void watch(event_callback f);
  void acquire(time_point until, status_callback on_done);
  void hold_until(time_point until) { hold_deadline_.store(until.time_since_epoch().count()); }
  void release(status_callback on_done);
  void announce();
  void probe(duration wait, probe_callback on_done);

 private:
  struct running_probe {
    time_point deadline;
    std::set<hardware_address> responders;
    probe_callback on_done;
  };

  explicit vip_worker(vip_options settings) : options_(std::move(settings)) {}
  status prepare(std::vector<ip_prefix>& stale_addresses);
  status open_packet_sockets(int interface);
  void post(std::function<void()> command);
  void run();
  void wait();
  void run_commands();
  void check_deadlines();
  status check_free();
  status add_all();
  status remove_all();
  void send_announcements() const;
  void read_claims();
  void on_claim(const neighbour::claim& claim);
  void on_removed(int interface, const ip_prefix& address);
  void on_link(const interface_state& current);
  void check_link();
  void notify(vip_event_kind kind, std::string reason, const hardware_address& claimed_by = {});
  time_point hold_deadline() const { return time_point{duration{hold_deadline_.load()}}; }
  /// The one of ours that has the same address, whatever the length; null: none.
  const ip_prefix* find_managed(const ip_prefix& address) const;

  vip_options options_;
  std::unique_ptr<netlink> netlink_;
  std::unique_ptr<netlink_monitor> monitor_;
  std::vector<packet_socket> sockets_;
  owned_socket wakeup_;
  std::atomic<duration::rep> hold_deadline_{0};

  mutable std::mutex mutex_;
  interface_state interface_;  ///< changed by the thread only
  std::deque<std::function<void()>> commands_;
  bool stopping_ = false;

  // of the thread
  event_callback watcher_;
  bool held_ = false;
  time_point renew_at_{};
  time_point link_checked_at_{};
  std::vector<running_probe> probes_;
  std::map<hardware_address, time_point>
      reported_duplicates_;  ///< duplicates, so that each is told once a while
  std::thread thread_;
};

}  // namespace understudy
