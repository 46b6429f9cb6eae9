// The test runs outside the nodes, but a request has to come from an actor. connect() therefore
// spawns a client_actor on the client's node, and spawns a new one after each restart. A request
// takes one of two paths through that actor:
//
// - A call or watch with an address goes through an actor_transport (start_call(), start_watch()).
// - A batch of record-level requests goes through a partitioned_client (submit(), send_batch()).
//
// On both paths, a request that the test makes from inside an actor first waits in queue().
#include "actors/testkit/simulated_client.hpp"

#include "actors/application/plain/actor_transport.hpp"
#include "actors/client/partitioned_client.hpp"
#include "runtime/core/calls/actor_options.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/simulation/sim_node.hpp"

#include <caf/actor_system.hpp>

#include <map>
#include <unordered_map>
#include <utility>

namespace understudy {

/// The state that the simulated_client shares with its actor. The actor terminates when the node
/// goes down.
struct simulated_client::connection {
  std::shared_ptr<partitioned_client> client;  ///< Null once the actor has terminated.
  /// The pending record-level requests, which went through `client`, by sequence number.
  std::unordered_map<std::uint64_t, std::shared_ptr<detail::call_state>> pending;
  std::optional<actor_transport> transport;
  /// The pending calls that went through `transport`, by a number of their own.
  std::map<std::uint64_t, std::shared_ptr<detail::call_state>> addressed;
  std::uint64_t addressed_count = 0;  ///< The last number that was used in `addressed`.
  bool submitting = false;  ///< True while send_batch() is inside partitioned_client::submit().
  /// The rejections that were reported during submit(), before the sequence numbers were in
  /// `pending`.
  std::vector<std::pair<request_sequence, understudy::outcome>> early_rejections;

  void complete(request_sequence sequence, const understudy::outcome& result) {
    if (auto call = pending.extract(sequence.value))
      call.mapped()->complete(call_outcome::copy_of(result));
    else if (submitting)
      early_rejections.emplace_back(sequence, result);
  }
  void on_disconnect() {
    client.reset();
    transport.reset();

    // The node may have passed the requests on before it went down.
    const call_outcome lost{outcome_kind::unknown, message::Reason::NONE,
                            "the client's node went down"};
    for (auto& [sequence, call] : std::exchange(pending, {})) call->complete(lost);
    for (auto& [number, call] : std::exchange(addressed, {})) call->complete(lost);
  }
};

namespace {

/// The client's actor on the node. It is a template only because simulated_client::connection is
/// private.
template <class Connection>
class client_actor final : public node_actor {
 public:
  client_actor(caf::actor_config& config, node_ptr node,
               std::shared_ptr<Connection> shared_connection, service_client::options options,
               std::uint32_t partitions, std::string name)
      : node_actor(config, std::move(node)),
        connection_(std::move(shared_connection)),
        options_(std::move(options)),
        partitions_(partitions),
        name_(std::move(name)) {}

  const char* name() const override { return "the test"; }

  void on_exit() override {
    node_actor::on_exit();
    connection_->on_disconnect();
  }

 private:
  caf::behavior make_behavior() override {
    const auto key = actor_key_of(name_);
    register_as(key);
    connection_->transport.emplace(*this, /*keeps_order=*/false);
    connection_->client =
        partitioned_client::make(shared_node(), handle(), key, options_, partitions_,
                                 [shared_connection = std::weak_ptr{connection_}](
                                     request_sequence sequence, const understudy::outcome& result) {
                                   if (auto connection = shared_connection.lock())
                                     connection->complete(sequence, result);
                                 });
    return serve(dispatch_table{connection_->client->handlers()});
  }

