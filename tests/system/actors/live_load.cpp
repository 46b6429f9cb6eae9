#include "tests/system/actors/live_load.hpp"

#include "actors/failover/active_active/router/router.hpp"
#include "actors/heartbeat/heartbeat_monitor.hpp"
#include "runtime/node/node_actor.hpp"
#include "tests/actors/failover/active_active/router/echo_service.hpp"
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

  void on_exit() override {
    node_actor::on_exit();
    router_.reset();
  }

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("load"));
    const router::options settings{"echo", idempotent_types(echo_service("", nullptr))};
    router_ = router::make(shared_node(), handle(), key(), settings,
                           [this](request_sequence id, const outcome& o) { on_outcome(id, o); });
    router_->watch_nodes();
    start_when_healthy();
    return serve(dispatch_table{router_->handlers()}, {[this](const node_status_changed& change) {
                   router_->on_node_status_changed(change);
                 }});
  }

 private:
  void start_when_healthy() {
    if (router_->healthy_count() < names.size())
      return after(5ms, [this] { start_when_healthy(); });
    started_ = now();
    if (plan_.inject_fault) after(plan_.fault_at, [this] { plan_.inject_fault(); });
    next();
  }

  void next() {
    if (now() - started_ >= plan_.length) return finish_if_ended();
    const auto number = result_.sent++;
    const bool charge = plan_.charge_every > 0 && number % plan_.charge_every == 0;
    const auto id = router_->submit(
        [&](message::Request::Builder request) {
          request.setType(charge ? capnp::typeId<Charge>() : capnp::typeId<Echo>());
          if (charge)
            request.getBody().initAs<Charge>().setNumber(number);
          else
            request.getBody().initAs<Echo>().setNumber(number);
        },
        plan_.timeout);
    open_.emplace(id, charge);
    after(plan_.interval, [this] { next(); });
  }

  void on_outcome(request_sequence id, const outcome& o) {
    const auto at = open_.find(id);
    if (o.kind == outcome_kind::done) {
      ++result_.done;
      capnp::FlatArrayMessageReader reader{as_words(o.reply)};
      ++result_.answered_by[reader.getRoot<Echoed>().getNode().cStr()];
    } else {
      ++(o.kind == outcome_kind::rejected ? result_.rejected : result_.unknown);
      if (!at->second) ++result_.echoes_failed;
    }
    open_.erase(at);
    if (now() - started_ >= plan_.length) finish_if_ended();
  }

  void finish_if_ended() {
    if (!open_.empty() || !result_promise_) return;
    std::exchange(result_promise_, nullptr)->set_value(result_);
    quit();
  }

  load_plan plan_;
  std::shared_ptr<std::promise<load_result>> result_promise_;
  std::shared_ptr<router> router_;
  std::unordered_map<request_sequence, bool> open_;  ///< True for a Charge.
  time_point started_;
  load_result result_;
};

std::string config_text(const std::string& directory, std::vector<std::uint16_t>& admin) {
  auto ports = understudy::free_ports(2 * names.size() + 1);
  admin.assign(ports.end() - static_cast<std::ptrdiff_t>(names.size()), ports.end());
  std::string text = "[cluster]\nname = \"routed\"\n[service.echo]\nreplication = \"none\"\n";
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
  config_ = value_of(load_config(file, {.services = {"echo"}, .frontend_keys = {}}));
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
}

live_backends::~live_backends() {
  caf::anon_send_exit(monitor_, caf::exit_reason::kill);
  caf::scoped_actor self{system_.actors()};
  self->wait_for(monitor_);
  monitor_ = nullptr;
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
