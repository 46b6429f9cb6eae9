#include "tests/swarm/rollback_drill.hpp"

#include "actors/cluster/settings/settings_rules.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"

namespace understudy::swarm {
namespace {

class rollback_drill {
 public:
  rollback_drill(deployment& cluster, cluster_operator& admin, sim::random_stream& random)
      : cluster_(cluster), admin_(admin), random_(random) {}

  std::string run(duration limit) {
    const auto bad = draw_bad_file();
    if (!suits_all_machines(good_) || !suits_all_machines(bad) || !apply_file(good_)) return {};
    for (const auto& name : shuffled_members()) replace_file(name, good_);
    if (auto problem = await_good_settings(limit); !problem.empty()) return problem;

    cluster_.stats.mark(check::rollback);
    const auto problem = random_.bernoulli(0.25) ? regret_command(limit) : regret_file(bad, limit);
    if (!problem.empty() || random_.bernoulli(0.75)) return problem;
    return restart_before_database(limit);
  }

 private:
  machine& host(const std::string& name) { return cluster_.machines.at(name); }

  std::string regret_file(const cluster_file& bad, duration limit) {
    cluster_.note("operator: rolls out a bad file");
    // Kubernetes stops at a node that is not ready, but a script may go on.
    const bool ignores_readiness = random_.bernoulli(0.5);
    for (const auto& name : shuffled_members()) {
      const bool is_ready = replace_file(name, bad);
      disturb();
      if ((!is_ready && !ignores_readiness) || random_.bernoulli(0.3)) break;
    }

    cluster_.note("operator: returns to the good file");
    for (auto name = find_bad_machine(); !name.empty(); name = find_bad_machine()) {
      replace_file(name, good_);
      disturb();
    }
    return await_good_settings(limit);
  }

  /// Restarts all nodes with a good change, while a database that an actor needs is not up yet. The
  /// nodes may blame the change, but must end up with it, without the operator.
  std::string restart_before_database(duration limit) {
    good_.shared["log"]["retain_seconds"] = "2000";  // Needs a restart.
    cluster_.note("operator: restarts all nodes with a change, before their database");
    if (!suits_all_machines(good_)) return {};
    if (random_.bernoulli(0.5) && !apply_file(good_)) return {};
    cluster_.database_is_up_at = cluster_.world().now() + random_.between(0s, 20s);
    auto members = cluster_.members();
    for (auto& [name, each] : cluster_.machines) {
      each.file.shared = good_.shared;
      // A node that has just joined runs before any view lists it.
      const bool is_listed = std::ranges::count(members, name) > 0;
      if (!is_listed && !each.is_lost && cluster_.world().node(name).running())
        members.push_back(name);
    }
    for (const auto& name : members) cluster_.world().node(name).kill();
    for (const auto& name : members) cluster_.world().node(name).start();

    // Each node may wait for one round of turns, which begins anew when another node restarts.
    const auto count = std::ssize(members);
    return await_good_settings(limit + count * count * restart_turn + 60s);
  }

  std::string draw_unusable_retention() {
    return std::to_string(one_of<int>(
        random_, {retention_that_throws, retention_that_crashes, retention_that_fails_an_actor}));
  }

  /// Stores a value with which no node starts, and restarts some nodes, which must come back with
  /// their files. They then let the operator undo the change.
  std::string regret_command(duration limit) {
    auto bad = good_;
    bad.shared["log"]["retain_seconds"] = draw_unusable_retention();
    cluster_.note("operator: applies a bad value");
    if (!apply_file(bad)) return {};
    for (const auto& name : shuffled_members()) {
      replace_file(name, good_);
      disturb();
      if (random_.bernoulli(0.3)) break;
    }

    cluster_.note("operator: applies the good file");
    const auto apply_good_file = [this] {
      return apply_file(good_) ? "" : "the cluster does not take the good file back";
    };
    if (auto problem = cluster_.await(apply_good_file, limit); !problem.empty()) return problem;
    return await_good_settings(limit);
  }

  cluster_file draw_bad_file() {
    auto bad = good_;
    switch (random_.between(0, 3)) {
      case 0: {
        choices draw{random_.next()};
        draw_settings(bad, draw, 0.3);
        bad.shared["log"]["retain_seconds"] = "1000";  // Needs a restart.
        break;
      }
      case 1:  // No cluster accepts this change.
        bad.shared[bad.shared.contains("service.kv") ? "service.kv" : "service.shop"]
                  ["partitions"] = "7";
        break;
      case 2:  // Too short for some networks and disks.
        bad.shared["timing"]["election_timeout_min_ms"] = "4";
        bad.shared["timing"]["leader_heartbeat_ms"] = "2";
        break;
      default: bad.shared["log"]["retain_seconds"] = draw_unusable_retention();
    }
    return bad;
  }

