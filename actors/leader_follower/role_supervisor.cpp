#include "actors/leader_follower/role_supervisor.hpp"

#include "actors/client/opening.hpp"
#include "actors/leader_follower/candidate.hpp"
#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/membership/bootstrap.hpp"
#include "actors/leader_follower/open_store.hpp"
#include "actors/replica/partition_files.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/service/partition.hpp"

#include <caf/actor_system.hpp>
#include <caf/send.hpp>

namespace us {

namespace {

constexpr std::size_t kept_max = 1024;
constexpr std::uint64_t epochs_skipped_max = 1023;

}  // namespace

caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node, group of) {
  of.name = group_name(of.service.name(), of.partition);
  of.directory = log_directory(of.service.name(), of.partition);
  of.replica = replica_key(of.service.name(), of.partition);
  of.limits = share_of(of.limits, of.partition.count);
  return system.spawn<role_supervisor>(node, std::make_shared<const group>(std::move(of)));
}

role_supervisor::role_supervisor(caf::actor_config& config, node_ptr node, group_ptr group)
    : node_actor(config, std::move(node)), group_(std::move(group)) {
  set_down_handler([this](const caf::down_msg& down) { on_role_down(down); });
  when_stopped([this] { wind_down_role(); });
}

void role_supervisor::on_exit() {
  node_actor::on_exit();
  node().directory->remove(opening_key(group_->replica), handle());
  count_led(false);
  if (role_) caf::anon_send_exit(role_, caf::exit_reason::kill);
  role_ = nullptr;  // it holds its seat
  next_.reset();
  kept_.clear();
  closing_.reset();
}

caf::behavior role_supervisor::make_behavior() {
  listen_as(group_->replica);
  open();
  dispatch_table table{{on<message::WatchLeader>([this](auto, const us::sender& from) {
    watchers_.add(from, {.leader = leader_.leader, .epoch = leader_.epoch, .reason = leader_.reason});
  })}};
  return serve(std::move(table),
               {[this](const retired& last) { on_retired(last); },
                [this](const leads& now) { on_leads(now); }},
               [this](const frame& f) { pass(f); });
}

void role_supervisor::open() {
  node().directory->add(opening_key(group_->replica), handle());
  run_job(
      lane::log,
      [ports = node().ports, of = group_]() -> result<std::unique_ptr<replica_store>> {
        try {
          auto fits = claim_partitions(*ports.disk, of->service.name(), of->partition.count);
          if (!fits) return fits.error();
          return open_store(ports, of->directory, of->limits, of->engine);
        } catch (const std::exception& e) {
          return failure{errc::corrupted,
                         std::string{"the change log cannot be applied: "} + e.what()};
        }
      },
      [this](auto store) { opened(std::move(store)); });
}

void role_supervisor::opened(result<std::unique_ptr<replica_store>> store) {
  node().directory->remove(opening_key(group_->replica), handle());
  if (stopping()) return store ? close(std::move(*store)) : quit();
  if (!store) {
    node().ports.log->write(severity::event, node().name + " cannot use its change log of " +
                                                 group_->name + ": " + store.error().text);
    return fail(store.error().text);
  }
  const bool fresh = (*store)->standing.kind == standing_kind::fresh;
  (*store)->opened = now();
  (*store)->run = node().ports.random->next() | 1;
  // If a majority of the disks went back in time, nobody remembers which epochs there were since.
  // A second leader of one of these epochs would write other entries under the same index and
  // epoch.
  if (!(*store)->epoch().none()) (*store)->skips = (*store)->run >> 1 & epochs_skipped_max;
  (*store)->led = (*store)->epoch();
  // A restart forgets the lease promise, and whether there was one: assume the longest.
  if (!fresh && !mutant(bug::promise_forgotten_at_start))
    (*store)->promised_until = now() + node().timing.election_timeout_min;
  start(fresh ? role::bootstrap : role::follower,
        std::make_shared<std::unique_ptr<replica_store>>(std::move(*store)), "the node started",
        false);
}

