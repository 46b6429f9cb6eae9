// Unit tests for the configuration of virtual addresses that follow the leader of a service:
// defaults, interfaces, and the one-line message for each configuration error.
#include <understudy/config.hpp>

#include <gtest/gtest.h>

namespace {

using std::chrono::milliseconds;

/// Returns a configuration with [service.kv] in line 3, `keys` from line 4, and then the [[node]]
/// tables.
std::string config_with(const std::string& keys, unsigned nodes = 3,
                        const std::string& node_keys = "") {
  std::string text = "[cluster]\nname = \"x\"\n[service.kv]\n" + keys;
  for (unsigned i = 0; i < nodes; ++i)
    text += "[[node]]\nname = \"n" + std::to_string(i) +
            "\"\naddress = \"127.0.0.1:" + std::to_string(7000 + i) + "\"\ndata = \"data/" +
            std::to_string(i) + "\"\n" + node_keys;
  return text;
}

understudy::result<understudy::cluster_config> read(const std::string& text) {
  std::vector<std::string> services{"kv"};
  if (text.find("[service.till]") != std::string::npos) services.push_back("till");
  return understudy::parse_config(text, "kv.toml",
                                  {.services = std::move(services), .frontend_keys = {}});
}

std::string error_of(const std::string& text) {
  const auto config = read(text);
  return config ? "no error" : config.error().text;
}

const std::string passive = "failover = \"active-passive\"\n";
const std::string addresses = "addresses = [\"10.0.0.5/24\", \"fd00::5/64\"]\n";
const std::string interface = "interface = \"eth0\"\n";

TEST(AddressConfig, HasAListeningTimeOnlyWithoutALease) {
  const auto keys = passive + addresses + interface + "startup_listen_ms = 3000\n";
  const auto config = read(config_with(keys + "safety = \"heartbeat\"\n"));
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ((*config).find_service("kv")->addresses->startup_listen, milliseconds{3000});
  EXPECT_NE(error_of(config_with(keys)).find("startup_listen_ms: has no effect"),
            std::string::npos);
}

TEST(AddressConfig, UsesLeaseByDefaultWithAnyNodeCount) {
  const auto three = read(config_with(passive + addresses + interface));
  ASSERT_TRUE(three) << three.error().text;
  const auto& kv = *(*three).find_service("kv");
  EXPECT_EQ(kv.failover, understudy::failover_pattern::active_passive);
  ASSERT_TRUE(kv.addresses);
  EXPECT_EQ(kv.addresses->addresses.size(), 2u);
  EXPECT_TRUE(kv.addresses->uses_lease);
  EXPECT_EQ(kv.addresses->heartbeat, milliseconds{100});
  EXPECT_EQ(kv.addresses->lease_duration, milliseconds{500});
  const auto two = read(config_with(passive + addresses + interface, 2));
  ASSERT_TRUE(two) << two.error().text;
  EXPECT_TRUE((*two).find_service("kv")->addresses->uses_lease);
}

TEST(AddressConfig, AllowsInterfacePerNode) {
  const auto usual = read(config_with(passive + addresses + interface));
  ASSERT_TRUE(usual);
  EXPECT_EQ((*usual).nodes.front().interface, "eth0");
  const auto own = read(config_with(passive + addresses, 3, "interface = \"enp3s0\"\n"));
  ASSERT_TRUE(own) << own.error().text;
  EXPECT_EQ((*own).nodes.front().interface, "enp3s0");
}

TEST(AddressConfig, ReportsEachErrorInOneLine) {
  EXPECT_EQ(error_of(config_with(passive)),
            "kv.toml:3: service.kv.addresses: missing; name at least one, such as "
            "[\"10.0.0.100/24\"]");
  EXPECT_EQ(
      error_of(config_with(passive + addresses)),
      "kv.toml:3: service.kv.interface: missing; name the interface that holds the addresses, "
      "such as \"eth0\", here or in each [[node]]; n0 has none");
  EXPECT_EQ(error_of(config_with(addresses)),
            "kv.toml:4: service.kv.addresses: addresses follow the leader only with failover = "
            "\"active-passive\"");
  EXPECT_EQ(
      error_of(config_with(passive + addresses + interface + "lease_ms = 100\n")),
      "kv.toml:7: service.kv.lease_ms: must be at least three times heartbeat_ms, so that two "
      "renewals may fail");
  EXPECT_EQ(error_of(config_with(passive + "addresses = [\"10.0.0.5/24\", \"10.0.0.5/24\"]\n")),
            "kv.toml:5: service.kv.addresses: 10.0.0.5/24 is listed twice");
  auto own = config_with(passive + addresses + interface, 1);
  own.replace(own.find("127.0.0.1"), 9, "10.0.0.5").insert(sizeof "[cluster]", "insecure = true\n");
  EXPECT_EQ(error_of(own),
            "kv.toml:6: service.kv.addresses: 10.0.0.5 is node n0's address already; a virtual "
            "address moves between machines and must not be the permanent address of a node");
  EXPECT_EQ(error_of(config_with(passive + addresses + interface + "[service.till]\n" + passive +
                                 "addresses = [\"10.0.0.5/32\"]\n" + interface)),
            "kv.toml:9: service.till.addresses: 10.0.0.5 is an address of kv already");
  EXPECT_EQ(
      error_of(config_with("", 3, "interface = \"eth0\"\n")),
      "kv.toml:8: node.interface: unknown key; known are name, address, listen, admin, data, tls, "
      "certificate_name, audit_file, priority, memory_max, zone, host, weight, threads or "
      "http_threads");
}

}  // namespace
