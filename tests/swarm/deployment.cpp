#include "tests/swarm/deployment.hpp"

#include "actors/node/components.hpp"
#include "actors/node/host/node_configuration.hpp"
#include "actors/node/program.hpp"
#include "actors/replication/leader_follower/group.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/simulation/incarnation.hpp"

namespace understudy::swarm {
namespace {

void tighten(replica_limits& limits) {
  limits.window_bytes = 2048;
  limits.append_bytes = 1;
  limits.uncommitted_bytes = 256 << 10;
  limits.entry_bytes = 256;
  limits.log.cache_bytes = 4096;
  limits.snapshot_bytes = 4096;
  limits.snapshot_chunk_bytes = 1024;
}

const std::string& settings_text_of(const cluster_config& config) {
  return origin_of(config).settings.text();
}

own_settings own_settings_of(const std::string& name, const machine& host,
                             const cluster_config& listed) {
  const auto& origin = origin_of(listed);
  own_settings own{.name = name,
                   .keys = host.file.nodes.at(name),
                   .is_witness = host.is_witness || listed.find_node(name)->is_witness,
                   .file = {.path = listed.file,
                            .settings = origin.file_settings,
                            .users = origin.file_users,
                            .listed_users = origin.file_users}};
  for (auto& each : own.keys) std::erase(each.second, '\'');
  return own;
}

bool has_retention(const cluster_config& config, int seconds) {
  return config.log.retain_for == std::chrono::seconds{seconds};
}

class unstartable_actor final : public understudy::actor {
 public:
  void start() { throw std::runtime_error{"this actor cannot start with these settings"}; }
};

class database_user final : public understudy::actor {
 public:
  explicit database_user(std::function<bool()> is_up) : is_up_(std::move(is_up)) {}
  void start() {
    if (!is_up_()) throw std::runtime_error{"the database is not up yet"};
  }

