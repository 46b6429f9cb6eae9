// Walks the route table. The rows are the real ones, but each handler only responds with the index
// of its row.
#include "actors/service_api/openapi.hpp"
#include "runtime/core/config/toml_file.hpp"
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/live/live_executor.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/crashes/passed_logins.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "tests/actors/admin/http/admin_fixture.hpp"
#include "tests/support/manual_node.hpp"
#include "tests/support/temporary_directory.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <sstream>

namespace understudy::test {
namespace {

struct Routes : AdminApi {
  void SetUp() override {
    std::const_pointer_cast<node_context>(node)->access.users =
        std::make_shared<user_directory>(node->ports.clock, node->ports.log, node->metrics);
    add_users();
    api.add_page(std::string{openapi_path}, {200, "{}"});
    rows = api.routes();
    for (std::size_t i = 0; i < rows.size(); ++i)
      rows[i].handler = [this, i](const routed_request& call) {
        if (removes_users) node->access.users->replace(user_table{});
        call.reply.send({200, std::to_string(i)});
      };
    server = std::move(*http_server::bind({"127.0.0.1", 0}));
    ASSERT_TRUE(server->listen({"127.0.0.1", 0}, http_port::application));
    server_address.port = server->port();
    serve();
  }

  virtual void serve() {
    server->serve([this](http_request request, const http_reply& reply) {
      request.client.user = request.headers["Test-User"];
      serve_route(rows, node, std::move(request), reply);
    });
  }

  void add_users() {
    user_table table;
    for (const auto& each : users) ASSERT_TRUE(each.name.empty() || table.add(each));
    node->access.users->replace(std::move(table));
  }

  /// Sends a valid request of an operator for `row`, after `edit` has changed it.
  http_response send(const route& row, const std::function<void(http_request&)>& edit) {
    http_request request{std::string{row.method}, row.path, "", {}, {{"Test-User", "ann"}}};
    if (row.has(route::event_stream)) request.headers["Accept"] = "text/event-stream";
    if (std::holds_alternative<capnp::StructSchema>(row.body)) request.body = "{}";
    edit(request);
    if (row.has(route::by_first_parameter))
      if (const std::string first{row.parameters[0].name}; !request.query.contains(first))
        request.query.emplace(first, "1");
    return send_request(request);
  }

  const std::vector<user> users{{},
                                {"reader", user_role::read},
                                {"writer", user_role::write},
                                {"shop", user_role::write, {"shop:"}},
                                {"ann", user_role::operate, {}, {}, {}, true}};
  std::vector<route> rows;
  std::atomic<bool> removes_users = false;
};

TEST_F(Routes, RefuseAMissingBody) {
  for (const auto& row : rows) {
    if (!std::holds_alternative<capnp::StructSchema>(row.body)) continue;
    const auto response = send(row, [](auto& out) { out.body.clear(); });
    EXPECT_EQ(response.status, 400) << row.path;
    EXPECT_THAT(response.body, HasSubstr("the body is missing"));
  }
}

TEST_F(Routes, AdmitOnlyTheirRolesAndCallers) {
  for (int index = 0; const auto& row : rows) {
    SCOPED_TRACE(row.path);
    EXPECT_EQ(send(row, [](auto&) {}).body, std::to_string(index++))
        << "another row hides this one";
    for (const auto& each : users) {
      const bool is_allowed =
          row.role == user_role::none ||
          (row.has(route::some_keys) ? each.role >= row.role : each.allows(row.role));
      EXPECT_EQ(send(row, [&](auto& out) { out.headers["Test-User"] = each.name; }).status,
                is_allowed          ? 200
                : each.name.empty() ? 401
                                    : 403)
          << each.name;
    }
    const bool has_callers = row.path.find("{key}") != row.path.npos ||
                             row.path.ends_with("{type}") || row.path == "/api/v1/services" ||
                             row.path == openapi_path;
    EXPECT_EQ(send(row, [](auto& out) { out.headers[caller_header] = "eve"; }).status,
              has_callers ? 200 : 400);
    EXPECT_EQ(is_open_to_all({std::string{row.method}, row.path, ""}), row.role == user_role::none);
  }
}

TEST_F(Routes, AtTheApplicationsPortAreOnlyThoseOfClients) {
  server_address.port = server->port(http_port::application);
  for (const auto& row : rows) {
    SCOPED_TRACE(row.path);
    const bool is_for_clients = row.path.starts_with("/api/v1/services") ||
                                row.path == openapi_path || row.path == "/healthz" ||
                                row.path == "/readyz";
    const auto response = send(row, [](auto&) {});
    EXPECT_EQ(response.status, is_for_clients ? 200 : 404);
    EXPECT_THAT(response.body, HasSubstr(is_for_clients ? "" : "only at the address `admin`"));
  }
}

TEST_F(Routes, AtTheApplicationsPortKnowNoOperator) {
  http_request request{
      .method = "GET", .path = "/", .body = "", .client = {"ann"}, .port = http_port::application};
  EXPECT_EQ((http_access{*node, request}.rights()->role), user_role::write);
  request.client = {};
  const node_context without_users;
  EXPECT_EQ((http_access{without_users, request}.rights()->role), user_role::write);
}

/// The server identifies the clients itself. Each handler responds with "USER/CALLER".
struct RoutesWithHook : Routes, testing::WithParamInterface<bool> {
  static bool has_users() { return GetParam(); }

