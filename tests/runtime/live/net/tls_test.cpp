// Tests the TLS channel as two objects in memory, the certificate store, the signatures of
// datagrams and the handshake budget.
#include "runtime/core/transport/tls_channel.hpp"
#include "runtime/live/net/datagrams/datagram_keyring.hpp"
#include "runtime/live/net/tls/certificate_store.hpp"
#include "runtime/live/net/tls/handshake_budget.hpp"
#include "tests/support/test_authority.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <ctime>
#include <filesystem>
#include <fstream>
#include <set>

namespace understudy::test {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;
namespace fs = std::filesystem;

/// A client and a server whose handshake has run as far as possible.
struct channel_pair {
  channel_pair(tls_credentials_ptr client_side, tls_credentials_ptr server_side,
               const std::string& name, client_certificate demand = client_certificate::required)
      : client(std::move(client_side), name, to_server), server(std::move(server_side), demand) {
    exchange();
  }
  void exchange() {
    while (!to_server.empty() || !to_client.empty()) {
      server.receive(std::exchange(to_server, {}), at_server, to_client);
      client.receive(std::exchange(to_client, {}), at_client, to_server);
    }
  }

  std::string to_server, to_client, at_server, at_client;
  tls_channel client;
  tls_channel server;
};

struct Tls : testing::Test {
  std::string open_error(const std::string& directory, const std::string& name = "b.node.test") {
    const auto opened = certificate_store::open(directory, name);
    return opened ? "" : opened.error().text;
  }

