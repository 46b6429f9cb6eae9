// serve() runs on the event loop, and hands the request to the I/O thread. There, decide_join()
// takes it through these steps, any of which may end it:
// 1. decide_locally() authenticates it against this node's view.
// 2. The controller, which leads the metadata group, returns the current view, and the request is
//    authenticated again. A *preview* asks only for the view, and ends here at the latest.
// 3. dial_back() checks that the new node can be reached at its address.
// 4. commit_at_controller() adds the node to the cluster.
//
// answer_join() then records the outcome, and the link broker sends the reply.

#include "runtime/live/net/join/join_server.hpp"

#include "messages/text.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/config_file/node_validator.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/live/net/join/frame_stream.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/live/net/unauthenticated_connections.hpp"
#include "runtime/node/cluster/join_token.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/controller_client.hpp"
#include "runtime/node/settings/node_settings.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "runtime/node/telemetry/audit.hpp"

#include <algorithm>

namespace understudy {

namespace {

constexpr int concurrent_joins_max = 8;

/// The facts about the connection of a request.
struct join_origin {
  std::string address;
  bool is_loopback = false;
  std::vector<std::string> certificate_names = {};
  std::string key_hash = {};
  std::int64_t issued_ms = 0;
};

/// The result of a request. In a failure, `unreachable` means that the new node may try again.
struct granted_join {
  cluster_view view;
  std::string certificates = {};
};

/// Returns a failure after which the new node does not try again.
failure refuse_join(std::string reason) {
  return {errc::invalid_config, std::move(reason)};
}

using join_decision = kj::Promise<result<granted_join>>;

/// Sends a command to the controller, whose reply arrives on the actors' thread.
join_decision call_controller(const node_context& self,
                              const std::function<void(message::ClusterCommand::Builder)>& fill) {
  auto call = kj::newPromiseAndCrossThreadFulfiller<result<granted_join>>();
  const auto outcome = std::make_shared<decltype(call.fulfiller)>(kj::mv(call.fulfiller));
  send_cluster_command(self, fill, [outcome](result<message::ClusterCommandReply::Reader> reply) {
    auto view = reply ? decode_view(text_of(reply->getView())) : reply.error();
    if (view)
      (*outcome)->fulfill(granted_join{std::move(*view), reply->getText()});
    else
      (*outcome)->fulfill(view.error());
  });
  return kj::mv(call.promise);
}

/// Checks a request without TLS, which proves nothing but its origin.
status check_cleartext_join(const node_context& self, const join_origin& origin, bool is_member) {
  const auto settings = self.access.settings->current();
  if (settings->parsed.insecure) return done{};

  const auto users = self.access.users->current();
  // Every local process could otherwise join, and read the data without a login.
  const bool is_open = !users || !users->restricts_anonymous();
  if (origin.is_loopback && (is_open || is_member)) return done{};
  return refuse_join(std::string{origin.is_loopback
                                     ? "a cluster with users admits no node without TLS"
                                     : "without TLS, a node can join only over loopback"} +
                     "; set tls in each [[node]] and join with a token, or set insecure = true in "
                     "[cluster] on a network that you trust");
}

/// Checks that the sender of `request` may join under the name that it gives, according to `view`.
status authenticate_join(const node_context& self, const cluster_view& view,
                         message::JoinRequest::Reader request, const join_origin& origin) {
  const auto join = request.getJoin();
  const std::string name = join.getNode().getName();
  if (!self.access.uses_tls()) {
    const bool is_returning_member =
        request.getIsPreview() && request.getIsMember() && view.find(node_id_of(name)) != nullptr;
    return check_cleartext_join(self, origin, is_returning_member);
  }

  // A node that asks for a certificate proves its right with a token.
  if (join.getSigningRequest().size() > 0) {
    const auto key_hash = requested_key_hash(join.getSigningRequest());
    if (!key_hash) return refuse_join(key_hash.error().text);
    const auto token = find_join_token(view, text_of(join.getTokenSecret()), name, *key_hash,
                                       self.cluster_time_ms());
    if (!token) return token.error();
    return done{};
  }

  // Any other node needs a certificate from the operator's authority that is not revoked.
  if (has_pinned_key(origin.certificate_names))
    return refuse_join(
        "a certificate from the cluster's own authority admits no new node; join with a token "
        "from `nodes token`");
  if (!view.accepts_key(origin.key_hash, false) ||
      view.has_revoked_name(origin.certificate_names, origin.key_hash, origin.issued_ms))
    return refuse_join(revoked_key_text(name));

  // The certificate must have the name that the cluster expects. Any other name that the new node
  // proposes could belong to any client of the same authority.
  const auto* known = view.find(node_id_of(name));
  const auto needed = known != nullptr && !known->certificate_name.empty()
                          ? known->certificate_name
                          : node_certificate_name(self.cluster, name);
  if (std::ranges::count(origin.certificate_names, needed) > 0) return done{};
  return refuse_join("node " + name + " needs a certificate for " + needed +
                     "; pass the directory of that certificate with --tls, or join with a token");
}

/// Returns true if `origin` has the key with which the node `name` has joined.
bool has_member_key(const cluster_view& view, const std::string& name, const join_origin& origin) {
  const auto* known = view.find(node_id_of(name));
  if (known == nullptr || known->key_hash.empty()) return false;
  return known->key_hash == origin.key_hash && view.accepts_key(origin.key_hash, true);
}

/// Checks that the process which has sent `request` listens at the address in `request`.
kj::Promise<status> dial_back(io_loop& io, const node_context& self,
                              message::JoinRequest::Reader request, const dial_options& options) {
  const auto address = parse_endpoint(request.getJoin().getNode().getAddress().cStr());
  if (!address) return status{refuse_join(address.error().text)};

  const auto unreached = [&self, address](const std::string& reason) -> status {
    // The DNS record of a new container may need some time to appear.
    return failure{has_host_name(*address) ? errc::unreachable : errc::invalid_config,
                   "node " + self.name + " cannot reach the new node (" + reason +
                       "); pass an --address that the other nodes can reach, or open the port"};
  };
  auto check_nonce = [request, address, unreached](result<frame> reply) -> status {
    const bool is_probe = reply && reply->type() == capnp::typeId<message::JoinProbe>();
    if (is_probe &&
        opened_frame{*reply}.body<message::JoinProbe>().getNonce() == request.getProbeNonce())
      return done{};
    return unreached(to_string(*address) + ": another process answers");
  };

  // The probe carries no nonce, so only the sender of the request can reply with the right one.
  return connect_to(io, *address, options)
      .then([&io, &self, unreached, check_nonce](dial_outcome dialed) -> kj::Promise<status> {
        if (!dialed.socket) return unreached(dialed.error);
        auto stream = kj::heap<frame_stream>(io, std::move(dialed.socket), std::chrono::seconds{3},
                                             hello_bytes_max);
        const auto probe = make_frame<message::JoinProbe>({0, {self.id, {}}, {}, {}}, [](auto) {});
        return stream->exchange(probe).attach(kj::mv(stream)).then(kj::cp(check_nonce));
      });
}

/// Returns nullopt if only the controller can decide the request.
std::optional<result<granted_join>> decide_locally(const node_context& self,
                                                   message::JoinRequest::Reader request,
                                                   const join_origin& origin) {
  const auto join = request.getJoin();
  if (const std::string expected = request.getCluster();
      !expected.empty() && expected != self.cluster)
    return refuse_join("this is cluster " + self.cluster + ", not " + expected +
                       "; correct the cluster's name or the address after --join");

  // Only a node with a view agent can reach the controller.
  const auto local = self.view();
  if (!self.access.settings || !self.registry->find(view_agent_key()))
    return failure{errc::unreachable, "node " + self.name +
                                          " is starting, or runs a program with a fixed set of "
                                          "nodes; repeat the command, or edit the [[node]] tables"};

  // A preview changes nothing, so the local view answers it if that view is committed.
  if (request.getIsPreview() && has_member_key(*local, join.getNode().getName(), origin))
    return granted_join{*local};
  const auto authentic = authenticate_join(self, *local, request, origin);
  if (!authentic) {
    // A new token may be missing in this node's view, so the controller gets the last word.
    if (join.hasTokenSecret()) return std::nullopt;
    return authentic.error();
  }
  if (request.getIsPreview() && committed_version_of(*local) != 0) return granted_join{*local};

  // This node has no view to give, so a member or a node of the same file must try again later.
  if (request.getIsMember())
    return failure{errc::unreachable, "node " + self.name + " has no cluster view yet"};
  if (local->is_provisional && local->find(node_id_of(join.getNode().getName().cStr())))
    return failure{
        errc::unreachable,
        "node " + self.name +
            " has no cluster yet; if init is to create one, start this node without --join"};
  return std::nullopt;
}

/// Asks the controller to add the node.
join_decision commit_at_controller(const node_context& self, message::JoinRequest::Reader request,
                                   const join_origin& origin) {
  return call_controller(self, [&](message::ClusterCommand::Builder command) {
    command.setJoin(request.getJoin());

    // Record the key that the connection has proven, whatever keys the request claims.
    const auto keys =
        origin.key_hash.empty() ? std::vector<std::string>{} : std::vector{origin.key_hash};
    write_names(keys, command.getJoin().getNode().initFileKeys(static_cast<unsigned>(keys.size())));
  });
}

/// Takes a request through all steps: local checks, the controller's view, the dial back, and the
/// commit. The arguments must outlive the promise.
join_decision decide_join(io_loop& io, const node_context& self,
                          message::JoinRequest::Reader request, const join_origin& origin,
                          const dial_options& options) {
  if (auto decided = decide_locally(self, request, origin)) return std::move(*decided);

  // Ask first, so that a cluster without a controller is not left with a join of unknown outcome.
  return call_controller(self, [](auto command) { command.setDescribe(); })
      .then([&, request](result<granted_join> current) -> join_decision {
        if (!current) return current;

        // The controller's view has the latest tokens and revocations, so authenticate again.
        if (const auto valid = authenticate_join(self, current->view, request, origin); !valid)
          return result<granted_join>{valid.error()};
        if (request.getIsPreview()) return current;

        // A member that nobody can reach would weaken the cluster, so test its address first.
        return dial_back(io, self, request, options).then([&, request](status reached) {
          return reached ? commit_at_controller(self, request, origin)
                         : join_decision{reached.error()};
        });
      });
}

frame make_join_reply(const node_context& self, const result<granted_join>& outcome) {
  return make_frame<message::JoinReply>(
      {0, {self.id, {}}, {}, {}}, [&](message::JoinReply::Builder reply) {
        if (!outcome) {
          reply.setRejection(outcome.error().text);
          reply.setMayRetry(outcome.error().code == errc::unreachable);
          return;
        }
        reply.setCluster(self.cluster);
        reply.setClusterId(self.identity->id().value);
        reply.setView(data_of(encode_view((*outcome).view)));
        reply.setCertificates((*outcome).certificates);
      });
}

/// Writes the audit line of a join. The line names the creator of the node's token, if there is
/// one.
void audit_join(const node_context& self, message::ClusterCommand::Join::Reader join,
                const cluster_view& view, const join_origin& origin,
                audit_record::outcome outcome) {
  const std::string name = join.getNode().getName();
  const auto token = std::ranges::find(view.tokens, hash_secret(text_of(join.getTokenSecret())),
                                       &join_token::secret_hash);
  const bool has_token = token != view.tokens.end();
  // Anybody can choose the name, so an invalid one must not reach the audit log.
  const auto action = "join " + (is_valid_node_name(name) ? name : "?") +
                      (has_token ? " token:" + token->id() : "") +
                      (join.getReplaces() ? " replace" : "");
  audit_record{self, has_token ? token->creator : "", origin.address, action}.finish(outcome);
}

/// Audits a join that has ended with `error`. Anybody can cause these lines, so they are limited.
void audit_failed_join(const node_context& self, message::JoinRequest::Reader request,
                       const join_origin& origin, const failure& error, log_limiter& limit) {
  // A preview changes nothing, so only the refusal of a new node is worth a line.
  const bool is_refused = is_command_rejection(error);
  const bool is_refused_newcomer = is_refused && !request.getIsMember();
  if (request.getIsPreview() && !is_refused_newcomer) return;

  if (limit.should_log(host_of(origin.address) + " " + error.text, self.ports.clock->now()))
    audit_join(self, request.getJoin(), *self.view(), origin,
               is_refused ? audit_record::outcome::failed : audit_record::outcome::unknown);
}

/// Writes the log line, the audit line and the metric of a decided request.
void record_join(const node_context& self, message::JoinRequest::Reader request,
                 const join_origin& origin, const result<granted_join>& outcome,
                 log_limiter& limit) {
  if (!outcome) {
    audit_failed_join(self, request, origin, outcome.error(), limit);
    if (!request.getIsMember())
      self.metrics
          ->make_counter("understudy_joins_rejected_total", "Join requests that were rejected")
          .add();
  } else if (!request.getIsPreview()) {
    self.ports.log->write(severity::event, std::string{request.getJoin().getNode().getName()} +
                                               " has joined from " + origin.address + " through " +
                                               self.name);
    audit_join(self, request.getJoin(), (*outcome).view, origin, audit_record::outcome::ok);
  }
}

/// Decides and records a request, and resolves to the reply. The arguments must outlive the
/// promise.
kj::Promise<frame> answer_join(io_loop& io, const node_context& self, const frame& request,
                               const join_origin& origin, log_limiter& limit,
                               const dial_options& options) {
  const auto decide = [&] {
    auto opened = kj::heap<opened_frame>(request);
    const auto body = opened->body<message::JoinRequest>();
    return decide_join(io, self, body, origin, options)
        .then([&, body](result<granted_join> outcome) {
          record_join(self, body, origin, outcome, limit);
          return make_join_reply(self, outcome);
        })
        .attach(kj::mv(opened));
  };

  // The work items of the I/O thread must not fail, so an exception becomes a reply too.
  return kj::evalNow(decide).catch_([&](kj::Exception&& error) {
    return make_join_reply(self, failure{errc::unreachable, error.getDescription().cStr()});
  });
}

}  // namespace

void join_server::serve(const link_connection_ptr& connection, const frame& request,
                        const caf::actor& broker) {
  // Copy the facts now, because the I/O thread must not touch the connection.
  const auto remote = parse_endpoint(connection->remote_address);
  join_origin origin{connection->remote_address, remote && (*remote).is_loopback()};
  if (connection->tls) {
    origin.certificate_names = connection->tls->peer_names();
    origin.key_hash = connection->tls->peer_key_hash();
    origin.issued_ms = connection->tls->peer_issued_ms();
  }

  // The request is not authenticated yet, so bound the work that strangers can cause.
  const std::weak_ptr<link_connection> weak = connection;
  if (*running_ >= concurrent_joins_max) {
    const failure busy{errc::unreachable,
                       "node " + node_->name + " is busy with other joins; repeat the command"};
    post(broker, join_answered{weak, make_join_reply(*node_, busy)});
    return;
  }

  ++*running_;
  thread_.start([node = node_, running = running_, limit = audit_limit_, options = options_,
                 request, origin, weak, broker](io_loop& io) {
    return answer_join(io, *node, request, origin, *limit, options).then([&](frame reply) {
      --*running;
      post(broker, join_answered{weak, std::move(reply)});
    });
  });
}

}  // namespace understudy
