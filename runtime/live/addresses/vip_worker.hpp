#pragma once
/// The worker thread that manages virtual IP addresses for live_vip_manager. The worker executes
/// commands to acquire and release virtual IP addresses, and releases the addresses on its own when
/// the hold deadline (the time until which this node may hold them) passes.
///
/// The worker owns the netlink and packet sockets. One poll loop handles commands, kernel
/// notifications, ARP and neighbour packets from other hosts, and three kinds of deadlines: the
/// hold deadline, address renewal and the end of a probe. After a process pause (SIGSTOP), the loop
/// checks the hold deadline before any other work.
///
/// The interface is identified by name. The interface may be deleted and recreated, renamed, or
/// given another MAC address, and each change produces a vip_event. The worker also polls the
/// interface once per second, because the kernel may drop notifications.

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
  /// The lifetime of the addresses in seconds, or 0 for unlimited. The kernel removes addresses
  /// that are not renewed within the lifetime, even if this process has been killed or stopped.
  unsigned lifetime_s = 0;
};

class vip_worker {
 public:
  using status_callback = std::function<void(status)>;
  using event_callback = std::function<void(const vip_event&)>;
  using probe_callback = std::function<void(std::vector<hardware_address>)>;

  /// Creates the worker and starts its thread. First removes the virtual IP addresses that a
  /// previous process left on the network interface, and appends these addresses to
  /// `stale_addresses`.
  static result<std::unique_ptr<vip_worker>> open(vip_options settings,
                                                  std::vector<ip_prefix>& stale_addresses);
  /// Removes the virtual IP addresses from the network interface and joins the worker thread.
  ~vip_worker();

  const vip_options& options() const { return options_; }
  interface_state interface() const;

  // The following functions are thread-safe and behave as described in vip_manager. Callbacks run
  // on the worker thread.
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
  /// Returns the configured virtual IP address that equals `address`, ignoring the prefix length,
  /// or null if there is none.
  const ip_prefix* find_managed(const ip_prefix& address) const;

  vip_options options_;
  std::unique_ptr<netlink> netlink_;
  std::unique_ptr<netlink_monitor> monitor_;
  std::vector<packet_socket> sockets_;
  owned_socket wakeup_;
  std::atomic<duration::rep> hold_deadline_{0};

  mutable std::mutex mutex_;
  /// The last known state of the network interface. Modified only by the worker thread.
  interface_state interface_;
  std::deque<std::function<void()>> commands_;
  bool stopping_ = false;

  // The following fields are used only by the worker thread.
  event_callback watcher_;
  bool held_ = false;
  time_point renew_at_{};
  time_point link_checked_at_{};
  std::vector<running_probe> probes_;
  /// For each MAC address of another machine, when that machine was last reported for using one of
  /// the virtual IP addresses. Used to rate-limit these reports.
  std::map<hardware_address, time_point> reported_duplicates_;
  std::thread thread_;
};

}  // namespace understudy
