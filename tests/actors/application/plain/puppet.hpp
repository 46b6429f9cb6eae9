#pragma once
/// A plain actor whose protected members a test can use from outside, and a cluster that runs it.

#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include <gmock/gmock.h>

#include <functional>
#include <vector>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain {

namespace us = understudy;

struct puppet;
using script = std::function<void(puppet&)>;
using script_list = std::shared_ptr<std::vector<script>>;

struct puppet : us::actor {
  using requests = us::list<Play, Locate>;
  static constexpr unsigned concurrency = 2;
  static constexpr unsigned queued_jobs_max = 3;
  using actor::after, actor::caller, actor::log, actor::monitor, actor::node, actor::now,
      actor::run_job, actor::poster, actor::start_context, actor::watch_nodes;

  explicit puppet(script_list all) : scripts(std::move(all)) {}
  void on(Play::Reader play) { script{scripts->at(play.getScript())}(*this); }
  void on(Locate::Reader, us::responder<Location> response) {
    run_job([] {}).then([response](auto) { response.reply(); });
  }

  script_list scripts;
};

/// Adds `f` to `scripts`, and returns the `fill` function of the request that runs `f`.
inline auto request_for(const script_list& scripts, script f) {
  scripts->push_back(std::move(f));
  return [index = static_cast<std::uint32_t>(scripts->size() - 1)](Play::Builder play) {
    play.setScript(index);
  };
}

struct lone_puppet {
  explicit lone_puppet(const us::alone_options& options = {}) : it(options, scripts) {}
  void run(script f) { it.call<Play>(request_for(scripts, std::move(f))); }

  script_list scripts = std::make_shared<std::vector<script>>();
  us::alone<puppet> it;
};

enum class placement { each_node, one_node };

/// Three nodes that run the actor "puppet". `home` is the node of the puppet that run() reaches.
struct puppet_cluster {
  explicit puppet_cluster(placement chosen = placement::each_node)
      : is_singleton(chosen == placement::one_node),
        cluster({.seed = us::test_seed()}, us::app_factory{[this] {
                  return us::app{
                      .name = "puppets",
                      .actors = {is_singleton ? us::on_one_node<puppet>("puppet", scripts)
                                              : us::on_each_node<puppet>("puppet", scripts)}};
                }}) {
    cluster.advance(std::chrono::seconds{3});
    home = is_singleton ? cluster.singleton_node("puppet") : "a";
  }

  us::ref<puppet> address() const {
    return is_singleton ? us::ref<puppet>{} : us::ref<puppet>{home};
  }
  us::call_result<us::no_reply> run(script f) {
    return cluster.client_at(home).call<Play>(address(), request_for(scripts, std::move(f))).wait();
  }
  /// Makes the puppet throw, and waits until a new object runs.
  void crash() {
    cluster.allow_failure("on purpose");
    run([](puppet&) { throw std::runtime_error{"on purpose"}; });
    for (int i = 0; i < 100 && !run([](puppet&) {}).done(); ++i)
      cluster.advance(std::chrono::milliseconds{100});
  }

  bool is_singleton;
  script_list scripts = std::make_shared<std::vector<script>>();
  us::simulated_cluster cluster;
  std::string home;
};

}  // namespace plain
