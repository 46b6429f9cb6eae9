// An attempt calls these functions in order: route() builds its request, move_to_least_busy_node()
// may choose another node, send() writes the request to an idle or a new connection, and
// read_body() reads the response and returns the connection. After a failure, it calls
// report_failure().
//
// A *seed* is a configured node. A *candidate* is a node over which calls may be spread. A *probe*
// is a GET /readyz in the background, which tells whether a candidate works.
#include "runtime/client/node_pool.hpp"

#include "runtime/core/backoff.hpp"
#include "runtime/core/transport/kj_support.hpp"
#include "runtime/core/transport/tls_stream.hpp"

#include <algorithm>

namespace understudy::outside {

namespace {

/// A node closes a connection after 75 s without a request. The client stops using a connection
/// much earlier, because a request that crosses the node's close would be in doubt.
constexpr auto idle_time_max = 30 * kj::SECONDS;
constexpr auto directory_lifetime = 5 * kj::SECONDS;
/// With the same interval, a node that has come back is noticed as quickly as one that has joined.
constexpr auto probe_interval = directory_lifetime;
/// As many connections as the client has calls at a time (client_thread.hpp).
constexpr std::size_t idle_connections_max = 64 + 256;

}  // namespace

node_pool::node_pool(const cluster_access& access, kj::AsyncIoProvider& io)
    : access_(access), io_(io) {
  for (const auto& each : access.nodes) add_node(each);
  home_ = nodes_.front();
}

void node_pool::add_node(const node_address& address) {
  nodes_.push_back(std::make_shared<const node_address>(address));

  // Calls are spread only over the hosts of the seeds, because another node may be far away.
  const bool is_on_seed_host = std::ranges::any_of(
      access_.nodes, [&](const auto& seed) { return seed.admin.host == address.admin.host; });
  if (is_on_seed_host) candidates_.try_emplace(nodes_.back());
}

void node_pool::move_to_least_busy_node(attempt& at) {
  // The home node is the fallback if no candidate is ready.
  at.load = nullptr;
  at.node = home_;

  // Start behind the previous choice, so that equally busy nodes take turns.
  const candidate* best = nullptr;
  const auto first = turn_;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    const auto position = (first + i) % nodes_.size();
    const auto found = candidates_.find(nodes_[position]);
    if (found == candidates_.end()) continue;
    auto& [node, state] = *found;

    // A probe, and not a call, finds out whether a doubtful node works.
    const bool is_doubtful =
        state.health == candidate::failed || (state.health == candidate::untested && node != home_);
    if (is_doubtful) {
      if (timer().now() >= state.probe_due_at) probe(node, state);
      continue;
    }

    const bool is_less_busy = best == nullptr || state.load.use_count() < best->load.use_count();
    if (is_less_busy && node != at.overloaded) {
      best = &state;
      at.node = node;
      turn_ = position + 1;
    }
  }
  if (best != nullptr) at.load = best->load;
}

void node_pool::probe(const node_ref& node, candidate& state) {
  // No second probe starts while this one runs.
  const auto timeout = access_.attempt_timeout.count() * kj::MILLISECONDS;
  state.probe_due_at = timer().now() + timeout + probe_interval;
  auto at = kj::heap(attempt{node});
  auto answered = kj::evalNow([&] { return send(*at, {"GET", "/readyz", ""}); });
  state.probe = timer()
                    .timeoutAfter(timeout, answered.attach(kj::mv(at)))
                    .then([](const http_response& head) { return head.status == 200; },
                          [](kj::Exception&&) { return false; })
                    .then([this, &state](bool is_ready) {
                      state.health = is_ready ? state.ready : state.failed;
                      state.probe_due_at = timer().now() + probe_interval;
                    })
                    .eagerlyEvaluate(nullptr);
}

node_ref node_pool::node_after(const node_ref& node) const {
  const auto found = std::ranges::find(nodes_, node);
  const bool has_successor = found != nodes_.end() && std::next(found) != nodes_.end();
  return has_successor ? *std::next(found) : nodes_.front();
}

