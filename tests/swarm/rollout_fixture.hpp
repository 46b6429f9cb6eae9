#pragma once
/// Three simulated nodes of `kv` that run with `--apply-settings`, each with a file of its own.

#include "runtime/config_file/shared_settings.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "tests/swarm/deployment.hpp"

#include <gtest/gtest.h>

namespace understudy::swarm {

class Rollout : public testing::Test {
 protected:
  void SetUp() override {
    plan_.seed = 1;
    plan_.file.shared["cluster"]["name"] = "'simulated'";
    plan_.file.shared["log"]["segment_bytes"] = "65536";
    plan_.file.shared["service.kv"] = service_;
    for (const auto* each : {"a", "b", "c"}) plan_.file.add_node(each);
    cluster_.emplace(plan_);
    for (auto& each : cluster_->machines) each.second.applies_settings = true;
    settle();
  }

  sim::node& node(const std::string& name) { return cluster_->world().node(name); }
  cluster_file& file(const std::string& name) { return cluster_->machines.at(name).file; }
  void run_for(duration length) { cluster_->world().run_for(length); }

  const node_settings& settings_of_node(const std::string& name) {
    return *node(name).context()->access.settings;
  }

  /// Returns the names of the nodes that are not ready, such as "bc".
  std::string unready_nodes() {
    std::string found;
    for (const auto* name : {"a", "b", "c"})
      if (!cluster_->console().unready_reason(name).empty()) found += name;
    return found;
  }

  void settle() {
    const auto find_problem = [this] {
      std::string reasons;
      for (const auto* name : {"a", "b", "c"}) reasons += cluster_->console().unready_reason(name);
      return reasons;
    };
    ASSERT_EQ(cluster_->await(find_problem, 60s), "");
  }

  /// Sets a key in the file of `name` that takes effect only at a start. 0 removes the key.
  void set_retention(const std::string& name, int seconds) {
    file(name).shared["log"]["retain_seconds"] = std::to_string(seconds);
    if (seconds == 0) file(name).shared["log"].erase("retain_seconds");
  }

  /// Restarts `name`, and returns how often the node has started until it was ready.
  std::uint64_t restart(const std::string& name) {
    const auto before = node(name).start_count();
    node(name).restart();
    settle();
    const auto starts = node(name).start_count();
    run_for(3s);
    EXPECT_EQ(node(name).start_count(), starts) << "a ready node must not restart itself";
    return starts - before;
  }

  /// Returns how the cluster's settings differ from those of its creation.
  std::string changes() {
    std::string text;
    for (const auto& each : compare_settings(parse_settings(cluster_->config().file_settings()),
                                             upgrade_stored(cluster_->view()->settings.text)))
      text += each.key + "=" + each.after;
    return text;
  }

  void apply_by_command(int seconds) {
    auto edited = plan_.file;
    edited.shared["log"]["retain_seconds"] = std::to_string(seconds);
    ASSERT_EQ(cluster_->console().command([&](auto command) {
      auto settings = command.initUpdateShared().initSettings();
      settings.setText(edited.parse()->file_settings());
      settings.setVersion(cluster_->view()->settings.version);
    }),
              "");
    run_for(1s);  // Lets each node store the view.
  }

  cluster_file::table service_;
  scenario plan_;
  std::optional<deployment> cluster_;
};

}  // namespace understudy::swarm
