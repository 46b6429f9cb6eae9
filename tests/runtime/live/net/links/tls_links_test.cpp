// Tests links over TLS between nodes in this process: identity checks, error messages on both
// sides, floods of unfinished handshakes, and the replacement of certificates.
#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "tests/runtime/live/live_cluster.hpp"
#include "tests/runtime/live/net/links/raw_peer.hpp"
#include "tests/support/test_authority.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <ctime>
#include <fstream>

namespace understudy {
namespace {

struct TlsLinks : testing::Test {
  TlsLinks() {
    for (auto& node : cluster.nodes) node.tls = authority.issue_node(node.name);
  }
  /// Starts `name` with the certificate in `directory`. The node's own configuration expects the
  /// name in that certificate, so only the other node can object.
  test::running_node start_with(const std::string& name, const std::string& directory,
                                const std::string& certificate_name = "") {
    auto own = cluster;
    auto& node = own.nodes[name == "a" ? 0 : 1];
    node.tls = directory;
    node.certificate_name = certificate_name;
    return test::start_node(system, own, name);
  }
  /// Connects to b as node a with the certificate in `directory`, and returns b's first frame, or
  /// an empty frame if b closes the connection first.
  frame greet_b(const std::string& directory) {
    test::raw_peer socket{cluster.nodes[1].address.port};
    std::string outgoing, plaintext;
    tls_channel channel{test::credentials_in(directory), "b.node.demo", outgoing};
    std::vector<char> greeting;
    append_frame(greeting, test::make_hello({.node = "a",
                                             .expects = "b",
                                             .address = to_string(cluster.nodes[0].address)}));
    while (plaintext.empty()) {
      if (channel.state() == tls_state::open)
        channel.seal({greeting.data(), greeting.size()}, outgoing);
      socket.send(std::as_bytes(std::span{outgoing}));
      outgoing.clear();
      const auto bytes = socket.receive_bytes();
      if (bytes.empty()) return {};
      channel.receive(bytes, plaintext, outgoing);
    }
    return read_datagram(std::as_bytes(std::span{plaintext})).value_or(frame{});
  }