 private:
  std::function<bool()> is_up_;
};

/// Gives a node that has no actor yet the parts that make_live_node() takes from `config`.
void apply_config(node_context& node, const cluster_config& config, const start_plan& plan) {
  cluster_view listed;
  for (const auto& each : config.nodes) listed.nodes.push_back({node_id_of(each.name), each.name});
  std::ranges::sort(listed.nodes, {}, &peer::name);
  node.views = std::make_shared<view_cell>();
  node.views->publish(std::move(listed));
  if (auto stored = load_view(*node.ports.disk)) node.views->publish(std::move(*stored));
  node.observed->distrusted =
      std::make_shared<distrusted_addresses>(*node.ports.disk, config, node.name);
  (void)node.observed->distrusted->follow(*node.ports.disk, *node.view());
  node.timing = config.timing;
  node.access.users =
      std::make_shared<user_directory>(node.ports.clock, node.ports.log, node.metrics);
  node.access.settings =
      std::make_shared<node_settings>(config, plan, repair{}, node.access.users, node.ports.log);
  if (node.view()->generation() > 0) node.access.settings->follow(*node.view());
}

cluster_invariants make_invariants(const cluster_config& config) {
  // `settings apply` may raise the election timeout from half the profile's to twice that.
  return cluster_invariants{4 * 2 * timing::profile(config.profile)->election_timeout_min};
}

/// Returns the version of the view that has last deleted the service of `group`, or 0.
std::uint64_t deletion_of(const cluster_view& view, std::string_view group) {
  const auto found = view.deleted_services.find(std::string{group.substr(0, group.find('/'))});
  return found == view.deleted_services.end() ? 0 : found->second;
}

duration watch_period_of(const cluster_config& config) {
  return config.timing.election_timeout_min / 4;
}

/// Returns true if some partition has no other replica than that on `node`.
bool is_only_replica(const cluster_view& view, node_id node) {
  const std::vector only{node};
  for (const auto& [group, placement] : view.placements)
    for (const auto& row : placement.partitions)
      if (row.replicas == only || row.previous == only) return true;
  return false;
}

/// Returns true if `damage` may hide that a log has lost its end. docs/reference/recovery.md lists
/// these cases. `has_unsynced_end` is true after a power failure, and with `durability =
/// "interval"`.
bool may_hide_lost_entries(const sim::file_damage& damage, const std::vector<sim::file_damage>& all,
                           bool has_unsynced_end) {
  using enum sim::file_damage::kind;
  const auto is_watermark = [](const sim::file_damage& each) {
    return each.path.ends_with("WATERMARK") || each.path.ends_with(".watermark");
  };
  return damage.path.ends_with(".log") &&
         (std::ranges::any_of(all, is_watermark) ||
          (has_unsynced_end && (damage.how == flipped || damage.how == zeroed)));
}

}  // namespace

std::string first_users() {
  user_table users;
  (void)users.add(
      {.name = "root", .role = user_role::operate, .secret_hashes = {hash_secret("root")}});
  return users.to_toml();
}

deployment::deployment(const scenario& plan)
    : has_tight_limits_(plan.has_tight_limits),
      has_restless_clocks_(plan.has_restless_clocks),
      versions_{*plan.file.parse()},
      invariants_(make_invariants(config())),
      world_({.nodes = {},
              .seed = plan.seed,
              .timing = config().timing,
              .debug_logs = std::getenv("UNDERSTUDY_DEBUG_LOGS") != nullptr},
             {}),
      excuses_(world_, watch_period_of(config()),
               std::bind_front(&deployment::sync_interval_of, this)),
      views_(world_, {}),
      console_(world_, config()) {
  damage.expires_keys = plan.expires_keys;
  outside.now = [this] { return world_.now(); };
  outside.has_echo =
      std::ranges::count(plan.work, "stateless") + std::ranges::count(plan.work, "idempotent") > 0;
  outside.has_parallel_entities = plan.has_habit("parallel");
  actors.world = &world_;
  actors.has_porters = foreign_actors_.has_porters = plan.actors.has_porters;
  actors.has_coroutine_steps = plan.actors.has_coroutine_steps;
  actors.has_exports = foreign_actors_.has_exports = plan.actors.exports > 0;
  actors.has_connections = plan.actors.connections > 0;
  addresses.attach(world_);
  add_checks();
  for (const auto& each : plan.file.nodes) add_machine(each.first, {plan.file});
  for (const auto& [name, table] : plan.own_tables) machines.at(name).file.nodes.at(name) = table;
  for (const auto& [name, slowdown] : plan.disk_slowdowns)
    world_.node(name).disk().set_slowdown(slowdown);
  if (plan.distance > 0s) world_.network().set_delay(plan.distance / 10, plan.distance);
  for (const auto& name : world_.nodes()) world_.node(name).start();
  repeat(config().timing.election_timeout_min, [this] { supervise(); });
  repeat(watch_period_of(config()), [this] {
    record_reported_gaps();
    excuses_.observe(*view());
  });
  if (!world_.run_until([this] { return !view()->nodes.empty(); }, 1s))
    world_.fail("no node starts: " + world_.node("a").exit_message());
}

void deployment::add_checks() {
  world_.add_replica_check(std::bind_front(&deployment::check_replica, this));
  world_.add_check("messages", [this] {
    if (messages_.violation()) excuses_.observe(*view());
    return messages_.violation() && keeps_commits("shop") && keeps_commits("depot")
               ? messages_.violation()
               : std::nullopt;
  });
  world_.set_disk_loss_guard([this](const std::string& name) {
    if (!try_swap_disk(name)) return false;
    if (damage.hidden_rollbacks.contains({name, world_.now()})) {
      excuses_.add_hidden_rollback(name, damage.hidden_rollbacks.at({name, world_.now()}));
      damage.has_lost_commits = damage.has_hidden_rollback = true;
    }
    return true;
  });
}

std::optional<std::string> deployment::check_replica(sim::node& host, const inspectable& replica) {
  const auto state = replica.view();
  const auto suffix = [&] { return " (" + std::string{state.service} + ")"; };
  if (state.role == "candidate" && state.service != metadata_group_name && state.witness)
    return "a witness campaigns" + suffix();
  // A service that is added again begins a new history.
  const auto deletion = deletion_of(*host.context()->view(), state.service);
  auto& invariants =
      deletion == 0
          ? invariants_
          : later_invariants_.try_emplace(deletion, make_invariants(config())).first->second;
  // A rollback can also let the same node win an epoch twice.
  if (state.role == "leader" && state.entries_digest == 0) {
    const auto first =
        leader_starts_
            .try_emplace({std::string{state.service}, deletion, state.epoch, host.name()},
                         host.start_count())
            .first;
    damage.has_repeated_vote |= damage.may_have_forked() && first->second != host.start_count();
  }
  // A leader does not count the time in its own handlers against its followers, nor the time in
  // theirs. A follower that is in a handler can say that it lives, but not that it has voted.
  const auto lately = world_.now() - config().timing.heartbeat;
  const bool is_busy =
      host.current_incarnation()->busy_until > lately ||
      (state.role == "leader" && std::ranges::any_of(world_.nodes(), [&](const std::string& name) {
         auto& each = world_.node(name);
         return each.running() && each.current_incarnation()->busy_heartbeats_until > lately &&
                std::ranges::count(state.members.first(state.voters), node_id_of(name)) > 0;
       }));
  auto violation = invariants.check_replica(host.name(), host.start_count(), replica, world_.now(),
                                            host.paused() || is_busy);
  if (!violation) return std::nullopt;
  const auto first_leader = invariants.leader_in(state.service, state.epoch);
  damage.has_repeated_vote |= damage.may_have_forked() && state.role == "leader" &&
                              !first_leader.empty() && first_leader != host.name();
  if (damage.has_lost_commits) excuses_.observe(*view());
  const bool is_excused =
      damage.has_lost_commits &&
      (state.service == metadata_group_name || excuses_.may_lose({std::string{state.service}}));
  return is_excused ? std::nullopt : std::optional{*violation + suffix()};
}

// -- Starting a node

sim::node& deployment::add_machine(const std::string& name, machine added) {
  machines[name] = std::move(added);
  auto& node = world_.add_node(name, std::bind_front(&deployment::boot, this));
  if (has_restless_clocks_) node.clock().set_step_per_reading(duration{1});
  return node;
}

caf::actor deployment::boot(caf::actor_system& system, const starting_node_ptr& node) {
  auto& host = world_.node(node->name);
  const bool is_foreign = host.context() != node;
  if (machines.at(node->name).is_lost) throw std::runtime_error{"the machine is lost"};
  if (!is_foreign) record_losses_at_start(host);
  auto listed = *machines.at(node->name).file.parse();
  if (!listed.users.empty()) edit_origin(listed).file_users = first_users();
  if (const auto& edited = machines.at(node->name).edited_users; !edited.empty())
    edit_origin(listed).file_users = edited;
  auto application = make_application(listed, outside);
  add_plain_actors(application, listed, is_foreign ? foreign_actors_ : actors);
  run_options options;
  options.embedding.emplace();  // A simulated node has neither client ports nor an interface.
  options.accepted_schema_change = machines.at(node->name).accepted_schema_change;
  options.applies_settings = machines.at(node->name).applies_settings;
  node_start start{application, options, /*build=*/0};
  auto started = is_foreign ? listed : start_or_fail(*node, listed, start);
  if (is_foreign)
    if (const auto valid = validate_data_directory(listed, *node->ports.disk); !valid)
      throw std::runtime_error{valid.error().text};
  if (has_retention(started, retention_that_fails_an_actor))
    application.actors.push_back(on_each_node<unstartable_actor>("unstartable"));
  if (database_is_up_at) {
    const std::function<bool()> is_up = [this] { return world_.now() >= *database_is_up_at; };
    application.actors.push_back(on_each_node<database_user>("database", is_up));
  }
  if (std::ranges::count(versions_, settings_text_of(started), settings_text_of) == 0)
    versions_.push_back(started);
  apply_config(*node, started, start.plan());
  if (is_foreign) {
    for (auto& each : started.services) each.addresses.reset();
    return make_program(application, started)(system, node);
  }
  node->accepted_schema_change = options.accepted_schema_change;
  for (auto& each : processes_)
    if (each.node == node->name) each.replaced_at = std::min(each.replaced_at, world_.now());
  processes_.push_back(
      {node->name, &*std::ranges::find(versions_, settings_text_of(started), settings_text_of)});
  // Slow handlers run ahead of the simulation, and so beyond the end of their process.
  std::erase_if(outside.fencing_tokens, [&](const auto& each) {
    return each.first.second == node->name && each.first.first > world_.now();
  });
  prepare_changes(*node->access.settings, applications_[node->name] = application, options);
  node->access.settings->start_again = [this, &host, count = host.start_count()] {
    world_.after({}, [&host, count] {
      if (!host.running() || host.start_count() != count || host.stopping()) return;
      host.request_stop();
      host.start();
    });
  };
  // The simulator ends the actors of a killed process one by one, and they then give up their
  // calls.
  if (application.on_span)
    application.on_span = [&host, own = node.get(), hook = application.on_span](const span& ended) {
      if (host.context().get() == own) hook(ended);
    };
  if (listed.find_service("shop"))
    application.on_commit = [this, own = application.on_commit](const commit_event& event) {
      messages_.observe(event);
      if (own) own(event);
    };
  const auto root = make_program(
      application, started,
      [this](const node_ptr& at, auto&) { return addresses.make_manager(at); },
      [this](replica_limits& limits) {
        if (has_tight_limits_) tighten(limits);
        if (damage.expires_keys) limits.idempotency_seconds = 1;
      })(system, node);
  // As a real process does, record that a stop on request is no failed start.
  root->attach_functor([start, disk = node->ports.disk](const caf::error& reason) {
    if (reason == caf::exit_reason::user_shutdown) start.record_stop(*disk);
  });
  return root;
}

/// Returns the configuration with which `node` starts, or throws as the program would.
cluster_config deployment::start_or_fail(const node_context& node, const cluster_config& listed,
                                         node_start& start) {
  auto& storage = *node.ports.disk;
  const auto config = configure(node, listed, start);
  // A crash leaves no reason in the record of the start.
  if (config && has_retention(*config, retention_that_crashes))
    throw std::runtime_error{"the program has crashed with these settings"};

  auto valid = config ? validate_components(*config) : config.error();
  if (valid) valid = validate_data_directory(*config, storage);
  if (valid && has_retention(*config, retention_that_throws))
    valid = failure{errc::invalid_config, "the program cannot run with these settings"};
  if (valid) return *config;
  (void)start.record_failure(storage, valid.error().text);
  throw std::runtime_error{valid.error().text};
}

/// Follows configure_from_file() and the command `run --join`, which need sockets.
result<cluster_config> deployment::configure(const node_context& node, const cluster_config& listed,
                                             node_start& start) {
  const auto& host = machines.at(node.name);
  auto stored = load_view(*node.ports.disk);
  if (!stored && stored.error().code != errc::not_found) return stored.error();
  auto known = stored ? std::make_shared<const cluster_view>(*stored) : nullptr;
  const auto fetched = view_of_a_peer(node);
  if (!stored && host.joined) {
    known = view()->find(node.id) && view()->version > host.joined->version ? view() : host.joined;
    if (const auto written = store_view(*node.ports.disk, *known); !written) return written.error();
  } else if (fetched && (!stored || (fetched->version > stored->version && fetched->find(node.id) &&
                                     !is_replaced_in(*fetched, *stored, node.id) &&
                                     !names_newer_directory(*fetched, node.id,
                                                            load_directory_id(*node.ports.disk)) &&
                                     store_view(*node.ports.disk, *fetched)))) {
    known = fetched;
  }
  if (!known) {
    start.plan_seed(listed);
    return listed;
  }
  const auto own = own_settings_of(node.name, host, listed);
  const bool is_stored = stored || host.joined;
  const auto config = start.configure(own, *known, is_stored, node.ports.disk.get());
  return config && !host.joined ? with_nodes_of_file(*config, listed) : config;
}

view_ptr deployment::view_of_a_peer(const node_context& node) {
  const auto own = world_.node(node.name).index();
  for (const auto& name : reachable()) {
    auto& other = world_.node(name);
    if (other.context()->view()->generation() > 0 && !world_.network().is_cut(own, other.index()) &&
        !world_.network().is_cut(other.index(), own))
      return other.context()->view();
  }
  return nullptr;
}

void deployment::check_cluster_ids() {
  std::set<cluster_id> ids;
  for (const auto& each : machines)
    if (const auto& node = world_.node(each.first).context(); node && !node->view()->is_provisional)
      ids.insert(node->identity->id());
  ids.erase(cluster_id{});
  if (ids.size() > 1) world_.fail("the nodes have created two clusters");
}

void deployment::supervise() {
  check_cluster_ids();
  // Before the cluster exists, a provisional view need not list the machines that files have added.
  for (const auto& name : view()->is_provisional ? world_.nodes() : members()) {
    auto& node = world_.node(name);
    if (!node.running() && !node.stopping() && !node.exit_message().empty() &&
        !machines.at(name).is_lost)
      node.start();
    if (damage.recovering.contains(name)) check_recovered(node);
  }
}

void deployment::repeat(duration period, const std::function<void()>& f) {
  if (world_.now() >= wakes_at_) f();
  world_.after(std::max(period, wakes_at_ - world_.now()),
               [this, period, f] { repeat(period, f); });
}

void deployment::pass_time(duration length) {
  auto awake = world_.nodes();
  std::erase_if(awake, [this](const auto& name) { return world_.node(name).paused(); });
  note(fmt::format("{} s pass", length / 1s));
  wakes_at_ = world_.now() + length;
  for (const auto& name : awake) world_.node(name).pause();
  world_.run_for(length);
  for (const auto& name : awake) world_.node(name).resume();
}

// -- Damage

/// Runs periodically, because the timeline keeps only its newest entries.
void deployment::record_reported_gaps() {
  const auto since = std::exchange(gaps_read_until_, world_.now());
  const auto& entries = world_.timeline().entries();
  for (auto each = entries.rbegin(); each != entries.rend() && each->time >= since; ++each) {
    // docs/operate/scaling.md: the cluster gives up the writes of a node that stays unreachable.
    if (each->name == "hand_over_abandoned") {
      const std::string peer{each->field("peer")};
      if (!damage.given_up.contains(peer) && !damage.has_lost_disk && !damage.has_lost_commits)
        world_.fail("the cluster has given up the writes of " + peer + " without --lose-writes");
      excuses_.add(peer, loss_cause::disk);
    }
    if (each->name == "log_damaged")
      for (const auto& file : damage.files[each->node])
        if (file.path.ends_with(".log") &&
            each->message.find(parent_of(file.path)) != std::string::npos)
          excuses_.withdraw_unnoticed(each->node, file.path);
    if (is_framework_restart(*each) && each->time <= unreadable_until_[each->node])
      record_unreadable_disk(each->node);
    if (is_framework_restart(*each))
      for (const auto& file : damage.unread_files[each->node])
        excuses_.add(each->node, loss_cause::disk, duration{}, file.path);
    if (each->name == "loss_journal_gap")
      excuses_.add_journal_gap(std::string{each->field("service")});
  }
}

/// The cluster could spare the disk when its reads began to fail. A drain may since have left the
/// only copy of a group there.
void deployment::record_unreadable_disk(const std::string& name) {
  excuses_.add(name, loss_cause::disk);
  damage.has_lost_majority |= !survives_loss_of(name);
}

void deployment::record_losses_at_start(sim::node& host) {
  const auto& name = host.name();
  const auto boot_id = host.disk().boot_id();
  const bool has_lost_power =
      std::exchange(boot_ids_.try_emplace(name, boot_id).first->second, boot_id) != boot_id;
  if (has_lost_power) excuses_.add(name, loss_cause::cache);
  if (world_.now() < unreadable_until_[name]) record_unreadable_disk(name);
  const auto unread = std::exchange(damage.unread_files[name], {});
  for (const auto& each : unread) {
    excuses_.add(name, loss_cause::disk, duration{}, each.path);
    const auto service = each.path.substr(0, each.path.find('/'));
    if (!may_hide_lost_entries(each, unread, has_lost_power || sync_interval_of(service) > 0s))
      continue;
    excuses_.add(name, loss_cause::unnoticed, duration{}, each.path);
    damage.has_lost_commits = damage.has_hidden_rollback = true;
  }
  excuses_.on_start(name);
}

void deployment::check_recovered(sim::node& node) {
  if (!node.running() || node.paused() || world_.now() < damage.recovering.at(node.name())) return;
  const auto on_snapshot = [this, &node,
                            until = damage.recovering.at(node.name())](const auto& snapshot) {
    const auto found = damage.recovering.find(node.name());
    if (snapshot && node.running() && found != damage.recovering.end() && found->second == until &&
        console_.unready_reason(*node.context(), *snapshot).empty() && !metadata_problem(*snapshot))
      damage.recovering.erase(found);
  };
  node.call(
      [&] { post(node.context()->registry->find(admin_key()), node_snapshot_query{on_snapshot}); });
}

/// Returns true if each majority of each group has the records on a further node.
bool deployment::survives_loss_of(const std::string& name) {
  const auto current = view();
  if (current->is_provisional) return true;  // No node has any data yet.
  const auto lost = node_id_of(name);
  const auto survives = [&](const std::vector<node_id>& voters) {
    const auto without_records = std::ranges::count_if(voters, [&](node_id each) {
      const auto* known = current->find(each);
      return each == lost || !known || known->is_witness || machines.at(known->name).is_lost;
    });
    return voters.empty() || 2 * without_records < std::ssize(voters);
  };
  for (const auto& [group, placement] : current->placements)
    for (const auto& row : placement.partitions)
      if (row.involves(lost) && !(survives(row.replicas) && survives(row.previous))) return false;
  // /readyz does not wait for a service that only some nodes run.
  const bool is_upgrading = std::ranges::any_of(machines, [&](const auto& each) {
    return each.second.file.shared.contains("service.counter") !=
           current->placements.contains("counter");
  });
  // A replica that has missed the first start of that service is as empty as one on a new disk.
  const auto has_begun = [this](node_id id) {
    const auto* known = view()->find(id);
    if (known == nullptr || !world_.node(known->name).running()) return false;
    return std::ranges::any_of(
        world_.node(known->name).context()->ports.inspector->replicas(), [](const auto* each) {
          return each->view().service == "counter" && !each->view().commit_index.is_none();
        });
  };
  const auto* added = current->find_assignment("counter", 0);
  return !is_upgrading && (added == nullptr || std::ranges::all_of(added->replicas, has_begun));
}

bool deployment::try_spend_disk(const std::string& name, duration length) {
  if (damage.recovering.size() > damage.recovering.count(name) || !survives_loss_of(name))
    return false;
  damage.recovering[name] = std::max(damage.recovering[name], world_.now() + length);
  journals.read(world_.node(name));
  excuses_.observe(*view());
  return damage.has_lost_disk = true;
}

bool deployment::try_lose_disk(const std::string& name, duration length) {
  if (!try_spend_disk(name, length)) return false;
  note(name + " loses its disk");
  if (view()->is_provisional) damage.lost_before_init.push_back(node_id_of(name));
  excuses_.add(name, loss_cause::disk);
  // Failing reads cost nothing until a replica opens its files again.
  if (length > 0s)
    unreadable_until_[name] = std::max(unreadable_until_[name], world_.now() + length);
  return true;
}

bool deployment::try_swap_disk(const std::string& name) {
  return (view()->is_provisional || !machines.at(name).would_create_cluster()) &&
         try_lose_disk(name);
}

void deployment::try_damage_file(const std::string& name, duration length,
                                 sim::random_stream& random) {
  if (machines.at(name).would_create_cluster() || !try_spend_disk(name, length)) return;
  for (auto count = one_of<int>(random, {1, 1, 3, 6}); count > 0; --count) {
    const auto damaged = sim::damage_random_file(world_.node(name).disk(), random);
    if (!damaged) return;
    note("on " + name + ", " + to_string(*damaged));
    ++stats.damaged_files;
    if (view()->is_provisional) damage.damaged_before_init.insert(name);
    damage.files[name].push_back(*damaged);
    damage.unread_files[name].push_back(*damaged);
    // The damage to a log costs nothing until the replica restarts, but a journal loses each
    // append.
    if (damaged->path.find("/losses/") != std::string::npos)
      excuses_.add(name, loss_cause::disk, std::nullopt, damaged->path);
  }
}

void deployment::reset(const std::string& name) {
  note("operator: empties the directory of " + name);
  damage.has_lost_majority |= damage.damaged_before_init.erase(name) > 0 && !survives_loss_of(name);
  journals.read(world_.node(name));
  excuses_.add(name, loss_cause::disk);
  world_.node(name).restart_empty();
}

void deployment::set_files_aside(const std::string& name) {
  auto& node = world_.node(name);
  sim::disk_backup moved{{outdated_files_directory, nullptr}};
  for (const auto& [path, content] : node.disk().back_up())
    if (!path.empty()) moved.emplace(outdated_files_directory + ("/" + path), content);
  reset(name);
  node.kill();
  node.disk().restore(moved, /*copied=*/false);
  node.start();
}

duration deployment::sync_interval_of(const std::string& service) const {
  duration longest{};
  for (const auto& each : versions_)
    if (const auto* found = each.find_service(service))
      longest = std::max<duration>(longest, found->sync_interval);
  return longest;
}

default_levels deployment::weakest_levels(const std::string& service, duration time) const {
  std::optional<default_levels> weakest;
  for (const auto& each : processes_) {
    if (each.replaced_at < time) continue;
    const auto& own = *each.config->find_service(service);
    if (!weakest) weakest = {own.acknowledge, own.reads};
    weakest->acknowledge = std::min(weakest->acknowledge, own.acknowledge);
    if (weakest->reads != own.reads) weakest->reads = {read_policy::kind::local};
  }
  return *weakest;
}

bool deployment::ever(const std::string& service,
                      const std::function<bool(const service_config&)>& holds) const {
  return std::ranges::any_of(versions_, [&](const cluster_config& each) {
    return each.find_service(service) != nullptr && holds(*each.find_service(service));
  });
}

bool deployment::keeps_commits(const std::string& service) const {
  const auto* found = config().find_service(service);
  for (std::uint32_t i = 0; found != nullptr && i < found->partitions; ++i)
    if (excuses_.may_lose({group_name(service, {i, found->partitions})})) return false;
  return !damage.has_gaps_in_backup;
}

bool deployment::may_need_recovery() const {
  // A power failure takes the unsynced entries of one replica, and the only other copy was on a
  // lost disk, or is on a witness.
  const bool has_single_copies =
      damage.has_lost_disk || std::ranges::any_of(view()->nodes, &peer::is_witness);
  // docs/operate/upgrades.md: a dropped service loses the replicas of the nodes that are removed.
  const auto current = view();
  const auto* added = current->find_assignment("counter", 0);
  const bool has_removed_replica =
      added && std::ranges::any_of(added->involved_nodes(),
                                   [&](node_id each) { return !current->find(each); });
  // A node cannot tell that its previous disk was lost before the group had any data.
  const bool has_lost_only_replica = std::ranges::any_of(
      damage.lost_before_init, [&](node_id each) { return is_only_replica(*current, each); });
  return damage.has_lost_commits || damage.has_lost_majority || has_removed_replica ||
         has_lost_only_replica ||
         (has_single_copies && world_.coverage().count(coverage_point::power_lost) > 0);
}

// -- Access

names deployment::members() const {
  names found;
  for (const auto current = view(); const auto& each : current->nodes) found.push_back(each.name);
  return found;
}

names deployment::reachable() {
  auto found = members();
  std::erase_if(found, [this](const std::string& name) {
    auto& node = world_.node(name);
    return !node.running() || node.paused() || node.stopping() ||
           !node.context()->registry->find(admin_key());
  });
  return found;
}

simulated_client& deployment::client(const std::string& node) {
  auto& found = clients_[node];
  if (found) return *found;
  const auto first = make_application(config(), outside).services.front();
  const auto settings = *config().find_service(first.name());
  found = std::make_unique<simulated_client>(world_.node(node), first.name(), 0,
                                             make_partitioning(first, settings.partitions),
                                             settings.replication);
  return *found;
}

std::string deployment::await(const std::function<std::string()>& problem, duration limit) {
  for (const auto start = world_.now();;) {
    if (auto text = problem(); text.empty() || world_.now() - start >= limit) return text;
    world_.run_for(
        std::max<duration>(config().timing.election_timeout_min, (world_.now() - start) / 8));
  }
}

void deployment::note(const std::string& text) {
  world_.log(text);
}

}  // namespace understudy::swarm
