// Tests `run --join`, changed addresses and join tokens with real kv processes.
#include "runtime/core/config/toml_file.hpp"
#include "runtime/live/net/tls/certificate_authority.hpp"
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/skewed_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <memory>

namespace understudy::test {
namespace {

using testing::HasSubstr;
using arguments = std::vector<std::string>;

struct Join : testing::Test {
  std::unique_ptr<process_cluster> cluster;
  bool uses_tls = false;

  void SetUp() override {
    if (tls_from_environment()) GTEST_SKIP() << "these tests choose TLS by themselves";
  }

  void TearDown() override {
    if (cluster && HasFailure())
      for (const auto& node : cluster->nodes())
        std::cerr << "--- " << node << "\n" << cluster->output(node);
  }

  void found(arguments nodes) {
    cluster = std::make_unique<process_cluster>(std::move(nodes), "", "", "lan");
    if (uses_tls) cluster->enable_tls();
    cluster->start_all();
    // Only the metadata group can name a directory, and the view then stays as it is.
    for (const auto& observer : cluster->nodes())
      for (const auto& node : cluster->nodes())
        ASSERT_TRUE(eventually([&] { return entry_of(node, observer).directory_id != 0; }));
  }

  std::string path(const std::string& name) const { return cluster->directory() + "/" + name; }

  cluster_view view_of(const std::string& node) const {
    const auto storage = live_disk::open_read_only(path(node));
    const auto view = storage ? load_view(**storage) : storage.error();
    return view ? *view : cluster_view{.version = 0};
  }

  /// Returns the entry of `node` in the stored view of `observer`, or an entry without a name.
  peer entry_of(const std::string& node, const std::string& observer = "a") const {
    const auto view = view_of(observer);
    return view.find(node_id_of(node)) ? *view.find(node_id_of(node)) : peer{};
  }

  bool logs(const std::string& node, const std::string& text) const {
    return eventually([&] { return cluster->output(node).find(text) != std::string::npos; });
  }

  bool is_linked(const std::string& node, const std::string& other) const {
    return eventually([&] {
      return cluster->http_get(node, "/metrics")
                 .find("understudy_link_up{peer=\"" + other + "\"} 1") != std::string::npos;
    });
  }

  bool replies(const std::string& node, const arguments& command, const std::string& text) const {
    return eventually([&] {
      return redis_client{cluster->redis_port(node), 3000, uses_tls}.run(command).text == text;
    });
  }

  void join(const std::string& node, const std::string& seed, arguments options = {}) {
    std::filesystem::remove(path(node + ".log"));
    cluster->join(node, seed, std::move(options));
    ASSERT_TRUE(logs(node, " is up")) << cluster->output(node);
    ASSERT_TRUE(is_linked(node, seed));
  }

  /// Runs a join that must fail, and returns its output.
  std::string failed_join(const std::string& node, const std::string& seed, arguments options) {
    std::filesystem::remove(path(node + ".log"));
    options.insert(options.end(), {"--join-timeout", "0"});
    cluster->join(node, seed, std::move(options));
    EXPECT_GT(cluster->wait_for_exit(node, std::chrono::seconds{30}), 0);
    const auto output = cluster->output(node);
    EXPECT_EQ(std::ranges::count(output, '\n'), 1) << output;
    return output;
  }

  void wipe(const std::string& node) {
    cluster->kill_hard(node);
    std::filesystem::remove_all(path(node));
  }

