// open() and prepare() run on the caller's thread. The commands from watch() to probe() only post a
// function to the worker's thread, on which run() and everything after it runs.
//
// A *claim* is an ARP or neighbour packet in which a machine says that it has an address. A *probe*
// asks the local network for such claims, and an *announcement* is this node's own claim. "Link"
// means the network interface here, as in netlink.

#include "runtime/live/addresses/vip_worker.hpp"

#include "runtime/core/transport/posix_error.hpp"
#include "runtime/live/addresses/local_connections.hpp"
#include "runtime/live/posix/live_clock.hpp"

#include <algorithm>
#include <chrono>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;
using std::chrono::seconds;

/// The least time between two reports of the same machine that claims an address.
constexpr milliseconds duplicate_report_interval{500};
constexpr seconds link_check_interval{1};
/// The renewal interval for addresses without a lifetime. Renewal restores an address that another
/// program has removed.
constexpr seconds renew_interval{1};
/// Bounds the memory of that rate limit, because anybody on the link can forge MAC addresses.
constexpr std::size_t reported_duplicates_max = 64;

}  // namespace

result<std::unique_ptr<vip_worker>> vip_worker::open(vip_options settings,
                                                     std::vector<ip_prefix>& stale_addresses) {
  std::unique_ptr<vip_worker> created{new vip_worker{std::move(settings)}};
  if (auto prepared = created->prepare(stale_addresses); !prepared) return prepared.error();
  created->thread_ = std::thread{[worker = created.get()] { worker->run(); }};
  return created;
}

/// Opens the sockets, and removes the addresses that a previous process has left behind.
status vip_worker::prepare(std::vector<ip_prefix>& stale_addresses) {
  if (auto permitted = check_network_capabilities(); !permitted) return permitted;
  auto opened = netlink::open();
  if (!opened) return opened.error();
  netlink_ = std::move(*opened);
  auto found = netlink_->interface(options_.interface);
  if (!found) return found.error();
  interface_ = *found;

  // Subscribe to changes of the interface and of its addresses.
  auto monitor = netlink_monitor::open(
      {[this](const std::string& name, int index, const interface_state& current) {
         // The same index with a different name means that the interface was renamed, which is
         // treated like a deletion.
         if (name == options_.interface)
           on_link(current);
         else if (index == interface_.index)
           on_link(interface_state{});
       },
       [this](int index, const ip_prefix& address) { on_removed(index, address); }});
  if (!monitor) return monitor.error();
  monitor_ = std::move(*monitor);

  if (auto listening = open_packet_sockets(interface_.index); !listening) return listening;
  wakeup_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!wakeup_) return posix_failure("create", "an eventfd", errno);

  // A previous process may have died while it held the addresses, and another node may hold them by
  // now.
  for (const auto& address : options_.addresses) {
    auto origin = netlink_->origin(interface_.index, address);
    if (!origin) return origin.error();
    if (origin->ours && netlink_->remove(interface_.index, address))
      stale_addresses.push_back(address);
  }
  return done{};
}

/// Opens one packet socket per address family in use. A packet socket is bound to an interface
/// index, so the sockets must be reopened when the interface is recreated.
status vip_worker::open_packet_sockets(int interface) {
  sockets_.clear();
  for (const bool v6 : {false, true}) {
    const auto is_of_family = [v6](const ip_prefix& address) { return address.v6 == v6; };
    if (std::ranges::none_of(options_.addresses, is_of_family)) continue;
    using family = packet_socket::family;
    auto s = packet_socket::open(interface, v6 ? family::neighbour_discovery : family::arp);
    if (!s) return s.error();
    sockets_.push_back(std::move(*s));
  }
  return done{};
}

interface_state vip_worker::interface() const {
  std::lock_guard lock{mutex_};
  return interface_;
}

vip_worker::~vip_worker() {
  if (!thread_.joinable()) return;
  post([this] { stopping_ = true; });
  thread_.join();
}

void vip_worker::post(std::function<void()> command) {
  {
    std::lock_guard lock{mutex_};
    commands_.push_back(std::move(command));
  }
  (void)::eventfd_write(wakeup_.get(), 1);
}

void vip_worker::watch(event_callback f) {
  post([this, f = std::move(f)]() mutable { watcher_ = std::move(f); });
}

void vip_worker::acquire(time_point until, status_callback on_done) {
  post([this, until, on_done = std::move(on_done)] {
    // If the hold deadline has already passed, the caller was paused in the meantime. Do not
    // acquire the addresses.
    if (monotonic_now() >= until) {
      on_done(failure{errc::io_failed,
                      "cannot acquire the addresses: the hold deadline has already passed"});
      return;
    }

    // Add the addresses, unless another program has one of them, and then tell the neighbours.
    hold_until(until);
    auto added = held_ ? status{done{}} : check_free();
    if (added) added = add_all();
    if (added) send_announcements();
    on_done(std::move(added));
  });
}