  const std::int64_t now = std::time(nullptr);
  test_authority authority;
  tls_credentials_ptr a = credentials_in(authority.issue_node("a"));
  std::string b_directory = authority.issue_node("b");
  tls_credentials_ptr b = credentials_in(b_directory);
};

TEST_F(Tls, NodesAuthenticateEachOtherAndShareKeys) {
  channel_pair pair{a, b, "b.node.test"};
  ASSERT_EQ(pair.server.state(), tls_state::open) << pair.server.error();
  EXPECT_TRUE(pair.server.peer_has_name("a.node.test"));
  EXPECT_FALSE(pair.server.peer_user("test"));
  EXPECT_EQ(pair.client.export_key("x"), pair.server.export_key("x"));
  EXPECT_NE(pair.client.export_key("x"), pair.client.export_key("y"));
  EXPECT_NE(pair.client.export_key("x"), channel_pair(a, b, "b.node.test").client.export_key("x"));
}

TEST_F(Tls, DeliversEveryCompleteRecordHoweverTheBytesAreSplit) {
  channel_pair pair{a, b, "b.node.test"};
  for (const std::size_t size : {1u, 16383u, 16384u, 16385u, 100'000u})
    for (const std::size_t step : {1u, 1000u, 1'000'000u}) {
      const std::string sent(size, 'm');
      std::string wire, received;
      pair.client.seal(sent, wire);
      EXPECT_THAT(wire, Not(HasSubstr("mmmmmmmm")));
      for (std::size_t at = 0; at < wire.size(); at += step)
        pair.server.receive(std::string_view{wire}.substr(at, step), received, pair.to_client);
      EXPECT_TRUE(received == sent) << size << " in steps of " << step;
    }
}

TEST_F(Tls, RepliesAfterThePeerHasClosedItsDirection) {
  channel_pair pair{a, b, "b.node.test"};
  pair.client.seal("request", pair.to_server);
  pair.client.close(pair.to_server);
  pair.exchange();
  EXPECT_EQ(pair.server.state(), tls_state::closed);
  pair.server.seal("reply", pair.to_client);
  pair.exchange();
  EXPECT_EQ(pair.at_server + pair.at_client, "requestreply");
}

TEST_F(Tls, ClientPortsAcceptUsersWithAndWithoutACertificate) {
  const auto user = credentials_in(authority.issue_user("alice"));
  channel_pair named{user, b, "127.0.0.1", client_certificate::optional};
  EXPECT_EQ(named.server.peer_user("test").value().user, "alice");
  EXPECT_FALSE(named.server.peer_user("other"));
  channel_pair anonymous{authority.anonymous_credentials(), b, "localhost",
                         client_certificate::optional};
  EXPECT_EQ(anonymous.server.state(), tls_state::open);
  EXPECT_TRUE(anonymous.server.peer_names().empty());
  EXPECT_THAT(channel_pair(user, b, "127.0.0.2").client.error(), HasSubstr("valid only for"));
}

TEST_F(Tls, BothSidesExplainAFailedHandshake) {
  const auto expect = [](const channel_pair& pair, const char* client, const char* server) {
    EXPECT_THAT(pair.client.error(), HasSubstr(client));
    EXPECT_THAT(pair.server.error(), HasSubstr(server));
    EXPECT_TRUE(pair.server.peer_names().empty());
  };
  expect({a, b, "c.node.test"}, "for c.node.test is valid only for [b.node.test,", "names");
  expect({authority.anonymous_credentials(), b, "b.node.test"}, "requires a certificate",
         "sent no certificate");
  expect({credentials_in(test_authority{}.issue_node("a")), b, "b.node.test"}, "unknown authority",
         "does not trust the authority");
  expect({credentials_in(authority.issue_node("a", {0, 86'400})), b, "b.node.test"},
         "renew the certificate",
         "expired at 1970-01-02T00:00:00Z, and this machine's clock shows");
  expect({a, credentials_in(authority.issue_user("alice")), "alice.user.test"},
         "not valid for this use", "rejected this side's certificate");
  const auto wildcard = authority.issue("w", {{}, {"*.node.test"}, valid_for_days(1)});
  expect({a, credentials_in(wildcard), "b.node.test"}, "valid only for [*.node.test]", "names");
}

TEST_F(Tls, RejectsCleartextAndChangedBytes) {
  std::string plaintext, reply;
  tls_channel server{b, client_certificate::optional};
  EXPECT_EQ(server.receive("PING\r\n", plaintext, reply), tls_state::failed);
  EXPECT_TRUE(server.peer_sent_cleartext());
  channel_pair pair{a, b, "b.node.test"};
  pair.client.seal("value", pair.to_server);
  pair.to_server.back() ^= 1;
  pair.exchange();
  EXPECT_EQ(pair.server.state(), tls_state::failed);
  EXPECT_EQ(pair.at_server, "");
}

/// Returns `payload` in cleartext handshake records of at most `record_bytes`.
std::string handshake_records(std::string_view payload, std::size_t record_bytes) {
  std::string wire;
  for (std::size_t at = 0; at < payload.size(); at += record_bytes) {
    const auto part = payload.substr(at, record_bytes);
    wire += {'\x16', '\x03', '\x01', static_cast<char>(part.size() >> 8),
             static_cast<char>(part.size())};
    wire += part;
  }
  return wire;
}

// hashicorp/consul#7159: unfinished handshakes filled the memory.
TEST_F(Tls, RefusesAClientHelloByItsAnnouncedSize) {
  const std::string header{"\x01\x02\x00\x00", 4};
  // A first ClientHello without a usable key share makes the server ask for a second one.
  const std::shared_ptr<SSL> client{SSL_new(a->context()), SSL_free};
  SSL_set_bio(client.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  SSL_set1_groups_list(client.get(), "P-384:X25519");
  SSL_connect(client.get());
  std::string first_hello(BIO_ctrl_pending(SSL_get_wbio(client.get())), '\0');
  BIO_read(SSL_get_wbio(client.get()), first_hello.data(), static_cast<int>(first_hello.size()));
  for (const auto& wire : {handshake_records(header, 4), handshake_records(header, 1),
                           first_hello + handshake_records(header, 3)}) {
    tls_channel server{b, client_certificate::optional};
    std::string plaintext, reply;
    for (const char& byte : wire) server.receive({&byte, 1}, plaintext, reply);
    EXPECT_THAT(server.error(), HasSubstr("ClientHello exceeds 8 KiB"));
    EXPECT_TRUE(reply.ends_with("\x02\x2f")) << "the fatal alert illegal_parameter";
  }
}

TEST_F(Tls, AcceptsAClientHelloWithAPostQuantumKeyShareAndALargeTicket) {
  // Protocol names stand in for two key shares of 1.6 KiB and a ticket of 4 KiB.
  std::string names;
  while (names.size() < 7400) names += '\x63' + std::string(99, 'p');
  SSL_CTX_set_alpn_protos(a->context(), reinterpret_cast<const unsigned char*>(names.data()),
                          static_cast<unsigned>(names.size()));
  const channel_pair pair{a, b, "b.node.test"};
  EXPECT_EQ(pair.server.state(), tls_state::open) << pair.server.error();
}

TEST_F(Tls, RefusesALongChainOfAClient) {
  while (true) {
    const channel_pair pair{a, b, "b.node.test"};
    if (pair.server.state() != tls_state::open) {
      EXPECT_THAT(pair.server.error(), HasSubstr("chain to 16 KiB"));
      return;
    }
    for (int i = 0; i < 10; ++i)
      SSL_CTX_add1_chain_cert(a->context(), SSL_CTX_get0_certificate(a->context()));
  }
}

// randombit/botan#5818: a session ticket bypassed the demand for a client certificate.
TEST_F(Tls, TheServerIssuesNoSessionTicket) {
  std::string to_server, to_client, plaintext;
  tls_channel client{a, "b.node.test", to_server};
  tls_channel server{b, client_certificate::required};
  server.receive(std::exchange(to_server, {}), plaintext, to_client);
  client.receive(std::exchange(to_client, {}), plaintext, to_server);
  ASSERT_EQ(server.receive(to_server, plaintext, to_client), tls_state::open);
  EXPECT_EQ(to_client, "");
}

// The link broker relies on a key update that needs no reply.
TEST_F(Tls, ALongConnectionChangesItsKey) {
  channel_pair pair{a, b, "b.node.test"};
  std::set<std::size_t> sizes;
  for (int i = 0; i < 300'000; ++i) {
    pair.client.seal("x", pair.to_server);
    sizes.insert(pair.to_server.size());
    pair.server.receive(std::exchange(pair.to_server, {}), pair.at_server, pair.to_client);
  }
  EXPECT_EQ(sizes.size(), 2u) << "one record follows a KeyUpdate message";
  EXPECT_EQ(pair.at_server.size(), 300'000u);
  EXPECT_EQ(pair.to_client, "");
}

TEST_F(Tls, AFloodOfKeyUpdatesEndsTheConnection) {
  tls_channel server{b, client_certificate::required};
  const std::shared_ptr<SSL> client{SSL_new(a->context()), SSL_free};
  SSL_set_bio(client.get(), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
  std::string plaintext;
  const auto deliver = [&] {
    std::string wire(BIO_ctrl_pending(SSL_get_wbio(client.get())), '\0'), reply;
    BIO_read(SSL_get_wbio(client.get()), wire.data(), static_cast<int>(wire.size()));
    server.receive(wire, plaintext, reply);
    BIO_write(SSL_get_rbio(client.get()), reply.data(), static_cast<int>(reply.size()));
  };
  for (int flight = 0; flight < 2; ++flight) {
    SSL_connect(client.get());
    deliver();
  }
  for (int i = 0; i < 100; ++i) {
    SSL_key_update(client.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
    SSL_write(client.get(), "x", 1);
  }
  deliver();
  EXPECT_THAT(server.error(), HasSubstr("too many TLS key updates"));
  EXPECT_EQ(plaintext, "xxxxxxxx") << "no record after the ninth update is processed";
}

TEST_F(Tls, CertificateNamesIgnoreCase) {
  const auto mixed =
      authority.issue("m", {{}, {"A.Node.TEST", "Ann.USER.test"}, valid_for_days(1)});
  const channel_pair pair{credentials_in(mixed), b, "b.node.test"};
  EXPECT_TRUE(pair.server.peer_has_name("a.node.test"));
  EXPECT_EQ(pair.server.peer_user("test").value().user, "ann");
}

TEST_F(Tls, AReloadAcceptsAnotherAuthorityOnlyAfterTheAuthorityWasTrusted) {
  const auto store = value_or_throw(certificate_store::open(b_directory, "b.node.test"));
  const auto install = [&](const std::string& authorities, const tls_files& files) {
    std::ofstream{b_directory + "/ca.crt"} << authorities;
    std::ofstream{b_directory + "/tls.crt"} << files.certificate.text;
    std::ofstream{b_directory + "/tls.key"} << files.key.text;
    (void)store->reload();
    return store->reload_error();
  };
  const auto previous = value_or_throw(read_tls_files(b_directory));
  const auto next = value_or_throw(read_tls_files(test_authority{}.issue_node("b")));
  EXPECT_THAT(install(next.authorities.text, next), HasSubstr("the previous ca.crt"));
  EXPECT_EQ(channel_pair(a, store->current(), "b.node.test").server.state(), tls_state::open);
  const auto both = previous.authorities.text + next.authorities.text;
  EXPECT_EQ(install(both, previous), "");
  EXPECT_EQ(install(both, next), "");
  EXPECT_EQ(install(next.authorities.text, next), "");
}

TEST_F(Tls, ASignedDatagramIsAcceptedOnceAndOnlyByItsReceiver) {
  using authenticity = datagram_keyring::authenticity;
  datagram_keyring at_a{node_id{1}}, at_b{node_id{2}};
  const auto connect = [&] {
    const channel_pair pair{a, b, "b.node.test"};
    at_a.add_session(node_id{2}, export_datagram_keys(pair.client, "a", "b"));
    at_b.add_session(node_id{1}, export_datagram_keys(pair.server, "b", "a"));
  };
  const auto sign = [&] {
    std::vector<char> datagram(8, 'x');
    at_a.sign(node_id{2}, datagram);
    return datagram;
  };
  const auto check = [&](const std::vector<char>& datagram) {
    return at_b.verify(std::as_bytes(std::span{datagram})).authenticity;
  };
  const auto before_keys = sign();
  connect();
  EXPECT_EQ(check(before_keys), authenticity::unauthenticated);
  std::vector<std::vector<char>> sent(100);
  std::ranges::generate(sent, sign);
  for (std::size_t i = 0; i < sent[0].size(); ++i) {
    auto changed = sent[0];
    changed[i] ^= 1;
    EXPECT_EQ(check(changed), authenticity::unauthenticated) << "byte " << i;
  }
  EXPECT_EQ(at_a.verify(std::as_bytes(std::span{sent[0]})).authenticity,
            authenticity::unauthenticated);
  for (const std::size_t i : {1u, 0u, 99u, 36u}) {
    EXPECT_EQ(check(sent[i]), authenticity::authentic) << i;
    EXPECT_EQ(check(sent[i]), authenticity::replayed) << i;
  }
  EXPECT_EQ(check(sent[35]), authenticity::replayed) << "the counter lies below the window";
  connect();
  EXPECT_EQ(check(sent[98]), authenticity::authentic);
  connect();
  EXPECT_EQ(check(sent[97]), authenticity::unauthenticated);
}

TEST_F(Tls, TheStoreNamesTheFileThatIsWrong) {
  EXPECT_EQ(open_error(b_directory), "");
  EXPECT_THAT(open_error("/missing"), AllOf(HasSubstr("/missing/ca.crt"), HasSubstr("certs")));
  EXPECT_THAT(open_error(b_directory, "c.node.test"),
              HasSubstr("b/tls.crt: the certificate for c.node.test is valid only for [b.node"));
  EXPECT_THAT(open_error(authority.issue("w", {{}, {"*.node.test"}, valid_for_days(1)})),
              HasSubstr("valid only for"));
  EXPECT_THAT(open_error(authority.issue_user("u"), "u.user.test"), HasSubstr("serverAuth"));
  EXPECT_THAT(open_error(authority.issue_node("b", {0, 1})), HasSubstr("expired at 1970"));
  // moby/moby#25112: the error for a wrong clock names both times.
  EXPECT_THAT(open_error(authority.issue_node("b", {now + 86'400, now + 900'000})),
              HasSubstr("is not valid before " + utc_text(now + 86'400) +
                        ", and this machine's clock shows " + utc_text(now).substr(0, 2)));
  const auto replace = [&](const char* name, const std::string& text) {
    std::ofstream{authority.issue_node("b") + name} << text;
    return open_error(b_directory);
  };
  const auto text_of = [](const std::string& path) { return (*read_pem_file(path)).text; };
  EXPECT_THAT(replace("/tls.key", text_of(authority.directory() + "/a/tls.key")),
              HasSubstr("b/tls.key is not the key of"));
  EXPECT_THAT(replace("/tls.key", "secret"),
              AllOf(HasSubstr("no usable key"), Not(HasSubstr("secret"))));
  EXPECT_THAT(replace("/tls.crt", ""), HasSubstr("b/tls.crt contains no certificate"));
  EXPECT_THAT(replace("/ca.crt", text_of(test_authority{}.ca_file())),
              HasSubstr("unknown authority"));
  const auto trusted = text_of(authority.ca_file());
  EXPECT_THAT(replace("/ca.crt", trusted + trusted.substr(0, 200)), HasSubstr("ca.crt is damaged"));
}

// minio/minio#14357: Kubernetes replaces a secret by swapping a directory link.
TEST_F(Tls, TheLastGoodPairServesAfterADirectoryLinkIsSwapped) {
  const auto link = authority.directory() + "/current";
  const auto swap_to = [&](const std::string& target) {
    fs::create_directory_symlink(target, link + ".new");
    fs::rename(link + ".new", link);
  };
  swap_to(b_directory);
  const auto store = value_or_throw(certificate_store::open(link, "b.node.test"));
  EXPECT_FALSE(value_or_throw(store->reload()));
  swap_to(authority.issue("second", {{}, {"b.node.test", "second"}, valid_for_days(1)}));
  EXPECT_TRUE(value_or_throw(store->reload()));
  const auto third = authority.issue("third", {{}, {"b.node.test"}, valid_for_days(1)});
  fs::copy_file(b_directory + "/tls.key", third + "/tls.key", fs::copy_options::overwrite_existing);
  swap_to(third);
  EXPECT_FALSE(store->reload());
  EXPECT_THAT(store->reload_error(), HasSubstr("is not the key of"));
  EXPECT_TRUE(channel_pair(a, store->current(), "b.node.test").client.peer_has_name("second"));
}

TEST_F(Tls, WarnsWhenAThirdOfTheLifetimeRemains) {
  const auto store = value_or_throw(
      certificate_store::open(authority.issue_node("b", {now - 1000, now + 8000}), "b.node.test"));
  EXPECT_EQ(store->expiry_warning(now + 4999), "");
  EXPECT_THAT(store->expiry_warning(now + 5000), HasSubstr("expires at " + utc_text(now + 8000)));
  EXPECT_THAT(store->expiry_warning(now + 8001), HasSubstr("expired at"));
}

TEST_F(Tls, KeysArePrivateAndAnAuthorityIsNeverOverwritten) {
  for (const auto& key : {b_directory + "/tls.key", authority.directory() + "/ca.key"})
    EXPECT_EQ(fs::status(key).permissions(), fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_FALSE(create_authority(authority.directory(), valid_for_days(1)));
}

TEST(HandshakeBudget, GivesHandshakesAQuarterOfTheTime) {
  using namespace std::chrono_literals;
  handshake_budget budget;
  const handshake_budget::time_point start{1h};
  int steps = 0;
  for (auto time = start; time < start + 4s; time += 1ms, ++steps) {
    time += budget.delay(time);
    budget.charge(time, time + 1ms);
  }
  EXPECT_NEAR(steps, 1000, 10);
  EXPECT_EQ(budget.delay(start + 5s), 0ms);
}

}  // namespace
}  // namespace understudy::test
