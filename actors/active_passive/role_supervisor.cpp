#include "actors/active_passive/role_supervisor.hpp"

#include "actors/active_passive/active.hpp"
#include "actors/active_passive/aside.hpp"
#include "actors/active_passive/claimant.hpp"
#include "actors/active_passive/passive.hpp"
#include "runtime/service/partition.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <utility>

namespace us::active_passive {

caf::actor spawn_role_supervisor(caf::actor_system& system, const node_ptr& node, group of) {
  of.supervisor_key = replica_key(of.name);
  if (of.directory.empty()) of.directory = of.name;
  return system.spawn<role_supervisor>(node, std::make_shared<const group>(std::move(of)));
}

role_supervisor::role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group)
    : node_actor(config, std::move(node)), group_(std::move(group)) {
  set_down_handler([this](const caf::down_msg& down) { on_role_down(down); });
  // While the promises are being read there is no role; opened() ends the seat then.
  when_stopped([this] { change([](conditions& c) { c.stopping = true; }); });
}

void role_supervisor::on_exit() {
  node_actor::on_exit();
  if (role_) caf::anon_send_exit(role_, caf::exit_reason::kill);
  role_ = nullptr;  // it holds its seat
  // The addresses go, whatever ended the seat: no role is left to hold them.
  if (group_->vip) {
    group_->vip->watch({}, {});
    group_->vip->release({}, {});
  }
  next_.reset();
  kept_.clear();
  granter_.reset();
}

caf::behavior role_supervisor::make_behavior() {
  listen_as(group_->supervisor_key);
  own_.witness = group_->witness;
  if (!group_->chosen_by.empty()) own_.choice = {false, group_->chosen_by + " is not known yet"};
  if (group_->vip) {
    group_->vip->watch(handle(), [this](const address_event& event) { on_address(event); });
    if (!group_->vip->link_up()) own_.link_down = "its link is down";
  }
  open();
  dispatch_table table{
      {on<message::LeaseRequest>(
           [this](message::LeaseRequest::Reader request, const us::sender& from) {
             if (granter_ && node().has_node(from.node)) granter_->request(request, from);
           }),
       on<message::LeaseRelease>([this](auto, const us::sender& from) {
         if (granter_ && node().has_node(from.node)) granter_->release(from);
       }),
       on<message::StatusRequest>([this](auto, const us::sender& from) { reply_status(from); })}};
  return serve(std::move(table),
               {[this](const retired& last) { on_retired(last); },
                [this](const health_changed& health) {
                  change([&](conditions& c) { c.failing = health.failing; });
                },
                [this](const maintenance_changed& to) {
                  if (granter_) granter_->set_maintenance(to.on);
                  change([&](conditions& c) { c.maintenance = to.on; });
                },
                [this](const choice_changed& to) {
                  if (to.now != own_.choice) change([&](conditions& c) { c.choice = to.now; });
                },
                [this](const peer_connection_refused& told) { tell_role(local_message{told}); },
                [this](hand_over_now now) { tell_role(local_message{now}); }},
               [this](const frame& f) { pass(f); });
}

void role_supervisor::open() {
  run_job(
      lane::log,
      [disk = node().ports.disk, directory = group_->directory] {
        return load_promise(*disk, directory);
      },
      [this](const result<kept_promise>& kept) { opened(kept); });
}

void role_supervisor::opened(const result<kept_promise>& kept) {
  if (own_.stopping) return quit();
  if (!kept) {
    node().ports.log->write(severity::event, group_->name + ": " + kept.error().text);
    return fail(kept.error().text);
  }
  granter_.emplace(*this, group_, *kept);
  if (group_->node_table) check_node_liveness();
  own_.maintenance = (*kept).maintenance;
  auto view = std::make_unique<group_view>();
  view->newest = (*kept).promise.epoch;
  view->flaps = rules::flap_history{group_->timing.flap_max, group_->timing.flap_window};
  const auto first = own_.problem().empty() ? role::passive : role::aside;
  start(first, std::make_shared<std::unique_ptr<group_view>>(std::move(view)), "the node started",
        {});
}

void role_supervisor::start(role next, view_box view, std::string reason, const term& with) {
  (*view)->own = own_;
  epoch_ = std::max((*view)->newest, with.epoch);
  role_start start{shared_node(), group_, handle(), std::move(view), reason, with};
  role_now_ = next;
  transition_reason_ = reason;
  node().ports.log->write(severity::info, "role_started",
                          {{"group", group_->name}, {"role", to_string(next)}, {"why", reason}});
  switch (next) {
    case role::passive: role_ = system().spawn<passive_actor>(std::move(start), passive); break;
    case role::claimant: role_ = system().spawn<claimant_actor>(std::move(start), claimant); break;
    case role::active:
      if (group_->safety == safety::heartbeat) granter_->remember(epoch_);
      node().ports.log->write(severity::event, group_->name + ": " + node().name +
                                                   " is active, epoch " + to_string(epoch_) + ": " +
                                                   reason);
      role_ = system().spawn<active_actor>(std::move(start), active);
      break;
    case role::aside:
      if (!group_->witness)
        node().ports.log->write(severity::event,
                                group_->name + ": " + node().name + " stands aside: " + reason);
      role_ = system().spawn<aside_actor>(std::move(start), aside);
      break;
  }
  monitor(role_);
  tell_listener(reason);
  for (auto& news : std::exchange(kept_, {})) post(role_, std::move(news));
}

