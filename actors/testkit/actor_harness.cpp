// The harness stands on both sides of the tested actor. The test sends it requests through call(),
// and the actor's own calls arrive at start_call() and start_watch(). These pass them to probes,
// which are the test's stand-ins for other receivers.
//
// Everything runs on the test's thread. Each public function enters the simulation through
// run_simulation(), and returns once the actors are idle. A callback of the test may call such a
// function while the simulation is running already. `is_running_` tells the two cases apart, and in
// the second the function only posts its message.
#include "actors/testkit/actor_harness.hpp"

#include "actors/application/calls/actor_proxy.hpp"
#include "actors/application/plain/actor_host.hpp"
#include "actors/application/plain/connection_host.hpp"
#include "actors/application/plain/job_runner.hpp"
#include "actors/testkit/scripted_nodes.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/core/calls/invocation.hpp"
#include "runtime/node/sockets/socket_server.hpp"
#include "runtime/simulation/simulation.hpp"

#include <caf/send.hpp>

#include <stdexcept>

#include "messages/empty.capnp.h"

namespace understudy::detail {

namespace {

/// Keeps the texts of actor::log(), and passes all records on.
class log_line_recorder final : public log_sink {
 public:
  log_line_recorder(std::shared_ptr<log_sink> next, std::shared_ptr<std::vector<std::string>> lines)
      : next_(std::move(next)), lines_(std::move(lines)) {}

  void write(severity level, std::string_view text,
             std::initializer_list<log_field> fields) override {
    for (const auto& each : fields)
      if (text == "actor_log" && each.name == "text") lines_->push_back(each.value);
    next_->write(level, text, fields);
  }