void vip_worker::release(status_callback on_done) {
  post([this, on_done = std::move(on_done)] { on_done(remove_all()); });
}

void vip_worker::announce() {
  post([this] {
    if (held_) send_announcements();
  });
}

void vip_worker::probe(duration wait, probe_callback on_done) {
  post([this, wait, on_done = std::move(on_done)]() mutable {
    for (const auto& address : options_.addresses)
      for (const auto& s : sockets_) s.send(neighbour::make_probe(interface_.hardware, address));

    // Collect the answers until the deadline. Another program on this machine answers no probe, so
    // look for its addresses on the interface.
    running_probe probe{monotonic_now() + wait, {}, std::move(on_done)};
    if (!held_ && !check_free()) probe.responders.insert(interface_.hardware);
    probes_.push_back(std::move(probe));
  });
}

void vip_worker::run() {
  while (!stopping_) {
    // Check the deadlines on both sides of the wait, so that an expired hold ends before any other
    // work.
    check_deadlines();
    wait();
    check_deadlines();
    (void)monitor_->read();
    check_link();
    read_claims();
    run_commands();
  }

  // Leave no address behind, and no caller without an answer.
  (void)remove_all();
  for (auto& each : probes_) each.on_done({each.responders.begin(), each.responders.end()});
}

/// Sleeps until a descriptor is readable, or until the earliest deadline.
void vip_worker::wait() {
  auto next = link_checked_at_ + link_check_interval;
  if (held_) next = std::min({next, hold_deadline(), renew_at_});
  for (const auto& each : probes_) next = std::min(next, each.deadline);
  const auto remaining = std::max(next - monotonic_now(), duration{0});
  const timespec timeout{std::chrono::duration_cast<seconds>(remaining).count(),
                         (remaining % seconds{1}).count()};

  std::vector<pollfd> watched{{wakeup_.get(), POLLIN, 0}, {monitor_->descriptor(), POLLIN, 0}};
  for (const auto& s : sockets_) watched.push_back({s.descriptor(), POLLIN, 0});
  (void)::ppoll(watched.data(), watched.size(), &timeout, nullptr);
}

/// Polls the interface state once per second. The kernel may drop notifications, and sends no
/// notifications for changes that happened before the netlink monitor was opened.
void vip_worker::check_link() {
  if (monotonic_now() - link_checked_at_ < link_check_interval) return;
  link_checked_at_ = monotonic_now();
  const auto found = netlink_->interface(options_.interface);
  // Any error but not_found says nothing about the interface.
  if (found)
    on_link(*found);
  else if (found.error().code == errc::not_found)
    on_link(interface_state{});
}

void vip_worker::run_commands() {
  // Reset the wake-up before taking the commands, so that no later command is missed.
  eventfd_t count = 0;
  (void)::eventfd_read(wakeup_.get(), &count);
  std::deque<std::function<void()>> commands;
  {
    std::lock_guard lock{mutex_};
    commands.swap(commands_);
  }
  for (auto& command : commands) {
    check_deadlines();  // The process may have been paused between two commands.
    command();
  }
}

void vip_worker::check_deadlines() {
  // Another node may take the addresses after the deadline, so release them without asking.
  if (held_ && monotonic_now() >= hold_deadline()) {
    const auto late = std::chrono::duration_cast<milliseconds>(monotonic_now() - hold_deadline());
    (void)remove_all();
    notify(vip_event_kind::expired,
           "the hold was not renewed in time; the addresses were released " +
               std::to_string(late.count()) + " ms after the deadline");
  }

  // Renew the addresses before the kernel lets them expire.
  if (held_ && monotonic_now() >= renew_at_)
    if (auto renewed = add_all(); !renewed) notify(vip_event_kind::removed, renewed.error().text);

  // Report the probes that have waited long enough.
  std::erase_if(probes_, [](const running_probe& each) {
    if (each.deadline > monotonic_now()) return false;
    each.on_done({each.responders.begin(), each.responders.end()});
    return true;
  });
}

/// Returns an error if another program has configured one of the addresses on the interface. The
/// worker must neither hold nor remove such an address.
status vip_worker::check_free() {
  for (const auto& address : options_.addresses) {
    auto origin = netlink_->origin(interface_.index, address);
    if (!origin) return origin.error();
    if (origin->foreign)
      return failure{errc::io_failed, address_text(address) + " is already configured on " +
                                          options_.interface + " by another program"};
  }
  return done{};
}

