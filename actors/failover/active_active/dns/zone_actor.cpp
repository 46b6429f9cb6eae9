// The life of the zone actor, in order:
// 1. make_behavior() starts the health checker and the periodic tick().
// 2. Check results arrive from this node (on_check_changed()) and from the peers
//    (on_health_report()). Each node's result for a backend is one vote.
// 3. update_zone() counts the votes. If the set of healthy backends has changed, it takes a new SOA
//    serial, the zone's version number, and calls publish_answers().
//
// A *backend* is a server that the zone's names resolve to. The health checker calls it a target.
#include "actors/failover/active_active/dns/zone_actor.hpp"

#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/core/strings.hpp"
#include "runtime/node/cluster/node_contact.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/findings/notices.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/ports/whole_file.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <utility>

#include "messages/health.capnp.h"

namespace understudy::dns {

namespace {

class zone_actor final : public node_actor {
 public:
  zone_actor(caf::actor_config& config, node_ptr node, zone_actor_setup setup);

  const char* name() const override { return "zone actor"; }
  caf::behavior make_behavior() override;
  void on_exit() override;

 private:
  void tick();
  void on_check_changed(const check_changed& change);
  void on_health_report(message::HealthReport::Reader report, const understudy::sender& from);
  void broadcast_report();
  void update_zone();
  void update_name_servers();
  void publish_answers();
  void update_name_gauges() const;
  std::uint32_t next_serial() const;
  bool can_start_serving(const std::vector<health_votes>& votes) const;
  void log_backend_change(std::size_t backend, const health_votes& votes) const;
  void update_backend_table(const std::vector<health_votes>& votes) const;
  std::size_t index_of(std::string_view backend) const;

