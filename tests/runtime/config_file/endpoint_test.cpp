// Unit tests for parsing and printing host:port endpoints.
#include <understudy/config.hpp>

#include <gtest/gtest.h>

namespace {

std::string endpoint_error(std::string_view text) {
  auto parsed = understudy::parse_endpoint(text);
  return parsed ? "accepted" : parsed.error().text;
}

TEST(Endpoint, ParsesIpAddressesAndHostNames) {
  for (auto text : {"127.0.0.1:7101", "[::1]:7101", "host.example:65535", "localhost:1"}) {
    auto parsed = understudy::parse_endpoint(text);
    ASSERT_TRUE(parsed) << text;
    EXPECT_EQ(understudy::to_string(*parsed), text);
  }
  EXPECT_EQ(understudy::parse_endpoint("[fe80::1]:80")->host, "fe80::1");
}

TEST(Endpoint, DetectsLoopback) {
  for (auto text : {"127.0.0.1:1", "127.9.9.9:1", "[::1]:1", "localhost:1"})
    EXPECT_TRUE(understudy::parse_endpoint(text)->is_loopback()) << text;
  for (auto text : {"10.0.0.1:1", "0.0.0.0:1", "[::]:1", "host.example:1", "128.0.0.1:1"})
    EXPECT_FALSE(understudy::parse_endpoint(text)->is_loopback()) << text;
}

TEST(Endpoint, ReportsCauseOfParseError) {
  EXPECT_EQ(
      endpoint_error("127.0.0.1"),
      "\"127.0.0.1\" is not a valid host:port (the port is missing), such as \"127.0.0.1:7101\"");
  EXPECT_EQ(endpoint_error("127.0.0.1:0"),
            "\"127.0.0.1:0\" is not a valid host:port (the port must be 1 to 65535), such as "
            "\"127.0.0.1:7101\"");
  EXPECT_NE(endpoint_error("127.0.0.1:65536").find("the port must be 1 to 65535"),
            std::string::npos);
  EXPECT_NE(endpoint_error("a:12x").find("the port must be 1 to 65535"), std::string::npos);
  EXPECT_NE(endpoint_error("::1:7101").find("must be in brackets"), std::string::npos);
  EXPECT_NE(endpoint_error("[127.0.0.1]:80").find("not an IPv6 address"), std::string::npos);
  for (auto text : {":80", "127.0.0.:80", "300.1.1.1:80", "a b:80", "-a:80", "a..b:80"})
    EXPECT_NE(endpoint_error(text).find("neither an address nor a DNS name"), std::string::npos)
        << text;
}

}  // namespace
