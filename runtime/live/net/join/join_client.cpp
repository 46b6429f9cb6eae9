// A *seed* is a running node through which a new node joins. ask_to_join() is the one exchange with
// a seed: connect, authenticate the seed, send JoinRequest, and read the reply with the cluster
// view. The public functions use it in these ways:
// - preview_join() only fetches the view, and changes nothing.
// - commit_join() makes the node a member. Meanwhile, it answers the seed's *probe*, a connection
//   in the other direction that tests this node's address.
// - refresh_view() and find_view() fetch a view for a node that starts again.
// - find_grown_cluster() keeps a node with an empty disk from creating a second cluster.

#include "runtime/live/net/join/join_client.hpp"

#include "messages/text.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/join/frame_stream.hpp"
#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/posix/live_random.hpp"
#include "runtime/node/cluster/distrusted_addresses.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/view_codec.hpp"

namespace understudy {

namespace {

using namespace std::chrono_literals;

/// Covers two calls of the controller and the dial back.
constexpr auto join_reply_timeout = 30s;
/// A seed answers a preview from its own view. Only a new token or a new cluster makes it ask the
/// controller, and the next attempt then succeeds.
constexpr auto preview_reply_timeout = 3s;
/// Twice the longest interval at which a peer dials a node whose link is down.
constexpr auto grown_cluster_wait = 2000ms;
/// The time after which refresh_view() asks no further node. Each attempt may take one second.
constexpr auto refresh_time_max = 2s;

/// Builds the request for a join. Without `probe_nonce`, it asks only for a preview.
frame make_join_request(const join_request& request, std::optional<std::uint64_t> probe_nonce) {
  return make_frame<message::JoinRequest>(
      {0, {request.node.id, {}}, {}, {}}, [&](message::JoinRequest::Builder body) {
        body.setCluster(request.cluster);
        body.setIsPreview(!probe_nonce);
        body.setProbeNonce(probe_nonce.value_or(0));
        body.setIsMember(request.known != nullptr);
        auto join = body.initJoin();
        write_node(request.node, request.priority, join.initNode());
        join.setReplaces(request.replaces);
        join.setAttemptId(request.attempt_id);
        write_room(request.room, join.initRoom());

        // With a token, the node also asks for a certificate.
        if (request.token_secret.empty()) return;
        join.setTokenSecret(data_of(request.token_secret));
        join.setSigningRequest(request.signing_request);
        auto hosts = join.initHosts(static_cast<unsigned>(request.hosts.size()));
        for (unsigned i = 0; i < hosts.size(); ++i) hosts.set(i, request.hosts[i]);
      });
}

/// Authenticates the seed. With a token, the check must precede the first use of the secret.
status secure_join(io_loop& io, frame_stream& stream, const join_request& request) {
  auto secured = io.wait(stream.secure_as_client(request.credentials, tls_purpose::join));
  if (stream.tls()->peer_sent_cleartext())
    return failure{errc::invalid_config,
                   "the cluster does not use TLS; join without a token and without --tls"};

  // A member that starts again believes only the keys that its stored view accepts.
  if (secured && request.known && !is_accepted_by(*request.known, *stream.tls()))
    return failure{errc::invalid_config, "the peer's key is not the key of a node of the cluster"};

  // Without a token, the handshake decides. A broken connection says nothing about the token.
  const bool is_unreachable = !secured && secured.error().code == errc::unreachable;
  if (request.token_secret.empty() || is_unreachable) return secured;

  // The token's secret must reach only a current node of the cluster. A removed node still has a
  // valid certificate, so the token lists the revoked keys.
  for (const auto& suffix : request.revoked_suffixes)
    if (stream.tls()->peer_key_hash().ends_with(suffix))
      return failure{errc::unreachable,
                     "the peer's key was revoked; pass the address of a current node to --join"};
  if (secured && is_node_of_cluster(*stream.tls(), request.cluster)) return done{};
  return failure{errc::invalid_config,
                 "the peer is not a node of the cluster that has created the join token; correct "
                 "the address after --join, or create a token in that cluster with `nodes token`"};
}

result<joined_cluster> read_join_reply(const frame& f) {
  // A seed with TLS answers a cleartext request with the rejection of a link.
  if (read_rejection(f))
    return failure{errc::invalid_config,
                   "the cluster uses TLS; pass a token from `nodes token` with --token-file or "
                   "UNDERSTUDY_JOIN_TOKEN, or "
                   "the node's certificate with --tls"};

  const failure malformed{errc::invalid_config,
                          "the reply is malformed; run the same version on all nodes"};
  if (f.type() != capnp::typeId<message::JoinReply>()) return malformed;
  opened_frame opened{f};
  const auto reply = opened.body<message::JoinReply>();
  if (reply.getRejection().size() > 0)
    return failure{reply.getMayRetry() ? errc::unreachable : errc::invalid_config,
                   reply.getRejection()};
  auto view = decode_view(text_of(reply.getView()));
  if (!view) return malformed;
  return joined_cluster{
      reply.getCluster(), {reply.getClusterId()}, std::move(*view), reply.getCertificates()};
}

/// Sends the request on `stream`, and returns the reply of a seed that has proven its identity.
result<joined_cluster> exchange_join(io_loop& io, frame_stream& stream, const join_request& request,
                                     std::optional<std::uint64_t> probe_nonce) {
  if (request.credentials)
    if (const auto secured = secure_join(io, stream, request); !secured) return secured.error();

  const auto reply = io.wait(stream.exchange(make_join_request(request, probe_nonce)));
  if (!reply && reply.error().code == errc::unreachable)
    return failure{errc::unreachable,
                   reply.error().text +
                       "; pass the `address` of a running node to --join, and check with `status` "
                       "that the metadata group has a leader"};
  auto joined = reply ? read_join_reply(*reply) : reply.error();

  // Only the reply may tell the cluster's name, so check the seed's certificate against it now.
  if (!joined || stream.tls() == nullptr) return joined;
  if (is_node_of_cluster(*stream.tls(), joined->name)) return joined;
  return failure{errc::invalid_config, "the peer has no certificate for NODE.node." + joined->name +
                                           "; join through a node that has such a certificate"};
}

/// Connects to `seed`, and runs one join or preview. Each error names the seed.
result<joined_cluster> ask_to_join(io_loop& io, const endpoint& seed, const join_request& request,
                                   std::optional<std::uint64_t> probe_nonce) {
  // Dial from the node's own address, as its links will, because firewalls admit that address.
  dial_options options;
  if (!request.listen.host.empty())
    if (const auto own = io.wait(look_up(request.listen)))
      std::ranges::copy_if(*own, std::back_inserter(options.local), is_local_address);
  auto dialed = io.wait(connect_to(io, seed, options));
  if (!dialed.socket)
    return failure{
        errc::unreachable,
        dialed.error + "; pass the `address` of a node that runs with `run --node` to --join"};

  frame_stream stream{io, std::move(dialed.socket),
                      probe_nonce ? join_reply_timeout : preview_reply_timeout,
                      frame_limits{}.bytes_max};
  auto joined = exchange_join(io, stream, request, probe_nonce);
  if (joined) return joined;
  return failure{joined.error().code, to_string(seed) + ": " + joined.error().text};
}

/// Resolves to the next connection to one of `listeners`, which gets one second for a small frame.
kj::Promise<kj::Own<frame_stream>> accept_stream(io_loop& io,
                                                 const std::vector<owned_socket>& listeners) {
  // Wait for whichever listener is ready first.
  kj::Promise<int> ready = kj::NEVER_DONE;
  for (const auto& each : listeners)
    ready = ready.exclusiveJoin(io.when_readable(each.get()).then([&] { return each.get(); }));
  return ready.then([&](int listener) -> kj::Promise<kj::Own<frame_stream>> {
    owned_socket socket{::accept4(listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC)};
    // The client may have left in the meantime.
    if (!socket) return accept_stream(io, listeners);
    return kj::heap<frame_stream>(io, std::move(socket), 1s, hello_bytes_max);
  });
}

/// Sends `reply` for each JoinProbe. Never resolves.
kj::Promise<void> answer_join_probes(io_loop& io, const std::vector<owned_socket>& listeners,
                                     const frame& reply) {
  auto answer = [&](kj::Own<frame_stream> stream) {
    return stream->receive()
        .then([&reply, &seed = *stream](result<frame> probe) -> kj::Promise<status> {
          if (probe && probe->type() == capnp::typeId<message::JoinProbe>())
            return seed.send(reply);
          return status{done{}};
        })
        .attach(kj::mv(stream));
  };
  return accept_stream(io, listeners).then(kj::mv(answer)).then([&](status) {
    return answer_join_probes(io, listeners, reply);
  });
}

/// Returns the Hello of a node that has a committed view and dials `node`, or else a failure.
result<hello> await_member(io_loop& io, const std::string& cluster, const node_config& node,
                           const tls_credentials_ptr& credentials) {
  const auto listeners = listen_on_all(listen_endpoint(node), "address");
  if (!listeners) return listeners.error();
  const auto deadline = std::chrono::steady_clock::now() + grown_cluster_wait;
  for (auto rest = deadline - std::chrono::steady_clock::now(); rest > 0s;
       rest = deadline - std::chrono::steady_clock::now()) {
    auto accepted = io.wait(io.within(rest, accept_stream(io, *listeners)));
    if (!accepted) break;
    auto& stream = **accepted;

    // Anybody may connect, so ignore everything but the Hello of an authentic member.
    if (credentials) {
      if (!io.wait(stream.secure_as_server(credentials))) continue;
      if (!is_node_of_cluster(*stream.tls(), cluster)) continue;
    }
    const auto first = io.wait(stream.receive());
    auto received = first ? read_hello(*first) : std::nullopt;
    if (!received) continue;
    const bool is_for_this_node =
        received->cluster == cluster && received->expected_node == node.name;
    if (is_for_this_node && received->view_version != 0) return *received;
  }
  return failure{};
}

}  // namespace

result<joined_cluster> preview_join(const endpoint& seed, const join_request& request,
                                    std::chrono::steady_clock::time_point deadline) {
  return run_with_io_loop([&](io_loop& io) {
    io.interrupt_at(io.at(deadline), silent_peer_text);
    return ask_to_join(io, seed, request, std::nullopt);
  });
}

result<joined_cluster> commit_join(const endpoint& seed, const join_request& request,
                                   std::chrono::steady_clock::time_point deadline) {
  // The seed dials this node back, so listen first. A host name may resolve at a later attempt.
  const auto listeners = listen_on_all(request.listen, "address");
  if (!listeners)
    return failure{has_host_name(request.listen) ? errc::unreachable : errc::invalid_config,
                   listeners.error().text};

  // The nonce proves that the process at the address is the one that has sent the request.
  const auto nonce = live_random{}.next();
  const auto reply = make_frame<message::JoinProbe>({0, {request.node.id, {}}, {}, {}},
                                                    [nonce](auto body) { body.setNonce(nonce); });
  return run_with_io_loop([&](io_loop& io) {
    io.interrupt_at(io.at(deadline), silent_peer_text);
    io.spawn(answer_join_probes(io, *listeners, reply));
    return ask_to_join(io, seed, request, nonce);
  });
}

status store_membership(live_disk& storage, const std::string& name,
                        const joined_cluster& cluster) {
  cluster_identity identity;
  identity.set_id(cluster.id);
  if (auto claimed = claim_directory(storage, cluster.name, name); !claimed) return claimed;
  return store_first_view(storage, identity, cluster.view);
}

cluster_view refresh_view(live_disk& storage, cluster_view stored, join_request request,
                          std::vector<endpoint> seeds) {
  request.known = std::make_shared<const cluster_view>(stored);

  // The other nodes of the stored view serve as further seeds.
  const auto distrusted = load_distrusted_addresses(storage);
  for (const auto& each : stored.nodes) {
    const auto address = parse_endpoint(each.address);
    if (!address || distrusted.contains(each.address)) continue;
    if (each.id == request.node.id)
      request.listen = *address;
    else
      seeds.push_back(*address);
  }

  // Only the cluster id shows that a reply comes from this node's cluster.
  const auto own_id = load_cluster_id(storage);
  if (own_id.is_none()) return stored;

  // The first reply from this cluster decides.
  const auto deadline = std::chrono::steady_clock::now() + refresh_time_max;
  for (const auto& seed : seeds) {
    if (std::chrono::steady_clock::now() >= deadline) break;
    auto current = preview_join(seed, request, std::chrono::steady_clock::now() + 1s);
    if (!current || current->id != own_id) continue;

    // Keep the stored view if the new one excludes this node. A node that was removed or replaced
    // learns of that over its links.
    const auto& view = current->view;
    const auto self = request.node.id;
    if (view.version <= stored.version) return stored;
    const bool is_excluded = view.find(self) == nullptr || is_replaced_in(view, stored, self) ||
                             names_newer_directory(view, self, load_directory_id(storage));
    if (is_excluded || !store_view(storage, view)) return stored;
    return view;
  }
  return stored;
}

std::optional<cluster_view> find_view(join_request request, const std::vector<endpoint>& seeds) {
  request.known = std::make_shared<const cluster_view>();
  const auto deadline = std::chrono::steady_clock::now() + refresh_time_max;
  for (const auto& seed : seeds) {
    if (std::chrono::steady_clock::now() >= deadline) break;
    auto found = preview_join(seed, request, std::chrono::steady_clock::now() + 1s);
    const auto* own = found ? found->view.find(request.node.id) : nullptr;
    // With another address, the seed may belong to another cluster of the same name.
    if (own != nullptr && own->address == request.node.address) return std::move(found->view);
  }
  return std::nullopt;
}

status find_grown_cluster(const cluster_config& config, const node_config& node, int cancel) {
  // A data directory that knows its cluster needs no search.
  if (const auto existing = live_disk::open_read_only(node.data);
      existing && (!load_cluster_id(**existing).is_none() || load_view(**existing)))
    return done{};

  join_request request{config.name, {node_id_of(node.name), node.name}};
  request.listen = listen_endpoint(node);
  if (!node.tls.empty()) {
    const auto opened = certificate_store::open(node.tls, node_certificate_name(config, node));
    if (!opened) return opened.error();
    request.credentials = (*opened)->current();
  }
  request.known = std::make_shared<const cluster_view>();

  // Wait for a member's dial. If none comes, there is no cluster, and the node may create one.
  const auto until_cancelled = [cancel](const auto& step) {
    return run_with_io_loop([&](io_loop& io) {
      io.interrupt_at(io.when_readable(cancel), silent_peer_text);
      return step(io);
    });
  };
  auto member = until_cancelled(
      [&](io_loop& io) { return await_member(io, config.name, node, request.credentials); });
  if (!member) return done{};

  // A cluster exists, so the node must not start without its view.
  const auto address = parse_endpoint(member->address);
  const auto found = until_cancelled([&](io_loop& io) {
    return address ? ask_to_join(io, *address, request, std::nullopt) : address.error();
  });
  if (!found)
    return failure{errc::unreachable,
                   "the data directory is empty, but node " + member->node +
                       " belongs to an existing cluster, whose view is not available from " +
                       found.error().text};
  const auto storage = live_disk::open_directory(node.data);
  if (!storage) return storage.error();
  return store_membership(**storage, node.name, *found);
}

}  // namespace understudy
