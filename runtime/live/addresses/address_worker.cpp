#include "runtime/live/addresses/address_worker.hpp"

#include "runtime/live/live_clock.hpp"
#include "runtime/live/posix_error.hpp"

#include <algorithm>
#include <chrono>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>
#include <utility>

namespace us {

namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr milliseconds tell_again{500};
constexpr seconds look_at_link_each{1};
constexpr seconds renew_each{1};  ///< what has no lifetime: another program may have removed it
constexpr std::size_t told_max = 64;

}  // namespace

result<std::unique_ptr<address_worker>> address_worker::open(vip_options setup,
                                                             std::vector<ip_prefix>& left) {
  std::unique_ptr<address_worker> made{new address_worker{std::move(setup)}};
  if (auto prepared = made->prepare(left); !prepared) return prepared.error();
  made->thread_ = std::thread{[worker = made.get()] { worker->run(); }};
  return made;
}

status address_worker::prepare(std::vector<ip_prefix>& left) {
  if (auto able = check_network_capabilities(); !able) return able;
  auto opened = netlink::open();
  if (!opened) return opened.error();
  netlink_ = std::move(*opened);
  auto found = netlink_->interface(setup_.interface);
  if (!found) return found.error();
  interface_ = *found;
  auto monitor = netlink_monitor::open(
      {[this](const std::string& name, int index, const interface_state& now) {
         // One of its number and another name is it, renamed.
         if (name == setup_.interface || index == interface_.index)
           on_link(name == setup_.interface ? now : interface_state{});
       },
       [this](int index, const ip_prefix& address) { on_removed(index, address); }});
  if (!monitor) return monitor.error();
  monitor_ = std::move(*monitor);
  if (auto hears = open_packets(interface_.index); !hears) return hears;
  wakeup_ = owned_socket{::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
  if (!wakeup_) return posix_failure("cannot make", "an eventfd", errno);
  for (const auto& address : setup_.addresses) {
    auto origin = netlink_->origin(interface_.index, address);
    if (!origin) return origin.error();
    if (origin->ours && netlink_->remove(interface_.index, address)) left.push_back(address);
  }
  return done{};
}

/// They belong to one interface, and hear nothing any more once that is gone.
status address_worker::open_packets(int interface) {
  packets_.clear();
  for (const bool v6 : {false, true}) {
    if (std::none_of(setup_.addresses.begin(), setup_.addresses.end(),
                     [v6](const ip_prefix& a) { return a.v6 == v6; }))
      continue;
    using family = packet_socket::family;
    auto s = packet_socket::open(interface, v6 ? family::neighbour_discovery : family::arp);
    if (!s) return s.error();
    packets_.push_back(std::move(*s));
  }
  return done{};
}

interface_state address_worker::interface() const {
  std::lock_guard lock{mutex_};
  return interface_;
}

address_worker::~address_worker() {
  if (!thread_.joinable()) return;
  post([this] { stopping_ = true; });
  thread_.join();
}

void address_worker::post(std::function<void()> command) {
  {
    std::lock_guard lock{mutex_};
    commands_.push_back(std::move(command));
  }
  const std::uint64_t one = 1;
  [[maybe_unused]] const auto written = ::write(wakeup_.get(), &one, sizeof one);
}

void address_worker::watch(event_function f) {
  post([this, f = std::move(f)]() mutable { watcher_ = std::move(f); });
}

void address_worker::assume(time_point until, done_function then) {
  post([this, until, then = std::move(then)] {
    // A hold that has already ended means that the caller was itself stopped meanwhile: take
    // nothing.
    if (machine_time() >= until)
      return then(failure{errc::io_failed, "the time to hold the addresses was over"});
    hold_until(until);
    auto added = held_ ? status{done{}} : check_free();
    if (added) added = add_all();
    if (added) send_announcements();
    then(std::move(added));
  });
}

void address_worker::release(done_function then) {
  post([this, then = std::move(then)] { then(remove_all()); });
}

void address_worker::announce() {
  post([this] {
    if (held_) send_announcements();
  });
}

void address_worker::probe(duration wait, probe_function then) {
  post([this, wait, then = std::move(then)]() mutable {
    for (const auto& address : setup_.addresses)
      for (const auto& s : packets_) s.send(neighbour::probe(interface_.hardware, address));
    running_probe probe{machine_time() + wait, {}, std::move(then)};
    if (!held_ && !check_free()) probe.who.insert(interface_.hardware);
    probes_.push_back(std::move(probe));
  });
}

void address_worker::run() {
  while (!stopping_) {
    look_at_time();
    wait();
    look_at_time();
    (void)monitor_->read();
    look_at_link();
    on_claims();
    run_commands();
  }
  (void)remove_all();
  for (auto& each : probes_) each.then({each.who.begin(), each.who.end()});
}

void address_worker::wait() {
  auto next = link_looked_at_ + look_at_link_each;
  if (held_) next = std::min(next, until());
  if (held_) next = std::min(next, renew_at_);
  for (const auto& each : probes_) next = std::min(next, each.ends);
  const auto left = std::max(next - machine_time(), duration{0});
  const timespec timeout{std::chrono::duration_cast<seconds>(left).count(),
                         (left % seconds{1}).count()};
  std::vector<pollfd> watched{{wakeup_.get(), POLLIN, 0}, {monitor_->descriptor(), POLLIN, 0}};
  for (const auto& s : packets_) watched.push_back({s.descriptor(), POLLIN, 0});
  (void)::ppoll(watched.data(), watched.size(), &timeout, nullptr);
}

// The kernel may drop a message about a change, and sends none for changes before the monitor was
// open.
void address_worker::look_at_link() {
  if (machine_time() - link_looked_at_ < look_at_link_each) return;
  link_looked_at_ = machine_time();
  const auto found = netlink_->interface(setup_.interface);
  if (found || found.error().code == errc::not_found) on_link(found ? *found : interface_state{});
}

void address_worker::run_commands() {
  std::uint64_t count = 0;
  [[maybe_unused]] const auto read = ::read(wakeup_.get(), &count, sizeof count);
  std::deque<std::function<void()>> commands;
  {
    std::lock_guard lock{mutex_};
    commands.swap(commands_);
  }
  for (auto& command : commands) {
    look_at_time();  // a stop of the process may have come between any two
    command();
  }
}

void address_worker::look_at_time() {
  if (held_ && machine_time() >= until()) {
    const auto late = std::chrono::duration_cast<milliseconds>(machine_time() - until());
    (void)remove_all();
    tell(address_event_kind::expired,
         "not renewed in time; released " + std::to_string(late.count()) + " ms after its end");
  }
  if (held_ && machine_time() >= renew_at_)
    if (auto renewed = add_all(); !renewed) tell(address_event_kind::taken, renewed.error().text);
  for (auto at = probes_.begin(); at != probes_.end();) {
    if (at->ends > machine_time()) {
      ++at;
      continue;
    }
    at->then({at->who.begin(), at->who.end()});
    at = probes_.erase(at);
  }
}

/// What somebody else has set on this interface is not ours to hold, and to remove.
status address_worker::check_free() {
  for (const auto& address : setup_.addresses) {
    auto origin = netlink_->origin(interface_.index, address);
    if (!origin) return origin.error();
    if (origin->foreign)
      return failure{errc::io_failed, address_text(address) + " is on " + setup_.interface +
                                          " already, and was not added here"};
  }
  return done{};
}

status address_worker::add_all() {
  held_ = true;
  for (const auto& address : setup_.addresses) {
    auto added = netlink_->add(interface_.index, address, setup_.lifetime_s);
    if (added) continue;
    (void)remove_all();
    return added;
  }
  const auto lifetime = seconds{setup_.lifetime_s};
  renew_at_ = machine_time() + (lifetime == 0s ? duration{renew_each} : duration{lifetime} / 4);
  return done{};
}

status address_worker::remove_all() {
  held_ = false;
  status outcome = done{};
  for (const auto& address : setup_.addresses) {
    if (auto origin = netlink_->origin(interface_.index, address); origin && !origin->ours)
      continue;
    auto removed = netlink_->remove(interface_.index, address);
    if (!removed && removed.error().code != errc::not_found) outcome = removed.error();
  }
  // The kernel has told the monitor by now: what is read here was our own doing.
  (void)monitor_->read();
  return outcome;
}

void address_worker::send_announcements() const {
  for (const auto& address : setup_.addresses)
    for (const auto& packet : neighbour::announcements(interface_.hardware, address))
      if (!packets_.empty()) packets_.front().send(packet);
}

void address_worker::on_claims() {
  for (const auto& s : packets_)
    while (auto claim = s.next()) on_claim(*claim);
}

void address_worker::on_claim(const neighbour::claim& claim) {
  const auto* address = own(claim.address);
  if (address == nullptr || claim.who == interface_.hardware) return;
  for (auto& each : probes_) each.who.insert(claim.who);
  if (!held_) return;
  auto [known, added] = told_.try_emplace(claim.who, machine_time());
  if (!added && machine_time() - known->second < tell_again) return;
  known->second = machine_time();
  tell(address_event_kind::duplicate,
       to_string(claim.who) + " says that it has " + address_text(*address), claim.who);
  if (told_.size() > told_max) told_.clear();
}

void address_worker::on_removed(int interface, const ip_prefix& address) {
  if (held_ && interface == interface_.index && own(address) != nullptr)
    tell(address_event_kind::taken, to_string(address) + " was removed by another program");
}

void address_worker::on_link(const interface_state& now) {
  const auto before = interface_;
  {
    std::lock_guard lock{mutex_};
    interface_ = now;
  }
  const bool another = now.index != before.index;
  if (now.index != 0 && (another || packets_.empty())) (void)open_packets(now.index);
  if (before.up && (another || !now.up))
    tell(address_event_kind::link_down,
         setup_.interface + (now.index == 0 ? " is gone" : " is down"));
  if (now.up && (another || !before.up))
    tell(address_event_kind::link_up, setup_.interface + " is up");
  if (now.up && now.hardware != before.hardware)
    tell(address_event_kind::moved, setup_.interface + " is " + to_string(now.hardware) + " now");
}

void address_worker::tell(address_event_kind kind, std::string reason, const hardware_address& who) {
  if (watcher_) watcher_({kind, std::move(reason), who});
}

const ip_prefix* address_worker::own(const ip_prefix& address) const {
  for (const auto& each : setup_.addresses)
    if (same_address(each, address)) return &each;
  return nullptr;
}

}  // namespace us
