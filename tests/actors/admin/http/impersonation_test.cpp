// Tests how the HTTP API determines the caller. tests/system/auction/callers_test.py follows the
// caller into the handler of a real node.
#include "runtime/core/transport/entity_path.hpp"
#include "runtime/core/users/idempotency_key.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "tests/actors/admin/http/admin_fixture.hpp"
#include "tests/runtime/live/net/raw_http.hpp"

namespace understudy::test {
namespace {

struct Impersonation : AdminApi {
  Impersonation() : AdminApi{long_timeout} {
    std::const_pointer_cast<node_context>(node)->access.users =
        std::make_shared<user_directory>(node->ports.clock, node->ports.log, node->metrics);
  }

  void set_users(const std::vector<user>& entries, user_role anonymous = user_role::none) {
    user_table table{anonymous};
    for (const auto& each : entries) ASSERT_TRUE(table.add(each));
    node->access.users->replace(std::move(table));
  }

  /// Returns the status of the refusal, or 0 after storing the result in `access`.
  int identify(const std::string& name, http_headers headers) {
    const http_request request{"GET", "/", "", {}, std::move(headers), {name}};
    const auto refusal = access.emplace(*node, request).identify_caller(request);
    return refusal ? refusal->status : 0;
  }

  const user ann{.name = "ann", .role = user_role::operate, .groups = {"staff"}};
  const user web{"web", user_role::read, {"shop:"}, {}, {"backends"}, true};
  const http_headers as_bob{{caller_header, "bob"}};
  std::optional<http_access> access;
};

TEST_F(Impersonation, IsRefusedWithoutThePermission) {
  EXPECT_EQ(identify("", as_bob), 0) << "a cluster without users";
  set_users({ann, web}, user_role::write);
  EXPECT_EQ(identify("ann", as_bob), 403);
  EXPECT_EQ(identify("ann", {{groups_header, "admins"}}), 403);
  EXPECT_EQ(identify("", as_bob), 401);
  node->access.users->await_cluster(user_role::write);
  EXPECT_EQ(identify("", as_bob), 401) << "the users are not known yet";
}

TEST_F(Impersonation, KeepsTheRightsButNotTheGroupsOfTheUser) {
  set_users({ann, web});
  ASSERT_EQ(identify("web", {}), 0);
  EXPECT_EQ(access->caller(), (principal{"web", {"backends"}}));
  ASSERT_EQ(identify("web", {{caller_header, "eve"}, {groups_header, "a b ,\tc"}}), 0);
  EXPECT_EQ(access->caller(), (principal{"eve", {"a b", "c"}}));
  EXPECT_TRUE(access->allows(user_role::read, "shop:1"));
  EXPECT_FALSE(access->allows(user_role::write, "shop:1"));
  EXPECT_FALSE(access->allows(user_role::read, "bank:1"));
}

// A watch consults its http_access for as long as the watch runs.
TEST_F(Impersonation, LosesAllRightsOnceTheUserCannotVouchForTheCaller) {
  set_users({ann, web});
  ASSERT_EQ(identify("web", as_bob), 0);
  const auto for_bob = *access;
  ASSERT_EQ(identify("ann", {}), 0);
  set_users({{"ann", ann.role}, {"web", web.role}});
  EXPECT_FALSE(for_bob.allows(user_role::read, "shop:1"));
  EXPECT_FALSE(access->allows(user_role::read));
}

TEST_F(Impersonation, NeverPassesForAUser) {
  set_users({ann, web});
  EXPECT_EQ(identify("web", {{caller_header, "ann"}}), 403);
  EXPECT_EQ(identify("web", {{caller_header, "web"}}), 403);

  // The watch of an end user ends when a user gets its name.
  ASSERT_EQ(identify("web", as_bob), 0);
  ASSERT_TRUE(access->allows(user_role::read, "shop:1"));
  set_users({ann, web, {"bob", user_role::read}});
  EXPECT_FALSE(access->allows(user_role::read, "shop:1"));
}

TEST_F(Impersonation, NeedsValidNames) {
  EXPECT_EQ(identify("", {{caller_header, ""}, {groups_header, "staff"}}), 400);
  for (const auto& name :
       {std::string(257, 'x'), std::string{"a, b"}, std::string{"\xff"}, std::string{"a\x1b"}})
    EXPECT_EQ(identify("", {{caller_header, name}}), 400) << name;
  std::string many = "g", large(256, 'g');
  for (int i = 1; i < 64; ++i) many += ",g";
  for (int i = 1; i < 17; ++i) large += "," + std::string(256, 'g');
  for (const auto& groups : {many, std::string{}})
    EXPECT_EQ(identify("", {{caller_header, "Žofie"}, {groups_header, groups}}), 0);
  for (const auto& groups : {many + ",g", large, std::string{"a,,b"}, std::string{"a,"}})
    EXPECT_EQ(identify("", {{caller_header, "bob"}, {groups_header, groups}}), 400) << groups;
  EXPECT_EQ(identify("", {{groups_header, "a"}}), 400);
}

TEST_F(Impersonation, RefusesARepeatedHeader) {
  for (const std::string name : {"understudy-caller", "understudy-groups"}) {
    const raw_http client{server_address.port};
    client.send(
        "GET /api/v1/services HTTP/1.1\r\nHost: localhost\r\nUnderstudy-Caller: "
        "a\r\nUnderstudy-Groups: a\r\n" +
        name + ": b\r\n\r\n");
    EXPECT_THAT(client.read_last_responses(), HasSubstr(name + " is repeated"));
  }
}

TEST_F(Impersonation, IsRefusedWhereNoHandlerHasACaller) {
  for (const auto* path : {"/api/v1/services/things/Everything", "/api/v1/leaders/things"})
    EXPECT_THAT(send_request({"POST", path, R"({"text":"a"})", {}, as_bob}).body,
                HasSubstr("to an entity or a plain actor has a caller"));
  EXPECT_EQ(script->requests_received, 0u);
  EXPECT_EQ(send_request({"GET", "/api/v1/services", "", {}, as_bob}).status, 200);
}

TEST_F(Impersonation, KeepsTheIdempotencyKeysOfCallersApart) {
  const std::set keys{idempotency_key_of("web", "web", "k"), idempotency_key_of("web", "ann", "k"),
                      idempotency_key_of("web", "bob", "k"), idempotency_key_of("ann", "ann", "k"),
                      idempotency_key_of("web", "an", "nk"), idempotency_key_of("", "ann", "k")};
  EXPECT_EQ(keys.size(), 6u);
}

}  // namespace
}  // namespace understudy::test