void role_supervisor::start(role next, store_box store, std::string reason, bool transfer) {
  role_start with{shared_node(), group_, handle(), std::move(store), std::move(reason), transfer};
  role_now_ = next;
  node().ports.log->write(
      severity::info, "role_started",
      {{"service", group_->name}, {"role", to_string(next)}, {"why", with.reason}});
  switch (next) {
    case role::bootstrap: role_ = system().spawn<bootstrap_actor>(std::move(with), bootstrap); break;
    case role::follower: role_ = system().spawn<follower_actor>(std::move(with), follower); break;
    case role::candidate:
      role_ = system().spawn<candidate_actor>(std::move(with), candidate);
      break;
    case role::leader:
      node().ports.log->write(
          group_->of_changes(),
          node().name + " is leader" +
              (group_->partition.only() && group_->alone ? "" : " of " + group_->name) +
              ", epoch " + to_string((*with.store)->epoch()) + ": " + with.reason);
      role_ = system().spawn<leader_actor>(std::move(with), leader);
      break;
  }
  monitor(role_);
  for (auto& f : std::exchange(kept_, {})) post(role_, std::move(f));
  node().directory->divert(group_->replica, role_);
}

void role_supervisor::on_retired(const retired& last) {
  if (!stopping() && !legal(role_now_, last.next))
    return fail("no transition from " + to_string(role_now_) + " to " + to_string(last.next));
  // Whoever listens must not take this node for the leader until the next role hears of one.
  if (role_now_ == role::leader) on_leads({{}, leader_.epoch});
  next_ = last;
}

// A role is replaced only once it is down: until then the store could still be in use.
void role_supervisor::on_role_down(const caf::down_msg& down) {
  if (!role_ || down.source != role_.address()) return;
  role_ = nullptr;
  if (!next_ || !next_->store) {
    if (stopping()) return quit();
    if (next_) return fail("the replica is opened anew: " + next_->reason);
    node().ports.log->write(severity::error, "role_crashed",
                            {{"service", group_->name},
                             {"role", to_string(role_now_)},
                             {"reason", caf::to_string(down.reason)}});
    return fail(to_string(role_now_) + " crashed: " + caf::to_string(down.reason));
  }
  auto last = std::move(*next_);
  next_.reset();
  if (stopping()) return close(std::move(*last.store));
  kept_.insert(kept_.begin(), last.pending.begin(), last.pending.end());
  start(last.next, std::move(last.store), std::move(last.reason), last.transfer);
}

void role_supervisor::wind_down_role() {
  if (role_)
    post(role_, wind_down{});
  else if (next_)
    quit();
  // else: the store is being opened; opened() ends the seat
}

/// Notes that everything is synced, so that the next start need not mistrust it. If that cannot be
/// noted, it does mistrust it, which costs time and is safe.
void role_supervisor::close(std::unique_ptr<replica_store> store) {
  if (!store || store->standing.boot == 0) return quit();
  closing_ = std::move(store);
  auto& log = *closing_->log;
  log.attach(handle(), {[](log_index) {}, [this](const failure&) { quit(); }});
  log.store_vote(log.vote(), [this] {
    auto closed = closing_->standing;
    closed.boot = 0;
    run_job(
        lane::bulk,
        [closed, where = node().ports.disk, path = closing_->standing_path] {
          return store_standing(*where, path, closed);
        },
        [this](const status&) { quit(); });
  });
}

void role_supervisor::pass(const frame& f) {
  if (role_ && !next_) return post(role_, f);
  if (kept_.size() < kept_max) kept_.push_back(f);
}

void role_supervisor::on_leads(const leads& now) {
  leader_ = now;
  count_led(now.leader == node().id);
  watchers_.tell({.leader = now.leader, .epoch = now.epoch, .reason = now.reason});
}

void role_supervisor::count_led(bool leading) {
  if (leading == std::exchange(leading_, leading) || !node().metrics) return;
  node()
      .metrics
      ->make_gauge("understudy_groups_led", "Groups of the service that this node leads",
                   {{"service", group_->service.name()}})
      .add(leading ? 1 : -1);
}

}  // namespace us