void role_supervisor::tell_listener(const std::string& reason) {
  if (group_->listener) post(group_->listener, duty_changed{group_->name, role_now_, epoch_, reason});
}

void role_supervisor::on_retired(const retired& last) {
  if (!legal(role_now_, last.next))
    return fail("no transition from " + to_string(role_now_) + " to " + to_string(last.next));
  next_ = last;
  post(role_, dismissed{});
}

// A role is replaced only once it is down: until then it could still send.
void role_supervisor::on_role_down(const caf::down_msg& down) {
  if (!role_ || down.source != role_.address()) return;
  role_ = nullptr;
  if (!next_) {
    if (own_.stopping) return quit();
    return fail(to_string(role_now_) + " crashed: " + caf::to_string(down.reason));
  }
  auto last = std::move(*next_);
  next_.reset();
  for (auto& news : std::exchange(kept_, std::move(*last.unheard))) keep(kept_, std::move(news));
  if (role_now_ == role::active)
    node().ports.log->write(
        severity::event, group_->name + ": " + node().name + " is no longer active: " + last.reason);
  start(last.next, std::move(last.view), std::move(last.reason), last.term);
}

void role_supervisor::on_address(const address_event& event) {
  if (event.kind == address_event_kind::link_down)
    change([&](conditions& c) { c.link_down = event.reason; });
  else if (event.kind == address_event_kind::link_up)
    change([](conditions& c) { c.link_down.clear(); });
  else
    tell_role(local_message{address_told{event}});
}

void role_supervisor::change(const std::function<void(conditions&)>& how) {
  how(own_);
  if (role_) post(role_, own_);
}

void role_supervisor::pass(const frame& f) {
  if (f.type() == capnp::typeId<message::FailoverHeartbeat>()) track_heartbeat(f);
  tell_role(local_message{f});
}

void role_supervisor::tell_role(local_message news) {
  if (role_ && !next_) return post(role_, std::move(news));
  keep(kept_, std::move(news));
}

/// For status: who is active, and who is heard.
void role_supervisor::track_heartbeat(const frame& f) {
  const auto from = f.head().from.node;
  if (from == node().id || !node().has_node(from)) return;
  opened_frame opened{f};
  const auto heartbeat = opened.body<message::FailoverHeartbeat>();
  if (heartbeat.getDuty() == message::Duty::ACTIVE && f.head().epoch >= epoch_) {
    active_ = from;
    if (role_now_ != role::active) epoch_ = f.head().epoch;
  } else if (active_ == from) {
    active_ = {};
  }
  if (!group_->node_table) return;
  auto& status = nodes_[from];
  const bool known = status.state == node_state::alive && !heartbeat.getLeaving();
  status.node = from;
  status.name = node().name_of(from);
  status.state = heartbeat.getLeaving() ? node_state::suspected : node_state::alive;
  status.last_heard = now();
  if (known) return group_->node_table->heard(from, now());
  group_->node_table->put(status);
}

void role_supervisor::check_node_liveness() {
  const auto silence = group_->timing.silence();
  for (auto& [id, status] : nodes_) {
    if (status.state != node_state::alive || now() - *status.last_heard < silence) continue;
    status.state = node_state::suspected;
    group_->node_table->put(status);
  }
  after(silence, [this] { check_node_liveness(); });
}

void role_supervisor::reply_status(const us::sender& from) {
  (void)send_frame<message::ServiceStatus>(
      from.where(), epoch_,
      [this](message::ServiceStatus::Builder status) {
        status.setName(group_->name);
        status.setRole(to_string(role_now_));
        status.setEpoch(epoch_.value);
        const auto active = role_now_ == role::active ? node().id : active_;
        if (!active.none()) status.setLeader(node().name_of(active));
        status.setReason(own_.choice.reason.empty() || role_now_ == role::aside ? transition_reason_ : own_.choice.reason);
        if (!group_->vip || group_->vip->addresses().empty()) return;
        const auto& held = group_->vip->addresses();
        auto addresses = status.initAddresses(static_cast<unsigned>(held.size()));
        for (unsigned i = 0; i < addresses.size(); ++i) addresses.set(i, to_string(held[i]));
      },
      64);
}

}  // namespace us::active_passive
