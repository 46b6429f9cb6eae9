// Unit tests for guard's configuration parser: defaults, health checks, hooks, and the one-line
// message for each configuration error.
#include "apps/guard/guard_config.hpp"

#include <gtest/gtest.h>

namespace guard {
namespace {

using namespace std::chrono_literals;

const std::string valid_config = R"([cluster]
name = "web"

[vip]
addresses = ["10.0.0.100/24", "fd00::100/64"]
safety = "heartbeat"
[[node]]
name = "a"
address = "127.0.0.1:7101"
data = "data/a"
interface = "e0"
priority = 150

[[node]]
name = "b"
address = "127.0.0.1:7102"
data = "data/b"
interface = "e0"
)";

// Returns the valid configuration with the first occurrence of `original` replaced.
std::string config_with(const std::string& original, const std::string& replacement) {
  auto text = valid_config;
  const auto at = text.find(original);
  EXPECT_NE(at, std::string::npos) << original;
  return text.replace(at, original.size(), replacement);
}

std::string error_of(const std::string& text) {
  const auto read = parse(text, "guard.toml");
  return read ? "" : read.error().text;
}

TEST(GuardConfig, TakesDefaultsFromProfile) {
  const auto read = parse(valid_config, "guard.toml");
  ASSERT_TRUE(read) << read.error().text;
  EXPECT_EQ((*read).timing.heartbeat, 20ms);
  EXPECT_EQ((*read).timing.lease, 100ms);
  EXPECT_EQ((*read).safety, understudy::active_passive::safety::heartbeat);
  EXPECT_EQ((*read).addresses.size(), 2u);
  EXPECT_EQ((*read).nodes.at("a").priority, 150u);
  EXPECT_EQ((*read).nodes.at("b").priority, 100u);
}

TEST(GuardConfig, ParsesServersAndHooks) {
  const auto read = parse(valid_config + R"([server.web]
address = "127.0.0.1:80"
check = { type = "http", path = "/healthz", interval_ms = 200, timeout_ms = 100, rise = 1, fall = 2 }
[hook]
active = ["/usr/local/bin/notify", "x"]
)",
                          "guard.toml");
  ASSERT_TRUE(read) << read.error().text;
  ASSERT_EQ((*read).checks.size(), 1u);
  EXPECT_EQ((*read).checks[0].name, "web");
  EXPECT_EQ((*read).checks[0].check.interval, 200ms);
  EXPECT_EQ((*read).hooks.active.size(), 2u);
}

TEST(GuardConfig, ResolvesPathsAgainstTheFile) {
  const auto read = parse(valid_config + "[hook]\nactive = ['hooks/up', 'a/b']\npassive = ['true']",
                          "/etc/guard/guard.toml");
  ASSERT_TRUE(read) << read.error().text;
  EXPECT_EQ((*read).cluster.nodes[0].data, "/etc/guard/data/a");
  EXPECT_EQ((*read).hooks.active, (std::vector<std::string>{"/etc/guard/hooks/up", "a/b"}));
  EXPECT_EQ((*read).hooks.passive.front(), "true");
}

TEST(GuardConfig, NeedsNoInterfaceWithAnEmptyListOfAddresses) {
  auto text = config_with("[\"10.0.0.100/24\", \"fd00::100/64\"]", "[]");
  EXPECT_EQ(error_of(text.erase(text.rfind("interface"))), "");
  EXPECT_NE(error_of(config_with("addresses =", "# addresses =")).find("addresses: missing"),
            std::string::npos);
}

TEST(GuardConfig, RefusesAListeningTimeThatALeaseMakesNeedless) {
  const auto text = config_with("\"heartbeat\"", "\"lease\"\nstartup_listen_ms = 5");
  EXPECT_NE(error_of(text).find("vip.startup_listen_ms: has no effect"), std::string::npos);
  EXPECT_EQ((*parse(valid_config, "guard.toml")).timing.startup_listen, 10s);
}

TEST(GuardConfig, RequiresAChoiceOfSafety) {
  const auto error = error_of(config_with("safety = \"heartbeat\"", ""));
  EXPECT_NE(error.find("vip.safety: missing; write safety = "), std::string::npos) << error;
}

TEST(GuardConfig, ReportsEachErrorInOneLineWithFileLineAndKey) {
  const std::vector<std::pair<std::string, std::string>> cases{
      {config_with("priority = 150", "prioritty = 150"),
       "guard.toml:12: node.prioritty: unknown key (did you mean priority?)"},
      {config_with("priority = 150", "priority = 255"),
       "guard.toml:12: node.priority: must be from 1 to 254, is 255"},
      {config_with("priority = 150", "priority = \"high\""),
       "guard.toml:12: node.priority: must be an integer, is a string"},
      {config_with("\"10.0.0.100/24\"", "\"10.0.0.300/24\""),
       "guard.toml:5: vip.addresses: \"10.0.0.300/24\" is not a valid interface address (not an IP "
       "address), such as \"10.0.0.100/24\" or \"fd00::100/64\""},
      {config_with("\"fd00::100/64\"", "\"10.0.0.100/24\""),
       "guard.toml:5: vip.addresses: 10.0.0.100/24 is listed twice"},
      {config_with("\"10.0.0.100/24\"", "\"10.0.0.100/24\", \"10.0.0.100/32\""),
       "guard.toml:5: vip.addresses: 10.0.0.100/32 is listed twice"},
      {config_with("127.0.0.1:7102\"", "127.0.0.1:7102\"\nadmin = \"[fd00::0100]:8101\"")
           .insert(sizeof "[cluster]", "insecure = true\n"),
       "guard.toml:6: vip.addresses: fd00::100 is node b's admin already; a virtual address moves "
       "between machines and must not be the permanent address of a node"},
      {config_with("name = \"b\"", "name = \"a\""),
       "guard.toml:15: node.name: another node is called \"a\""},
      {config_with("127.0.0.1:7102", "127.0.0.1:7101"),
       "guard.toml:16: node.address: 127.0.0.1:7101 is taken by node a's address"},
      {config_with("heartbeat", "lease"),
       "guard.toml:1: vip.safety: \"lease\" needs three nodes, so that a majority is left when one "
       "fails; the third may be a witness"},
      {config_with("127.0.0.1:7102", "10.0.0.2:7102"),
       "guard.toml:16: node.address: 10.0.0.2:7102 is not a loopback address: set tls in each "
       "[[node]] (see docs/operate/security.md), or insecure = true in [cluster] on a network that "
       "you trust"},
  };
  for (const auto& [text, line] : cases) EXPECT_EQ(error_of(text), line);
}

}  // namespace
}  // namespace guard