  void serve() override {
    auto& access = std::const_pointer_cast<node_context>(node)->access;
    access.users =
        std::make_shared<user_directory>(node->ports.clock, node->ports.log, node->metrics);
    user_table table{user_role::read};
    ASSERT_TRUE(table.add({"ann", user_role::operate, {}, {hash_secret(secret)}, {}, true}));
    ASSERT_TRUE(table.add({"shop", user_role::write, {}, {hash_secret(secret + "2")}}));
    if (has_users()) access.users->replace(std::move(table));
    access.authenticate = [this](const request_headers& headers) { return identify(headers); };
    access.passed = std::make_shared<passed_logins>(*live_disk::open_directory(directory.path()),
                                                    std::make_shared<live_executor>());

    for (auto& row : rows)
      row.handler = [](const routed_request& call) {
        call.reply.send({200, call.access.user_name() + "/" + call.access.caller().name});
      };
    server_address.port = server->port(http_port::application);
    server->serve(
        [this](http_request request, const http_reply& reply) {
          serve_route(rows, node, std::move(request), reply);
        },
        {}, node);
  }

  std::optional<principal> identify(const request_headers& headers) {
    ++hook_calls;
    const auto token = headers.bearer_token().value_or(headers.cookie("token").value_or(""));
    if (token == "eve") return principal{"eve"};
    if (token == "expired") return principal{"eve", {}, std::chrono::system_clock::time_point{}};
    if (token == "nameless") return principal{};
    if (token == "forged") throw forbidden{"the token is forged"};
    if (token == "bug") throw std::out_of_range{"at node a"};
    return std::nullopt;
  }

  /// Returns the body of a success, and otherwise the status.
  std::string result_of(const route& row, const http_headers& headers) {
    const auto response =
        send(row, [&](auto& out) { out.headers.insert(headers.begin(), headers.end()); });
    EXPECT_THAT(response.body, testing::Not(HasSubstr("node a")));
    EXPECT_EQ(response.headers.at("Cache-Control"), "no-store");
    return response.status == 200 ? response.body : std::to_string(response.status);
  }
  static http_headers::value_type bearer(const std::string& token) {
    return {"Authorization", "Bearer " + token};
  }