  std::shared_ptr<Connection> connection_;
  service_client::options options_;
  std::uint32_t partitions_;
  std::string name_;
};

}  // namespace

simulated_client::simulated_client(sim::node& host, std::string service, unsigned client_index,
                                   partitioning partitions,
                                   std::optional<replication_pattern> replication)
    : node_(host),
      service_(std::move(service)),
      client_index_(client_index),
      partitions_(std::move(partitions)),
      replication_(replication) {}

simulated_client::~simulated_client() {
  // A suspended coroutine and the call that it awaits own each other, so neither would ever be
  // freed. Dropping the callback of each pending call breaks that cycle.
  for (const auto& each : *queued_) each->drop_callback();
  if (!connection_) return;
  for (const auto& [sequence, each] : connection_->pending) each->drop_callback();
  for (const auto& [number, each] : connection_->addressed) each->drop_callback();
  connection_->pending.clear();
  connection_->addressed.clear();
}

std::size_t simulated_client::pending_count() const {
  return queued_->size() +
         (connection_ ? connection_->pending.size() + connection_->addressed.size() : 0);
}

void simulated_client::connect() {
  if (connection_ && connection_->client) return;

  // This is the first call, or the node has gone down since the last one. Each actor gets a new
  // name, so that it receives no reply to its predecessor.
  connection_ = std::make_shared<connection>();
  const auto name = "client/" + service_ + "/" + std::to_string(client_index_) + "/" +
                    std::to_string(++connection_count_);
  node_.spawn([&](caf::actor_system& system, const node_ptr& context) {
    return caf::actor_cast<caf::actor>(system.spawn<client_actor<connection>>(
        context, connection_,
        service_client::options{.service = service_, .replication = replication_},
        partitions_.count, name));
  });
}

std::shared_ptr<detail::call_state> simulated_client::make_call(duration timeout) {
  return std::make_shared<detail::call_state>([&host = node_,
                                               timeout](detail::call_state& awaited) {
    // Only a paused node takes longer than the request timeout.
    if (!host.run_until([&] { return awaited.is_complete(); }, timeout + std::chrono::minutes{1}))
      throw std::runtime_error{"the call at " + host.name() + " has no outcome after one minute"};
  });
}

bool simulated_client::reject_if_down(const call_list& calls) const {
  if (node_.running()) return false;
  for (const auto& each : calls)
    each->complete({outcome_kind::rejected, message::Reason::NONE, node_.name() + " is down"});
  return true;
}

void simulated_client::queue(call_list calls, std::function<void()> send) {
  queued_->insert(queued_->end(), calls.begin(), calls.end());
  sim::queue_event(
      node_, [weak = std::weak_ptr{queued_}, calls = std::move(calls), send = std::move(send)] {
        // The client may have been destroyed meanwhile.
        const auto queued = weak.lock();
        if (!queued) return;
        for (const auto& each : calls) std::erase(*queued, each);
        send();
      });
}

std::shared_ptr<detail::call_state> simulated_client::start_call(detail::call_request request) {
  auto started = make_call(std::max(std::as_const(request).options->timeout, {}));

  // The simulation runs one node at a time, so a call from inside an actor has to wait.
  if (sim::is_inside_actor(node_))
    queue({started}, [this, started, request] { send_call(started, request); });
  else
    send_call(started, std::move(request));
  return started;
}

void simulated_client::send_call(const std::shared_ptr<detail::call_state>& started,
                                 detail::call_request request) {
  if (reject_if_down({started})) return;
  connect();

  // Register the call, so that it completes as unknown if the node goes down.
  const auto number = ++connection_->addressed_count;
  connection_->addressed.emplace(number, started);
  node_.call([&] {
    const auto inner = connection_->transport->start_call(std::move(request));
    // `inner` runs this callback itself, and so is alive then. A shared pointer would form a cycle.
    inner->add_callback([weak = std::weak_ptr{connection_}, number, &ended = *inner] {
      if (const auto open = weak.lock())
        if (const auto found = open->addressed.extract(number))
          found.mapped()->complete(ended.result());
    });
  });
}

void simulated_client::start_watch(std::shared_ptr<detail::watch_state> watch) {
  if (!node_.running())
    throw std::invalid_argument{"cannot watch from " + node_.name() + ", which is down"};
  if (sim::is_inside_actor(node_)) {
    queue({}, [this, watch] {
      if (node_.running()) start_watch(watch);
    });
    return;
  }
  connect();
  node_.call([&] { connection_->transport->start_watch(std::move(watch)); });
}

std::vector<std::shared_ptr<detail::call_state>> simulated_client::submit(
    std::span<const request_builder> builders, const submit_options& options) {
  if (options.on_behalf_of) throw std::invalid_argument{detail::no_caller_text};
  std::vector<std::shared_ptr<detail::call_state>> calls(builders.size());
  for (auto& each : calls) each = make_call();
  if (!sim::is_inside_actor(node_)) {
    send_batch(calls, builders, options);
    return calls;
  }

  // Inside an actor, the batch has to wait for an event of its own.
  // The builders may refer to the caller's stack, so they must run now.
  std::vector<request_builder> copies;
  for (const auto& build : builders) {
    const auto built = std::make_shared<capnp::MallocMessageBuilder>();
    build(built->initRoot<message::Request>());
    copies.emplace_back([built](message::Request::Builder out) {
      const auto request = built->getRoot<message::Request>().asReader();
      out.setType(request.getType());
      out.getBody().set(request.getBody());
    });
  }
  queue(calls, [this, calls, copies, options] { send_batch(calls, copies, options); });
  return calls;
}

void simulated_client::send_batch(const call_list& calls, std::span<const request_builder> builders,
                                  const submit_options& options) {
  if (calls.empty() || reject_if_down(calls)) return;
  connect();
  node_.call([&] {
    const auto build = [&](std::size_t i, message::Request::Builder out) { builders[i](out); };
    // The partition depends on the body, so routing builds a scratch copy of the request.
    const auto route = [&](std::size_t i) {
      capnp::MallocMessageBuilder memory;
      auto request = memory.initRoot<message::Request>();
      builders[i](request);
      return partitions_.route(request.getType(), request.asReader().getBody());
    };
    connection_->submitting = true;
    const auto first =
        connection_->client->submit(builders.size(), build, route, /*words_hint=*/128, options);
    connection_->submitting = false;

    // The sequence numbers are known only now. Register the calls, and then complete those that
    // were rejected during submit().
    for (std::size_t i = 0; i < calls.size(); ++i)
      connection_->pending.emplace(first.value + i, calls[i]);
    for (const auto& [sequence, result] : std::exchange(connection_->early_rejections, {}))
      connection_->complete(sequence, result);
  });
}

}  // namespace understudy
