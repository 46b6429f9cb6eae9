#include "actors/testkit/lab/simulated/simulated_transport.hpp"

#include "actors/application/calls/actor_proxy.hpp"
#include "runtime/core/calls/actor_options.hpp"

#include <algorithm>

namespace understudy::compare {

namespace {

/// The one-way latency between a client and a node.
constexpr std::chrono::microseconds client_latency{100};

}  // namespace

bool simulated_transport::is_listening(std::size_t node) const {
  const auto& host = cluster_.node(cluster_.nodes()[node]);
  return host.running() && !host.stopping();
}

bool simulated_transport::is_reachable(std::size_t from, std::size_t to) const {
  return from == to || !cluster_.network().is_cut(from, to);
}

/// After a process dies, the node's kernel keeps the virtual IP address for some time and refuses
/// connections to the address. If several reachable nodes hold the address, prefer a listening
/// node.
std::optional<std::size_t> simulated_transport::vip_holder(std::uint32_t client) const {
  std::optional<std::size_t> found;
  for (const auto& name : addresses_.holders()) {
    const auto index = static_cast<std::size_t>(std::ranges::find(cluster_.nodes(), name) -
                                                cluster_.nodes().begin());
    if (!is_reachable(home_node(client), index)) continue;
    if (!found || is_listening(index)) found = index;
  }
  return found;
}

simulated_client& simulated_transport::connection(std::size_t node, std::uint32_t client) {
  auto& found = connections_[{node, client}];
  auto& host = cluster_.node(cluster_.nodes()[node]);
  if (!found) found = std::make_unique<simulated_client>(host, service_, client);
  return *found;
}

/// Calls any instance of the stateless actor through `node`, as an HTTP request with `?node=any`.
simulated_transport::call simulated_transport::call_actor(std::size_t node,
                                                          const tracked_request& request) {
  const auto state = std::make_shared<detail::call_state>();
  const auto body = std::make_shared<capnp::MallocMessageBuilder>(16);
  capnp::FlatArrayMessageReader reader{request.body};
  body->setRoot(reader.getRoot<capnp::AnyPointer>());
  execute_request any_instance{
      .type = request.type,
      .body = body,
      .callback = [state](call_outcome ended) { state->complete(std::move(ended)); },
      .node = std::string{detail::any_node}};

  // A node whose proxy is not running rejects the call.
  auto& host = cluster_.node(cluster_.nodes()[node]);
  host.call([&] {
    if (const auto proxy = host.context()->registry->find(actor_proxy_key()))
      start_actor_call(proxy, service_, std::move(any_instance));
    else
      state->complete({outcome_kind::rejected});
  });
  return call{state};
}

/// Converts the outcome of a call to what the load generator distinguishes. An error of the handler
/// differs from other rejections, because the service was available, and a retry would not help.
node_reply simulated_transport::to_reply(const call& completed) const {
  using kind = node_reply::kind;
  if (is_handler_rejection(completed.reason()) ||
      completed.reason() == understudy::message::Reason::INTERNAL_ERROR)
    return {kind::handler_failed};
  if (!completed.done())
    return {completed.outcome() == outcome_kind::rejected ? kind::rejected : kind::unknown};
  if (!track_writes_) return {kind::done};
  const auto reply = completed.reply().getAs<message::TrackedReply>();
  return {kind::done, read_write_ids(reply.getWriteIds()), reply.getChanged()};
}

void simulated_transport::send(std::uint32_t client, std::size_t node,
                               std::shared_ptr<const tracked_request> request,
                               reply_callback callback) {
  after(client_latency, [this, client, node, request = std::move(request),
                         callback = std::move(callback)]() mutable {
    submit(client, node, std::move(request), std::move(callback));
  });
}

void simulated_transport::submit(std::uint32_t client, std::size_t node,
                                 std::shared_ptr<const tracked_request> request,
                                 reply_callback callback) {
  const auto& host = cluster_.node(cluster_.nodes()[node]);

  // A request to a machine without power, or across a partition, is lost without a reply.
  if (host.powered_off() || !is_reachable(home_node(client), node)) return;
  // The request waits in the socket buffer of the paused process. The process executes the request
  // after resuming, even if the client has timed out by then.
  if (host.paused()) {
    queue_while_paused(
        node, [this, client, node, request = std::move(request), callback = std::move(callback)] {
          submit(client, node, request, callback);
        });
    return;
  }

  // The reply can be lost in the same ways as the request.
  const auto send_reply = [this, client, node, &host,
                           callback = std::move(callback)](const node_reply& reply) {
    if (host.powered_off() || !is_reachable(node, home_node(client))) return;
    after(client_latency, [callback, reply] { callback(reply); });
  };

  // The kernel refuses the connection if no process listens.
  if (!is_listening(node)) {
    send_reply({node_reply::kind::rejected});
    return;
  }

  // Pass the request to the stateless actor or to the service.
  const auto on_outcome = [this, send_reply](const call& completed) {
    send_reply(to_reply(completed));
  };
  if (!combo_.is_stateful()) {
    call_actor(node, *request).then(on_outcome);
    return;
  }
  auto pending = connection(node, client).call_any([&](understudy::message::Request::Builder to) {
    if (track_writes_) {
      to.setType(capnp::typeId<message::TrackedRequest>());
      write(*request, to.getBody().initAs<message::TrackedRequest>());
    } else {
      capnp::FlatArrayMessageReader body{request->body};
      to.setType(request->type);
      to.getBody().set(body.getRoot<capnp::AnyPointer>());
    }
  });
  pending.then(on_outcome);
}

void simulated_transport::queue_while_paused(std::size_t node, std::function<void()> request) {
  socket_backlog_[node].push_back(std::move(request));

  // One poll serves the whole backlog, so only the first request starts it.
  if (socket_backlog_[node].size() == 1) wait_for_resume(node);
}

void simulated_transport::wait_for_resume(std::size_t node) {
  after(client_latency, [this, node] {
    if (cluster_.node(cluster_.nodes()[node]).paused()) {
      wait_for_resume(node);
      return;
    }
    const auto backlog = std::exchange(socket_backlog_[node], {});
    for (const auto& each : backlog) each();
  });
}

}  // namespace understudy::compare
