#include "tests/system/actors/live_load.hpp"

#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/actors/failover/active_active/balancer/echo_actor.hpp"
#include "tests/support/free_ports.hpp"

#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <fstream>
#include <future>
#include <stdexcept>

namespace understudy::test {

namespace {

using namespace std::chrono_literals;

const std::vector<std::string> names{"a", "b", "c"};

class load_actor final : public node_actor {
 public:
  load_actor(caf::actor_config& config, node_ptr node, load_plan plan,
             std::shared_ptr<std::promise<load_result>> result_promise)
      : node_actor(config, std::move(node)),
        plan_(std::move(plan)),
        result_promise_(std::move(result_promise)) {}

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("load"));
    start_when_healthy();
    return serve({});
  }

 private:
  /// The proxy asks for a lost announcement only while it has calls, hence the warm-up calls.
  void start_when_healthy() {
    if (healthy_echo_count(node()) < names.size()) {
      call_any_echo(*this, /*is_charge=*/false, 0, plan_.timeout, [](const call_outcome&) {});
      return after(5ms, [this] { start_when_healthy(); });
    }
    started_ = now();
    if (plan_.inject_fault) after(plan_.fault_at, [this] { plan_.inject_fault(); });
    next();
  }

  void next() {
    if (now() - started_ >= plan_.length) return finish_if_ended();
    const auto number = result_.sent++;
    const bool charge = plan_.charge_every > 0 && number % plan_.charge_every == 0;
    ++open_count_;
    call_any_echo(*this, charge, number, plan_.timeout,
                  std::bind_front(&load_actor::on_outcome, this, charge));
    after(plan_.interval, [this] { next(); });
  }

  void on_outcome(bool is_charge, const call_outcome& o) {
    if (o.kind == outcome_kind::done) {
      ++result_.done;
      capnp::FlatArrayMessageReader reader{as_words(o.reply)};
      ++result_.answered_by[reader.getRoot<Echoed>().getNode().cStr()];
    } else {
      ++(o.kind == outcome_kind::rejected ? result_.rejected : result_.unknown);
      if (!is_charge) ++result_.echoes_failed;
    }
    --open_count_;
    if (now() - started_ >= plan_.length) finish_if_ended();
  }

  void finish_if_ended() {
    if (open_count_ > 0 || !result_promise_) return;
    std::exchange(result_promise_, nullptr)->set_value(result_);
    quit();
  }

  load_plan plan_;
  std::shared_ptr<std::promise<load_result>> result_promise_;
  std::size_t open_count_ = 0;
  time_point started_;
  load_result result_;
};

std::string config_text(const std::string& directory, std::vector<std::uint16_t>& admin) {
  auto ports = understudy::free_ports(2 * names.size() + 1);
  admin.assign(ports.end() - static_cast<std::ptrdiff_t>(names.size()), ports.end());
  std::string text = "[cluster]\nname = \"routed\"\n";
  std::size_t i = 0;
  for (const auto* name : {"a", "b", "c", "client"}) {
    text += "[[node]]\nname = \"" + std::string{name} +
            "\"\naddress = \"127.0.0.1:" + std::to_string(ports[i]) + "\"\ndata = \"" + directory +
            "/" + name + "\"\n";
    if (i < admin.size()) text += "admin = \"127.0.0.1:" + std::to_string(admin[i]) + "\"\n";
    ++i;
  }
  return text;
}

template <class T>
T value_of(result<T> outcome_or_error) {
  if (!outcome_or_error) throw std::runtime_error{outcome_or_error.error().text};
  return std::move(*outcome_or_error);
}

}  // namespace

live_backends::live_backends(const std::string& echo_program) {
  const auto file = directory_.path() + "/echo.toml";
  std::ofstream{file} << config_text(directory_.path(), admin_ports_);
  config_ = value_of(load_config(file, {.services = {}, .frontend_keys = {}}));
  for (const auto& node : config_.nodes)
    processes_[node.name] = std::make_unique<::test::program>(
        echo_program, std::vector<std::string>{"run", "--config", file, "--node", node.name});
  for (auto& [name, process] : processes_)
    if (!process->line_with(name + " is up"))
      throw std::runtime_error{name + " is not up:\n" + process->output()};
  // Creating the cluster needs all nodes. Afterwards, this process takes the client's place.
  if (const auto init = ::test::run(echo_program, {"init", "--config", file}); init.code != 0)
    throw std::runtime_error{"init failed:\n" + init.output};
  processes_.erase("client");
  live_node_options quiet;
  quiet.style.min_severity = severity::error;
  live_ = value_of(make_live_node(system_, config_, *config_.find_node("client"), quiet));
  monitor_ = spawn_heartbeat_monitor(system_.actors(), live_->node(), nullptr);
  proxy_ = spawn_echo_proxy(system_.actors(), live_->node());
}

live_backends::~live_backends() {
  caf::scoped_actor self{system_.actors()};
  for (auto* each : {&proxy_, &monitor_}) {
    caf::anon_send_exit(*each, caf::exit_reason::kill);
    self->wait_for(*each);
    *each = nullptr;
  }
  live_->stop();
}

load_result live_backends::run(const load_plan& plan) {
  auto result_promise = std::make_shared<std::promise<load_result>>();
  auto future = result_promise->get_future();
  auto load = system_.actors().spawn<load_actor>(live_->node(), plan, std::move(result_promise));
  if (future.wait_for(plan.length + 60s) != std::future_status::ready)
    throw std::runtime_error{
        "the load timed out: a request has no outcome, or a process is unreachable"};
  return future.get();
}

}  // namespace understudy::test