void node_pool::report_failure(const node_ref& node) {
  std::erase_if(idle_, [&](const auto& each) { return each->node == node; });
  if (const auto found = candidates_.find(node); found != candidates_.end()) {
    found->second.health = candidate::failed;
    found->second.probe_due_at = timer().now() + probe_interval;
    // A running probe must not report the node as ready with an older answer.
    found->second.probe = nullptr;
  }
  move_home_from(node);
}

void node_pool::move_home_from(const node_ref& node) {
  if (node != home_) return;
  home_ = node_after(node);

  // Prefer the first of the following nodes that is known to be ready.
  auto next = home_;
  for (std::size_t i = 0; i < nodes_.size() && next != node; ++i, next = node_after(next)) {
    const auto found = candidates_.find(next);
    if (found == candidates_.end() || found->second.health != candidate::ready) continue;
    home_ = next;
    return;
  }
}

void node_pool::learn_nodes(const std::vector<node_address>& listed) {
  // A seed that was given only by its address has no identity.
  const auto is_same = [](const node_address& known, const node_address& other) {
    return known.admin == other.admin &&
           (known.identity.empty() || known.identity == other.identity);
  };
  const auto is_listed = [&](const node_ref& known) {
    return std::ranges::any_of(listed, [&](const auto& each) { return is_same(*known, each); });
  };

  // A client behind a load balancer finds none of its seeds listed, and keeps to them.
  uses_cluster_addresses_ |= std::ranges::any_of(nodes_, is_listed);
  if (!uses_cluster_addresses_ || listed.empty()) return;

  // Drop the learned nodes that have left the cluster. The seeds always stay.
  const auto learned = nodes_.begin() + std::ssize(access_.nodes);
  nodes_.erase(std::remove_if(learned, nodes_.end(), std::not_fn(is_listed)), nodes_.end());
  std::erase_if(candidates_,
                [this](const auto& each) { return std::ranges::count(nodes_, each.first) == 0; });

  // Add the nodes that have joined.
  for (const auto& each : listed)
    if (std::ranges::none_of(nodes_, [&](const node_ref& known) { return is_same(*known, each); }))
      add_node(each);
}

kj::Duration node_pool::retry_delay(unsigned failures) {
  using std::chrono::milliseconds;
  constexpr backoff limits{milliseconds{4}, milliseconds{500}};
  const auto limit_ms = static_cast<int>(limits.delay(failures) / milliseconds{1});
  return std::uniform_int_distribution{limit_ms / 2, limit_ms}(random_)*kj::MILLISECONDS;
}

kj::Promise<std::variant<routed_call, attempt_result>> node_pool::route(attempt& at,
                                                                        const encoded_call& call) {
  using routing = std::variant<routed_call, attempt_result>;
  if (auto cached = directory_.route(call); cached && timer().now() < directory_expires_at_)
    return routing{std::move(*cached)};

  directory_expires_at_ = timer().now() + directory_lifetime;  // The other calls use the cache.
  return send(at, {"GET", "/api/v1/services", ""})
      .then([this, &at](http_response head) { return read_body(at, std::move(head)); })
      .then([this, &call](const http_response& response) -> routing {
        auto parsed = service_directory::parse(response.body);
        if (response.status != 200 || !parsed) return interpret_failure(response);
        directory_ = std::move(*parsed);
        learn_nodes(directory_.nodes());
        auto routed = directory_.route(call);
        if (routed) return std::move(*routed);
        return final_rejection(message::Reason::UNKNOWN_TYPE, routed.error().text);
      });
}

