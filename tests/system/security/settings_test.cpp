// Tests the settings, users and identities that live in the cluster, with real processes.

#include "runtime/core/config/toml_file.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/secure_cluster.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <unistd.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::AllOf;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

struct SharedSettings : testing::Test {
  secure_cluster cluster{{"a", "b", "c"}};

  void TearDown() override {
    if (HasFailure())
      for (const auto& node : cluster.nodes())
        std::cerr << "--- " << node << "\n" << cluster.output(node);
  }

  std::string path(const std::string& name) const { return cluster.directory() + "/" + name; }
  void edit(const std::string& from, const std::string& to) const {
    cluster.replace_in(cluster.config_file(), from, to);
  }
  void add_to_file(const std::string& tables) const { edit("[[node]]", tables + "\n[[node]]"); }

  void stop(const std::string& node) {
    cluster.signal(node, SIGTERM);
    EXPECT_EQ(cluster.wait_for_exit(node, 30s), 0);
  }
  void wipe(const std::string& node) {
    cluster.kill_hard(node);
    std::filesystem::remove_all(path(node));
  }
  bool logs_in(const std::string& node, const std::string& user) const {
    return cluster.https("GET /metrics", cluster.bearer(user), "", node).starts_with("200");
  }
  testing::AssertionResult prints(const std::string& words, const std::string& text) const {
    std::string last;
    if (eventually([&] { return (last = cluster.operate(words).output).find(text) != last.npos; }))
      return testing::AssertionSuccess();
    return testing::AssertionFailure() << words << ": " << last;
  }
  cluster_view view_of(const std::string& node) const {
    return value_or_throw(load_view(*value_or_throw(live_disk::open_read_only(path(node)))));
  }

  /// Returns the options for `run --join` with a new token.
  std::vector<std::string> token(const std::string& options = "") {
    const auto file = path("token" + std::to_string(++token_count));
    std::ofstream{file} << cluster.last_line_of("nodes token --authority " +
                                                cluster.authority.directory() + " " + options);
    return {"--token-file", file};
  }
  std::string failed_join(const std::string& node, std::vector<std::string> options) {
    std::filesystem::remove_all(path(node));
    std::filesystem::remove(path(node + ".log"));
    options.insert(options.end(), {"--join-timeout", "0"});
    cluster.join(node, "a", std::move(options));
    EXPECT_GT(cluster.wait_for_exit(node, 30s), 0);
    return cluster.output(node);
  }

  int token_count = 0;
};

TEST_F(SharedSettings, ReachAFounderAJoinedNodeAndAChildProcessThatWereDown) {
  cluster.join("d", "a", token());
  ASSERT_TRUE(cluster.is_ready("d"));
  // The child adds 1 to each port, so the processes get a loopback address of their own.
  const auto host = "127." + std::to_string(1 + ::getpid() / 250 % 250) + "." +
                    std::to_string(::getpid() % 250) + ".9";
  auto options = token("--uses 2");
  options.insert(options.end(), {"--processes", "2", "--address", host + ":7100", "--admin",
                                 host + ":7200", "--redis", host + ":7300"});
  cluster.join("p", "a", options);
  ASSERT_TRUE(prints("status", "healthy: all 6 nodes"));

  int round = 0;
  for (const std::string down : {"c", "d", "p"}) {
    stop(down);
    const auto warning = "warning: " + (down == "p" ? "p-1" : down) + " has not confirmed";
    const auto number = std::to_string(++round);
    round == 1 ? add_to_file("[link]\nmax_inflight = 10000001")
               : edit("1000000" + std::to_string(round - 1), "1000000" + number);
    EXPECT_THAT(cluster.operate("settings apply").output,
                AllOf(HasSubstr("-> 1000000" + number + "  (needs a restart)"), HasSubstr(warning),
                      Not(HasSubstr("warning: b"))));
    cluster.users("add user" + number + " --role read");
    const auto removed = cluster.operate(
        round == 1 ? "users remove reader" : "users remove user" + std::to_string(round - 1));
    EXPECT_EQ(removed.code, 1);
    EXPECT_THAT(removed.output, HasSubstr("committed, but not confirmed by " + down));
    cluster.start(down);
    ASSERT_TRUE(prints("nodes list --json", R"("moves":[])"));
    ASSERT_TRUE(eventually(
        [&] { return view_of(down == "p" ? "p-1" : down).users == view_of("a").users; }));
  }

  const auto local = [&](const std::string& node) {
    return "127.0.0.1:" + std::to_string(cluster.admin_port(node));
  };
  const auto settings = cluster.operate("settings show").output;
  const auto users = cluster.operate("users export").output;
  EXPECT_THAT(settings, HasSubstr("max_inflight = 10000003"));
  EXPECT_THAT(users, AllOf(HasSubstr("[user.user3]"), Not(HasSubstr("[user.user2]")),
                           Not(HasSubstr("[user.reader]"))));
  for (const auto& admin : {local("c"), local("d"), host + ":7201"}) {
    EXPECT_TRUE(prints("settings show --admin " + admin, settings));
    EXPECT_TRUE(prints("users export --admin " + admin, users));
  }
  // The processes p and p-1 have started after the last change.
  EXPECT_TRUE(
      prints("status", ": a, b, c and d need a restart for the changed setting link.max_inflight"));
}