 private:
  std::shared_ptr<log_sink> next_;
  std::shared_ptr<std::vector<std::string>> lines_;
};

/// Throws `rejected` if the key of `to` is invalid. An empty key passes: it is the address of a
/// singleton, and the harness has no application that could tell which receivers are singletons.
void check_address(const call_address& to) {
  if (!to.key.empty()) check_entity_key(to.key);
}

}  // namespace

// -- Starting the actor

actor_harness::actor_harness(receiver_info receiver, std::shared_ptr<actor> object,
                             const alone_options& options)
    : receiver_(std::move(receiver)),
      node_(options.node),
      stop_timeout_(options.is_singleton ? singleton_config{}.drain_timeout
                                         : timing{}.stop_timeout()),
      simulation_(std::make_unique<simulation>(simulation_options{.nodes = {node_}},
                                               spawn_scripted_nodes)) {
  set_job_duration(options.job_duration);
  for (const auto& name : options.other_nodes) set_reachable(name, /*is_reachable=*/true);

  // Start the parts of a node that the actor depends on.
  auto& host = simulation_->node(node_);
  host.spawn([](caf::actor_system& system, const node_ptr& context) {
    return spawn_job_runner(system, context, {});
  });
  host.spawn([this](caf::actor_system& system, const node_ptr& context) {
    return spawn_actor_proxy(system, context, {{receiver_.name}});
  });

  // A connection needs its socket before it starts.
  if (dynamic_cast<connection*>(object.get()) != nullptr) connect();
  run_simulation([&] {
    host.spawn([&](caf::actor_system& system, const node_ptr& context) {
      tested_ = spawn_tested_actor(system, context, std::move(object), options);
      return tested_;
    });
  });
}

void actor_harness::connect() {
  auto& host = simulation_->node(node_);
  // Accept one client. The socket waits in `socket_` until the tested actor is spawned.
  server_ = std::move(*socket_server::open(host.context(), {}, {{"alone"}, /*idle_bytes=*/1}));
  server_->start(host.root(), [this](std::shared_ptr<accepted_socket> accepted) {
    socket_ = std::move(accepted);
    socket_->on_change = [] {};
  });
  client_.emplace(host, "alone", /*is_exact=*/true);
  simulation_->run_for({});
}

const simulated_connection& actor_harness::client() const {
  if (!client_) throw std::logic_error{receiver_.name + " is not the actor of a connection"};
  return *client_;
}

void actor_harness::run_client(const std::function<void(const simulated_connection&)>& f) {
  // A callback of the test may run inside the simulation, which must not be entered twice.
  if (is_running_)
    f(client());
  else
    run_simulation([&] { f(client()); });
}

caf::actor actor_harness::spawn_tested_actor(caf::actor_system& system, const node_ptr& node,
                                             std::shared_ptr<actor> object,
                                             const alone_options& options) {
  // The actor gets a context of its own, so that only its log lines are recorded.
  const auto context = std::make_shared<node_context>(*node);
  context->ports.log = std::make_shared<log_line_recorder>(node->ports.log, log_lines_);

  // Spawn the host for this kind of actor. The harness is the transport of the actor's calls.
  call_transport* transport = this;
  caf::actor spawned;
  if (socket_) {
    spawned = spawn_connection(system, context, receiver_, std::move(object), socket_, *transport);
  } else {
    spawned =
        spawn_plain_actor(system, context, receiver_, std::move(object), transport, options.start);
  }

  // stop() ends the actor with one of these two reasons. Any other reason is a failure.
  spawned->attach_functor([this, &system](const caf::error& reason) {
    if (reason != caf::exit_reason::user_shutdown && reason != caf::exit_reason::kill)
      failure_ = exit_reason_text(system, reason);
  });
  return spawned;
}

actor_harness::~actor_harness() = default;

// -- What the test does to the actor

std::shared_ptr<call_state> actor_harness::call(std::uint64_t type,
                                                std::shared_ptr<capnp::MessageBuilder> body,
                                                std::chrono::milliseconds timeout,
                                                const std::optional<principal>& caller,
                                                const request_origin& origin) {
  check_timeout(timeout);

  // Waiting for the result advances virtual time.
  auto result = std::make_shared<call_state>([this](call_state& awaited) {
    run_simulation([&] {
      (void)simulation_->run_until([&] { return awaited.is_complete(); }, 2 * call_timeout_max);
    });
  });

  // The request goes through the node's proxy, as it would in a cluster.
  auto& host = simulation_->node(node_);
  const auto send = [&] {
    const auto proxy = host.context()->registry->find(actor_proxy_key());
    // The outcome is handed to the proxy as a task, so that the call completes inside an actor.
    const auto complete = [result, to = proxy.address()](const call_outcome& ended) {
      post(caf::actor_cast<caf::actor>(to), task{[result, ended] { result->complete(ended); }});
    };
    execute_request request{type, body, complete, {.timeout = timeout}};
    if (caller) {
      request.options.on_behalf_of = *caller;
      request.flow.holder.end_user = share_id::end_user_of(caller->name, {});
    }
    if (!origin.send_id.empty()) request.send = std::make_shared<const request_origin>(origin);
    start_actor_call(proxy, receiver_.name, std::move(request));
  };
  if (is_running_)
    send();
  else
    run_simulation([&] { host.call(send); });
  return result;
}

void actor_harness::advance(duration length) {
  run_simulation([&] { simulation_->run_for(length); });
}

void actor_harness::set_job_duration(duration length) {
  simulation_->set_job_duration(length);
}

void actor_harness::set_reachable(const std::string& name, bool is_reachable) {
  if (name == node_) throw std::invalid_argument{"the actor's own node " + name + " never changes"};
  auto& host = simulation_->node(node_);
  const auto send = [&] { post(host.root(), scripted_node_change{name, is_reachable}); };
  if (is_running_)
    send();
  else
    run_simulation([&] { host.call(send); });
}

void actor_harness::stop() {
  // Like a supervisor, ask the actor to stop, and kill it if it still runs after the timeout.
  // A connection has that time twice: for its pending calls, and for its stop().
  simulation_->after(socket_ ? 2 * stop_timeout_ : stop_timeout_, [this] {
    if (auto& host = simulation_->node(node_); host.running())
      host.call([&] { kill_now(tested_); });
  });
  run_simulation([&] {
    simulation_->node(node_).call(
        [&] { caf::anon_send_exit(tested_, caf::exit_reason::user_shutdown); });
  });
}

// -- The actor's own calls and watches, which go to probes

std::shared_ptr<call_state> actor_harness::start_call(call_request request) {
  auto result = std::make_shared<call_state>();
  result->name_after(request);
  if (running_actor != nullptr)
    result->report_unchecked_failure(running_actor->log_unchecked_failure);

  // An invalid call is rejected through its result, and not by an exception.
  try {
    check_timeout(request.options->timeout);
    check_address(request.to);
  } catch (const rejected& e) {
    run_in_actor([result, text = std::string{e.what()}] {
      result->complete(call_outcome::rejected(message::Reason::MALFORMED, text, {}));
    });
    return result;
  }

  // The probe and the timeout outlast the call. They must not own it, or an unchecked failure would
  // be logged only when they end.
  const outcome_handler complete =
      [pending = std::make_shared<std::shared_ptr<call_state>>(result)](call_outcome&& ended) {
        if (const auto call = std::exchange(*pending, nullptr)) call->complete(std::move(ended));
      };
  schedule_timeout(complete, *request.options);

  // The probe's response, or its report of a failure, completes the call in the actor's context.
  const auto respond = [this, complete](bool is_done, const std::string& content,
                                        const std::string& code) {
    run_in_actor([complete, is_done, content, code] {
      complete(is_done ? call_outcome{.kind = outcome_kind::done, .reply = content}
                       : call_outcome::rejected(message::Reason::FAILED, content, code));
    });
  };

  // Show the request to the probe. A read of the state has no body, and so appears as `Empty`.
  const auto body = request.body ? request.body->getRoot<capnp::AnyPointer>().asReader()
                                 : capnp::AnyPointer::Reader{};
  const auto type = request.body ? request.type : capnp::Schema::from<message::Empty>();
  const auto probed = std::make_shared<probed_message>(type, body, "", respond);

  // If the test lets the attempt fail, the actor cannot know whether the request was executed.
  probed->on_failure = [this, complete](const std::string& text) {
    run_in_actor([complete, text] {
      complete({outcome_kind::unknown, message::Reason::UNREACHABLE, text});
    });
  };
  probes_.at(request.to)->receive(probed);
  return result;
}

void actor_harness::start_watch(std::shared_ptr<watch_state> watch) {
  const auto& read = watch->read;
  try {
    check_address(read.to);
  } catch (const rejected& e) {
    throw std::invalid_argument{e.what()};
  }

  // The probe has one function for each type of query, so chain this watch to the earlier ones.
  auto& publish = probes_.at(read.to)->publish[read.type_id];
  publish = [this, watch, earlier_watches = publish](const std::string& state) {
    if (earlier_watches) earlier_watches(state);
    run_in_actor([watch, state] { watch->deliver(state, /*is_stale=*/false); });
  };
}

monitor_token actor_harness::start_monitor(monitor_request request) {
  try {
    check_address(request.of);
  } catch (const rejected& e) {
    throw std::invalid_argument{e.what()};
  }
  if (request.of.key == any_node)
    throw std::invalid_argument{"a monitor needs one instance: name its node"};

  // A probe has an instance at any time, whose id nobody checks.
  constexpr std::uint64_t instance = 1;
  if (request.on_attached) run_in_actor([attach = request.on_attached] { attach(instance); });
  request.on_end = [this, on_end = request.on_end](const instance_end& how) {
    run_in_actor([on_end, how] { on_end(how); });
  };
  auto running = std::make_shared<monitor_request>(std::move(request));
  probes_.at(running->of)->monitors.push_back(running);
  return running;
}

void actor_harness::schedule_timeout(const outcome_handler& complete,
                                     const submit_options& options) {
  const auto& node = *simulation_->node(node_).context();
  const auto timeout = std::chrono::duration_cast<std::chrono::milliseconds>(
      options.timeout.count() > 0 ? options.timeout : node.timing.request_timeout);

  // A read changes nothing, so only a write has an unknown outcome after a timeout.
  const call_outcome ended{options.read_only ? outcome_kind::rejected : outcome_kind::unknown,
                           message::Reason::TIMED_OUT,
                           "request timed out after " + std::to_string(timeout.count()) +
                               " ms: the probe has not responded"};
  node.ports.clock->after(timeout, tested_,
                          task{[complete, ended] { complete(call_outcome{ended}); }});
}

// -- Running the simulation

void actor_harness::run_in_actor(std::function<void()> f) {
  const auto send = [&] { post(tested_, task{f}); };
  if (is_running_)
    send();
  else
    run_simulation([&] { simulation_->node(node_).call(send); });
}

void actor_harness::run_simulation(const std::function<void()>& step) {
  is_running_ = true;
  const auto done = kj::defer([this] { is_running_ = false; });
  step();
  simulation_->run_for({});

  // Report each failure once, from the function during which it happened.
  const auto failure = std::exchange(failure_, std::nullopt);
  if (failure) throw actor_failure{"the actor " + receiver_.name + " has failed: " + *failure};
  if (const auto& host = simulation_->node(node_); !host.running())
    throw actor_failure{"a handler of the actor " + receiver_.name + " has not returned"};
}

}  // namespace understudy::detail