kj::Promise<http_response> node_pool::send(attempt& at, http_request request) {
  at.is_sent = false;
  auto owned = kj::heap(std::move(request));

  // Prefer an idle connection that the node is not about to close.
  std::erase_if(idle_,
                [&](const auto& each) { return timer().now() - each->idle_since > idle_time_max; });
  for (;;) {
    at.link = take_idle(at.node);
    if (at.link.get() == nullptr) break;
    try {
      auto sent = write_request(at, *owned);
      return sent.attach(kj::mv(owned));
    } catch (const kj::Exception&) {
      // KJ throws before it writes anything if the node has closed the idle connection.
      if (at.is_sent) throw;
    }
  }

  auto sent = connect(at.node).then([this, &at, &unsent = *owned](kj::Own<connection> link) {
    at.link = kj::mv(link);
    return write_request(at, unsent);
  });
  return sent.attach(kj::mv(owned));
}

kj::Own<node_pool::connection> node_pool::take_idle(const node_ref& node) {
  const auto found = std::ranges::find(
      idle_.rbegin(), idle_.rend(), node, [](const auto& each) -> auto& { return each->node; });
  if (found == idle_.rend()) return {};
  auto link = kj::mv(*found);
  idle_.erase(std::next(found).base());
  return link;
}

kj::Promise<kj::Own<node_pool::connection>> node_pool::connect(const node_ref& node) {
  // Resolve, connect, secure with TLS if configured, and start HTTP, all within one timeout.
  auto connected =
      kj::evalNow(
          [&] { return io_.getNetwork().parseAddress(node->admin.host.c_str(), node->admin.port); })
          .then(
              [](kj::Own<kj::NetworkAddress> peer) { return peer->connect().attach(kj::mv(peer)); })
          .then([this, node](kj::Own<kj::AsyncIoStream> socket) {
            return access_.credentials.secure(kj::mv(socket), node->certificate_name);
          })
          .then([this, node](kj::Own<kj::AsyncIoStream> stream) {
            auto http = kj::newHttpClient(kj_header_table(), *stream);
            return kj::heap(connection{kj::mv(stream), kj::mv(http), timer().now(), node});
          });
  return timer().timeoutAfter(access_.attempt_timeout.count() * kj::MILLISECONDS,
                              kj::mv(connected));
}

kj::Promise<http_response> node_pool::write_request(attempt& at, http_request& request) {
  const auto& node = *at.node;
  // Another node that has taken over the address refuses a request with this header.
  if (!node.identity.empty()) request.headers["Understudy-Node"] = node.identity;
  if (const auto& login = access_.credentials.authorization(); !login.empty())
    request.headers["Authorization"] = login;
  auto response = send_http_request(*at.link->http, request, to_string(node.admin), at.body);
  at.is_sent = true;
  return response;
}

kj::Promise<http_response> node_pool::read_body(attempt& at, http_response head) {
  // KJ reads in buffers of 4 KiB, unless the limit is smaller, so pass the body's length if it is
  // known. The body must stay below the limit, hence the additional byte.
  const auto length = at.body->tryGetLength().orDefault(response_bytes_max);
  return at.body->readAllText(std::min<std::uint64_t>(length, response_bytes_max) + 1)
      .then([this, &at, response = std::move(head)](kj::String body) mutable {
        response.body.assign(body.cStr(), body.size());

        // The response is complete, so the connection can carry another request.
        at.body = nullptr;
        at.link->idle_since = timer().now();
        at.load = nullptr;
        if (idle_.size() >= idle_connections_max) idle_.erase(idle_.begin());
        idle_.push_back(kj::mv(at.link));
        return std::move(response);
      });
}

// KJ's descriptions can quote the bytes of a message, so only TLS errors are passed on.
std::string node_pool::describe(const node_ref& node, const kj::Exception& error) const {
  const std::string cause = error.getDescription().cStr();
  const auto address = to_string(node->admin);
  if (is_tls_exception(error)) return address + ": " + cause;
  if (error.getType() == kj::Exception::Type::OVERLOADED)
    return address + " did not respond in time";
  if (error.getType() == kj::Exception::Type::DISCONNECTED)
    return address + " refused or closed the connection";
  return address + " cannot be resolved, or sent an incomplete, invalid or oversized response";
}

}  // namespace understudy::outside
