// Most handlers only fill in a ClusterCommand, and pass it to respond_with_command(). That function
// sends the command to the *controller*, the leader of the metadata group, which commits a new
// cluster view. The response has the version of that view. With `awaits_nodes`, it first waits
// briefly for the other nodes to get the view, and names those that lack it.
//
// A recovery has a step before that: the node collects new reports, plans the recovery again, and
// goes on only if it arrives at the plan that the operator has confirmed.

#include "actors/admin/http/nodes_api.hpp"

#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/admin/status/cluster_health.hpp"
#include "actors/cluster/metadata/founder.hpp"
#include "actors/cluster/metadata/recovery_plan.hpp"
#include "actors/service_api/responses.hpp"
#include "messages/text.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <capnp/serialize.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

/// Responds that a command is committed in `view_version`, which the nodes `behind` still lack.
void send_command_reply(const http_reply& reply, std::uint64_t view_version,
                        const std::vector<std::string>& behind = {}, const std::string& text = {}) {
  reply.send({200, make_json<message::NodeCommandReply>([&](auto out) {
                out.setOutcome("done");
                out.setText(text);
                out.setViewVersion(view_version);
                write_names(behind, out.initBehind(static_cast<unsigned>(behind.size())));
              })});
}

constexpr const char* fixed_nodes_text =
    "the nodes of this program are fixed; change the configuration file instead";

/// Plans the recovery from the loss of the nodes `lost`. Uses only the reports of the latest
/// collection, because an older one may no longer describe its node's replicas.
result<metadata::recovery_plan> plan_from_reports(const cluster_snapshot& snapshot,
                                                  const std::vector<std::string>& lost) {
  std::map<std::string, capnp::MallocMessageBuilder> copies;  // A copy has no read limit.
  metadata::node_statuses statuses;
  for (const auto& name : snapshot.current)
    if (const auto* known = snapshot.record.find(name)) {
      copies[name].setRoot(opened_frame{known->report}.body<message::NodeReport>().getStatus());
      statuses[name] = copies[name].getRoot<message::NodeStatus>();
    }
  return metadata::plan_recovery(*snapshot.view, lost, statuses);
}

/// Returns one word such as "lost:b+c,recover:kv:30,empty:kv:2", with the numbers of partitions.
std::string summarize_recovery(const metadata::recovery_order& order) {
  std::map<std::string, unsigned> counts;
  for (const auto& each : order.groups)
    ++counts[(each.starts_empty ? "empty:" : "recover:") + each.name];
  auto text = fmt::format("lost:{}", fmt::join(order.lost, "+"));
  for (const auto& [what, count] : counts) text += fmt::format(",{}:{}", what, count);
  return text;
}

/// Carries out the recovery that `call` confirms, unless the reports now lead to another plan.
void recover_from_reports(const routed_request& call, const cluster_snapshot& snapshot) {
  const auto body = call.body<message::RecoveryRequest>();
  auto plan = plan_from_reports(snapshot, read_names(body.getLost()));

  // The audit line says what the plan would do, even if the request is then refused.
  call.access.audit(
      "POST " + call.request.path + (plan ? " " + summarize_recovery(plan->order) : ""),
      call.reply);

  // A recovery may lose writes, so run only the very plan that the operator has seen.
  if (!plan) return call.reply.send(conflict_response(plan.error().text));
  if (plan->order.groups.empty())
    return call.reply.send(conflict_response(metadata::no_recovery_text));
  if (body.getPlan() != plan->id())
    return call.reply.send(conflict_response(
        "nothing was changed: the node has arrived at a different plan; repeat `recover`"));
  const auto fill = [&](auto command) {
    metadata::write_order(plan->order, command.initRecover());
  };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

}  // namespace

void respond_with_command(const routed_request& call,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          bool awaits_nodes) {
  const auto& node = *call.node;
  const auto& reply = call.reply;
  if (!is_elastic(*node.view())) return reply.send(conflict_response(fixed_nodes_text));

  // Beyond the request itself, the fallback allows for the 2 s in which the nodes get the view.
  reply.set_fallback(node.timing.command_timeout() + 3 * event_loop_grace,
                     unknown_response("the node does not respond; repeat the command"));

  // After the commit, report the version of the new view, and if asked, the nodes that lack it.
  const auto on_committed = [registry = node.registry, awaits_nodes,
                             reply](const std::string& view) {
    const auto committed = decode_view(view);
    const auto version = committed ? (*committed).version : 0;
    if (!awaits_nodes) return send_command_reply(reply, version);
    post(registry->find(view_agent_key()),
         await_view{version, [reply, version](const auto& behind) {
                      send_command_reply(reply, version, behind);
                    }});
  };

  // Only a rejection is certain. After any other error, the controller may have committed the
  // command.
  send_cluster_command(
      node, fill,
      [reply, on_committed](const result<message::ClusterCommandReply::Reader>& answer) {
        if (!answer && is_command_rejection(answer.error()))
          return reply.send(conflict_response(answer.error()));
        if (!answer) {
          const bool is_timeout = answer.error().code == errc::timed_out;
          return reply.send(unknown_response(answer.error().text, is_timeout
                                                                      ? message::Reason::TIMED_OUT
                                                                      : message::Reason::NONE));
        }

        // Decoding a large view is too slow for the event loop.
        reply.run_on_worker([on_committed, view = std::string{text_of((*answer).getView())}] {
          on_committed(view);
        });
      });
}

