// Unit tests for the DNS responder with malformed and randomly mutated queries.
#include "tests/actors/failover/active_active/dns/sample_zone.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

namespace understudy::dns::test {
namespace {

struct MalformedQuery : testing::Test {
  std::shared_ptr<const answer_table> table = table_of(sample_zone());
  bytes query = make_query("www.example.test.", LDNS_RR_TYPE_A);
  response send_query() { return run_query(table.get(), query).summary; }
};

TEST_F(MalformedQuery, ResponsesAndShortPacketsAreDropped) {
  EXPECT_EQ(run_query(table.get(), {}).summary.size, 0u);
  EXPECT_EQ(run_query(table.get(), bytes(11)).summary.size, 0u);
  query[2] |= 0x80;  // Sets the QR flag. Answering responses would let two responders loop forever.
  EXPECT_EQ(send_query().size, 0u);
}

TEST_F(MalformedQuery, OtherOpcodesGetNotimp) {
  for (int opcode = 1; opcode < 16; ++opcode) {
    query[2] = static_cast<std::uint8_t>(opcode << 3);
    EXPECT_EQ(send_query().code, rcode::not_implemented) << opcode;
    EXPECT_EQ(send_query().size, 12u) << opcode;
  }
}

TEST_F(MalformedQuery, QueryNeedsExactlyOneCompleteQuestion) {
  const auto good = query;
  for (std::size_t size = 12; size < good.size(); ++size) {
    query = bytes(good.begin(), good.begin() + static_cast<std::ptrdiff_t>(size));
    EXPECT_EQ(send_query().code, rcode::form_error) << size;
    EXPECT_EQ(send_query().size, 12u) << size;
  }
  query = good;
  query[5] = 0;
  EXPECT_EQ(send_query().code, rcode::form_error);
  query[5] = 2;
  EXPECT_EQ(send_query().code, rcode::form_error);
}

TEST_F(MalformedQuery, LoopingOrOverlongNamesGetFormerr) {
  query[12] = 0xc0;
  query[13] = 12;
  EXPECT_EQ(send_query().code, rcode::form_error);
  bytes longest(query.begin(), query.begin() + 12);
  for (int i = 0; i < 5; ++i) {
    longest.push_back(63);
    longest.insert(longest.end(), 63, 'a');
  }
  longest.insert(longest.end(), {0, 0, 1, 0, 1});
  query = longest;
  EXPECT_EQ(send_query().code, rcode::form_error);
}

// Compressing such a name would take ldns milliseconds, so few packets could stop the server.
TEST_F(MalformedQuery, NamesWithManyLabelsAreNotCompressed) {
  std::string name = "example.test.";
  for (int i = 0; i < 120; ++i) name.insert(0, "a.");
  const auto got = run_query(table.get(), make_query(name, LDNS_RR_TYPE_A));
  EXPECT_EQ(got.code(), LDNS_RCODE_NXDOMAIN);
  EXPECT_EQ(std::ranges::count(got.raw, 0xc0), 0) << "0xc0 starts a compression pointer";
}

TEST_F(MalformedQuery, TwoOptRecordsGetFormerr) {
  query = with_edns(query, 1232);
  const bytes opt(query.end() - 11, query.end());
  query.insert(query.end(), opt.begin(), opt.end());
  query[11] = 2;
  EXPECT_EQ(send_query().code, rcode::form_error);
}

// ldns would leak all TSIG records but the last, and follows compression pointers 65,535 times.
TEST_F(MalformedQuery, OtherRecordsAndCompressedNamesGetFormerr) {
  const auto good = query;
  const bytes tsig{0, 0, LDNS_RR_TYPE_TSIG, 0, 255, 0, 0, 0, 0, 0, 0};
  for (const std::size_t count_at : {7u, 9u, 11u}) {
    query = good;
    while (query[count_at] < 2) {
      query.insert(query.end(), tsig.begin(), tsig.end());
      ++query[count_at];
      EXPECT_EQ(send_query().code, rcode::form_error) << count_at;
    }
  }
  query = bytes(good.begin(), good.begin() + 12);
  query.insert(query.end(), {0xc0, 11, 0, 1, 0, 1});  // Points to a zero in the header.
  EXPECT_EQ(send_query().code, rcode::form_error);
}

TEST_F(MalformedQuery, OptWithWrongLengthGetsFormerr) {
  query = with_edns(query, 1232);
  query.back() = 4;
  EXPECT_EQ(send_query().code, rcode::form_error);
}

TEST_F(MalformedQuery, EdnsOptionsAreIgnored) {  // The option is a client cookie.
  query = with_edns(query, 1232);
  query.back() = 12;
  query.insert(query.end(), {0, 10, 0, 8, 1, 2, 3, 4, 5, 6, 7, 8});
  EXPECT_EQ(send_query().code, rcode::no_error);
}

// For any input, the responder sends either nothing or a packet that ldns can parse and that
// respects the transport's size limit.
TEST_F(MalformedQuery, MutatedQueriesGetWellFormedResponses) {
  std::mt19937 random{20261126};
  const std::vector<bytes> seeds{query, with_edns(query, 4096, 0, true),
                                 make_query("_http._tcp.www.example.test.", LDNS_RR_TYPE_SRV),
                                 make_query("nobody.example.test.", LDNS_RR_TYPE_AAAA),
                                 make_query("example.test.", LDNS_RR_TYPE_ANY)};
  std::size_t answered = 0;
  for (int round = 0; round < 200'000; ++round) {
    auto mutated = seeds[random() % seeds.size()];
    for (auto changes = random() % 4; changes-- > 0;)
      mutated[random() % mutated.size()] = static_cast<std::uint8_t>(random());
    if (random() % 8 == 0) mutated.resize(random() % (mutated.size() + 1));
    if (random() % 8 == 0) mutated.push_back(static_cast<std::uint8_t>(random()));
    const auto via = random() % 2 == 0 ? transport::udp : transport::tcp;
    const auto got = run_query(table.get(), mutated, via, static_cast<std::uint32_t>(random()));
    if (got.summary.size == 0) continue;
    ++answered;
    ASSERT_LE(got.summary.size, via == transport::udp ? datagram_max : message_max);
    ASSERT_NE(got.parsed, nullptr) << "round " << round;
    ASSERT_TRUE(ldns_pkt_qr(got.parsed.get()));
  }
  EXPECT_GT(answered, 100'000u);
}

}  // namespace
}  // namespace understudy::dns::test