  zone_actor_setup setup_;
  health_table health_;
  std::vector<std::string> down_reasons_;  ///< For each backend, why this node's check fails.
  std::vector<bool> healthy_;              ///< For each backend, what the published answers assume.
  std::vector<metrics::gauge> alive_gauges_;
  const std::map<std::string, std::vector<std::size_t>> names_ = balanced_names(setup_.zone);
  bool serving_ = false;         ///< True once the first answer table has been published.
  time_point startup_deadline_;  ///< When the actor stops waiting for the first check results.
  std::uint64_t sequence_ = 0;   ///< The number of this node's latest HealthReport.
  std::uint64_t followed_version_ = 0;  ///< The cluster view that the name servers come from.
  std::uint32_t serial_ = 0;  ///< The highest SOA serial known to have been served by any node.
  caf::actor checker_;
};

/// Several reports in a row must be lost before this node's votes expire at a peer.
constexpr int broadcasts_per_ttl = 4;

/// The file that stores the highest SOA serial that this node has served. Without the file, a
/// restart after a backward clock step would decrease the serial, and secondary name servers would
/// keep the old zone.
constexpr auto serial_path = "zone-serial";

/// Returns the stored SOA serial, or 0 if the file is missing or unreadable.
std::uint32_t load_serial(disk& from) {
  constexpr std::size_t file_bytes_max = 16;
  auto text = read_whole_file(from, serial_path, file_bytes_max);
  return text ? leading_number<std::uint32_t>(*text) : 0;
}

zone_actor::zone_actor(caf::actor_config& config, node_ptr context, zone_actor_setup setup)
    : node_actor(config, std::move(context)),
      setup_(std::move(setup)),
      health_(setup_.targets.size(), node().timing.heartbeat_timeout),
      down_reasons_(setup_.targets.size()),
      healthy_(setup_.targets.size(), true) {
  // Every backend counts as alive until a vote says otherwise.
  std::chrono::milliseconds longest{0};
  for (const auto& target : setup_.targets) {
    longest = std::max(longest, target.check.timeout);
    alive_gauges_.push_back(node().metrics->make_gauge(
        "understudy_backend_alive",
        "1 if the backend is healthy by majority vote of the nodes, else 0",
        {{"backend", target.name}}));
    alive_gauges_.back().set(1);
  }

  // The node is not ready until the slowest check has had time for a result.
  startup_deadline_ = now() + longest + node().timing.heartbeat;
  serial_ = load_serial(*node().ports.disk);
  node().notices->replace(name(), {findings::checks_pending({node().name})});
  register_as(zone_actor_key());
}

caf::behavior zone_actor::make_behavior() {
  // The link ends this actor with the checker, without which the local results would go stale.
  checker_ = spawn_checker(system(), shared_node(), setup_.prober, setup_.targets, handle());
  link_to(checker_);
  after(startup_deadline_ - now(), [this] { update_zone(); });
  post(node().registry->find(partition_manager_key()), watch_view{handle()});
  tick();

  // The actor receives the results of the local checks, and those of the other nodes.
  dispatch_table table{
      {on<message::HealthReport>(std::bind_front(&zone_actor::on_health_report, this))}};
  return serve(std::move(table), {[this](const check_changed& change) { on_check_changed(change); },
                                  [this](const view_changed&) { update_zone(); }});
}

void zone_actor::on_exit() {
  setup_.responders.reset();
  checker_ = nullptr;
  node_actor::on_exit();
}

/// Follows the cluster view, renews this node's votes at the peers, and expires theirs.
void zone_actor::tick() {
  update_name_servers();
  broadcast_report();
  const bool has_lost_votes = health_.expire(now());
  if (has_lost_votes || !serving_) update_zone();
  after(node().timing.heartbeat_timeout / broadcasts_per_ttl, [this] { tick(); });
}

void zone_actor::on_check_changed(const check_changed& change) {
  const auto index = index_of(change.target);
  if (index == setup_.targets.size()) return;  // The backend is unknown.
  health_.set_local(index, change.state);
  down_reasons_[index] = change.reason;

  // The peers learn of the change at once, so that all name servers answer alike.
  broadcast_report();
  update_zone();
}

void zone_actor::on_health_report(message::HealthReport::Reader report,
                                  const understudy::sender& from) {
  if (from.node == node().id || !node().has_node(from.node)) return;

  // Match the backends by name, because the peer's configuration may list other ones.
  check_states states(setup_.targets.size(), check_state::unknown);
  for (auto target : report.getTargets()) {
    const auto index = index_of(target.getName().cStr());
    if (index == states.size()) continue;  // This node does not know the backend.
    if (target.getState() == message::HealthReport::State::UP) states[index] = check_state::up;
    if (target.getState() == message::HealthReport::State::DOWN) states[index] = check_state::down;
  }
  const health_table::view_version version{report.getIncarnation(), report.getSequence()};
  const bool is_news = health_.merge(from.node, version, std::move(states), now());
  if (is_news) update_zone();

  // Adopt a higher serial, so that a secondary name server sees the same one at every node.
  if (report.getSerial() > serial_) {
    serial_ = report.getSerial();
    if (serving_) publish_answers();
  }
}

/// Sends this node's check results and its SOA serial to all other nodes.
void zone_actor::broadcast_report() {
  ++sequence_;
  for (const auto& peer_node : node().nodes()) {
    if (peer_node.id == node().id) continue;
    (void)send_frame<message::HealthReport>(
        {peer_node.id, key()}, {},
        [this](message::HealthReport::Builder report) {
          report.setIncarnation(node().incarnation);
          report.setSequence(sequence_);
          report.setSerial(serial_);
          auto targets = report.initTargets(static_cast<unsigned>(setup_.targets.size()));
          for (unsigned i = 0; i < targets.size(); ++i) {
            targets[i].setName(setup_.targets[i].name);
            targets[i].setState(static_cast<message::HealthReport::State>(health_.local()[i]));
          }
        },
        /*words=*/32 + 8 * setup_.targets.size());
  }
}

bool zone_actor::can_start_serving(const std::vector<health_votes>& votes) const {
  return now() >= startup_deadline_ || std::ranges::all_of(votes, &health_votes::has_votes);
}

/// Counts the votes, and publishes new answers if the healthy backends have changed.
void zone_actor::update_zone() {
  const auto votes = health_.count_votes();
  update_backend_table(votes);

  // The first answers wait for the cluster view and for the checks, so that they name no dead
  // backend.
  if (!serving_ && node().view()->is_provisional) {
    // The status names the missing cluster, and waiting for the checks would not help.
    node().notices->replace(name(), {});
    return;
  }
  if (!serving_ && !can_start_serving(votes)) {
    node().notices->replace(name(), {findings::checks_pending({node().name})});
    return;
  }

  // Report each backend whose health differs from what the answers assume.
  std::vector<bool> healthy(votes.size());
  for (std::size_t i = 0; i < votes.size(); ++i) {
    healthy[i] = votes[i].is_healthy();
    if (healthy[i] == healthy_[i]) continue;
    log_backend_change(i, votes[i]);
    alive_gauges_[i].set(healthy[i] ? 1 : 0);
  }

  // The first table is published even if nothing has changed.
  if (serving_ && healthy == healthy_) return;
  serving_ = true;
  healthy_ = healthy;
  serial_ = next_serial();
  publish_answers();
  update_name_gauges();
  node().notices->replace(name(), {});
}

void zone_actor::update_name_gauges() const {
  for (const auto& [served, backends] : names_)
    node()
        .metrics
        ->make_gauge("understudy_name_backends_alive", "Number of healthy backends of the DNS name",
                     {{"name", served}})
        .set(static_cast<double>(
            std::ranges::count_if(backends, [this](std::size_t i) { return healthy_[i]; })));
}

/// Takes the zone's name servers from the nodes of the cluster view, once for each version.
void zone_actor::update_name_servers() {
  const auto cluster = node().view();
  if (!setup_.name_server_of || followed_version_ == cluster->version) return;
  followed_version_ = cluster->version;

  std::vector<name_server> servers;
  for (const auto& each : cluster->nodes)
    if (auto server = setup_.name_server_of(contact_of(each))) servers.push_back(*server);
  if (setup_.zone.name_servers == servers) return;
  setup_.zone.name_servers = std::move(servers);

  // Before the first table, update_zone() will publish the new servers.
  if (!serving_) return;
  serial_ = next_serial();
  publish_answers();
}

void zone_actor::publish_answers() {
  setup_.answers->store(std::make_shared<answer_table>(setup_.zone, healthy_, serial_));
  // Ignore write errors, because the node can serve the zone without the serial file.
  node().ports.executor->run(lane::bulk,
                             [disk = node().ports.disk, serial = std::to_string(serial_) + "\n"] {
                               (void)replace_file(*disk, serial_path, serial);
                             },
                             handle(), {});
}

/// Returns the cluster time in seconds, but at least the previous serial plus one. The clock can
/// step backward, and secondary name servers and monitors treat a zone with a lower serial as
/// stale.
std::uint32_t zone_actor::next_serial() const {
  constexpr std::int64_t second_ms = 1000;
  return std::max(serial_ + 1, static_cast<std::uint32_t>(node().cluster_time_ms() / second_ms));
}

void zone_actor::log_backend_change(std::size_t backend, const health_votes& votes) const {
  const auto total = votes.up + votes.down;
  auto text = "backend " + setup_.targets[backend].name + " is " +
              (votes.is_healthy() ? "up" : "down") + ": " +
              std::to_string(votes.is_healthy() ? votes.up : votes.down) + " of " +
              std::to_string(total) + (total == 1 ? " node agrees" : " nodes agree");
  if (!votes.is_healthy() && !down_reasons_[backend].empty())
    text += " (" + down_reasons_[backend] + ")";
  node().ports.log->write(severity::event, text);
}

/// Publishes the state of each backend for the status API.
void zone_actor::update_backend_table(const std::vector<health_votes>& votes) const {
  std::vector<backend_info> backends;
  for (std::size_t i = 0; i < votes.size(); ++i)
    backends.push_back({.name = setup_.targets[i].name,
                        .healthy = votes[i].is_healthy(),
                        .local_state = health_.local()[i],
                        .votes = votes[i],
                        .reason = down_reasons_[i],
                        .fails_open = setup_.zone.all_down == all_down_policy::answer_all});
  for (const auto& [served, positions] : names_)
    for (const auto i : positions) backends[i].serves.push_back(served);
  setup_.table->put(std::move(backends));
}

/// Returns the position of `backend` among the targets, or their number if it is unknown.
std::size_t zone_actor::index_of(std::string_view backend) const {
  const auto& targets = setup_.targets;
  const auto index = std::find_if(targets.begin(), targets.end(),
                                  [&](const check_target& t) { return t.name == backend; });
  return static_cast<std::size_t>(index - targets.begin());
}

}  // namespace

actor_key zone_actor_key() {
  return actor_key_of("zone");
}

caf::actor spawn_zone_actor(caf::actor_system& system, node_ptr node, zone_actor_setup setup) {
  return system.spawn<zone_actor>(std::move(node), std::move(setup));
}

}  // namespace understudy::dns