  /// The files of the machines list different nodes, on which the validity of a key may depend.
  bool suits_all_machines(const cluster_file& file) {
    return std::ranges::all_of(cluster_.machines, [&](const auto& each) {
      return each.second.is_lost || cluster_file{file.shared, each.second.file.nodes}.parse();
    });
  }

  /// Runs `settings apply`. Returns false if that fails.
  bool apply_file(const cluster_file& file) {
    const versioned_text next{file.parse()->file_settings(), cluster_.view()->settings.version};
    const auto fill = [&](auto command) {
      write_text(next, command.initUpdateShared().initSettings());
    };
    return cluster_.console().command(fill).empty();
  }

  names shuffled_members() {
    auto members = cluster_.members();
    for (std::size_t i = 1; i < members.size(); ++i)
      std::swap(members[i], members[random_.next() % (i + 1)]);
    return members;
  }

  /// Returns a random machine without the good file, or an empty string.
  std::string find_bad_machine() {
    names found;
    for (const auto& [name, each] : cluster_.machines)
      if (each.applies_settings && each.file.shared != good_.shared) found.push_back(name);
    return found.empty() ? "" : one_of(random_, found);
  }

  /// Restarts `name` with the shared tables of `file`. Returns true if the node is soon ready.
  bool replace_file(const std::string& name, const cluster_file& file) {
    cluster_.note("operator: " + name + " gets a file");
    host(name).file.shared = file.shared;
    // A node that has joined with the bad file may have a zone that only that file allows. The
    // operator then does what the error says.
    if (!host(name).file.parse())
      for (auto& [node, keys] : host(name).file.nodes) keys.erase("zone");
    host(name).applies_settings = true;
    if (host(name).is_lost) return false;
    auto& node = cluster_.world().node(name);
    // A node that has just joined runs with its earlier file before any view lists it.
    if (!node.running() && !cluster_.view()->find(node_id_of(name))) return false;
    if (!node.stop()) node.kill();
    node.start();
    const duration patience = 6 * cluster_.config().timing.election_timeout_min;
    return cluster_
        .await([&] { return cluster_.console().unready_reason(name); },
               random_.between(0s, 2 * patience))
        .empty();
  }

  /// May end any node, or add one that has the file of any member.
  void disturb() {
    if (random_.bernoulli(0.15)) admin_.run({{}, "join", random_.next()});
    if (random_.bernoulli(0.6)) return;
    auto& node = cluster_.world().node(one_of(random_, cluster_.members()));
    if (random_.bernoulli(0.5))
      node.crash();
    else
      node.kill();
    node.start();
  }

  std::string await_good_settings(duration limit) {
    // Nodes that are ready take turns for their restarts, and each may just have missed its turn.
    const auto turns = 2 * std::ssize(cluster_.members()) * restart_turn;
    const auto find_problem = [this] {
      const auto join = admin_.continue_joins();
      return join.empty() ? find_other_settings() : join;
    };
    return cluster_.await(find_problem, limit + turns);
  }

  std::string find_other_settings() {
    const auto stored = cluster_.view()->settings;
    const auto values = upgrade_stored(stored.text);
    const auto wanted =
        with_removed_services(parse_settings(good_.parse()->file_settings()), values);
    if (const auto changes = compare_settings(values, wanted); !changes.empty())
      return "the cluster's settings differ from the good file\n  " + changes.front().describe();
    for (const auto& name : cluster_.members()) {
      auto& node = cluster_.world().node(name);
      if (!node.running() || node.stopping()) return name + " is down\n  " + node.exit_message();
      const auto& settings = *node.context()->access.settings;
      // A node cannot tell a `kill` during its first start with the good settings from a crash that
      // they have caused, whether they came from its file or from the cluster. Its finding asks for
      // a restart.
      const auto& failed_start = settings.plan().failed_start;
      const bool avoids_them = settings.step == file_action::report_refusal ||
                               settings.step == file_action::report_fallback;
      if (avoids_them && failed_start && failed_start->error.empty()) {
        node.restart();
        return name + " has been restarted";
      }
      if (settings.step != file_action::none) return name + " has not applied the good file";
      if (settings.current()->settings != stored || !settings.current()->restart_keys.empty())
        return name + " runs with other settings than the good file";
    }
    return {};
  }

  deployment& cluster_;
  cluster_operator& admin_;
  sim::random_stream& random_;
  cluster_file good_ = host(cluster_.members().front()).file;
};

}  // namespace

std::string find_lasting_bad_change(deployment& cluster, cluster_operator& admin,
                                    sim::random_stream random, duration limit) {
  return rollback_drill{cluster, admin, random}.run(limit);
}

}  // namespace understudy::swarm