TEST_F(SharedSettings, ChangeAccessRulesAndReplicasWithoutARestart) {
  const auto anonymous = cluster.redis();
  EXPECT_THAT(anonymous->run("EXISTS k"), StartsWith("-NOAUTH"));
  edit("[cluster]\n", "[cluster]\nanonymous = \"read\"\n");
  edit("[service.kv]\n", "[service.kv]\nreplicas = 1\n");
  EXPECT_THAT(cluster.operate("settings apply --dry-run").output,
              HasSubstr("cluster.anonymous: (not set) -> \"read\"\n"));
  EXPECT_THAT(cluster.https("GET /metrics", "", "", "c"), StartsWith("401"));
  EXPECT_EQ(cluster.operate("settings apply").code, 0);
  EXPECT_THAT(cluster.https("GET /metrics", "", "", "c"), StartsWith("200"));
  EXPECT_EQ(cluster.redis()->run("EXISTS k"), ":0");
  EXPECT_TRUE(eventually([&] { return view_of("c").replicas_of("kv", 0).size() == 1; }));
  EXPECT_TRUE(prints("status", "healthy"));

  edit("replicas = 1\n", "replicas = 1\npartitions = 2\n");
  const auto refused = cluster.operate("settings apply");
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.output, HasSubstr("partitions = 1, which cannot change"));
}

TEST_F(SharedSettings, FollowAChangedFileWithApplySettings) {
  const auto restart = [this](const std::string& node) {
    stop(node);
    cluster.start(node);
  };
  cluster.add_run_option("--apply-settings");
  add_to_file("[link]\nmax_inflight = 10000001");
  restart("c");
  EXPECT_TRUE(cluster.logs("result=ok action=apply-settings link.max_inflight", "c"));
  EXPECT_THAT(cluster.output("c"), testing::Not(HasSubstr("starts again")));
  EXPECT_TRUE(prints("status", ": a and b need a restart"));
  EXPECT_THAT(cluster.output("c"), testing::Not(HasSubstr("differs in link.max_inflight")));

  // Neither a mistake that only the program finds nor an unset variable ends the node.
  for (const std::string mistake : {"[kv]\nmisspelled = 1", "[tracing]\nendpoint = '${UNSET}'"}) {
    edit("[link]", mistake + "\n[link]");
    restart("c");
    EXPECT_TRUE(eventually([&] {
      const auto response = cluster.https("GET /readyz", cluster.bearer("reader"), "", "c");
      return response.starts_with("503") &&
             response.find("its new settings to the cluster: ") != response.npos &&
             response.find(cluster.config_file()) != response.npos;
    }));
    edit(mistake, "");
    EXPECT_TRUE(prints("status --json", "services_not_added"));
  }
  restart("c");
  EXPECT_TRUE(cluster.is_ready("c"));
}