  test::temporary_directory home;
  test::test_authority authority{"demo"};
  live_system system;
  cluster_config cluster = test::make_cluster({"a", "b"}, home.path());
};

// The frames exceed the socket's buffer, so the writer also takes the path through CAF's buffer.
TEST_F(TlsLinks, CarryLargeFramesInOrderAndReleaseTheSendQueue) {
  cluster.link.max_inflight = 16u << 20;
  auto a = test::start_node(system, cluster, "a");
  auto b = test::start_node(system, cluster, "b");
  ASSERT_TRUE(a.log->wait_for("link_up peer=b"));
  auto events = std::make_shared<test::event_recorder>();
  auto listener = test::spawn_listener(system, b.node(), "listener", events, 50);
  for (std::uint64_t i = 1; i <= 50; ++i) {
    const auto large = make_frame<message::Hello>(
        {0, {a.node()->id, {}}, actor_key_of("listener"), {}}, [i](message::Hello::Builder body) {
          body.setIncarnation(i);
          body.initCluster(1u << 20);
        });
    while (a.node()->send(b.node()->id, large) == errc::overloaded) std::this_thread::yield();
  }
  EXPECT_TRUE(events->wait_for("received 50."));
  test::stop_actors(system, {listener});
}

// hashicorp/consul#927: any certificate of the authority could act as a server.
TEST_F(TlsLinks, AreAcceptedOnlyWithTheCertificateOfTheNamedNode) {
  auto b = test::start_node(system, cluster, "b");
  const auto other_cluster = authority.issue("other", {{}, {"a.node.shop"}, valid_for_days(1)});
  const auto wildcard = authority.issue("wildcard", {{}, {"*.node.demo"}, valid_for_days(1)});
  for (const auto& directory :
       {authority.issue_user("alice"), authority.issue_node("c"), other_cluster, wildcard}) {
    const auto reply = greet_b(directory);
    ASSERT_FALSE(reply.empty()) << directory;
    EXPECT_THAT(read_rejection(reply).value_or(link_rejection{}).reason,
                testing::HasSubstr("node 'a' needs a certificate for a.node.demo, but presented"));
    EXPECT_EQ(b.log->count("link_up"), 0u);
    EXPECT_TRUE(b.log->wait_for("needs a certificate for a.node.demo"));
  }
  EXPECT_TRUE(greet_b(authority.issue("expired", {{}, {"a.node.demo"}, {0, 1}})).empty());
  EXPECT_TRUE(b.log->wait_for("expired at 1970-01-01T00:00:01Z, and this machine's clock shows"));
  EXPECT_TRUE(read_hello(greet_b(cluster.nodes[0].tls)));
}

TEST_F(TlsLinks, AreNotOpenedToANodeWithAnotherNodesCertificate) {
  auto a = test::start_node(system, cluster, "a");
  auto b = start_with("b", authority.issue_node("c"), "c.node.demo");
  EXPECT_TRUE(a.log->wait_for("certificate for b.node.demo is valid only for [c.node.demo"));
  EXPECT_TRUE(b.log->wait_for("the peer rejected this side's certificate"));
  EXPECT_EQ(a.node()->send(b.node()->id, test::make_heartbeat(a.node(), "x", "y", 1)),
            errc::unreachable);
}

TEST_F(TlsLinks, ToANodeOfAnotherAuthorityFailWithAReasonOnBothSides) {
  const test::test_authority other{"demo"};
  auto a = test::start_node(system, cluster, "a");
  auto b = start_with("b", other.issue_node("b"));
  EXPECT_TRUE(a.log->wait_for("comes from an unknown authority"));
  EXPECT_TRUE(b.log->wait_for("does not trust the authority of this side's certificate"));
}

TEST_F(TlsLinks, ToANodeWithoutTlsFailWithAReasonOnBothSides) {
  auto a = test::start_node(system, cluster, "a");
  auto b = start_with("b", "");
  EXPECT_TRUE(a.log->wait_for("the peer sent cleartext, but this side uses TLS"));
  EXPECT_TRUE(b.log->wait_for("the peer uses TLS, but this node does not"));
  test::raw_peer cleartext{cluster.nodes[0].address.port};
  cleartext.send(test::make_hello({.node = "b", .expects = "a"}));
  EXPECT_THAT(read_rejection(cleartext.receive().value()).value().reason,
              testing::HasSubstr("only one of the two nodes uses TLS"));
}

// The authority is an intermediate RSA authority, and the names do not follow Understudy's scheme.
TEST_F(TlsLinks, WorkWithCertificatesFromAnotherTool) {
  const auto script = "cd " + home.path() + R"( && exec >/dev/null 2>&1 && set -e
    new="openssl req -x509 -newkey rsa:2048 -noenc"
    $new -subj /CN=root -keyout root.key -out root.crt
    $new -subj /CN=issuer -keyout issuer.key -out issuer.crt -CA root.crt -CAkey root.key
    for node in a b; do
      mkdir $node.tls && cp root.crt $node.tls/ca.crt
      $new -subj /CN=kv -keyout $node.tls/tls.key -out leaf.crt -CA issuer.crt -CAkey issuer.key \
        -addext subjectAltName=DNS:$node.kv.svc -addext basicConstraints=CA:FALSE
      cat leaf.crt issuer.crt >$node.tls/tls.crt
    done)";
  ASSERT_EQ(std::system(script.c_str()), 0);
  for (auto& node : cluster.nodes) {
    node.tls = home / (node.name + ".tls");
    node.certificate_name = node.name + ".kv.svc";
  }
  auto a = test::start_node(system, cluster, "a");
  auto b = test::start_node(system, cluster, "b");
  EXPECT_TRUE(a.log->wait_for("link_up peer=b"));
}

// The flood comes from the same host as node a, and continues until the link is up. Every second
// connection starts a handshake.
TEST_F(TlsLinks, ComeUpDuringAFloodOfUnfinishedHandshakes) {
  auto b = test::start_node(system, cluster, "b");
  std::string client_hello;
  const tls_channel unfinished{authority.anonymous_credentials(), "b.node.demo", client_hello};
  std::deque<test::raw_peer> flood;
  test::running_node a;
  for (int i = 0; i < 1000 || a.log->count("link_up peer=b") == 0; ++i) {
    if (i == 500) a = test::start_node(system, cluster, "a");
    auto& added = flood.emplace_back(cluster.nodes[1].address.port);
    if (i % 2 == 0) added.send(std::as_bytes(std::span{client_hello}));
    if (flood.size() < 400) continue;
    flood.front().await_close();
    flood.pop_front();
  }
  EXPECT_EQ(b.log->count("link_down"), 0u);
}

TEST_F(TlsLinks, ANodeReportsExpiryBadFilesAndRenewal) {
  const std::int64_t now = std::time(nullptr);
  authority.issue_node("b", {now - 9000, now + 1000});
  auto b = test::start_node(system, cluster, "b");
  const auto has_metric = [&](const std::string& line) {
    return b.node()->metrics->text().find("\nunderstudy_certificate_" + line) != std::string::npos;
  };
  EXPECT_TRUE(b.log->wait_for("tls.crt or its issuer expires at " + utc_text(now + 1000)));
  EXPECT_TRUE(has_metric("expiring 1"));
  std::ofstream{cluster.nodes[1].tls + "/tls.crt"} << "damaged";
  EXPECT_TRUE(b.log->wait_for("b keeps its previous certificate: " + cluster.nodes[1].tls));
  EXPECT_TRUE(has_metric("files_rejected 1"));
  EXPECT_TRUE(read_hello(greet_b(cluster.nodes[0].tls)));
  authority.issue_node("b");
  EXPECT_TRUE(b.log->wait_for("b has loaded new certificate files"));
  EXPECT_TRUE(has_metric("files_rejected 0"));
  EXPECT_EQ(b.node()->access.certificates->expiry_warning(now), "");
}

}  // namespace
}  // namespace understudy
