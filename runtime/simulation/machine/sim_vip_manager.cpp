#include "runtime/simulation/machine/sim_vip_manager.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/caf/task.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

using std::chrono::microseconds;

const std::vector<ip_prefix>& simulated_addresses() {
  static const auto& addresses = *new std::vector<ip_prefix>{*parse_ip_prefix("10.0.0.100/24")};
  return addresses;
}

}  // namespace

/// The simulated vip_manager port of one incarnation of one node.
class sim_vip_manager final : public vip_manager {
 public:
  sim_vip_manager(vip_tracker& tracker, const node_ptr& node)
      : tracker_(tracker),
        node_(node->name),
        incarnation_(node->incarnation),
        ports_(node->ports) {}

  void watch(caf::actor watcher, event_callback f) override {
    watcher_ = std::move(watcher);
    on_event_ = std::move(f);
  }

  void inject_event(const vip_event& event) {
    if (watcher_) post(watcher_, task{[f = on_event_, event] { f(event); }});
  }

  void acquire(time_point until, caf::actor receiver, status_callback callback) override {
    if (until <= ports_.clock->now()) {
      reply(std::move(receiver), std::move(callback),
            failure{errc::io_failed, "the address lifetime has already expired"});
      return;
    }
    if (tracker_.failing_.contains(node_)) {
      reply(std::move(receiver), std::move(callback),
            failure{errc::io_failed, "the kernel rejects the address"});
      return;
    }

    // The node holds the addresses from now on, although it learns that only later.
    tracker_.latest_hold_[node_] = tracker_.holds_.size();
    tracker_.holds_.push_back({.node = node_, .from = tracker_.now(), .to = virtual_time(until)});
    reply(std::move(receiver), std::move(callback), done{});
  }

  void hold_until(time_point until) override {
    auto* hold = current_hold();
    if (hold != nullptr && !hold->releasing) hold->to = std::max(hold->to, virtual_time(until));
  }

  void release(caf::actor receiver, status_callback callback) override {
    // A crashed process cannot release the addresses.
    if (!is_alive()) return;

    // The node keeps the addresses for a short time, and can no longer renew them.
    const auto delay = random_delay();
    if (auto* hold = current_hold()) {
      hold->to = std::min(hold->to, tracker_.now() + delay);
      hold->releasing = true;
    }
    if (!receiver) return;
    // Reply after twice the delay, so that the addresses are always removed before the callback
    // runs.
    ports_.clock->after(delay * 2, std::move(receiver),
                        task{[callback = std::move(callback)] { callback(done{}); }});
  }

  void announce() override {}

  void probe(duration wait, caf::actor receiver, probe_callback callback) override {
    task report{[this, callback = std::move(callback)] {
      std::vector<hardware_address> found;
      if (tracker_.conflicting_host) found.push_back(*tracker_.conflicting_host);
      callback(found);
    }};
    ports_.clock->after(wait, std::move(receiver), std::move(report));
  }

  const std::vector<ip_prefix>& addresses() const override { return simulated_addresses(); }
  hardware_address mac_address() const override {
    // The first byte 2 marks a locally administered address. The node's id gives the other bytes.
    const auto id = node_id_of(node_).value;
    hardware_address address{2};
    for (std::size_t i = 1; i < address.size(); ++i)
      address[i] = static_cast<unsigned char>(id >> (8 * i));
    return address;
  }
  bool is_link_up() const override { return !tracker_.disconnected_.contains(node_); }

 private:
  /// Returns true if the process that owns this port still runs.
  bool is_alive() const {
    const auto running = tracker_.sim_->node(node_).context();
    return running && running->incarnation == incarnation_;
  }
  /// Returns the interval in which this node holds the addresses now, or null.
  vip_tracker::hold_interval* current_hold() {
    const auto it = tracker_.latest_hold_.find(node_);
    if (it == tracker_.latest_hold_.end()) return nullptr;
    auto& hold = tracker_.holds_[it->second];
    return hold.to > tracker_.now() ? &hold : nullptr;
  }
  /// Converts a time on the node's clock to virtual time, using the clock's current drift.
  duration virtual_time(time_point local) const {
    const auto remaining = std::max(local - ports_.clock->now(), duration{0});
    return tracker_.now() + tracker_.sim_->node(node_).clock().virtual_delay(remaining);
  }
  duration random_delay() { return microseconds{ports_.random->between(50, 1000)}; }
  void reply(caf::actor receiver, status_callback callback, status result) {
    if (!receiver) return;
    ports_.clock->after(random_delay(), std::move(receiver),
                        task{[callback = std::move(callback), result] { callback(result); }});
  }

  vip_tracker& tracker_;
  std::string node_;
  std::uint64_t incarnation_;
  ports ports_;
  caf::actor watcher_;
  event_callback on_event_;
};

std::shared_ptr<vip_manager> vip_tracker::make_manager(const node_ptr& node) {
  // A new process begins without the addresses of its predecessor.
  if (const auto it = latest_hold_.find(node->name); it != latest_hold_.end()) {
    auto& hold = holds_[it->second];
    hold.to = std::min(hold.to, now());
  }
  auto manager = std::make_shared<sim_vip_manager>(*this, node);
  managers_[node->name] = manager;
  return manager;
}

void vip_tracker::inject_event(const std::string& node, const vip_event& event) {
  if (const auto manager = managers_[node].lock()) manager->inject_event(event);
}

void vip_tracker::set_link_up(const std::string& node, bool is_up) {
  // Only a change of the state is an event.
  const bool was_up = !disconnected_.contains(node);
  if (is_up == was_up) return;

  if (is_up) {
    disconnected_.erase(node);
    inject_event(node, vip_event{vip_event_kind::link_up, "the network link is up"});
  } else {
    disconnected_.insert(node);
    inject_event(node, vip_event{vip_event_kind::link_down, "the network link is down"});
  }
}

void vip_tracker::set_acquire_fails(const std::string& node, bool fails) {
  if (fails)
    failing_.insert(node);
  else
    failing_.erase(node);
}

std::vector<std::string> vip_tracker::holders() const {
  std::vector<std::string> found;
  for (const auto& [node, index] : latest_hold_)
    if (holds_[index].from <= now() && now() < holds_[index].to) found.push_back(node);
  return found;
}

}  // namespace understudy
