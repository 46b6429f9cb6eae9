#include "runtime/live/net/join/join_server.hpp"

#include "messages/text.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/config/node_validator.hpp"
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
#include <future>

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

failure refuse_join(std::string reason) {
  return {errc::invalid_config, std::move(reason)};
}

/// Sends a command to the controller, and blocks until the reply arrives.
result<granted_join> call_controller(
    const node_context& self, const std::function<void(message::ClusterCommand::Builder)>& fill,
    int cancel) {
  const auto outcome = std::make_shared<std::promise<result<granted_join>>>();
  auto finished = outcome->get_future();
  send_cluster_command(self, fill, [outcome](result<message::ClusterCommandReply::Reader> reply) {
    auto view = reply ? decode_view(text_of(reply->getView())) : reply.error();
    if (!view) return outcome->set_value(view.error());
    outcome->set_value(granted_join{std::move(*view), reply->getText()});
  });
  while (finished.wait_for(std::chrono::milliseconds{100}) != std::future_status::ready)
    if (is_cancelled(cancel)) return failure{errc::unreachable, "the node is stopping"};
  return finished.get();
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

status authenticate_join(const node_context& self, const cluster_view& view,
                         message::JoinRequest::Reader request, const join_origin& origin) {
  const auto join = request.getJoin();
  const std::string name = join.getNode().getName();
  if (!self.access.uses_tls())
    return check_cleartext_join(
        self, origin,
        request.getIsPreview() && request.getIsMember() && view.find(node_id_of(name)) != nullptr);
  if (join.getSigningRequest().size() > 0) {
    const auto key_hash = requested_key_hash(join.getSigningRequest());
    const auto token = key_hash ? find_join_token(view, text_of(join.getTokenSecret()), name,
                                                  *key_hash, self.cluster_time_ms())
                                : refuse_join(key_hash.error().text);
    return token ? status{done{}} : token.error();
  }
  if (has_pinned_key(origin.certificate_names))
    return refuse_join(
        "a certificate from the cluster's own authority admits no new node; join with a token "
        "from `nodes token`");
  if (!view.accepts_key(origin.key_hash, false) ||
      view.has_revoked_name(origin.certificate_names, origin.key_hash, origin.issued_ms))
    return refuse_join(revoked_key_text(name));
  // Any other name that the new node proposes could belong to any client of the same authority.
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
  return known != nullptr && !known->key_hash.empty() && known->key_hash == origin.key_hash &&
         view.accepts_key(origin.key_hash, true);
}

/// Checks that the process which has sent `request` listens at the address in `request`.
status dial_back(const node_context& self, message::JoinRequest::Reader request,
                 const dial_options& options, int cancel) {
  const auto address = parse_endpoint(request.getJoin().getNode().getAddress().cStr());
  if (!address) return refuse_join(address.error().text);
  auto dialed = connect_to(*address, cancel, options);
  if (dialed.socket) {
    frame_stream stream{std::move(dialed.socket), std::chrono::seconds{3}, cancel};
    (void)stream.send(make_frame<message::JoinProbe>({0, {self.id, {}}, {}, {}}, [](auto) {}));
    if (const auto reply = stream.receive(hello_bytes_max);
        reply && (*reply).type() == capnp::typeId<message::JoinProbe>() &&
        opened_frame{*reply}.body<message::JoinProbe>().getNonce() == request.getProbeNonce())
      return done{};
    dialed.error = to_string(*address) + ": another process answers";
  }
  // The DNS record of a new container may need some time to appear.
  return failure{has_host_name(*address) ? errc::unreachable : errc::invalid_config,
                 "node " + self.name + " cannot reach the new node (" + dialed.error +
                     "); pass an --address that the other nodes can reach, or open the port"};
}

result<granted_join> decide_join(const node_context& self, message::JoinRequest::Reader request,
                                 const join_origin& origin, const dial_options& options,
                                 int cancel) {
  const auto join = request.getJoin();
  if (const std::string expected = request.getCluster();
      !expected.empty() && expected != self.cluster)
    return refuse_join("this is cluster " + self.cluster + ", not " + expected +
                       "; correct the cluster's name or the address after --join");
  const auto local = self.view();
  if (!self.access.settings || !self.registry->find(view_agent_key()))
    return failure{errc::unreachable, "node " + self.name +
                                          " is starting, or runs a program with a fixed set of "
                                          "nodes; repeat the command, or edit the [[node]] tables"};
  if (request.getIsPreview() && has_member_key(*local, join.getNode().getName(), origin))
    return granted_join{*local};
  const auto known = authenticate_join(self, *local, request, origin);
  if (known && request.getIsPreview() && committed_version_of(*local) != 0)
    return granted_join{*local};
  if (known && request.getIsMember())
    return failure{errc::unreachable, "node " + self.name + " has no cluster view yet"};
  if (known && local->is_provisional && local->find(node_id_of(join.getNode().getName().cStr())))
    return failure{
        errc::unreachable,
        "node " + self.name +
            " has no cluster yet; if init is to create one, start this node without --join"};
  // A new token may be missing in this node's view.
  if (!known && !join.hasTokenSecret()) return known.error();
  // Ask first, so that a cluster without a controller is not left with a join of unknown outcome.
  auto current = call_controller(
      self, [](auto command) { command.setDescribe(); }, cancel);
  if (!current) return current;
  if (const auto valid = authenticate_join(self, current->view, request, origin); !valid)
    return valid.error();
  if (request.getIsPreview()) return current;
  if (const auto reached = dial_back(self, request, options, cancel); !reached)
    return reached.error();
  return call_controller(
      self,
      [&](message::ClusterCommand::Builder command) {
        command.setJoin(join);
        const auto keys =
            origin.key_hash.empty() ? std::vector<std::string>{} : std::vector{origin.key_hash};
        write_names(keys,
                    command.getJoin().getNode().initFileKeys(static_cast<unsigned>(keys.size())));
      },
      cancel);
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
  audit_record{self, has_token ? token->creator : "", origin.address,
               "join " + (is_valid_node_name(name) ? name : "?") +
                   (has_token ? " token:" + token->id() : "") +
                   (join.getReplaces() ? " replace" : "")}
      .finish(outcome);
}

/// Audits a join that has ended with `error`. Anybody can cause these lines, so they are limited.
void audit_failed_join(const node_context& self, message::JoinRequest::Reader request,
                       const join_origin& origin, const failure& error, join_audit_limit& limit) {
  const bool is_refused = is_command_rejection(error);
  if (request.getIsPreview() && (request.getIsMember() || !is_refused)) return;
  const std::lock_guard lock{limit.mutex};
  if (limit.lines.should_log(host_of(origin.address) + " " + error.text, self.ports.clock->now()))
    audit_join(self, request.getJoin(), *self.view(), origin,
               is_refused ? audit_record::outcome::failed : audit_record::outcome::unknown);
}

frame answer_join(const node_context& self, const frame& request, const join_origin& origin,
                  join_audit_limit& limit, const dial_options& options, int cancel) {
  try {
    opened_frame opened{request};
    const auto body = opened.body<message::JoinRequest>();
    const auto outcome = decide_join(self, body, origin, options, cancel);
    if (outcome && !body.getIsPreview())
      self.ports.log->write(severity::event, std::string{body.getJoin().getNode().getName()} +
                                                 " has joined from " + origin.address +
                                                 " through " + self.name);
    if (outcome && !body.getIsPreview())
      audit_join(self, body.getJoin(), (*outcome).view, origin, audit_record::outcome::ok);
    if (!outcome) audit_failed_join(self, body, origin, outcome.error(), limit);
    if (!outcome && !body.getIsMember())
      self.metrics
          ->make_counter("understudy_joins_rejected_total", "Join requests that were rejected")
          .add();
    return make_join_reply(self, outcome);
  } catch (const kj::Exception&) {
    return make_join_reply(self, refuse_join("the join request is malformed"));
  }
}

}  // namespace

void join_server::serve(const link_connection_ptr& connection, const frame& request,
                        const caf::actor& broker) {
  const auto remote = parse_endpoint(connection->remote_address);
  join_origin origin{connection->remote_address, remote && (*remote).is_loopback()};
  if (connection->tls) {
    origin.certificate_names = connection->tls->peer_names();
    origin.key_hash = connection->tls->peer_key_hash();
    origin.issued_ms = connection->tls->peer_issued_ms();
  }
  const std::weak_ptr<link_connection> weak = connection;
  const auto job = [node = node_, running = running_, limit = audit_limit_, request, origin, weak,
                    broker, options = dial_options{threads_.local()}](int cancel) {
    auto reply = answer_join(*node, request, origin, *limit, options, cancel);
    --*running;
    post(broker, join_answered{weak, std::move(reply)});
  };
  if (++*running_ <= concurrent_joins_max && threads_.run(job)) return;
  --*running_;
  const failure busy{errc::unreachable,
                     "node " + node_->name + " is busy with other joins; repeat the command"};
  post(broker, join_answered{weak, make_join_reply(*node_, busy)});
}

}  // namespace understudy
