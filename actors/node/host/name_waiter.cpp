#include "actors/node/host/name_waiter.hpp"

#include "actors/service_api/responses.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/io_loop.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/posix/live_clock.hpp"

#include <algorithm>

namespace understudy {

result<std::unique_ptr<http_server>> bind_http_ports(const cluster_config& config,
                                                     const node_config& node) {
  // With shared settings, the server follows `http_hosts` by itself.
  auto names = origin_of(config).settings.empty() ? config.http_hosts : std::vector<std::string>{};
  names.push_back(node.address.host);

  // One server handles both ports. Without `admin`, it binds only `http`.
  const auto http = node.frontends.find(http_key);
  if (node.admin.port == 0)
    return http_server::bind(http->second, std::move(names), http_port::application);
  auto server = http_server::bind(node.admin, std::move(names));
  if (server && http != node.frontends.end())
    if (auto listening = (*server)->listen(http->second, http_port::application); !listening)
      return listening.error();
  return server;
}

std::optional<std::string> loopback_warning(const std::string& key, const endpoint& address,
                                            const std::vector<resolved_address>& resolved) {
  const auto is_loopback = [](const resolved_address& each) {
    auto numeric = parse_endpoint(address_text(each.storage));
    return numeric && numeric->is_loopback();
  };
  if (!std::ranges::all_of(resolved, is_loopback)) return std::nullopt;
  return key + " " + to_string(address) + " resolves to the loopback address " +
         address_text(resolved.front().storage) +
         ", so other machines cannot connect; correct /etc/hosts, or set " +
         (key == "address" ? "listen" : key) + " to " +
         to_string(endpoint{"0.0.0.0", address.port});
}

name_waiter::name_waiter(const cluster_config& config, const node_config& node,
                         const log_style& style, live_system& system, shutdown_manager& shutdown)
    : config_(config),
      node_(node),
      style_(style),
      system_(system),
      shutdown_(shutdown),
      deadline_(std::chrono::steady_clock::now() + wait_max) {}

result<bool> name_waiter::wait(bool uses_links, const std::vector<endpoint>& peers) {
  // The admin port comes first, so that it can answer probes while the other names resolve.
  std::vector<awaited_name> names{{"admin", node_.admin}};
  if (uses_links)
    names.push_back({node_.listen.port != 0 ? "listen" : "address", listen_endpoint(node_)});
  for (const auto& [key, address] : node_.frontends) names.push_back({key, address});
  for (const auto& each : peers) names.push_back({"the peer's address", each, /*is_local=*/false});

  // A node that needs no lookup creates neither a log sink nor a server for the probes.
  for (const auto& name : names) {
    const bool needs_lookup =
        name.address.port != 0 && has_host_name(name.address) && !name.address.is_loopback();
    if (!needs_lookup) continue;
    if (!log_) log_ = std::make_shared<live_log_sink>(style_);
    if (!probes_ && node_.admin.port != 0 && name.label != "admin")
      if (const auto serving = serve_probes(); !serving) return serving.error();
    if (auto usable = wait_for(name); !usable || !*usable) return usable;
  }
  return true;
}

/// Looks up `name` once, and fails unless the result is usable.
status name_waiter::check(const awaited_name& name) const {
  // A name server may be silent for long, so a request to stop interrupts the lookup.
  const auto resolved = run_with_io_loop([&](io_loop& io) {
    const int stop_request = shutdown_.owner().request_descriptor();
    io.interrupt_at(io.when_readable(stop_request), silent_name_server_text);
    return io.wait(look_up(name.address));
  });
  if (!resolved) return unresolved_address(name.address, name.label, resolved.error());

  // A peer's name only has to resolve. An own name must lead to this machine.
  if (!name.is_local) return done{};
  if (const auto warning = loopback_warning(name.label, name.address, *resolved))
    log_->write(severity::warning, "listens_on_loopback", {{"reason", *warning}});
  if (std::ranges::any_of(*resolved, is_local_address)) return done{};
  return failure{errc::invalid_config, name.label + " " + to_string(name.address) +
                                           " resolves to " +
                                           address_text((*resolved).front().storage) +
                                           ", which is not an address of this machine"};
}

/// Repeats check() until it succeeds or the deadline passes. Returns false if the node must stop.
result<bool> name_waiter::wait_for(const awaited_name& name) {
  constexpr std::chrono::milliseconds retry_interval{500};
  for (;;) {
    const auto usable = check(name);
    if (shutdown_.is_cancelled_within({})) return false;
    if (usable) return true;
    const auto& error = usable.error().text;
    if (std::chrono::steady_clock::now() >= deadline_)
      return failure{errc::invalid_config, error + "; correct the name or its DNS record" +
                                               (name.label == "address" ? ", or set listen" : "")};

    // Report each reason once.
    if (error != reason_) {
      log_->write(severity::event,
                  node_.name + " waits up to " + std::to_string(wait_max.count()) + " s: " + error);
      shutdown_.owner().on_waiting(error);
      std::lock_guard lock{mutex_};
      reason_ = error;
    }
    if (shutdown_.is_cancelled_within(retry_interval)) return false;
  }
}

/// Serves the admin port while the node waits, so that a liveness probe does not kill the node.
status name_waiter::serve_probes() {
  // The node has no context yet, so the server gets one with only the parts that it uses.
  const auto context = std::make_shared<node_context>();
  context->cluster = config_.name;
  context->name = node_.name;
  context->ports.clock = std::make_shared<live_clock>(system_.actors());
  context->ports.log = log_;
  if (!node_.tls.empty()) {
    const auto opened = certificate_store::open(node_.tls, node_certificate_name(config_, node_));
    if (!opened) return opened.error();
    context->access.certificates = *opened;
  }
  auto only_admin = node_;
  only_admin.frontends.clear();  // Their names may not resolve yet.
  auto bound = bind_http_ports(config_, only_admin);
  if (!bound) return bound.error();
  probes_ = std::move(*bound);
  probes_->serve([this](const http_request& request,
                        const http_reply& reply) { reply.send(respond(request)); },
                 {}, context);
  return done{};
}

http_response name_waiter::respond(const http_request& request) const {
  if (request.path == "/healthz") return http_status(200, "starting");
  std::lock_guard lock{mutex_};
  // The reason contains addresses. If the cluster has users, those are not for everybody to see,
  // and the node cannot check logins yet.
  const bool has_users = !config_.users.empty();
  const std::string reason = has_users ? "the node is starting; see the node's log" : reason_;
  if (request.method == "GET") return http_error(503, reason);
  // The reason tells a client that the request was not executed, and that another node may serve
  // it.
  return http_failure(503, "rejected", "stopping", reason);
}

}  // namespace understudy