  const temporary_directory directory;
  const std::string secret = generate_secret();
  std::atomic<int> hook_calls = 0;
};

INSTANTIATE_TEST_SUITE_P(Users, RoutesWithHook, testing::Bool());

TEST_P(RoutesWithHook, TellVisitorsEndUsersAndForgersApart) {
  for (const auto& row : rows) {
    SCOPED_TRACE(std::string{row.method} + " " + row.path);
    const bool is_probe = is_open_to_all({std::string{row.method}, std::string{row.path}, ""});
    const auto if_served = [&](const char* result) {
      return row.is_served_at(http_port::application) ? result : "404";
    };
    const auto expect = [&](const http_headers& headers, const std::string& expected) {
      EXPECT_EQ(result_of(row, headers), is_probe ? if_served("/") : expected);
    };

    const auto as_visitor = if_served(has_users() && row.role > user_role::read ? "401" : "/");
    expect({}, as_visitor);
    expect({bearer("unknown")}, as_visitor);
    const auto as_eve = if_served(row.has(route::end_users) ? "/eve" : "403");
    expect({bearer("eve")}, as_eve);
    expect({{"Cookie", "tokens=x; token=eve"}}, as_eve);
    expect({bearer("expired")}, if_served("403"));
    expect({bearer("forged")}, "403");
    expect({bearer("bug")}, "500");
    expect({bearer("nameless")}, "500");
    if (is_probe) continue;
    expect({{caller_header, "bob"}}, "403");
    expect({{groups_header, "admins"}, bearer("eve")}, "403");
  }
}

TEST_P(RoutesWithHook, KeepTheCredentialsOfUsersFromTheHook) {
  if (!has_users()) return;
  const auto& call = rows.front();
  EXPECT_EQ(result_of(call, {bearer(secret)}), "ann/ann");
  EXPECT_EQ(result_of(call, {bearer(secret), {caller_header, "bob"}}), "ann/bob");
  EXPECT_EQ(result_of(call, {bearer(secret + "2"), {caller_header, "bob"}}), "403");
  EXPECT_EQ(result_of(call, {{"Authorization", "Basic YW5uOndyb25n"}}), "401") << "ann:wrong";
  node->access.users->replace(user_table::pending(user_role::write));
  EXPECT_EQ(result_of(call, {bearer(secret)}), "503");
  server_address.port = server->port();
  EXPECT_EQ(result_of(call, {bearer("eve")}), "503") << "`admin` has no hook";
  EXPECT_EQ(hook_calls, 0);
}

TEST_P(RoutesWithHook, LetOnlyAnOperatorReplayTheWriteOfAUser) {
  if (!has_users()) return;
  const auto replay_with = [&](const std::string& token) {
    return result_of(rows.front(),
                     {bearer(token), {caller_header, "shop"}, {replay_header, "true"}});
  };
  EXPECT_EQ(replay_with(secret), "403") << "`http` has no operators";
  EXPECT_EQ(replay_with("eve"), "403");
  server_address.port = server->port();
  EXPECT_EQ(replay_with(secret), "ann/shop");
  EXPECT_EQ(replay_with(secret + "2"), "403");
  EXPECT_EQ(
      result_of(rows.at(2), {bearer(secret), {caller_header, "shop"}, {replay_header, "true"}}),
      "400")
      << "no journal holds a read";
  EXPECT_EQ(result_of(rows.front(), {bearer(secret), {caller_header, "shop"}}), "403");
}

TEST_P(RoutesWithHook, RefuseARetiredSecretIfThereAreUsers) {
  EXPECT_EQ(result_of(rows.front(), {bearer(generate_secret())}), has_users() ? "401" : "/");
}

TEST_F(Routes, ServeOnlyInitAndTheStatusBeforeTheFirstView) {
  auto view = *node->view();
  view.is_provisional = true;
  ++view.version;
  node->views->publish(std::move(view));
  std::string served;
  for (const auto& row : rows)
    if (send(row, [](auto&) {}).body.find("has no data") == std::string::npos &&
        row.path.starts_with("/api/v1/"))
      served += row.path.substr(7);
  EXPECT_EQ(served, "/node-keys/status/cluster/nodes/view/init");
}

TEST_F(Routes, AuditACommandThatIsOnlyQueuedAsUnknown) {
  const auto log = std::make_shared<recording_log>();
  std::const_pointer_cast<node_context>(node)->ports.log = log;
  auto& row = *std::ranges::find(rows, "/api/v1/tasks/resume", &route::path);
  row.handler = [](const routed_request& call) { call.reply.send({202, "{}"}); };
  EXPECT_EQ(send(row, [](auto&) {}).status, 202);
  server.reset();  // Joins the thread that writes the line.
  ASSERT_EQ(log->lines.size(), 1u);
  EXPECT_THAT(log->lines[0].message, HasSubstr("result=unknown"));
}

TEST_F(Routes, RefuseAllInputThatTheyDoNotDeclare) {
  for (const auto& row : rows) {
    SCOPED_TRACE(row.path);
    const auto expect_refusal = [&](const http_query& query) {
      const auto response = send(row, [&](auto& out) { out.query = query; });
      EXPECT_EQ(response.status, 400);
      EXPECT_THAT(response.body, HasSubstr(query.begin()->first + ": "));
    };
    if (row.path != "/healthz" && row.path != "/readyz") expect_refusal({{"dry_run", "true"}});
    for (const auto& each : row.parameters) {
      const std::string name{each.name};
      expect_refusal({{name, ""}});
      expect_refusal({{name, "1"}, {name, "1"}});
      if (each.type != query_parameter::kind::text)
        expect_refusal({{name, std::to_string(each.max + 1)}});
    }
    EXPECT_EQ(send(row, [](auto& out) { out.body = R"({"key":"o1"})"; }).status,
              std::holds_alternative<opaque_body>(row.body) ? 200 : 400);
  }
}

TEST_F(Routes, CheckTheRightsAgainBeforeTheResponse) {
  removes_users = true;
  for (const auto& row : rows) {
    // tests/system/operator/rules_test.py covers the handlers that authorize keys.
    if (row.role == user_role::none || row.has(route::some_keys)) continue;
    add_users();
    EXPECT_EQ(send(row, [](auto&) {}).status, row.has(route::changes_rights) ? 200 : 403)
        << row.path;
  }
}

TEST_F(Routes, AreThoseOfTheReference) {
  std::multiset<std::string> declared, documented;
  for (const auto& row : rows) {
    std::string names;
    for (const auto& each : row.parameters)
      names += fmt::format("{}`{}`", names.empty() ? " " : ", ", each.name);
    if (!row.path.starts_with("/api/dashboard/"))
      declared.insert(
          fmt::format("| `{} {}` | {} |{} |", row.method, row.path, name_of(row.role), names));
  }
  const char* root = std::getenv("UNDERSTUDY_SOURCE_DIR");
  std::istringstream page{
      *load_text(std::string{root ? root : "."} + "/docs/reference/commands.md")};
  for (std::string line; std::getline(page, line);)
    if (line.starts_with("| `GET ") || line.starts_with("| `POST ") ||
        line.starts_with("| `DELETE "))
      documented.insert(line.substr(0, line.rfind('|', line.size() - 2) + 1));
  EXPECT_THAT(documented, testing::ContainerEq(declared));
}

}  // namespace
}  // namespace understudy::test
