// Tests logins and rights with real processes: over the Redis port, over HTTP, and from the command
// line.
#include "runtime/core/config/toml_file.hpp"
#include "tests/support/scoped_variable.hpp"
#include "tests/support/secure_cluster.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <thread>

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::test {
namespace {

using testing::AllOf;
using testing::EndsWith;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

/// Executes a kv command over HTTP. `arguments` is the content of a JSON array.
std::string call_kv(const secure_cluster& cluster, const std::string& headers,
                    const std::string& arguments) {
  return cluster.https("POST /api/v1/services/kv/Command", headers,
                       "{\"arguments\":[" + arguments + "]}");
}

TEST(Users, LogInToRedisBySecretOrCertificate) {
  const secure_cluster cluster{{"a"}};
  const auto client = cluster.redis();
  EXPECT_EQ(client->run("GET k"), "-NOAUTH Authentication required.");
  EXPECT_THAT(client->run("AUTH " + cluster.secrets.at("admin") + " admin"),
              StartsWith("-WRONGPASS"));
  EXPECT_EQ(client->run("AUTH " + cluster.secrets.at("writer")), "+OK");
  EXPECT_EQ(client->run("SET k 1"), "+OK");
  EXPECT_EQ(client->run("RESET"), "+RESET");
  EXPECT_THAT(client->run("SET k 2"), StartsWith("-NOAUTH"));

  tls_client certified{cluster.redis_port("a"),
                       credentials_in(cluster.authority.issue_user("shop"))};
  EXPECT_EQ(certified.run("SET shop:1 1"), "+OK");
  EXPECT_THAT(certified.run("SET k 1"), StartsWith("-NOPERM"));
  // Neither an unknown user's certificate nor a node's certificate is a login.
  for (const auto& files : {cluster.authority.issue_user("eve"), cluster.authority.issue_node("z")})
    EXPECT_THAT(tls_client(cluster.redis_port("a"), credentials_in(files)).run("GET k"),
                StartsWith("-NOAUTH"));
  tls_client forged{
      cluster.redis_port("a"), [&] {
        auto files = value_or_throw(read_tls_files(test_authority{}.issue_user("admin")));
        files.authorities = value_or_throw(read_pem_file(cluster.authority.ca_file()));
        return value_or_throw(tls_credentials::for_client(files));
      }()};
  EXPECT_EQ(forged.run("GET k"), "");

  EXPECT_TRUE(cluster.logs("the unknown user eve"));
  EXPECT_TRUE(cluster.logs("no DNS name of the form USER.user.test"));
  EXPECT_THAT(cluster.output("a"),
              AllOf(HasSubstr("login_failed"), Not(HasSubstr(cluster.secrets.at("admin")))));
}

TEST(Users, NeedALoginForEveryHttpPathExceptTheProbes) {
  const secure_cluster cluster{{"a"}};
  EXPECT_THAT(cluster.https("GET /healthz"), StartsWith("200"));
  EXPECT_THAT(cluster.https("GET /unknown"), StartsWith("401"));
  EXPECT_THAT(cluster.https("GET /healthz/../"), StartsWith("400"));
  for (const std::string path : {"/", "/metrics", "/api/v1/status"}) {
    EXPECT_THAT(cluster.https("GET " + path),
                AllOf(StartsWith("401"), HasSubstr("WWW-Authenticate: Basic")));
    EXPECT_THAT(cluster.https("GET " + path, cluster.bearer("shop")), StartsWith("403"));
  }
  EXPECT_THAT(cluster.https("GET /metrics", cluster.bearer("reader")),
              HasSubstr(R"(denied_total{protocol="http",reason="not_permitted"} 3)"));
  EXPECT_THAT(cluster.https("GET /", "Authorization: Bearer " + std::string(64, '0') + "\r\n"),
              StartsWith("401"));
  const auto certificate = credentials_in(cluster.authority.issue_user("reader"));
  EXPECT_THAT(cluster.https("GET /api/v1/status", "", "", "a", certificate), StartsWith("200"));
  for (const std::string path : {"leaders/kv", "nodes/b/drain"})
    EXPECT_THAT(cluster.https("POST /api/v1/" + path, cluster.bearer("writer"), "{}"),
                StartsWith("403"));

  // The node refuses the request without waiting for the body.
  tls_client client{cluster.admin_port("a"), cluster.anonymous};
  client.send(
      "POST /api/v1/services/kv/Command HTTP/1.1\r\nHost: localhost\r\nContent-Length: "
      "999999\r\n\r\n");
  EXPECT_THAT(client.read_to_end(), StartsWith("HTTP/1.1 401"));
}

TEST(Users, NeedTheRoleMonitorToLearnWhyANodeIsNotReady) {
  secure_cluster cluster{{"a", "b"}};
  cluster.kill_hard("b");
  EXPECT_TRUE(eventually([&] {
    return cluster.https("GET /readyz", cluster.bearer("reader")).find("cannot reach b at") !=
           std::string::npos;
  }));
  for (const auto& login : {std::string{}, cluster.bearer("shop")})
    EXPECT_THAT(cluster.https("GET /readyz", login),
                AllOf(StartsWith("503"), EndsWith("the reason needs the role monitor\"}")));
}

TEST(Users, CannotEvadeTheLimitsOrTheAudit) {
  const secure_cluster cluster{{"a"}};
  const auto response_to = [&](const std::string& requests) {
    tls_client client{cluster.admin_port("a"), cluster.anonymous};
    client.send(requests);
    return client.read_to_end();
  };
  const std::string probe = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";
  EXPECT_EQ(response_to(probe + probe).rfind("HTTP/1.1 200"), 0u) << "one probe per connection";
  const auto by_name = "GET /api/v1/status HTTP/1.1\r\nHost: lb.example.com\r\n" +
                       cluster.bearer("admin") + "Connection: close\r\n";
  EXPECT_THAT(response_to(by_name + "\r\n"), StartsWith("HTTP/1.1 200"));
  EXPECT_THAT(response_to(by_name + "Origin: https://other.example.com\r\n\r\n"),
              StartsWith("HTTP/1.1 403"));
  EXPECT_THAT(cluster.https("POST /api/v1/leaders/kv", cluster.bearer("admin"),
                            R"({"node":")" + std::string(1024, 'x') + R"(","node":"a"})"),
              StartsWith("400"));
  EXPECT_TRUE(cluster.logs(R"(xx...,"node":"a"})")) << "padding must not hide a member";

  for (int i = 0; i < 3; ++i) EXPECT_THAT(cluster.redis()->run("*11"), StartsWith("-"));
  EXPECT_THAT(cluster.https("POST /metrics",
                            cluster.bearer("admin") + "Origin: https://evil.example\r\n", "forged"),
              StartsWith("403"));
  EXPECT_THAT(cluster.https("GET /api/v1/dead-letters/kv", cluster.bearer("admin")),
              Not(StartsWith("401")));
  EXPECT_TRUE(cluster.logs("action=GET /api/v1/dead-letters/kv"));
  EXPECT_THAT(cluster.https("GET /metrics", cluster.bearer("admin")), StartsWith("200"));
  const auto log = cluster.output("a");
  EXPECT_THAT(log, Not(HasSubstr("forged")));
  EXPECT_THAT(log, HasSubstr("redis_protocol_error"));
  EXPECT_EQ(log.find("redis_protocol_error"), log.rfind("redis_protocol_error"));
}

TEST(Users, AreLimitedToTheirRoleAndPrefixesOverHttp) {
  const secure_cluster cluster{{"a"}, "anonymous = \"read\"\n"};
  const auto shop = cluster.bearer("shop");
  EXPECT_THAT(call_kv(cluster, shop, R"("SET","shop:1","x")"), StartsWith("200"));
  for (const std::string arguments :
       {R"("GET","k")", R"("MGET","shop:1","k")", R"("KEYS","shop:*")", R"("FLUSHALL")"})
    EXPECT_THAT(call_kv(cluster, shop, arguments), StartsWith("403")) << arguments;
  EXPECT_THAT(cluster.https("POST /api/v1/services/kv/Transaction", shop,
                            R"({"commands":[{"arguments":["GET","shop:1"]},)"
                            R"({"arguments":["FLUSHALL"]}]})"),
              StartsWith("403"));
  EXPECT_THAT(call_kv(cluster, cluster.bearer("reader"), R"("DEL","shop:1")"), StartsWith("403"));
  EXPECT_THAT(call_kv(cluster, "", R"("DEL","shop:1")"), StartsWith("401"));
  EXPECT_THAT(call_kv(cluster, "", R"("GET","shop:1")"), EndsWith(R"({"bulk":"x"})"));
  EXPECT_THAT(cluster.redis()->run("DEL shop:1"), StartsWith("-NOPERM"));
  EXPECT_EQ(cluster.redis()->run("EXISTS shop:1"), ":1");

  const auto increment = [&](const std::string& user) {
    return call_kv(cluster, cluster.bearer(user) + "Idempotency-Key: same\r\n",
                   R"("INCR","cart:")");
  };
  const auto first = increment("writer");
  const auto body = first.substr(first.find('{'));
  EXPECT_THAT(increment("shop"), AllOf(StartsWith("200"), Not(EndsWith(body))));
  EXPECT_THAT(increment("writer"), EndsWith(body));
}

// redis/redis#15673: the rights to keys were not checked again at EXEC.
TEST(Users, LoseRightsAndConnectionsWhenTheUsersChange) {
  const secure_cluster cluster{{"a"}};
  const auto shop = cluster.redis("shop"), reader = cluster.redis("reader");
  const auto old_writer = cluster.redis("writer");
  EXPECT_EQ(shop->run("MULTI"), "+OK");
  EXPECT_EQ(shop->run("SET shop:1 x"), "+QUEUED");
  EXPECT_EQ(shop->run("SET cart:1 x"), "+QUEUED");
  cluster.users("set shop --role write --prefix shop:");
  const auto new_secret = cluster.users("rotate writer");
  cluster.users("remove reader");
  EXPECT_EQ(reader->read_to_end(), "") << "an idle connection of a removed user is closed";
  EXPECT_THAT(shop->run("EXEC"), StartsWith("-NOPERM"));
  EXPECT_EQ(old_writer->run("EXISTS shop:1 cart:1"), ":0");

  const auto new_writer = cluster.redis();
  EXPECT_EQ(new_writer->run("AUTH writer " + new_secret), "+OK");
  cluster.users("retire writer");
  EXPECT_EQ(old_writer->read_to_end(), "");
  EXPECT_THAT(cluster.https("GET /", cluster.bearer("writer")), StartsWith("401"));

  EXPECT_EQ(new_writer->run("SET k 1"), "+OK");
  EXPECT_THAT(cluster.operate("users remove admin").output,
              HasSubstr("last user with the role operate"));
  EXPECT_THAT(cluster.https("GET /api/v1/view", cluster.bearer("shop")), Not(HasSubstr("sha256")));
  EXPECT_THAT(cluster.https("GET /api/v1/view", cluster.bearer("admin")),
              AllOf(StartsWith("200"), Not(HasSubstr("sha256"))));
}

TEST(Users, LoseTheirCertificatesForGood) {
  const secure_cluster cluster{{"a"}};
  const auto get_with = [&](const tls_credentials_ptr& certificate) {
    return tls_client(cluster.redis_port("a"), certificate).run("EXISTS k");
  };
  const auto old = credentials_in(cluster.authority.issue_user("reader"));
  EXPECT_EQ(get_with(old), ":0");
  cluster.users("remove reader");
  cluster.users("add reader --role operate");
  EXPECT_THAT(get_with(old), StartsWith("-NOAUTH"));
  EXPECT_EQ(get_with(credentials_in(cluster.authority.issue_user("reader"))), ":0");
}

TEST(Users, AreAddedByConcurrentCommands) {
  const secure_cluster cluster{{"a", "b", "c"}};
  const scoped_variable secret{"UNDERSTUDY_SECRET", cluster.secrets.at("admin")};
  {
    std::vector<std::jthread> commands;
    for (const std::string name : {"u1", "u2", "u3", "u4"})
      commands.emplace_back([&cluster, name] {
        const auto added = cluster.command("a", "users add " + name + " --role read");
        EXPECT_EQ(added.code, 0) << added.output;
      });
  }
  EXPECT_THAT(cluster.command("a", "users list").output,
              testing::ContainsRegex("u1 .*u2 .*u3 .*u4 "));
}

TEST(Audit, RecordsDestructiveCommandsWithTimeUserAndResultInAFile) {
  const temporary_directory directory;
  const secure_cluster cluster{{"a"}, "", "audit_file = \"" + directory / "audit" + "\"\n"};
  const auto writer = cluster.redis("writer");
  EXPECT_EQ(writer->run("FLUSHALL"), "+OK");
  EXPECT_THAT(writer->run("FLUSHDB nonsense"), StartsWith("-"));
  for (const auto* each : {"MULTI", "flushdb", "EXEC"}) writer->run(each);
  EXPECT_THAT(call_kv(cluster, cluster.bearer("writer"), R"("flushAll")"), StartsWith("200"));
  EXPECT_THAT(
      cluster.https("POST /api/v1/leaders/kv", cluster.bearer("admin"), "\naudit: user=eve"),
      StartsWith("400"));
  cluster.users("remove shop");
  std::string text;
  ASSERT_TRUE(eventually([&] {
    return (text = *load_text(directory / "audit")).ends_with("remove:shop\n");
  })) << text;
  const auto line = [](const std::string& user, const std::string& rest) {
    return "audit: time=[-0-9T:]{19}Z node=a user=" + user +
           " client=127.0.0.1:[0-9]+ result=" + rest + "\n";
  };
  EXPECT_THAT(
      text, testing::MatchesRegex(
                line("writer", "ok action=flushall") + line("writer", "failed action=flushdb") +
                line("writer", "ok action=exec flushdb") + line("writer", "ok action=kv flushall") +
                line("admin", "failed action=POST /api/v1/leaders/kv audit.u003auser=eve") +
                line("admin", "ok action=GET /api/v1/users") +
                line("admin", "ok action=POST /api/v1/users remove:shop")));
}

TEST(Audit, WarnsOfAFullDiskAndBlocksNothing) {
  const secure_cluster cluster{{"a"}, "", "audit_file = \"/dev/full\"\n"};
  EXPECT_EQ(cluster.redis("writer")->run("FLUSHALL"), "+OK");
  EXPECT_TRUE(cluster.logs("result=ok action=flushall"));
  EXPECT_THAT(cluster.output("a"), HasSubstr("audit_line_lost"));
  EXPECT_THAT(cluster.https("GET /metrics", cluster.bearer("admin")),
              HasSubstr("understudy_audit_lines_lost_total 1"));
}

TEST(Users, OperateTheClusterFromTheCommandLine) {
  const secure_cluster cluster{{"a", "b"}};
  EXPECT_EQ(std::filesystem::status(cluster.users_file()).permissions(),
            std::filesystem::perms{0600});
  for (const auto* words : {"status", "nodes list", "lead --node a"}) {
    const auto refused = cluster.command("a", words);
    EXPECT_EQ(refused.code, 1);
    EXPECT_THAT(refused.output, HasSubstr("set UNDERSTUDY_SECRET_FILE")) << words;
  }
  EXPECT_THAT(cluster.command("a", "status").output, StartsWith("access denied: "));
  {
    const scoped_variable secret{"UNDERSTUDY_SECRET", cluster.secrets.at("writer")};
    EXPECT_EQ(cluster.command("a", "status").code, 0);
    EXPECT_EQ(cluster.command("a", R"(call Command '{"arguments":["SET","k","1"]}')").code, 0);
    for (const auto* words : {"nodes remove b", "backup --to /dev/null"})
      EXPECT_THAT(cluster.command("a", words).output, HasSubstr("needs the role operate"));
    const test_authority other;
    const scoped_variable trust{"UNDERSTUDY_TLS", other.directory()};
    EXPECT_THAT(cluster.command("a", "status").output, HasSubstr("certificate for a.node.test"));
  }
  {
    const scoped_variable file{"UNDERSTUDY_SECRET_FILE", cluster.secrets.at("admin")};
    const auto refused = cluster.command("a", "status");
    EXPECT_EQ(refused.code, 2);
    EXPECT_THAT(refused.output, Not(HasSubstr(cluster.secrets.at("admin"))));
  }
  const scoped_variable certificate{"UNDERSTUDY_TLS", cluster.authority.issue_user("admin")};
  EXPECT_EQ(cluster.command("a", "nodes undrain b").code, 0);
  EXPECT_TRUE(cluster.logs("result=ok action=POST /api/v1/nodes/b/undrain"));
  EXPECT_EQ(cluster.command("a", "backup --to /dev/null").code, 0);
  EXPECT_TRUE(cluster.logs("result=ok action=backup"));
  for (const auto* words : {"set shop --role read --prefix x", "rotate shop", "retire shop"})
    cluster.users(words);
  EXPECT_TRUE(cluster.logs("retire:shop"));
  EXPECT_THAT(cluster.output("a"), testing::ContainsRegex("set:shop:read.prefix:x.*rotate:shop"));

  // The node refuses a step of an attempt that was never opened.
  capnp::MallocMessageBuilder request;
  request.initRoot<message::BackupRequest>().setStep(message::BackupRequest::Step::BEGIN);
  const auto words = capnp::messageToFlatArray(request);
  cluster.https("POST /api/v1/backup", cluster.bearer("admin"),
                {words.asChars().begin(), words.asChars().size()});
  EXPECT_TRUE(cluster.logs("result=failed action=restore"));
}

}  // namespace
}  // namespace understudy::test