void send_node_keys(const routed_request& call) {
  const auto view = call.node->view();
  if (view->generation() == 0)
    return call.reply.send(http_error(503, "the node has no cluster view yet"));

  const auto& revoked = view->revoked_keys;
  std::vector<std::string> pinned;
  for (const auto& each : view->nodes)
    if (!each.key_hash.empty()) pinned.push_back(each.key_hash);
  call.reply.send({200, make_json<message::NodeKeys>([&](auto out) {
                     write_names(revoked, out.initRevoked(static_cast<unsigned>(revoked.size())));
                     write_names(pinned, out.initPinned(static_cast<unsigned>(pinned.size())));
                   })});
}

void send_view(const routed_request& call) {
  const auto& node = *call.node;
  // Any reader may fetch the view, so remove the secrets.
  auto view = *node.view();
  view.tokens.clear();
  view.users = {};
  // A command for a copy of a cluster must not reach the original nodes.
  for (auto& each : view.nodes)
    if (node.observed->distrusted->contains(each.address)) each.admin.clear();

  const auto encoded = encode_view(view);
  capnp::MallocMessageBuilder arena;
  auto out = arena.initRoot<message::ViewDescription>();
  out.setCluster(node.cluster);
  out.setClusterId(node.identity->id().value);
  out.setNode(node.name);
  out.setHasMajority(node.observed->has_majority);
  out.setView(kj::arrayPtr(encoded.data(), encoded.size()).asBytes());
  const auto words = capnp::messageToFlatArray(arena);
  call.reply.send({200, {words.asChars().begin(), words.asChars().size()}, capnp_content_type});
}

void create_cluster(const routed_request& call) {
  if (!is_elastic(*call.node->view())) return call.reply.send(conflict_response(fixed_nodes_text));
  call.reply.set_fallback(2 * call.node->timing.command_timeout() + event_loop_grace,
                          unknown_response("the node does not respond; repeat the command"));
  const auto on_done = [reply = call.reply, views = call.node->views](auto& outcome) {
    if (!outcome) return reply.send(conflict_response(outcome.error().text));
    send_command_reply(reply, views->current()->version, {}, *outcome);
  };
  metadata::init_cluster(*call.node, on_done, call.is_true("hold"));
}

void drain_node(const routed_request& call) {
  const auto fill = [&](auto command) { command.setDrain(call.names[0]); };
  respond_with_command(call, fill, /*awaits_nodes=*/false);
}

void undrain_node(const routed_request& call) {
  const auto fill = [&](auto command) { command.setUndrain(call.names[0]); };
  respond_with_command(call, fill, /*awaits_nodes=*/false);
}

std::vector<std::string> services_with_lone_writes(const std::vector<service_config>& services) {
  std::vector<std::string> names;
  for (const auto& each : services)
    if (has_several_writers(each.replication) && each.acknowledge == acknowledgement::async)
      names.push_back(each.name);
  return names;
}

void remove_node(const std::vector<std::string>& awaited, const routed_request& call) {
  // With TLS, the removal revokes the node's keys. A node refuses them only once it has the view.
  const bool revokes_keys = call.node->access.uses_tls();
  const auto fill = [&](auto command) {
    command.setRemove(call.names[0]);
    if (!call.is_true("lose_writes"))
      write_names(awaited, command.initAwaitedServices(static_cast<unsigned>(awaited.size())));
  };
  respond_with_command(call, fill, /*awaits_nodes=*/revokes_keys);
}

void revoke_node_keys(const routed_request& call) {
  if (!call.node->access.uses_tls())
    return call.reply.send(
        conflict_response("without TLS, nodes have no keys; use `nodes remove`"));
  const auto fill = [&](auto command) { command.setRevokeNode(call.names[0]); };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

void pause_moves(const routed_request& call) {
  const auto fill = [](auto command) { command.setPauseMoves(); };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

void resume_moves(const routed_request& call) {
  const auto fill = [](auto command) { command.setResumeMoves(); };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

void cancel_moves(const routed_request& call) {
  const auto fill = [](auto command) { command.setCancelMoves(); };
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

void recover_cluster(const routed_request& call) {
  if (!is_elastic(*call.node->view())) return call.reply.send(conflict_response(fixed_nodes_text));
  call.reply.set_fallback(call.node->timing.command_timeout() + event_loop_grace,
                          unknown_response("the node does not respond; repeat the command"));

  // Collect new reports, because cached ones may be older than the failure.
  const auto on_reports = [call](const auto& snapshot) {
    call.reply.run_on_worker([call, snapshot] { recover_from_reports(call, *snapshot); });
  };
  post(call.node->registry->find(dashboard_key()),
       cluster_query{on_reports, /*needs_new_collection=*/true});
}

}  // namespace understudy