TEST_F(SharedSettings, OverruleTheOldFileOfANodeWithAnEmptyDisk) {
  ASSERT_EQ(cluster.redis("writer")->run("SET k 1"), "+OK");
  cluster.users("remove reader");
  edit("[service.kv]\n", "[service.kv]\npartitions = 4\n");
  wipe("c");
  cluster.start("c");
  EXPECT_TRUE(cluster.logs("differs in service.kv.partitions; \"kv\" has replication = ", "c"));
  EXPECT_THAT(cluster.output("c"), Not(HasSubstr("settings apply"))) << "which would refuse";
  ASSERT_TRUE(cluster.is_ready("c"));
  EXPECT_FALSE(logs_in("c", "reader"));
  EXPECT_THAT(cluster.output("c"), Not(HasSubstr("starts again")));

  // This time, no other node can tell c the settings before c starts.
  ASSERT_TRUE(prints("status", "healthy"));
  for (const auto* node : {"a", "b"}) stop(node);
  wipe("c");
  std::filesystem::remove(path("c.log"));
  cluster.start("c");
  ASSERT_TRUE(cluster.logs("c is up", "c"));
  // The old file grants rights only while c waits, and has no data.
  EXPECT_THAT(cluster.https("GET /metrics", cluster.bearer("reader"), "", "c"), StartsWith("200"));
  std::filesystem::remove(cluster.users_file());
  for (const auto* node : {"a", "b"}) cluster.start(node);
  EXPECT_TRUE(cluster.logs("c starts again with the cluster's settings", "c"));
  EXPECT_TRUE(prints("status", "healthy"));
  EXPECT_TRUE(prints(R"(call --node c Command '{"arguments":["GET","k"]}')", R"({"bulk":"1"})"));
  EXPECT_FALSE(logs_in("c", "reader"));
}