  void remove(const std::string& node) {
    const auto removal = cluster->command("a", "nodes remove " + node);
    ASSERT_EQ(removal.code, 0) << removal.output;
  }
};

TEST_F(Join, NeedsNoFileAndRestartsWithoutTheSeed) {
  found({"a", "b", "c"});
  ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
  join("d", "a", {"--zone", "east", "--weight", "2"});
  EXPECT_TRUE(is_linked("c", "d"));
  EXPECT_EQ(entry_of("d", "d").zone, "east");
  EXPECT_EQ(entry_of("d", "d").weight, 2u);
  EXPECT_TRUE(replies("d", {"GET", "key"}, "value"));
  cluster->kill_hard("d");
  cluster->kill_hard("a");
  cluster->start("d");
  EXPECT_TRUE(is_linked("d", "b"));
}

TEST_F(Join, TakesLocalSettingsFromAFile) {
  found({"a", "b"});
  std::ofstream{path("local.toml")} << "[[node]]\nname = \"${NAME}\"\nzone = \"${ZONE}\"\n";
  cluster->set_environment("d", {{"NAME", "d"}, {"ZONE", "west"}});
  join("d", "b", {"--config", path("local.toml")});
  EXPECT_EQ(entry_of("d", "d").zone, "west");
}

TEST_F(Join, ExplainsBadInputAndChangesNothing) {
  found({"a", "b"});
  const auto before = view_of("a").nodes;
  EXPECT_THAT(failed_join("d", "a", {"--cluster", "other"}),
              HasSubstr("this is cluster test, not other"));
  EXPECT_THAT(failed_join("d", "a", {"--node", "b", "--replace"}),
              HasSubstr("the name b belongs to a running node"));
  const auto port = std::to_string(cluster->link_port("d"));
  EXPECT_THAT(
      failed_join("d", "a", {"--address", "127.0.0.2:" + port, "--listen", "127.0.0.1:" + port}),
      HasSubstr("cannot reach the new node"));
  EXPECT_THAT(failed_join("d", "a", {"--address", "192.0.2.1:7101"}),
              HasSubstr("--address: 192.0.2.1:7101 is not a loopback address"));
  EXPECT_THAT(failed_join("d", "a", {"--weight", "0"}), HasSubstr("--weight: must be from 1"));
  EXPECT_THAT(
      failed_join("d", "a", {"--admin", "127.0.0.1:" + std::to_string(cluster->admin_port("a"))}),
      HasSubstr("is in use"));
  EXPECT_THAT(failed_join("d", "d", {}), HasSubstr("Connection refused"));
  EXPECT_EQ(view_of("a").nodes, before);
  join("d", "a");
}

TEST_F(Join, IsRejectedWithoutAMetadataMajority) {
  found({"a", "b", "c"});
  cluster->kill_hard("b");
  cluster->kill_hard("c");
  EXPECT_THAT(failed_join("d", "a", {}), HasSubstr("has not replied in time"));
  EXPECT_EQ(view_of("a").nodes.size(), 3u);
}

// See dotnet/orleans#4734. The dead node returns with a view that lacks the new node.
TEST_F(Join, WorksWhileAThirdOfTheNodesIsDead) {
  found({"a", "b", "c"});
  cluster->kill_hard("c");
  join("d", "a");
  cluster->kill_hard("a");
  cluster->kill_hard("b");
  cluster->start("c");
  EXPECT_TRUE(eventually([&] { return entry_of("d", "c").name == "d"; }));
}

TEST_F(Join, TakesTheNameOfALostNodeOnlyWithReplace) {
  found({"a", "b", "c"});
  ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
  const auto previous = entry_of("c").address;
  wipe("c");
  cluster->change_address("c");
  EXPECT_TRUE(eventually([&] {
    return failed_join("c", "a", {}).find("lost its data, join with --replace") !=
           std::string::npos;
  }));
  join("c", "a", {"--replace"});
  EXPECT_NE(entry_of("c", "c").address, previous);
  EXPECT_TRUE(replies("c", {"GET", "key"}, "value"));
}

// See redpanda-data/redpanda#333.
TEST_F(Join, KeepsAWipedFirstNodeFromFoundingASecondCluster) {
  found({"a"});
  ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
  join("b", "a");
  join("c", "a");
  ASSERT_TRUE(eventually([&] {
    const auto view = view_of("b");
    return std::ranges::all_of(view.placements, [](const auto& each) {
      const auto& only = each.second.partitions.front();
      return only.replicas.size() == 3 && !only.is_moving();
    });
  }));
  wipe("a");
  cluster->start("a");
  EXPECT_TRUE(is_linked("a", "b"));
  EXPECT_TRUE(replies("a", {"GET", "key"}, "value"));
}

TEST_F(Join, ANodeThatHasMovedRejoinsAlsoThePeersThatItsFileOmits) {
  for (const auto& founders : {arguments{"a"}, arguments{"a", "b"}}) {
    found(founders);
    ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
    join("d", "a");
    for (const auto* node : {"d", "a"}) {
      cluster->kill_hard(node);
      cluster->change_address(node);
      cluster->start(node);
      EXPECT_TRUE(is_linked("a", "d")) << node;
      EXPECT_TRUE(replies(node, {"GET", "key"}, "value"));
      ASSERT_TRUE(eventually([&] {
        return entry_of(node).address == "127.0.0.1:" + std::to_string(cluster->link_port(node));
      }));
    }
  }
}

// See hashicorp/consul#1580.
TEST_F(Join, FindsAllNodesAtNewAddressesThroughOneSeed) {
  found({"a", "b", "c"});
  ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
  join("d", "a");
  ASSERT_TRUE(is_linked("b", "d") && is_linked("c", "d"));
  for (const auto& node : cluster->nodes()) cluster->kill_hard(node);
  for (const auto& node : cluster->nodes()) cluster->change_address(node);
  for (const auto* node : {"a", "b", "c", "d"}) cluster->join(node, "d");
  EXPECT_TRUE(is_linked("a", "b") && is_linked("b", "c"));
  EXPECT_TRUE(replies("b", {"GET", "key"}, "value"));
  for (const auto& node : cluster->nodes())
    EXPECT_TRUE(eventually([&] {
      return entry_of(node).address == "127.0.0.1:" + std::to_string(cluster->link_port(node));
    })) << node;
}

TEST_F(Join, TellsANodeThatHasMissedItsRemoval) {
  found({"a", "b", "c"});
  join("d", "a");
  cluster->kill_hard("d");
  remove("d");
  cluster->start("d");
  EXPECT_EQ(cluster->wait_for_exit("d", std::chrono::seconds{30}), 1);
  EXPECT_THAT(cluster->output("d"), HasSubstr("d was removed from the cluster"));
  EXPECT_THAT(failed_join("d", "a", {}), HasSubstr("d was removed from the cluster"));
  EXPECT_THAT(cluster->http_get("a", "/metrics"), Not(HasSubstr("link_up{peer=\"d\"}")));
  std::filesystem::remove_all(path("d"));
  join("d", "a");
}

struct TokenJoin : Join {
  TokenJoin() { uses_tls = true; }

