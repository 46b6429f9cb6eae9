// Unit tests for the [singleton.NAME] configuration table: defaults, keys and error messages.
#include <understudy/config.hpp>

#include <gtest/gtest.h>

namespace {

using std::chrono::milliseconds;

understudy::config_schema desk_schema() {
  understudy::config_schema schema;
  schema.singletons = {"tickets"};
  return schema;
}

std::string config_with(unsigned nodes, const std::string& table) {
  std::string text = "[cluster]\nname = \"desk\"\n" + table;
  for (unsigned i = 0; i < nodes; ++i)
    text += "[[node]]\nname = \"n" + std::to_string(i) +
            "\"\naddress = \"127.0.0.1:" + std::to_string(7000 + i) + "\"\ndata = \"data/" +
            std::to_string(i) + "\"\n";
  return text;
}

std::string error_of(const std::string& text, const understudy::config_schema& schema) {
  const auto read = understudy::parse_config(text, "desk.toml", schema);
  return read ? "no error" : read.error().text;
}

TEST(SingletonConfig, HasDefaultsWithoutATable) {
  auto three = understudy::parse_config(config_with(3, ""), "desk.toml", desk_schema());
  ASSERT_TRUE(three);
  const auto* settings = three->find_singleton("tickets");
  ASSERT_NE(settings, nullptr);
  EXPECT_TRUE(settings->uses_lease);
  EXPECT_EQ(settings->heartbeat, milliseconds{100});
  EXPECT_EQ(settings->lease_duration, milliseconds{1000});
  auto two = understudy::parse_config(config_with(2, ""), "desk.toml", desk_schema());
  ASSERT_TRUE(two);
  EXPECT_TRUE(two->find_singleton("tickets")->uses_lease) << "the default ignores the node count";
}

TEST(SingletonConfig, ParsesEveryKey) {
  auto read = understudy::parse_config(
      config_with(
          3,
          "[singleton.tickets]\nsafety = \"heartbeat\"\nheartbeat_ms = 50\nmissed_heartbeats = 5\n"
          "lease_ms = 400\ndrift_ppm = 20\ndrain_ms = 70\nrequests_max = 9\n"),
      "desk.toml", desk_schema());
  ASSERT_TRUE(read) << read.error().text;
  const auto& settings = *read->find_singleton("tickets");
  EXPECT_FALSE(settings.uses_lease);
  EXPECT_EQ(settings.heartbeat, milliseconds{50});
  EXPECT_EQ(settings.missed_heartbeats, 5u);
  EXPECT_EQ(settings.lease_duration, milliseconds{400});
  EXPECT_EQ(settings.drift_ppm, 20);
  EXPECT_EQ(settings.drain_timeout, milliseconds{70});
  EXPECT_EQ(settings.requests_max, 9u);
}

TEST(SingletonConfig, ErrorNamesFileLineAndKey) {
  EXPECT_EQ(error_of(config_with(3, "[singleton.desk]\n"), desk_schema()),
            "desk.toml:3: singleton.desk: this program has no such singleton; it has tickets");
  EXPECT_EQ(error_of(config_with(3, "[singleton.desk]\n"), {}),
            "desk.toml:3: singleton.desk: this program has no singletons");
  EXPECT_EQ(
      error_of(config_with(3, "[singleton.tickets]\nheartbeat_ms = 100\nlease_ms = 200\n"),
               desk_schema()),
      "desk.toml:5: singleton.tickets.lease_ms: must be at least three times heartbeat_ms, so "
      "that two renewals may fail");
}

}  // namespace