TEST_F(SharedSettings, AreRepairedOfflineWithoutCredentialsOrAMajority) {
  EXPECT_THAT(cluster.command("a", "users list --data " + path("a")).output,
              HasSubstr("stopped node"));
  for (const auto* node : {"a", "b", "c"}) stop(node);
  cluster.secrets["rescue"] = cluster.users("add rescue --role operate --data " + path("a"));
  add_to_file("[moves]\nrebuild_after_seconds = 77");
  ASSERT_EQ(cluster.command("a", "settings apply --data " + path("a")).code, 0);
  std::filesystem::copy(path("a/repair"), path("repair"));
  cluster.start("a");
  EXPECT_TRUE(eventually([&] { return logs_in("a", "rescue"); }));
  cluster.start("b");
  EXPECT_TRUE(eventually([&] { return logs_in("b", "rescue"); }));
  EXPECT_TRUE(cluster.logs("has passed its offline repair"));
  for (const std::string result : {"unknown", "ok"})
    for (const auto* change : {"add:rescue:operate", "moves.rebuild_after_seconds:77"})
      EXPECT_THAT(cluster.output("a"), HasSubstr("result=" + result + " action=repair " + change));
  EXPECT_EQ(view_of("a").rebuild_after_ms, 77'000u);

  // A file that returns, as from a backup of the machine, undoes nothing.
  EXPECT_THAT(cluster.operate("users remove rescue").output, HasSubstr("not confirmed by c"));
  stop("a");
  std::filesystem::copy(path("repair"), path("a/repair"),
                        std::filesystem::copy_options::overwrite_existing);
  cluster.start("a");
  EXPECT_TRUE(cluster.logs("has dropped its offline repair"));
  EXPECT_FALSE(logs_in("a", "rescue"));
}

TEST_F(SharedSettings, EndARefusedRepairButKeepItsUsers) {
  stop("a");
  cluster.secrets["rescue"] = cluster.users("add rescue --role operate --data " + path("a"));
  edit("users = ", "# users = ");
  EXPECT_THAT(cluster.command("a", "settings apply --data " + path("a")).output,
              HasSubstr("everybody could operate"));
  edit("# users = ", "anonymous = \"read\"\nusers = ");
  edit("[service.kv]\n", "[service.kv]\nreplicas = 3\n");
  ASSERT_EQ(cluster.command("a", "settings apply --data " + path("a")).code, 0);
  // The stopped node does not know that only two nodes remain for the three replicas.
  ASSERT_TRUE(prints("nodes drain c --no-wait", "c is draining"));
  cluster.start("a");
  ASSERT_TRUE(cluster.logs("result=failed action=repair cluster.anonymous"));
  EXPECT_TRUE(eventually([&] { return cluster.https("GET /metrics").starts_with("401"); }));
  for (const auto* node : {"a", "b"})
    EXPECT_TRUE(eventually([&] { return logs_in(node, "rescue"); }));
}

using Revocation = SharedSettings;

TEST_F(Revocation, RefusesTheKeyOfARemovedNodeUntilItHasAnotherKey) {
  const auto files = cluster.authority.issue_node("d");
  cluster.join("d", "a", {"--tls", files});
  ASSERT_TRUE(cluster.is_ready("d"));
  ASSERT_TRUE(eventually([&] { return !view_of("a").find(node_id_of("c"))->file_keys.empty(); }));
  for (const std::string node : {"c", "d"}) {
    cluster.last_line_of("nodes remove " + node);
    EXPECT_EQ(cluster.wait_for_exit(node, 30s), 1);
    EXPECT_THAT(failed_join(node, {"--tls", cluster.authority.directory() + "/" + node}),
                HasSubstr("was revoked"));
  }
  cluster.join("d", "a", {"--tls", cluster.authority.issue_node("d")});
  EXPECT_TRUE(cluster.logs("d is up", "d") && cluster.is_ready("d"));
}

TEST_F(Revocation, CutsOffAStolenNodeThatCannotBeRemovedYet) {
  ASSERT_TRUE(eventually([&] { return !view_of("a").find(node_id_of("c"))->file_keys.empty(); }));
  cluster.last_line_of("nodes revoke c");
  EXPECT_TRUE(cluster.logs("has a key that was revoked"));
  // The file still lists c, which must not receive the operator's secret.
  EXPECT_THAT(
      cluster.operate("users list --admin 127.0.0.1:" + std::to_string(cluster.admin_port("c")))
          .output,
      HasSubstr("reports as revoked"));
  {
    const scoped_variable certificate{"UNDERSTUDY_TLS", cluster.authority.issue_user("admin")};
    const auto admin = "127.0.0.1:" + std::to_string(cluster.admin_port("c"));
    EXPECT_THAT(cluster.command("a", "users list --admin " + admin).output,
                HasSubstr("reports as revoked"));
  }
  auto options = token();
  options.insert(options.end(), {"--join", "127.0.0.1:" + std::to_string(cluster.link_port("c"))});
  EXPECT_THAT(failed_join("d", options), HasSubstr("the peer's key was revoked"));
  EXPECT_THAT(cluster.operate("nodes token --revoke-all").output, HasSubstr("not confirmed by c"));
  wipe("c");
  cluster.authority.issue_node("c");
  cluster.start("c");
  EXPECT_TRUE(prints("status", "healthy: all 3 nodes"));
}

TEST_F(Revocation, FailsWhileANodeStillGrantsTheFormerRights) {
  cluster.join("d", "a", token());
  ASSERT_TRUE(prints("status", "healthy: all 4 nodes"));
  stop("c");
  edit("[cluster]\n", "[cluster]\nhttp_hosts = [\"kv.example\"]\n");
  for (const auto* words :
       {"settings apply", "settings apply", "nodes token --revoke-all", "nodes revoke d"}) {
    const auto ran = cluster.operate(words);
    EXPECT_EQ(ran.code, 1) << words;
    EXPECT_THAT(ran.output, HasSubstr("committed, but not confirmed by c"));
  }
}

TEST_F(Revocation, CoversACertificateThatWasRenewedWhileTheNodeWasDown) {
  stop("c");
  const auto files = cluster.authority.issue_node("c");
  cluster.last_line_of("nodes revoke c");
  cluster.start("c");
  ASSERT_TRUE(cluster.logs("has a key that was revoked"));
  cluster.kill_hard("c");
  cluster.authority.issue_node("c");
  cluster.last_line_of("nodes remove c");
  EXPECT_THAT(failed_join("c", {"--tls", files}), HasSubstr("was revoked"));
}

TEST_F(Revocation, CoversTheKeyFromATokenAndNamesTheNodesThatAreBehind) {
  cluster.join("d", "a", token());
  ASSERT_TRUE(cluster.is_ready("d"));
  ASSERT_TRUE(prints("status", "healthy: all 4 nodes"));
  const auto key = view_of("d").find(node_id_of("d"))->key_hash;
  stop("c");
  const auto removal = cluster.operate("nodes remove d --no-wait");
  EXPECT_EQ(removal.code, 1);
  EXPECT_THAT(removal.output, HasSubstr("not confirmed by c"));
  cluster.start("c");
  ASSERT_TRUE(eventually([&] { return view_of("a").find(node_id_of("d")) == nullptr; }));
  EXPECT_THAT(view_of("a").revoked_keys, testing::Contains(key));
}

// k3s-io/k3s#6663
TEST_F(Revocation, EndsTokensByUseByCommandAndWithTheirCreator) {
  const auto used = token();
  cluster.join("d", "a", used);
  ASSERT_TRUE(cluster.is_ready("d"));
  for (const auto* node : {"e", "f"}) EXPECT_THAT(failed_join(node, used), HasSubstr("used up"));
  EXPECT_THAT(cluster.output("a"), AllOf(HasSubstr("result=failed action=join e token:"),
                                         Not(HasSubstr("action=join f"))));
  EXPECT_THAT(cluster.output("a"),
              testing::ContainsRegex("user=admin client=[^ ]+ result=ok action=join d token:"));

  const auto leaked = token("--uses 5");
  const auto row = cluster.last_line_of("nodes token --list");
  EXPECT_THAT(row, testing::ContainsRegex("^[0-9a-f]{12}  admin +[-0-9T:]+Z  5 "));
  cluster.last_line_of("nodes token --revoke " + row.substr(0, 12));
  EXPECT_THAT(failed_join("e", leaked), HasSubstr("was revoked"));
  const auto other = token();
  cluster.last_line_of("nodes token --revoke-all");
  EXPECT_THAT(failed_join("e", other), HasSubstr("was revoked"));

  const auto orphaned = token();
  const auto successor = cluster.users("add successor --role operate");
  cluster.users("remove admin");
  cluster.secrets["admin"] = successor;
  EXPECT_THAT(failed_join("e", orphaned), HasSubstr("was revoked"));
  EXPECT_THAT(cluster.last_line_of("nodes token --list"), StartsWith("ID "));
}

TEST_F(Revocation, LeavesNothingToTheThiefOfTheClustersAuthority) {
  (void)token();
  const auto root_key = *load_text(cluster.authority.directory() + "/ca.key");
  for (const auto& file : std::filesystem::recursive_directory_iterator{path("a/_metadata")})
    if (file.is_regular_file()) {
      EXPECT_THAT(value_or_throw(load_text(file.path())), Not(HasSubstr(root_key.substr(95, 20))));
    }

  // The thief omits the marker that the cluster puts into its certificates.
  const auto stolen =
      value_or_throw(create_cluster_authority(cluster.authority.directory(), valid_for_days(1)));
  const auto forge = [&](const std::string& name) {
    const auto key = value_or_throw(generate_private_key());
    const auto signed_text =
        sign_request(stolen, *make_signing_request({"key", key}),
                     {certificate_kind::node, {name, "127.0.0.1"}, valid_for_days(1)});
    value_or_throw(install_certificate(path(name), *signed_text, key));
    return path(name);
  };
  EXPECT_THAT(cluster.https("GET /metrics", "", "", "a", credentials_in(forge("admin.user.test"))),
              StartsWith("401"));
  EXPECT_THAT(failed_join("x", {"--tls", forge("x.node.test")}), HasSubstr("admits no new node"));
  cluster.kill_hard("c");
  edit(cluster.authority.directory() + "/c", forge("c.node.test"));
  cluster.start("c");
  EXPECT_TRUE(cluster.logs("is not the key with which that name has joined"));
  EXPECT_THAT(
      cluster.operate("users list --admin 127.0.0.1:" + std::to_string(cluster.admin_port("c")))
          .output,
      HasSubstr("the server's key has not joined the cluster"));
}

// The authority expires while the nodes run.
TEST(Authority, IsRotatedAfterItHasExpired) {
  const temporary_directory old_root, own;
  const auto now = std::time(nullptr);
  ASSERT_TRUE(create_authority(old_root.path(), {now - 100, now + 3}));
  const certificate_request request{certificate_kind::node, {"a.node.test"}, valid_for_days(1)};
  ASSERT_TRUE(issue_certificate(old_root.path(), request, own.path()));
  const auto store = certificate_store::open(own.path(), "a.node.test");
  if (!store) GTEST_SKIP() << "the machine was too slow for the lifetime";
  ASSERT_TRUE(eventually([&] { return std::time(nullptr) > now + 3; }));

  const test_authority next;
  std::ofstream{own / "ca.crt", std::ios::app} << *load_text(next.ca_file());
  EXPECT_TRUE((*store)->reload()) << "the first of three steps";
  const test_authority last;
  ASSERT_TRUE(issue_certificate(last.directory(), request, own.path()));
  EXPECT_TRUE((*store)->reload()) << "all steps at once";
  EXPECT_GT((*store)->current()->validity().not_after, now + 3600);
  ASSERT_TRUE(issue_certificate(old_root.path(), request, own.path()));
  EXPECT_FALSE((*store)->reload()) << "an expired chain must not replace a valid one";
}

TEST_F(Revocation, RotatesTheAuthorityOfANodeThatHasJoinedWithAToken) {
  cluster.join("d", "a", token());
  ASSERT_TRUE(cluster.is_ready("d"));
  const test_authority next;
  const auto old_root = *load_text(cluster.authority.ca_file());
  const auto new_root = *load_text(next.ca_file());
  const auto has_loaded = [&](const std::string& node, const std::function<void()>& change) {
    const auto before = cluster.output(node).size();
    change();
    return eventually([&] {
      return cluster.output(node).find("has loaded new certificate files", before) !=
             std::string::npos;
    });
  };
  for (const auto& directory : {cluster.authority.directory(), next.directory()})
    std::ofstream{directory + "/ca.crt"} << old_root << new_root;
  for (const std::string node : {"a", "b", "c"})
    ASSERT_TRUE(has_loaded(node, [&] {
      std::ofstream{cluster.authority.directory() + "/" + node + "/ca.crt"} << old_root << new_root;
    }));
  (void)token();
  ASSERT_TRUE(eventually([&] { return *load_text(path("d/tls/ca.crt")) == old_root + new_root; }));
  cluster.last_line_of("nodes token --authority " + next.directory());
  cluster.anonymous = value_or_throw(tls_credentials::for_client({{"ca.crt", new_root}}));
  EXPECT_TRUE(eventually([&] { return logs_in("d", "reader"); }));
}

TEST(Authority, SignsOnlyWhatItsNameConstraintsPermit) {
  const temporary_directory root;
  EXPECT_FALSE(create_authority(root.path(), valid_for_days(1), {"10.0.0.0/33"}));
  ASSERT_TRUE(create_authority(root.path(), valid_for_days(1),
                               {"node.test", "shop.example", "10.0.0.0/9"}));
  const auto intermediate =
      value_or_throw(create_cluster_authority(root.path(), valid_for_days(1)));
  const auto key = value_or_throw(generate_private_key());
  const auto sign = [&](const std::string& host) {
    return sign_request(intermediate, *make_signing_request({"key", key}),
                        {certificate_kind::node,
                         {"a.node.test", pinned_key_marker, "localhost", "::1", host},
                         valid_for_days(1)});
  };
  for (const auto* host : {"login.example.com", "10.128.0.1"}) EXPECT_FALSE(sign(host)) << host;
  for (const auto* host : {"kv.shop.example", "10.127.0.1"}) {
    ASSERT_TRUE(install_certificate(root / "a", value_or_throw(sign(host)), key));
    EXPECT_TRUE(certificate_store::open(root / "a", "a.node.test")) << host;
  }
}

TEST(Authority, RejectsANetworkWithoutAValidPrefixLength) {
  const temporary_directory root;
  for (const std::string network :
       {"10.0.0.0/", "10.0.0.0/99999999999", "10.0.0.0/8x", "fd00::/"}) {
    const auto created = create_authority(root.path(), valid_for_days(1), {network});
    ASSERT_FALSE(created) << network;
    EXPECT_EQ(created.error().text,
              '"' + network + "\" is not a DNS name or a network such as 10.0.0.0/8");
  }
}

// NATS advisory 2026-16
TEST(ClusterWithoutTls, GetsUsersWhileItRunsAndThenAdmitsNoNode) {
  if (tls_from_environment()) GTEST_SKIP();
  process_cluster cluster{{"a", "b"}};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  redis_client early{cluster.redis_port("b"), 20'000};
  ASSERT_EQ(early.run({"SET", "k", "1"}).text, "OK");
  secure_cluster::replace_in(cluster.config_file(), "[cluster]\n",
                             "[cluster]\nusers = \"none.toml\"\n");
  EXPECT_TRUE(eventually([&] {
    return cluster.command("a", "settings apply").output.find("first run `users add") !=
           std::string::npos;
  }));
  ASSERT_EQ(cluster.command("a", "users add ann --role operate").code, 0);
  ASSERT_EQ(cluster.command("a", "settings apply").code, 0);
  EXPECT_THAT(early.run({"GET", "k"}).text, StartsWith("NOAUTH"));
  cluster.join("d", "a", {"--join-timeout", "0"});
  EXPECT_EQ(cluster.wait_for_exit("d", 30s), 2);
  EXPECT_THAT(cluster.output("d"), HasSubstr("a cluster with users admits no node without TLS"));
}

}  // namespace
}  // namespace understudy::test