/// Adds or renews all addresses. If one fails, removes all of them.
status vip_worker::add_all() {
  held_ = true;
  for (const auto& address : options_.addresses) {
    auto added = netlink_->add(interface_.index, address, options_.lifetime_s);
    if (added) continue;
    (void)remove_all();
    return added;
  }

  // Renew four times in each lifetime, so that one late renewal loses nothing.
  const auto lifetime = seconds{options_.lifetime_s};
  renew_at_ =
      monotonic_now() + (lifetime == 0s ? duration{renew_interval} : duration{lifetime} / 4);
  return done{};
}

/// Removes all addresses that this module has added, and ends their connections.
status vip_worker::remove_all() {
  const bool was_held = std::exchange(held_, false);
  // Another node may take the addresses at the deadline, so the clients get no more time than that.
  if (was_held) end_connections_at(options_.addresses, hold_deadline());

  status outcome = done{};
  for (const auto& address : options_.addresses) {
    // Leave an address of another program alone. In doubt, try to remove it.
    if (auto origin = netlink_->origin(interface_.index, address); origin && !origin->ours)
      continue;
    auto removed = netlink_->remove(interface_.index, address);
    if (!removed && removed.error().code != errc::not_found) outcome = removed.error();
  }

  // Consume the kernel's notifications about these removals now, so that the removals are not
  // attributed to another program later.
  (void)monitor_->read();
  // The deadline may have passed, and clients may have connected meanwhile.
  if (was_held) reset_connections_at(options_.addresses);
  return outcome;
}

void vip_worker::send_announcements() const {
  // Any of the sockets can send a frame of either family.
  if (sockets_.empty()) return;
  for (const auto& address : options_.addresses)
    for (const auto& packet : neighbour::make_announcements(interface_.hardware, address))
      sockets_.front().send(packet);
}

void vip_worker::read_claims() {
  for (const auto& s : sockets_)
    while (auto claim = s.next_claim()) on_claim(*claim);
}

/// Handles a packet in which some machine says that it has an IP address.
void vip_worker::on_claim(const neighbour::claim& claim) {
  const auto* address = find_managed(claim.address);
  if (address == nullptr || claim.mac == interface_.hardware) return;
  for (auto& each : probes_) each.responders.insert(claim.mac);

  // A claim is a conflict only while this node holds the address. Limit the rate of the reports.
  if (!held_) return;
  const auto [reported, is_first] = reported_duplicates_.try_emplace(claim.mac, monotonic_now());
  if (!is_first && monotonic_now() - reported->second < duplicate_report_interval) return;
  reported->second = monotonic_now();
  notify(vip_event_kind::duplicate,
         to_string(claim.mac) + " claims the address " + address_text(*address), claim.mac);
  if (reported_duplicates_.size() > reported_duplicates_max) reported_duplicates_.clear();
}

void vip_worker::on_removed(int interface, const ip_prefix& address) {
  // remove_all() clears `held_` first, so its own removals are not reported.
  const bool is_managed = interface == interface_.index && find_managed(address) != nullptr;
  if (held_ && is_managed)
    notify(vip_event_kind::removed, to_string(address) + " was removed by another program");
}

void vip_worker::on_link(const interface_state& current) {
  const auto previous = interface_;
  {
    std::lock_guard lock{mutex_};
    interface_ = current;
  }

  // A recreated interface has a new index, and needs new sockets. No sockets means that an earlier
  // attempt has failed.
  const bool replaced = current.index != previous.index;
  if (current.index != 0 && (replaced || sockets_.empty()))
    (void)open_packet_sockets(current.index);

  // A replaced interface has lost its addresses, so it is reported as down and then as up.
  if (previous.up && (replaced || !current.up))
    notify(vip_event_kind::link_down,
           options_.interface + (current.index == 0 ? " no longer exists" : " is down"));
  if (current.up && (replaced || !previous.up))
    notify(vip_event_kind::link_up, options_.interface + " is up");
  if (current.up && current.hardware != previous.hardware)
    notify(vip_event_kind::mac_changed,
           options_.interface + " now has the MAC address " + to_string(current.hardware));
}

void vip_worker::notify(vip_event_kind kind, std::string reason,
                        const hardware_address& claimed_by) {
  if (watcher_) watcher_({kind, std::move(reason), claimed_by});
}

const ip_prefix* vip_worker::find_managed(const ip_prefix& address) const {
  for (const auto& each : options_.addresses)
    if (is_same_address(each, address)) return &each;
  return nullptr;
}

}  // namespace understudy