  /// Creates a token, and returns the options that pass the token to a new node.
  arguments token(const std::string& options = "") {
    const auto created =
        cluster->command("a", "nodes token --authority " + path("certs") + " " + options);
    EXPECT_EQ(created.code, 0) << created.output;
    const auto& lines = created.output;
    return write_token(lines.substr(lines.rfind('\n', lines.size() - 2) + 1));
  }

  arguments write_token(const std::string& text) {
    last_token = text;
    const auto file = path("token" + std::to_string(++token_count));
    std::ofstream{file} << text;
    return {"--token-file", file};
  }

  /// Gives `node` a certificate of the cluster's authority for the key that the node already has.
  void reissue(const std::string& node, const validity_period& validity) {
    const auto directory = path(node + "/tls");
    const auto issued =
        sign_request(*create_cluster_authority(path("certs"), valid_for_days(1)),
                     *make_signing_request(*read_pem_file(directory + "/tls.key")),
                     {certificate_kind::node, {node + ".node.test", pinned_key_marker}, validity});
    ASSERT_TRUE(install_renewed_certificate(directory, *issued));
  }

  std::string last_token;
  int token_count = 0;
};

TEST_F(TokenJoin, NeedsOnlyTheToken) {
  found({"a", "b", "c"});
  ASSERT_TRUE(replies("a", {"SET", "key", "value"}, "OK"));
  join("d", "b", token("--uses 2"));
  cluster->set_environment("e", {{"UNDERSTUDY_JOIN_TOKEN", last_token}});
  join("e", "d");
  EXPECT_EQ(entry_of("e", "e").key_hash.size(), 64u);
  EXPECT_TRUE(replies("e", {"GET", "key"}, "value"));
  cluster->kill_hard("d");
  join("d", "b");  // A restart needs no token.
  for (const auto* node : {"a", "b", "d"}) {
    EXPECT_THAT(cluster->output(node), Not(HasSubstr("PRIVATE")));
    EXPECT_THAT(cluster->output(node), Not(HasSubstr(last_token.substr(last_token.size() - 20))));
  }
  using std::filesystem::perms;
  for (const auto& file : std::filesystem::recursive_directory_iterator{path("a")})
    if (file.is_regular_file()) {
      EXPECT_EQ(file.status().permissions() & (perms::group_all | perms::others_all), perms::none)
          << file;
    }
}

TEST_F(TokenJoin, ExplainsMissingWrongAndExpiredTokens) {
  found({"a", "b"});
  const auto expiring = token("--valid-seconds 1");
  const auto valid = last_token;
  const auto changed_at = [&](std::size_t position) {
    auto text = valid;
    text[position] = text[position] == '0' ? '1' : '0';
    return write_token(text);
  };
  EXPECT_THAT(failed_join("d", "a", {}), HasSubstr("the cluster uses TLS"));
  EXPECT_THAT(failed_join("d", "a", write_token("secret")), HasSubstr("malformed"));
  EXPECT_THAT(failed_join("d", "a", changed_at(10)), HasSubstr("not a node of the cluster"));
  EXPECT_THAT(failed_join("d", "a", changed_at(100)), HasSubstr("does not know this join token"));
  ASSERT_TRUE(eventually([&] {
    const auto tokens = view_of("a").tokens;
    return !tokens.empty() && std::time(nullptr) > tokens.front().expires_at_ms / 1000 + 1;
  }));
  EXPECT_THAT(failed_join("d", "a", expiring), HasSubstr("has expired"));
  ASSERT_TRUE(create_authority(path("other"), valid_for_days(1)));
  EXPECT_THAT(cluster->command("a", "nodes token --authority " + path("other")).output,
              HasSubstr("does not trust this authority"));
  EXPECT_EQ(view_of("a").nodes.size(), 2u);
}

// See hashicorp/consul#927.
TEST_F(TokenJoin, IsUnnecessaryWithACertificateForTheNodesName) {
  found({"a", "b"});
  ASSERT_TRUE(issue_certificate(
      path("certs"), {certificate_kind::node, {"d.node.test", "127.0.0.1"}, valid_for_days(1)},
      path("certs/d")));
  ASSERT_EQ(cluster->command("a", "certs user d2 --dir " + path("certs")).code, 0);
  for (const auto* other : {"certs/b", "certs/d2"})
    EXPECT_THAT(failed_join("d", "a", {"--tls", path(other)}),
                HasSubstr("needs a certificate for d.node.test"));
  join("d", "a", {"--tls", path("certs/d")});
}

TEST_F(TokenJoin, ReplacesANodeAndRevokesItsKey) {
  found({"a", "b", "c"});
  const auto general = token("--uses 2");
  join("d", "a", general);
  cluster->kill_hard("d");
  std::filesystem::rename(path("d"), path("old"));
  EXPECT_TRUE(eventually([&] {
    return failed_join("d", "a", general).find("nodes token --replace d") != std::string::npos;
  }));
  join("d", "a", token("--replace d"));
  wipe("d");
  std::filesystem::rename(path("old"), path("d"));
  cluster->start("d");
  EXPECT_TRUE(logs("d", "replaced by another process"));
  EXPECT_EQ(cluster->wait_for_exit("d", std::chrono::seconds{30}), 1);
  remove("d");
  std::filesystem::rename(path("d"), path("old"));
  EXPECT_THAT(failed_join("d", "a", {"--tls", path("old/tls")}), HasSubstr("admits no new node"));
}

// See moby/moby#25112. The cluster's clock decides about the token and dates the certificate.
TEST_F(TokenJoin, WorksWithAClockThatIsADayOff) {
  found({"a", "b", "c"});
  const auto options = token("--valid-seconds 3600 --uses 2");
  const skewed_clock ahead{path("d.clock")}, behind{path("e.clock")};
  ahead.set_offset(std::chrono::hours{24});
  cluster->set_environment("d", ahead.environment());
  join("d", "a", options);
  EXPECT_TRUE(replies("d", {"SET", "key", "value"}, "OK"));

  // The certificate files of the first nodes are not valid yet on the previous day.
  behind.set_offset(std::chrono::hours{-24});
  cluster->set_environment("e", behind.environment());
  cluster->join("e", "a", options);
  EXPECT_TRUE(logs("e", "correct the clock of this machine"));
  behind.set_offset({});
  EXPECT_TRUE(replies("e", {"GET", "key"}, "value"));
}

// See k3s-io/k3s#1621.
TEST_F(TokenJoin, RenewsACertificateThatHasExpiredWhileTheNodeWasOff) {
  found({"a", "b"});
  join("d", "a", token());
  cluster->kill_hard("d");
  const auto year_ago = std::time(nullptr) - 365 * 86'400;
  reissue("d", {year_ago, year_ago + 90 * 86'400});
  cluster->start("d");
  EXPECT_TRUE(logs("d", "has loaded new certificate files"));
  EXPECT_TRUE(is_linked("d", "b"));
}

}  // namespace
}  // namespace understudy::test
