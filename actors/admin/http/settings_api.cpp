#include "actors/admin/http/settings_api.hpp"

#include "actors/admin/http/nodes_api.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "actors/cluster/settings/shared_changes.hpp"
#include "actors/service_api/responses.hpp"
#include "runtime/config_file/shared_settings.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/node/settings/node_settings.hpp"

#include "actors/admin/http/api.capnp.h"

namespace understudy {

namespace {

/// Returns the text that `call` addresses. Responds and returns nullopt if the node has none.
std::optional<versioned_text> current_text(const routed_request& call) {
  const auto& node = *call.node;
  if (!node.access.settings) {
    call.reply.send(http_error(404, "this program reads its settings and users from files"));
    return std::nullopt;
  }

  // The cluster's texts arrive with the first view.
  if (node.view()->generation() == 0) {
    call.reply.send(http_failure(
        503, "rejected", "stopping",
        "the node has not received the cluster's settings yet; start the other nodes"));
    return std::nullopt;
  }

  const auto shared = node.access.settings->current();
  return call.request.path == users_path ? shared->users : shared->settings;
}

/// Returns the text that the body of `call` replaces. Responds and returns nullopt if the new text
/// has not been `parsed`, or if the body names another version.
template <class Parsed>
std::optional<versioned_text> replaced_text(const routed_request& call,
                                            const result<Parsed>& parsed) {
  const auto body = call.body<message::SharedText>();
  auto current = current_text(call);
  if (!current) return std::nullopt;

  if (body.getText().size() == 0) {
    call.reply.send(http_error(400, "the body must have the text and the version from a GET"));
    return std::nullopt;
  }
  if (!parsed) {
    call.reply.send(http_error(400, parsed.error().text));
    return std::nullopt;
  }

  // Optimistic concurrency: the client must have edited the current version, or it would undo
  // another operator's change.
  if (body.getVersion() != current->version) {
    call.reply.send(
        conflict_response(failure{errc::conflict, std::string{concurrent_change_text}}));
    return std::nullopt;
  }
  return current;
}

/// Commits the change that `fill` writes. The response waits for the nodes, because each enforces
/// the rights of its own view.
void commit_change(const routed_request& call,
                   const std::function<void(message::ClusterCommand::Builder)>& fill) {
  respond_with_command(call, fill, /*awaits_nodes=*/true);
}

}  // namespace

void send_shared_text(const routed_request& call) {
  const auto current = current_text(call);
  if (!current) return;
  const auto access_version = call.node->access.settings->current()->access_version;
  const auto behind = call.node->views->nodes_behind(access_version, call.node->id);
  auto body = make_json<message::SharedText>([&](auto out) {
    out.setText(current->text);
    out.setVersion(current->version);
    if (!behind.empty()) write_names(behind, out.initBehind(static_cast<unsigned>(behind.size())));
  });
  call.reply.send({200, std::move(body), "application/json", {{"Cache-Control", "no-store"}}});
}

void replace_users(const routed_request& call) {
  const std::string wanted = call.body<message::SharedText>().getText();
  const auto current = replaced_text(call, user_table::parse(wanted, "the users"));
  if (!current) return;

  // The audit line describes the change instead of quoting the body, which has secrets. It also
  // records a change that the rules refuse.
  const auto text =
      revise_users(current->text, wanted, call.node->cluster_time_ms(), call.is_true("force"));
  call.access.audit("POST " + encode_target(call.request) + " " +
                        describe_users_change(current->text, text ? *text : wanted),
                    call.reply);
  if (!text) return call.reply.send(conflict_response(text.error()));

  // The controller applies the same rules, but may still run an older release.
  const versioned_text next{*text, current->version};
  if (const auto valid = metadata::check_shared(*call.node->view(), {}, next); !valid)
    return call.reply.send(conflict_response(valid.error()));
  commit_change(call,
                [next](auto command) { write_text(next, command.initUpdateShared().initUsers()); });
}

void replace_settings(const routed_request& call, bool only_checks) {
  const std::string wanted = call.body<message::SharedText>().getText();
  const auto parsed = parse_settings(wanted);
  const auto current = replaced_text(call, parsed.tables());
  if (!current) return;
  call.access.audit(
      "POST " + call.request.path + " " + describe_settings_change(current->text, wanted),
      call.reply);

  // The text parses, but the running cluster must also be able to make this change.
  const versioned_text next{with_removed_services(parsed, upgrade_stored(current->text)).text(),
                            current->version};
  const auto valid =
      call.node->access.settings->check(*call.node->view(), next, call.is_true("new_tables"));
  if (!valid) return call.reply.send(conflict_response(valid.error()));
  if (only_checks) return call.reply.send({200, "{}"});

  commit_change(
      call, [next](auto command) { write_text(next, command.initUpdateShared().initSettings()); });
}

void delete_service(const routed_request& call) {
  commit_change(call, [&](auto command) { command.setDeleteService(call.names[0]); });
}

}  // namespace understudy
