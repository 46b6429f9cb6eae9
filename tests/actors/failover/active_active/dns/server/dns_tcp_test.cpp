// Tests the DNS-over-TCP server with real sockets. The server must enforce its limits and keep
// answering queries when clients exceed the limits.
#include "actors/failover/active_active/dns/server/dns_tcp.hpp"
#include "runtime/node/telemetry/metrics.hpp"
#include "tests/actors/failover/active_active/dns/sample_zone.hpp"

#include <gtest/gtest.h>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <vector>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using bytes = dns::test::bytes;

class client {
 public:
  explicit client(std::uint16_t port) : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
    sockaddr_in where{};
    where.sin_family = AF_INET;
    where.sin_port = htons(port);
    where.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    connected_ = ::connect(socket_.get(), reinterpret_cast<sockaddr*>(&where), sizeof where) == 0;
  }
  bool connected() const { return connected_; }
  bool send(const bytes& data) {
    return ::send(socket_.get(), data.data(), data.size(), MSG_NOSIGNAL) ==
           static_cast<ssize_t>(data.size());
  }
  /// Reads `count` bytes. Returns fewer bytes if the server closes the connection or sends nothing
  /// for a minute.
  bytes read_bytes(std::size_t count) {
    bytes got;
    while (got.size() < count && readable()) {
      bytes chunk(count - got.size());
      const auto size = ::recv(socket_.get(), chunk.data(), chunk.size(), 0);
      if (size <= 0) break;
      got.insert(got.end(), chunk.begin(), chunk.begin() + size);
    }
    return got;
  }
  /// Reads one DNS response and returns its RCODE, or -1 if no complete response arrives.
  int read_rcode() {
    const auto length = read_bytes(2);
    if (length.size() < 2) return -1;
    const auto size = static_cast<std::size_t>(length[0] << 8 | length[1]);
    const auto whole = read_bytes(size);
    return whole.size() < size || size < 12 ? -1 : whole[3] & 15;
  }
  bool closed_by_server() { return read_bytes(1).empty(); }

 private:
  bool readable() {
    pollfd watched{socket_.get(), POLLIN, 0};
    return ::poll(&watched, 1, 60'000) == 1;
  }
  owned_socket socket_;
  bool connected_ = false;
};

bytes framed(const bytes& query) {
  bytes whole{static_cast<std::uint8_t>(query.size() >> 8),
              static_cast<std::uint8_t>(query.size() & 0xff)};
  whole.insert(whole.end(), query.begin(), query.end());
  return whole;
}

class DnsTcp : public testing::Test {
 protected:
  void open(const dns_tcp_options& options) {
    answers_->store(dns::test::table_of(dns::test::sample_zone()));
    auto opened = open_dns_tcp({"127.0.0.1", 0}, options, answers_, std::make_shared<metrics>());
    ASSERT_TRUE(opened) << opened.error().text;
    server_ = std::move(*opened);
  }
  std::uint16_t port() const { return server_->port(); }

  const bytes query_ = framed(dns::test::make_query("www.example.test", LDNS_RR_TYPE_A));
  std::shared_ptr<dns::answer_table_holder> answers_ = std::make_shared<dns::answer_table_holder>();
  std::unique_ptr<dns_server> server_;
};

TEST_F(DnsTcp, AnswersPipelinedQueriesInOrderWhenSentByteByByte) {
  open({});
  client one{port()};
  bytes all = query_;
  const auto other = framed(dns::test::make_query("nobody.example.test", LDNS_RR_TYPE_A));
  all.insert(all.end(), other.begin(), other.end());
  for (const auto byte : all) ASSERT_TRUE(one.send({byte}));
  EXPECT_EQ(one.read_rcode(), 0);
  EXPECT_EQ(one.read_rcode(), 3) << "no such name";
}

TEST_F(DnsTcp, ClosesTheLongestIdleConnectionAtTheLimit) {
  open({.connections_max = 3, .idle_timeout = 60s});
  client first{port()};
  client second{port()};
  client third{port()};
  for (auto* each : {&first, &second, &third}) {
    ASSERT_TRUE(each->send(query_));
    ASSERT_EQ(each->read_rcode(), 0);
  }
  ASSERT_TRUE(first.send(query_));  // `second` has now been idle the longest
  ASSERT_EQ(first.read_rcode(), 0);
  client fourth{port()};
  ASSERT_TRUE(fourth.send(query_));
  EXPECT_EQ(fourth.read_rcode(), 0);
  EXPECT_TRUE(second.closed_by_server());
  for (auto* each : {&first, &third, &fourth}) {
    ASSERT_TRUE(each->send(query_));
    EXPECT_EQ(each->read_rcode(), 0);
  }
}

TEST_F(DnsTcp, AClosedConnectionDoesNotCountTowardTheLimit) {
  open({.connections_max = 2, .idle_timeout = 60s});
  client idle{port()};
  client closed{port()};
  ASSERT_TRUE(closed.send({0xff, 0xff}));
  ASSERT_TRUE(closed.closed_by_server());
  client added{port()};
  for (auto* each : {&added, &idle}) {
    ASSERT_TRUE(each->send(query_));
    EXPECT_EQ(each->read_rcode(), 0);
  }
}

TEST_F(DnsTcp, IdleConnectionsDoNotLockOutNewClients) {
  open({.connections_max = 16, .idle_timeout = 60s});
  std::vector<std::unique_ptr<client>> silent;
  for (int i = 0; i < 200; ++i) {
    silent.push_back(std::make_unique<client>(port()));
    ASSERT_TRUE(silent.back()->connected());
  }
  client active{port()};
  ASSERT_TRUE(active.send(query_));
  EXPECT_EQ(active.read_rcode(), 0);
  EXPECT_TRUE(silent.front()->closed_by_server());
}

TEST_F(DnsTcp, ClosesAConnectionWithoutACompleteQueryAfterTheTimeout) {
  open({.idle_timeout = 200ms});
  client silent{port()};
  client half{port()};
  ASSERT_TRUE(half.send({query_.begin(), query_.begin() + 5}));
  EXPECT_TRUE(silent.closed_by_server());
  EXPECT_TRUE(half.closed_by_server());
}

TEST_F(DnsTcp, ClosesAConnectionThatAnnouncesAnOversizedQuery) {
  open({});
  client large{port()};
  ASSERT_TRUE(large.send({0xff, 0xff, 0, 0}));
  EXPECT_TRUE(large.closed_by_server());
  client after{port()};
  ASSERT_TRUE(after.send(query_));
  EXPECT_EQ(after.read_rcode(), 0);
}

// The client keeps sending queries and never reads. The server first stops reading (backpressure)
// and then closes the connection.
TEST_F(DnsTcp, StopsReadingFromAClientThatReadsNoAnswers) {
  open({.idle_timeout = 300ms});
  client greedy{port()};
  bytes many;
  for (int i = 0; i < 2000; ++i) many.insert(many.end(), query_.begin(), query_.end());
  bool accepted = true;
  for (int i = 0; i < 1000 && accepted; ++i) accepted = greedy.send(many);
  EXPECT_FALSE(accepted) << "70 MB of queries were accepted, and no answer was read";
}

}  // namespace
}  // namespace understudy
