#include "actors/compare/simulated/access.hpp"

#include "actors/router/router_actor.hpp"

#include <algorithm>

namespace us::compare {

namespace {

constexpr std::chrono::microseconds way{100};  ///< between a client and a node

}  // namespace

bool simulated_access::listens(std::size_t node) const {
  const auto& at = cluster_.node(cluster_.nodes()[node]);
  return at.running() && !at.stopping();
}

bool simulated_access::connected(std::size_t from, std::size_t to) const {
  return from == to || !cluster_.network().is_cut(from, to);
}

/// The kernel of a node whose process has died keeps the address for a while, and refuses
/// connections to it.
std::optional<std::size_t> simulated_access::holder(std::uint32_t client) const {
  std::optional<std::size_t> found;
  for (const auto& name : addresses_.holders()) {
    const auto at = static_cast<std::size_t>(std::ranges::find(cluster_.nodes(), name) -
                                             cluster_.nodes().begin());
    if (connected(beside(client), at) && (!found || listens(at))) found = at;
  }
  return found;
}

simulated_client& simulated_access::connection(std::size_t node, std::uint32_t client) {
  auto& found = connections_[{node, client}];
  auto& at = cluster_.node(cluster_.nodes()[node]);
  if (!found)
    found = under_.keeps_records()
                ? std::make_unique<simulated_client>(at, service_, client)
                : std::make_unique<simulated_client>(at, service_, client, router_key(service_));
  return *found;
}

node_reply simulated_access::to_reply(const call& ended) const {
  using kind = node_reply::kind;
  if (ended.handler_failed()) return {kind::handler_failed};
  if (!ended.done())
    return {ended.outcome() == outcome_kind::rejected ? kind::rejected : kind::unknown};
  if (!marks_) return {kind::done};
  const auto reply = ended.reply().getAs<message::MarkedReply>();
  return {kind::done, mark_set{reply.getMarks()}, reply.getChanged()};
}

void simulated_access::ask(std::uint32_t client, std::size_t node,
                           std::shared_ptr<const marked_request> what, taker then) {
  after(way, [this, client, node, what = std::move(what), then = std::move(then)]() mutable {
    submit(client, node, std::move(what), std::move(then));
  });
}

void simulated_access::submit(std::uint32_t client, std::size_t node,
                              std::shared_ptr<const marked_request> what, taker then) {
  const auto& at = cluster_.node(cluster_.nodes()[node]);
  if (at.powered_off() || !connected(beside(client), node)) return;
  // A process that stands still has it in its socket, and executes it when it goes on, though its
  // client has perhaps given it up.
  if (at.paused())
    return hold(node, [this, client, node, what = std::move(what), then = std::move(then)] {
      submit(client, node, what, then);
    });
  const auto come_back = [this, client, node, &at,
                          then = std::move(then)](const node_reply& reply) {
    if (at.powered_off() || !connected(node, beside(client))) return;
    after(way, [then, reply] { then(reply); });
  };
  if (!listens(node)) return come_back({node_reply::kind::rejected});
  auto asked = connection(node, client).call_any([&](us::message::Request::Builder to) {
    if (marks_) {
      to.setType(capnp::typeId<message::Marked>());
      return write(*what, to.getBody().initAs<message::Marked>());
    }
    capnp::FlatArrayMessageReader body{what->body};
    to.setType(what->type);
    to.getBody().set(body.getRoot<capnp::AnyPointer>());
  });
  asked.then([this, come_back](const call& ended) { come_back(to_reply(ended)); });
}

void simulated_access::hold(std::size_t node, std::function<void()> request) {
  in_socket_[node].push_back(std::move(request));
  if (in_socket_[node].size() == 1) wait_for(node);
}

void simulated_access::wait_for(std::size_t node) {
  after(way, [this, node] {
    if (cluster_.node(cluster_.nodes()[node]).paused()) return wait_for(node);
    for (const auto& each : std::exchange(in_socket_[node], {})) each();
  });
}

}  // namespace us::compare
