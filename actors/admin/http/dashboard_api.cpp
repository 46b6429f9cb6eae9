#include "actors/admin/http/dashboard_api.hpp"

#include "actors/admin/dashboard/dashboard_actor.hpp"
#include "actors/embedded_web_file.hpp"
#include "actors/service_api/responses.hpp"

namespace understudy {

namespace {

/// How long a request waits for the dashboard actor, which collects a report from each node.
constexpr std::chrono::milliseconds cluster_query_timeout{2500};

/// The page runs only its own scripts, talks only to its own node, and cannot be framed. The last
/// directive makes the browser refuse any assignment of a string as markup.
constexpr const char* content_security_policy =
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'";

/// A file of the dashboard: its path in a URL, and the name under which the program embeds it.
struct web_file {
  std::string_view path;
  std::string_view source;
  const char* content_type;
};
constexpr web_file web_files[] = {
    {"/", "admin/dashboard/web/index.html", "text/html"},
    {"/api/dashboard/dashboard.css", "admin/dashboard/web/dashboard.css", "text/css"},
    {"/api/dashboard/dashboard.js", "admin/dashboard/web/dashboard.js", "text/javascript"},
    {"/api/dashboard/dom.js", "admin/dashboard/web/dom.js", "text/javascript"},
    {"/api/dashboard/grid.js", "admin/dashboard/web/grid.js", "text/javascript"},
    {"/api/dashboard/history.js", "admin/dashboard/web/history.js", "text/javascript"},
    {"/api/dashboard/tools.js", "admin/dashboard/web/tools.js", "text/javascript"},
    {"/api/dashboard/chart.js", UNDERSTUDY_CHART_JS, "text/javascript"}};

/// Returns the form of the cluster's document that the client asks for and may see.
document_form requested_form(const routed_request& call) {
  if (call.is_true("status")) return document_form::with_status;
  if (call.access.allows(user_role::operate)) return document_form::for_operator;
  return document_form::for_reader;
}

}  // namespace

void add_dashboard_routes(std::vector<route>& routes) {
  for (const auto& each : web_files) {
    const auto send = [&each](const routed_request& call) {
      // With `no-cache`, a browser picks up the files of a new version after an upgrade.
      call.reply.send({200,
                       std::string{embedded_web_file(each.source)},
                       std::string{each.content_type} + "; charset=utf-8",
                       {{"Cache-Control", "no-cache"},
                        {"Content-Security-Policy", content_security_policy},
                        {"Referrer-Policy", "same-origin"},
                        {"X-Content-Type-Options", "nosniff"}}});
    };
    routes.push_back({"GET", std::string{each.path}, user_role::monitor, send});
  }
}

void send_node_list(const routed_request& call) {
  const auto& reply = call.reply;
  reply.set_fallback(cluster_query_timeout, http_error(503, "the node does not respond"));

  // The dashboard actor runs on the event loop, so leave the rendering to the worker.
  const auto respond = [reply](const auto& snapshot) {
    reply.run_on_worker([reply, snapshot] { reply.send({200, node_list_json(*snapshot)}); });
  };
  post(call.node->registry->find(dashboard_key()), cluster_query{respond});
}

void cluster_api::handle(const routed_request& call) {
  const auto& reply = call.reply;
  const auto form = requested_form(call);
  reply.set_fallback(cluster_query_timeout, http_error(503, "the node does not respond"));

  const auto respond = [this, form, reply](const auto& snapshot) {
    reply.run_on_worker([this, form, reply, snapshot] {
      // Many browsers may poll the same snapshot, and rendering it is expensive.
      auto& last = cache_[static_cast<std::size_t>(form)];
      if (last.snapshot != snapshot) last = {snapshot, cluster_json(*snapshot, form)};
      reply.send({200, last.json, "application/json", {{"Cache-Control", "no-store"}}});
    });
  };
  post(call.node->registry->find(dashboard_key()),
       cluster_query{respond, form == document_form::with_status});
}

}  // namespace understudy
