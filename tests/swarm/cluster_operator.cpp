#include "tests/swarm/cluster_operator.hpp"

#include "actors/cluster/backup/backup_agent.hpp"
#include "actors/cluster/backup/hold.hpp"
#include "actors/cluster/backup/restore_backup.hpp"
#include "actors/cluster/backup/take_backup.hpp"
#include "actors/cluster/metadata/founder.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/entity/entity_host.hpp"
#include "messages/text.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"

#include <fmt/ranges.h>

#include "messages/leader_follower.capnp.h"

namespace understudy::swarm {
namespace {

constexpr std::size_t machines_max = 9;

std::string secret_of(const std::string& user) {
  return user + std::string(40, '.');
}

/// A node that has never stored a view knows only the versions that it has run itself, and needs
/// the override for a rollback (docs/operate/upgrades.md). So does a cluster that the second
/// version has created, which `may_lack_first_version` says.
void accept_rollbacks_to_unknown_version(deployment& cluster, bool may_lack_first_version) {
  constexpr std::string_view option = "--accept-schema-change ";
  for (auto& [name, host] : cluster.machines) {
    auto& node = cluster.world().node(name);
    const auto at = node.exit_message().find(option);
    if (at != std::string::npos &&
        (may_lack_first_version ||
         !load_view(*sim::make_disk_port(std::make_shared<sim::disk_access>(node.disk())))))
      host.accepted_schema_change = node.exit_message().substr(at + option.size());
  }
}

/// Returns true if the node `name`, or a part of it, does not start, and blames the file `path`.
bool refuses_file(deployment& cluster, const std::string& name, const std::string& path) {
  const auto blames = [&](const std::string& text) {
    return text.find(path) != text.npos && text.find(newer_format_advice) == text.npos;
  };
  if (const auto& node = cluster.world().node(name); !node.running())
    return blames(node.exit_message());
  if (const auto context = cluster.world().node(name).context())
    for (const auto& each : context->notices->all({}))
      if (each.code == finding_code::lease_file_corrupted && blames(each.values.at(1))) return true;
  int restarts = 0;
  const auto& entries = cluster.world().timeline().entries();
  for (auto each = entries.rbegin(); each != entries.rend(); ++each) {
    if (each->message == "start " + name) break;
    restarts += each->node == name && each->name == "child_restarts" && blames(each->message);
  }
  return restarts > 3;
}

/// Returns true if the node `name` runs with a new file that the cluster's rules refuse.
bool has_refused_file(deployment& cluster, const std::string& name) {
  const auto node = cluster.world().node(name).context();
  if (!node) return false;
  const auto& settings = *node->access.settings;
  const auto view = cluster.view();
  const auto facts = metadata::facts_about_file(settings.plan(), *view,
                                                settings.parse(view->settings.text), node->id);
  return facts.age == file_age::is_new && !facts.refusal.empty();
}

/// Returns true if the node `name` asks for a restart, because the cluster now accepts its file.
bool has_accepted_file(deployment& cluster, const std::string& name) {
  const auto node = cluster.world().node(name).context();
  return node && node->access.settings->step == file_action::report_refusal &&
         !node->access.settings->plan().failed_start && !has_refused_file(cluster, name);
}

/// Returns true if the node `name` has taken its other source of settings, and has since started.
/// The operator knows that the storm has ended its previous start, and restarts it as advised.
bool has_fallen_back(deployment& cluster, const std::string& name) {
  const auto node = cluster.world().node(name).context();
  return node && node->access.settings->plan().failed_start &&
         !node->access.settings->is_recording_start;
}

/// Returns true if a node cannot leave, because `recover` has left too few others for its replicas.
bool lacks_successor(const cluster_view& view) {
  const auto active = std::ranges::count(view.nodes, node_membership::active, &peer::membership);
  return active < std::ssize(view.nodes) &&
         std::ranges::any_of(view.placements, [&](const auto& each) {
           return each.second.replication_factor > active;
         });
}

}  // namespace

const std::map<std::string, void (cluster_operator::*)()>& cluster_operator::table() {
  using self = cluster_operator;
  static const std::map<std::string, void (self::*)()> rows{
      {"init", &self::init},
      {"empty_boot", &self::boot_without_volume},
      {"lead", &self::lead},
      {"join", &self::join},
      {"drain", &self::drain},
      {"remove", &self::remove},
      {"replace", &self::replace},
      {"pause", &self::pause_moves},
      {"settings", &self::apply_settings},
      {"rollout", &self::roll_out_file},
      {"users", &self::change_users},
      {"backup", &self::back_up},
      {"recover", &self::recover},
      {"change_file", &self::change_file},
      {"tighten_files", &self::tighten_files},
      {"grow_file", &self::grow_file},
      {"upgrade", &self::upgrade},
      {"delete_service", &self::delete_service}};
  return rows;
}

names cluster_operator::commands() {
  names found;
  for (const auto& each : table()) found.push_back(each.first);
  return found;
}

void cluster_operator::run(const planned_command& command) {
  if (!continue_recovery().empty()) return;
  random_ = sim::random_stream{command.seed};
  cluster_.note("operator: " + command.name);
  (this->*table().at(command.name))();
}

// -- Creation and volumes

void cluster_operator::start_init(const std::string& name) {
  auto& node = cluster_.world().node(name);
  if (!node.running() || node.paused()) return;
  // An empty node whose file lists no other node has nobody to ask, and believes the operator.
  if (!cluster_.view()->is_provisional && node.context()->view()->is_provisional &&
      cluster_.machines.at(name).file.nodes.size() == 1)
    return;
  const auto on_done = [&cluster = cluster_, name](const result<std::string>& outcome) {
    auto& world = cluster.world();
    if (!outcome) return;
    // The cluster's view follows that of a node only at the end of an event.
    world.after({}, [&cluster, name] {
      if (cluster.view()->is_provisional)
        cluster.world().fail("`init` at " + name + " has succeeded without a committed view");
    });
  };
  node.call([&] { metadata::init_cluster(*node.context(), on_done); });
}

/// Runs `init` at several nodes at once, and may end a node or its disk meanwhile.
void cluster_operator::init() {
  auto& world = cluster_.world();
  const auto wait = [&] {
    world.run_for(random_.between(0s, cluster_.config().timing.heartbeat) /
                  (1 << random_.between(0, 6)));
  };
  for (auto count = random_.between(1, 3); count > 0; --count) {
    start_init(any_member());
    wait();
  }
  const auto name = any_member();
  auto& node = world.node(name);
  if (!node.running() || random_.bernoulli(0.3)) return;
  if (random_.bernoulli(0.5) && cluster_.try_swap_disk(name))
    node.restart_empty();
  else
    node.restart();
  wait();
  if (random_.bernoulli(0.7)) start_init(any_member());
}

std::string cluster_operator::create_cluster() {
  if (!cluster_.view()->is_provisional) return {};
  if (!cluster_.machines.begin()->second.file.has_auto_init())
    for (auto count = random_.between(1, 2); count > 0; --count) start_init(any_member());
  return "the cluster has not been created";
}

/// Boots a node without its volume, alone or ahead of the others after an outage, and may mount the
/// volume again later. Prefers the first node, whose file may list no other node.
void cluster_operator::boot_without_volume() {
  auto& world = cluster_.world();
  const auto timeout = 20 * cluster_.config().timing.election_timeout_min;
  cluster_.await([this] { return cluster_.describe_pending_moves(); }, timeout);
  const auto name = random_.bernoulli(0.5) ? cluster_.members().front() : any_member();
  if (cluster_.machines.at(name).is_lost || !cluster_.try_swap_disk(name)) return;
  const auto stopped = random_.bernoulli(0.5) ? cluster_.reachable() : names{};
  for (const auto& each : stopped) world.node(each).kill();
  world.node(name).kill();
  const auto volume = world.node(name).disk().back_up();
  const auto left_at = world.now();
  world.node(name).restart_empty();
  world.run_for(random_.between(0s, timeout));
  for (const auto& each : stopped) world.node(each).start();
  if (random_.bernoulli(0.4)) return;
  world.run_for(random_.between(0s, 2 * timeout));
  return_volume(name, volume, left_at);
}

void cluster_operator::return_volume(const std::string& name, const sim::disk_backup& volume,
                                     duration left_at) {
  if (!cluster_.try_swap_disk(name)) return;
  auto& node = cluster_.world().node(name);
  node.kill();
  node.disk().restore(volume, /*copied=*/false);
  const auto id =
      load_directory_id(*sim::make_disk_port(std::make_shared<sim::disk_access>(node.disk())));
  // To a peer that does not know the newer directory, the volume is an old disk image.
  if (!std::ranges::all_of(cluster_.members(), [&](const std::string& each) {
        const auto& peer = cluster_.world().node(each).context();
        return each == name || (peer && names_newer_directory(*peer->view(), node.id(), id));
      })) {
    cluster_.excused().add_hidden_rollback(name, left_at);
    cluster_.damage.has_lost_commits = cluster_.damage.has_hidden_rollback = true;
  }
  cluster_.damage.failing_disks.insert(name);
  node.start();
}

// -- Leaders and nodes

void cluster_operator::lead() {
  for (auto count = random_.between(1, 12); count > 0; --count) {
    const auto service = one_of(random_, cluster_.config().services);
    const auto key = replica_key(
        service.name,
        {static_cast<std::uint32_t>(random_.next() % service.partitions), service.partitions});
    const auto target = node_id_of(any_member());
    if (service.replication != replication_pattern::leader_follower) continue;
    for (const auto& name : cluster_.reachable()) {
      const auto node = cluster_.world().node(name).context();
      const auto request = make_frame<message::TransferRequest>(
          {0, {node->id, {}}, key, {}}, [&](auto out) { out.setNode(target.value); });
      cluster_.world().node(name).call([&] { (void)node->send(node->id, request); });
    }
    cluster_.world().run_for(
        random_.between(0s, 2 * cluster_.config().timing.election_timeout_min));
  }
}

void cluster_operator::join() {
  if (cluster_.machines.size() < machines_max) add_node(true);
}

void cluster_operator::add_node(bool is_random) {
  if (cluster_.machines.size() >= 2 * machines_max) return;
  const auto name = new_name();
  const auto& model = cluster_.machines.at(any_member());
  machine added{.file = model.file,
                .is_witness = is_random && random_.bernoulli(0.15),
                .is_lost = true,
                .applies_settings = model.applies_settings};
  added.file.add_node(name);
  choices draw{random_.next()};
  if (is_random) draw_node(added.file, draw, name);
  if (!added.file.parse()) return;
  cluster_.add_machine(name, std::move(added));
  joining_[name] = random_.next();
  continue_joins();
}

void cluster_operator::replace() {
  const auto name = any_member();
  const bool has_cluster = !cluster_.view()->is_provisional;
  if (!cluster_.try_lose_disk(name)) return;
  if (!has_cluster) return cluster_.world().node(name).restart_empty();
  cluster_.machines.at(name).is_lost = true;
  cluster_.machines.at(name).is_witness = cluster_.view()->find(node_id_of(name))->is_witness;
  cluster_.world().node(name).crash();
  cluster_.world().run_for(random_.between(0s, 4 * cluster_.config().timing.heartbeat_timeout));
  joining_[name] = random_.next();
  continue_joins();
}

std::string cluster_operator::continue_joins() {
  std::string remaining;
  for (const auto& each : std::map{joining_}) {
    const auto& name = each.first;
    auto& host = cluster_.machines.at(name);
    auto own = *host.file.parse()->find_node(name);
    own.is_witness = host.is_witness;
    const auto error = send("join " + name, [&](auto command) {
      auto request = command.initJoin();
      write_node(configured_peer(own), own.priority, request.initNode());
      request.setReplaces(cluster_.view()->find(node_id_of(name)) != nullptr);
      request.setAttemptId(each.second);
    });
    if (!error.empty()) {
      if (cluster_.view()->find(node_id_of(name))) remaining = "a join fails: " + error;
      continue;
    }
    joining_.erase(name);
    host.joined = cluster_.console().replied_view();
    host.is_lost = false;
    cluster_.world().node(name).restart_empty();
  }
  return remaining;
}

void cluster_operator::drain() {
  const auto name = any_member();
  if (cluster_.view()->find(node_id_of(name))->membership == node_membership::active)
    send("drain " + name, [&](auto command) { command.setDrain(name); });
  else
    send("undrain " + name, [&](auto command) { command.setUndrain(name); });
}

void cluster_operator::remove() {
  const auto name = any_member();
  if (random_.bernoulli(0.5)) {
    remove_and_lose_writes(name);
    return;
  }
  names awaited;
  for (const auto& [service, group] : cluster_.view()->placements)
    if (group.has_several_writers()) awaited.push_back(service);
  send("remove " + name, [&](auto command) {
    command.setRemove(name);
    write_names(awaited, command.initAwaitedServices(static_cast<unsigned>(awaited.size())));
  });
}

void cluster_operator::remove_and_lose_writes(const std::string& name) {
  cluster_.damage.given_up.insert(name);
  send("remove " + name + " --lose-writes", [&](auto command) { command.setRemove(name); });
}

void cluster_operator::pause_moves() {
  if (cluster_.view()->are_moves_paused)
    send("resume", [](auto command) { command.setResumeMoves(); });
  else if (random_.bernoulli(0.5))
    send("cancel", [](auto command) { command.setCancelMoves(); });
  else
    send("pause", [](auto command) { command.setPauseMoves(); });
}

/// Destroys some machines. One node stays that has records.
void cluster_operator::recover() {
  const auto survivor = any_member();
  const auto node = cluster_.world().node(survivor).context();
  if (!node || node->view()->is_provisional || !cluster_.damage.recovering.empty() ||
      !joining_.empty())
    return;
  const auto own = *cluster_.view()->find(node->id);
  if (own.is_witness || own.membership != node_membership::active) return;
  for (const auto& name : cluster_.members()) {
    if (name == survivor || random_.bernoulli(0.3)) continue;
    lost_.push_back(name);
    cluster_.damage.has_lost_disk = true;
    cluster_.damage.recovering[name] = lasting;
    destroy(name);
  }
  cluster_.world().run_for(2 * cluster_.config().timing.heartbeat_timeout);
  continue_recovery();
}

void cluster_operator::destroy(const std::string& name) {
  cluster_.machines.at(name).is_lost = true;
  cluster_.journals.read(cluster_.world().node(name));
  cluster_.excused().add(name, loss_cause::machine);
  cluster_.world().node(name).crash();
}

std::string cluster_operator::continue_recovery() {
  if (lost_.empty()) return {};
  const auto view = cluster_.console().view();
  std::erase_if(lost_, [&](const auto& name) {
    return !view->find(node_id_of(name)) && std::ranges::count(cluster_.members(), name) == 0;
  });
  auto listed = lost_;
  std::erase_if(listed, [&](const auto& name) { return !view->find(node_id_of(name)); });
  if (lost_.empty()) return {};
  const bool had_lost_commits = std::exchange(cluster_.damage.has_lost_commits, true);
  auto output = cluster_.console().start_recovery(listed);
  cluster_.note("operator: recover: " + output);
  // The survivors may have missed the removal of a node. The command then asks for that node.
  for (const auto& each : view->nodes)
    if (!cluster_.world().node(each.name).running() && !cluster_.view()->find(each.id) &&
        std::ranges::count(lost_, each.name) == 0) {
      lost_.push_back(each.name);
      destroy(each.name);
    }
  if (output != "no group lacks a majority") return "recover: " + output;
  cluster_.damage.has_lost_commits = had_lost_commits;
  for (const auto& name : std::exchange(lost_, {})) {
    cluster_.machines.at(name).is_witness =
        view->find(node_id_of(name)) && view->find(node_id_of(name))->is_witness;
    joining_[name] = random_.next();
  }
  return continue_joins();
}

// -- Settings, users and files

void cluster_operator::apply_settings() {
  auto file = cluster_.machines.at(any_member()).file;
  choices draw{random_.next()};
  draw_settings(file, draw, 0.3);
  const auto before = cluster_.view()->settings;
  const versioned_text next{file.parse()->file_settings(), before.version};
  names changes;
  for (const auto& each : compare_settings(upgrade_stored(before.text), parse_settings(next.text)))
    changes.push_back(each.describe());
  send(fmt::format("settings apply {}", fmt::join(changes, ", ")),
       [&](auto command) { write_text(next, command.initUpdateShared().initSettings()); });
  for (const auto& name : random_.bernoulli(0.5) ? cluster_.members() : names{}) {
    restart(name);
    await_readiness(name);
  }
}

/// Restarts the nodes with a new file and `--apply-settings`, as Kubernetes does. Meanwhile, any
/// node may restart with the file that it has. The rollout may stop halfway, or be rolled back.
void cluster_operator::roll_out_file() {
  if (cluster_.view()->is_provisional) return;  // The founders need equal files.
  const auto before = cluster_.machines;
  const auto seed = random_.next();
  names changed;
  for (const auto& name : cluster_.members()) {
    auto& host = cluster_.machines.at(name);
    choices draw{seed};
    draw_settings(host.file, draw, 0.3);
    host.applies_settings = true;
    cluster_.note("operator: " + name + " gets a new file");
    restart(changed.emplace_back(name));
    if (random_.bernoulli(0.2)) restart(any_member());
    await_readiness(name);
    if (random_.bernoulli(0.2)) break;
  }
  for (const auto& name : random_.bernoulli(0.3) ? changed : names{}) {
    cluster_.machines.at(name).file = before.at(name).file;
    cluster_.note("operator: " + name + " gets its earlier file");
    restart(name);
    await_readiness(name);
  }
}

void cluster_operator::change_users() {
  const auto before = cluster_.view()->users;
  auto users = *user_table::parse(before.text, "the users");
  const auto name = one_of<std::string>(random_, {"ann", "bob"});
  const bool adds = !users.users().contains(name);
  users.remove(name);
  if (adds)
    (void)users.add(
        {.name = name, .role = user_role::write, .secret_hashes = {hash_secret(secret_of(name))}});
  users_.erase(name);
  const auto revised =
      revise_users(before.text, users.to_toml(), cluster_.world().now() / 1ms, false);
  const auto fill = [&](auto command) {
    write_text({*revised, before.version}, command.initUpdateShared().initUsers());
  };
  if (send((adds ? "users add " : "users remove ") + name, fill).empty()) users_[name] = adds;
}

std::string cluster_operator::find_outdated_node() {
  for (const auto& name : cluster_.reachable()) {
    const auto node = cluster_.world().node(name).context();
    const auto current = node->access.settings->current();
    if (current->settings != cluster_.view()->settings || current->users != cluster_.view()->users)
      return name + " does not follow the cluster's settings and users";
    const auto table = node->access.users->current();
    for (const auto& [user, exists] : users_)
      if ((table && table->log_in(user, secret_of(user))) != exists &&
          !cluster_.damage.has_lost_commits)
        return name + " lacks the last change of the user " + user;
    if (const auto& file = node->access.settings->plan().file;
        file.is_applied && cluster_.view()->find(node->id)->file_hash != file.settings.hash())
      return name + " has not applied its file";
    const bool is_deleted = cluster_.view()->deleted_services.contains("counter") &&
                            !cluster_.view()->placements.contains("counter");
    const auto files = node->ports.disk->list("counter");
    if (is_deleted && !cluster_.damage.has_lost_commits && files && !(*files).empty())
      return name + " keeps files of the deleted service";
    const auto own = *cluster_.machines.at(name).file.parse()->find_node(name);
    if (cluster_.view()->find(node->id)->weight != own.weight)
      return name + " has not announced its weight";
  }
  return {};
}

void cluster_operator::change_file() {
  const auto name = any_member();
  auto& file = cluster_.machines.at(name).file;
  choices draw{random_.next()};
  draw_node(file, draw, name);
  cluster_.note(fmt::format("operator: the table of {} is {}", name, file.nodes.at(name)));
  restart(name);
}

/// Makes the files of one node ask for logins, or drop their operator, and then reverts that edit.
void cluster_operator::tighten_files() {
  if (cluster_.view()->is_provisional) return;  // The founders need equal files.
  const auto name = any_member();
  auto& host = cluster_.machines.at(name);
  const auto before = host;
  const bool adds_users = host.file.shared["cluster"].try_emplace("users", "'users.toml'").second;
  if (!adds_users) host.edited_users = user_table{}.to_toml();
  host.applies_settings = false;
  cluster_.note("operator: the files of " + name + " withdraw rights");

  for (auto restarts = random_.between(1, 2); restarts > 0; --restarts) {
    restart(name);
    await_readiness(name);
    auto& node = cluster_.world().node(name);
    if (!node.running() || !node.context()->access.settings->current()->access) continue;

    // A node that has lost the record of its earlier files may see no edit.
    const auto& edit = node.context()->access.settings->plan().edit;
    const auto users = node.context()->access.users->current();
    const bool asks_for_logins = adds_users && edit.before.settings != edit.after.settings;
    if (asks_for_logins && (!users || !users->restricts_anonymous()))
      cluster_.world().fail(name + " ignores a file that asks for logins");
    const bool drops_root = !adds_users && edit.before.users == first_users();
    if (drops_root && users && users->users().contains("root"))
      cluster_.world().fail(name + " admits a user whom its file has dropped");
  }

  host.file = before.file;
  host.edited_users.clear();
  host.applies_settings = before.applies_settings;
  restart(name);
}

/// Adds nodes to the files of all nodes, as a user does who has not read about `--join`.
void cluster_operator::grow_file() {
  auto old_nodes = cluster_.world().nodes();
  std::erase_if(old_nodes, [this](const auto& name) { return cluster_.machines.at(name).is_lost; });
  if (old_nodes.empty()) return;
  auto grown = cluster_.machines.at(old_nodes.front()).file;
  names added;
  for (auto count = random_.between(1, 2); count > 0 && cluster_.machines.size() < machines_max;
       --count) {
    grown.add_node(new_name());
    if (!grown.parse()) return;
    added.push_back(new_name());
    cluster_.add_machine(added.back(), {.file = grown, .is_lost = true});
  }
  for (const auto& name : old_nodes) {
    auto file = cluster_.machines.at(name).file;
    for (const auto& each : added) file.add_node(each);
    if (file.parse()) cluster_.machines.at(name).file = file;
    cluster_.world().node(name).kill();
  }
  for (const auto& name : added) cluster_.machines.at(name) = {grown};
  for (const auto& list : {old_nodes, added})
    for (const auto& name : list) cluster_.world().node(name).start();
}

/// Switches the nodes to the other version of the program, and may stop halfway.
void cluster_operator::upgrade() {
  const bool is_second =
      !cluster_.machines.at(any_member()).file.shared.contains("service.counter");
  for (const auto& name : cluster_.members()) {
    switch_version(name, is_second);
    if (random_.bernoulli(0.1)) return;
  }
}

void cluster_operator::switch_version(const std::string& name, bool is_second) {
  set_version(cluster_.machines.at(name).file, is_second);
  has_upgraded_before_init_ |= cluster_.view()->is_provisional;
  cluster_.note(fmt::format("operator: {} gets version {}", name, is_second ? 2 : 1));
  restart(name);
  await_readiness(name);
}

/// Adds the service of the second version, rolls back, and deletes it. A node may die at that
/// moment, and return only once the service has been added again.
void cluster_operator::delete_service() {
  auto& world = cluster_.world();
  if (!cluster_.view()->placements.contains("counter"))
    for (const auto& name : cluster_.members()) switch_version(name, true);
  for (const auto& name : cluster_.members()) switch_version(name, false);
  world.run_for(random_.between(0s, 3s));

  const auto victim = random_.bernoulli(0.5) ? any_member() : "";
  if (!victim.empty()) world.node(victim).kill();
  send("services delete", [](auto command) { command.setDeleteService("counter"); });
  if (random_.bernoulli(0.6))
    for (const auto& name : cluster_.members())
      if (name != victim) switch_version(name, true);
  if (!victim.empty()) switch_version(victim, random_.bernoulli(0.5));
}

// -- Backups

backup::transport cluster_operator::backup_transport() {
  auto& world = cluster_.world();
  const auto call = [this, &world](const std::string& at, std::string request,
                                   bool) -> result<std::string> {
    world.run_for(3ms);
    auto& node = world.node(at);
    const auto reply = std::make_shared<std::optional<std::string>>();
    if (std::ranges::count(cluster_.reachable(), at) > 0) {
      const auto process = node.context();
      node.call([&] {
        post(process->registry->find(backup::agent_key()),
             backup::backup_call{request, [reply](std::string body) { *reply = body; }});
      });
      (void)world.run_until([&] { return *reply || node.context() != process; }, 15s);
    }
    if (*reply) return **reply;
    return failure{errc::unreachable, "no response"};
  };
  return {cluster_.members(), call,
          [&world](std::chrono::milliseconds delay) { world.run_for(delay); }};
}

void cluster_operator::back_up() {
  stored_backup taken{cluster_.world().now(), {}};
  const auto report = backup::take_backup(
      backup_transport(), {.backup_id = random_.next(), .freezes = record_ != nullptr},
      [&](std::string_view bytes) -> status {
        taken.bytes += bytes;
        return done{};
      });
  cluster_.note("operator: backup: " + (report ? "done" : report.error().text));
  if (record_ != nullptr) {
    taken.history = {record_->jobs, cluster_.outside};
    has_frozen_ = true;
    unfreeze();
  }
  if (!report) return;
  taken.has_second_version = (*report).content.partitions.contains("counter");
  backup_ = std::move(taken);
}

std::string cluster_operator::unfreeze() {
  const auto outcome = backup::unfreeze_cluster(backup_transport(), random_.next());
  cluster_.note("operator: unfreeze: " + (outcome ? "done" : outcome.error().text));
  return outcome ? "" : outcome.error().text;
}

std::string cluster_operator::restore(const stored_backup& from) {
  const backup::byte_source source{
      "the backup", from.bytes.size(),
      [&](std::uint64_t offset, std::size_t count) { return from.bytes.substr(offset, count); }};
  const auto report =
      backup::restore_backup(backup_transport(), source,
                             {1, make_application(cluster_.config(), cluster_.outside).services});
  return report ? "" : report.error().text;
}

std::string cluster_operator::resume() {
  const auto outcome = backup::resume_cluster(backup_transport(), random_.next());
  return outcome ? "" : outcome.error().text;
}

// -- The end of a run

/// Stops the nodes that grow_file() has started, and that the cluster has not taken in.
void cluster_operator::remove_misconfigured_nodes() {
  for (auto& [name, host] : cluster_.machines)
    if (!host.is_lost && !host.joined && !cluster_.view()->is_provisional &&
        !cluster_.view()->find(node_id_of(name))) {
      host.is_lost = true;
      cluster_.world().node(name).kill();
    }
}

/// No join can replace a founding node until the metadata group has begun. The verdict then advises
/// to start that node with an empty data directory, which loses nothing.
void cluster_operator::start_awaited_founders() {
  if (joining_.empty()) return;
  const auto outage = cluster_.console().health().metadata.group.outage;
  for (const auto& name : outage && outage->needs_all ? outage->nodes : names{}) {
    auto& host = cluster_.machines.at(name);
    if (host.joined || joining_.erase(name) == 0) continue;
    cluster_.note("operator: starts " + name + " with an empty directory");
    host.is_lost = false;
    cluster_.world().node(name).restart_empty();
  }
}

/// Takes the verdict's next step, but only where the docs say that the cluster needs an operator.
void cluster_operator::follow_advice() {
  // A fault has put the disk of a replaced or removed machine into a member.
  for (const auto& name : cluster_.damage.has_lost_disk ? cluster_.members() : names{}) {
    auto& node = cluster_.world().node(name);
    if (node.running()) continue;
    const auto member =
        check_membership(*sim::make_disk_port(std::make_shared<sim::disk_access>(node.disk())));
    if (!member && member.error().text == former_member_text(name, exclusion::directory)) {
      cluster_.set_files_aside(name);
      continue;
    }
    // Only a node that has joined can have had a predecessor of the same name.
    if (!member && member.error().code == errc::wrong_owner &&
        (cluster_.machines.at(name).joined ||
         member.error().text != former_member_text(name, exclusion::node)))
      cluster_.reset(name);
  }
  for (const auto& [name, files] : cluster_.damage.files)
    if (std::ranges::any_of(files, [&, &name = name](const auto& each) {
          return refuses_file(cluster_, name, each.path);
        }))
      cluster_.reset(name);
  if (!cluster_.may_need_recovery()) return start_awaited_founders();
  const auto status = cluster_.console().status();
  if (status != std::exchange(last_status_, status)) return;  // The advice is to wait first.
  const auto health = cluster_.console().health();
  const auto found = findings_of(health);
  const auto has = [&](finding_code code) {
    return std::ranges::count(found, code, &finding::code) > 0;
  };
  const bool advises_recovery =
      !health.recover_command.empty() && std::ranges::any_of(found, [&](const finding& each) {
        return std::ranges::count(each.values, health.recover_command) > 0;
      });
  // The advice to add a node holds only "if too few nodes remain".
  if (!has(finding_code::recovery_unfinished) && cluster_.members().size() <= machines_max &&
      (verdict_of(found).level == health_level::unavailable || lacks_successor(*cluster_.view())) &&
      ((has(finding_code::awaits_rebuild) && !advises_recovery) ||
       has(finding_code::replicas_missing) || has(finding_code::departure_blocked))) {
    const auto before = cluster_.machines.size();
    add_node(false);
    if (cluster_.machines.size() > before) return;
  }
  if (!advises_recovery) return;
  cluster_.damage.has_lost_commits = true;
  auto lost = cluster_.members();
  std::erase_if(lost, [this](const auto& name) { return !cluster_.machines.at(name).is_lost; });
  cluster_.note("operator: recover: " + cluster_.console().start_recovery(lost));
}

std::string cluster_operator::finish() {
  (void)create_cluster();
  remove_misconfigured_nodes();
  accept_rollbacks_to_unknown_version(cluster_, has_upgraded_before_init_);
  const bool is_second =
      cluster_.machines.at(cluster_.members().front()).file.shared.contains("service.counter");
  for (auto& [name, host] : cluster_.machines) {
    const auto node = cluster_.world().node(name).context();
    const bool is_refused = has_refused_file(cluster_, name);
    if (is_refused) host.applies_settings = false;
    const bool needs_restart = node && !node->access.settings->runs_unstored_file() &&
                               !node->access.settings->current()->restart_keys.empty();
    const bool has_right_version = host.file.shared.contains("service.counter") == is_second;
    const bool asks_for_restart =
        has_fallen_back(cluster_, name) || has_accepted_file(cluster_, name);
    if (has_right_version && !is_refused && !needs_restart && !asks_for_restart) continue;
    set_version(host.file, is_second);
    restart(name);
  }
  auto& file = cluster_.machines.at(cluster_.members().front()).file;
  cluster_.console().use_services_of(*file.parse());
  auto remaining = continue_recovery();
  if (remaining.empty()) follow_advice();
  if (has_frozen_ &&
      (cluster_.console().finds(finding_code::frozen) || cluster_.view()->hold.is_frozen))
    remaining += unfreeze();
  remaining += continue_joins() + fail_blocked_flows();
  const auto view = cluster_.view();
  for (const auto& each : view->nodes)
    if (each.keeps_writes && each.membership == node_membership::leaving &&
        !cluster_.world().node(each.name).running())
      remove_and_lose_writes(each.name);
  if (view->are_moves_paused)
    remaining += send("resume", [](auto command) { command.setResumeMoves(); });
  return remaining;
}

/// After a rollback, ends the flows that have started the step of the second version.
std::string cluster_operator::fail_blocked_flows() {
  const std::string prefix{"journey\0", 8};
  for (const auto& name : cluster_.reachable()) {
    const auto host = cluster_.world().node(name).context()->entity_host;
    const auto* shop = host->find_service("shop");
    if (shop == nullptr || shop->index.status().flows.by_missing_step.empty()) continue;
    std::vector<call_result<message::OperatorReply>> calls;
    for (std::uint32_t partition = 0; partition < shop->partitions; ++partition)
      for (const auto& owner : shop->index.with(partition, [&](const auto& work) {
             return work.flows.owners(prefix, "", SIZE_MAX);
           }))
        calls.push_back(fail_journey(cluster_, name, owner.c_str() + prefix.size()));
    for (auto& each : calls) each.wait();
    return name + " has flows with a missing step";
  }
  return {};
}

// -- Helpers

std::string cluster_operator::any_member() {
  return one_of(random_, cluster_.members());
}

std::string cluster_operator::new_name() const {
  return {static_cast<char>('a' + cluster_.machines.size())};
}

std::string cluster_operator::send(const std::string& description, const command_writer& fill) {
  auto error = cluster_.console().command(fill);
  cluster_.note("operator: " + description + ": " + (error.empty() ? "done" : error));
  return error;
}

void cluster_operator::restart(const std::string& name) {
  auto& node = cluster_.world().node(name);
  if (!node.stop()) node.kill();
  node.start();
}

/// Waits for /readyz, but not for long.
void cluster_operator::await_readiness(const std::string& name) {
  cluster_.await([&] { return cluster_.console().unready_reason(name); },
                 6 * cluster_.config().timing.election_timeout_min);
}

}  // namespace understudy::swarm
